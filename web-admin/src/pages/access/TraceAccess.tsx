import { useQuery } from "@connectrpc/connect-query";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { type FormEvent, useState } from "react";
import { AccessPolicyService, type CreateTokenResponse } from "takt-admin/gen/takt/admin/v1/access_pb";
import { SessionService } from "takt-admin/gen/takt/admin/v1/session_pb";
import { commandId } from "../../api/command";
import { session } from "../../api/session";
import { readsTraces } from "../../api/tempo";
import { useWhole } from "../../api/useWhole";
import { Change } from "../../ui/Change";
import { Button } from "../../ui/controls";
import { TextField } from "../../ui/Dialog";
import page from "../../ui/Page.module.css";
import { Refusal } from "../../ui/Refusal";
import css from "./Access.module.css";
import { CreateToken, Secret } from "./CreateToken";
import { READERS, readersPolicy } from "./readers";

const { createAccessPolicy, listAccessPolicies } = AccessPolicyService.method;

/** Other processes learn of a new token within a second, so the first rejections are retried. */
const RETRIES = { retry: 4, retryDelay: 500 };

/** Replaces a trace page while the session's token cannot read traces. */
export const TraceAccessPage = () => (
  <div className={page.page}>
    <header className={page.head}>
      <h1>Traces</h1>
    </header>
    <TraceAccess />
  </div>
);

/** Offers to create or enter a second token for reading traces. The user stays signed in with the first one. */
export function TraceAccess({ onDone }: { onDone?: () => void }) {
  const queries = useQueryClient();
  const mayCreate = useQuery(SessionService.method.whoAmI, {}).data?.may.includes("access:write");
  const [made, setMade] = useState<CreateTokenResponse>();
  const [typed, type] = useState("");
  const token = typed.replace(/[^!-~]/g, "");
  const { mutate, error, isPending } = useMutation({
    ...RETRIES,
    mutationFn: async (token: string) => {
      if (!(await readsTraces(token)))
        throw new Error("This token is invalid or lacks the scope traces:read. Check the token and its access policy.");
      session.addTraceToken(token);
      onDone?.();
      // Discards the rejected results of the query API and keeps those of the admin API.
      void queries.resetQueries({ predicate: ({ queryKey }) => queryKey[0] !== "connect-query" });
    },
  });
  const submit = (event: FormEvent) => {
    event.preventDefault();
    mutate(token);
  };
  return (
    <section className={css.traces} aria-label="Trace access" aria-busy={isPending}>
      <h2>Add a token to view traces</h2>
      <p>
        The token that you signed in with cannot read traces. Add a second token with the scope <code>traces:read</code>
        . This browser tab will use it for traces, and you stay signed in.
      </p>
      {made ? (
        <Secret made={made} closeLabel="Show traces" onClose={() => mutate(made.secret)} />
      ) : (
        <>
          {mayCreate && <Create onMade={setMade} />}
          {mayCreate === false && <p>Ask an administrator for a token that can read traces.</p>}
          <form onSubmit={submit}>
            <TextField label="Existing token" type="password" autoComplete="off" value={typed} onWrite={type} />
            <Button type="submit" disabled={!token || isPending}>
              Use token
            </Button>
          </form>
        </>
      )}
      {error && <p role="alert">{error.message}</p>}
    </section>
  );
}

/** Creates the access policy if it is missing, then the token. Each step previews its change. */
function Create({ onMade }: { onMade: (made: CreateTokenResponse) => void }) {
  const { pages, more, error } = useWhole(listAccessPolicies, {});
  const [policy, setPolicy] = useState<ReturnType<typeof readersPolicy>>();
  const [name] = useState(() => `console-${commandId().slice(0, 8)}`);
  if (error) return <Refusal error={error} />;
  return (
    <>
      <Button
        main
        disabled={!pages || more}
        onClick={() => setPolicy(readersPolicy(pages?.flatMap((one) => one.accessPolicies) ?? []))}
      >
        Create a token for traces
      </Button>
      {policy?.exists === false && (
        <Change
          title="Create an access policy"
          method={createAccessPolicy}
          request={{ name: policy.name, spec: READERS }}
          action="Create policy"
          onDone={() => setPolicy({ ...policy, exists: true })}
          // This also runs after `onDone`, when the next step must stay open.
          onClose={() => setPolicy((now) => (now?.exists ? now : undefined))}
        >
          <p>
            A token gets its permissions from an access policy. This policy allows reading the traces of all tenants.
            You create the token in the next step.
          </p>
        </Change>
      )}
      {policy?.exists && (
        <CreateToken suggested={{ name, policy: policy.name }} onMade={onMade} onClose={() => setPolicy(undefined)} />
      )}
    </>
  );
}
