import { useQuery } from "@connectrpc/connect-query";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { type FormEvent, useState } from "react";
import { AccessPolicyService, type CreateTokenResponse } from "takt-admin/gen/takt/admin/v1/access_pb";
import { SessionService } from "takt-admin/gen/takt/admin/v1/session_pb";
import { newCommandId } from "../../api/command";
import { canReadTraces } from "../../api/queryApi";
import { session } from "../../api/session";
import { useAllPages } from "../../api/useAllPages";
import { ChangeForm } from "../../ui/ChangeForm";
import { Button } from "../../ui/controls";
import { TextField } from "../../ui/Dialog";
import { ErrorMessage } from "../../ui/ErrorMessage";
import page from "../../ui/Page.module.css";
import css from "./Access.module.css";
import { CreateTokenForm, NewTokenSecret } from "./CreateToken";
import { choosePolicy, type ProposedPolicy, TRACE_READERS, TRACE_RESTORERS, toPolicySpec } from "./choosePolicy";

const { createAccessPolicy, listAccessPolicies } = AccessPolicyService.method;

/** Other processes learn of a new token within a second, so the first rejections are retried. */
const RETRIES = { retry: 4, retryDelay: 500 };

/** What a second token can be needed for, and the access policy that allows it. */
const purposes = {
  view: { policy: TRACE_READERS, allows: "reading the traces and alerts of all tenants", closeLabel: "Show traces" },
  restore: {
    policy: TRACE_RESTORERS,
    allows: "reading, restoring and sending the traces of all tenants",
    closeLabel: "Use token",
  },
};

/** Replaces a trace page while the session's token cannot read traces. */
export const TraceAccessPage = () => (
  <div className={page.page}>
    <header className={page.head}>
      <h1>Traces</h1>
    </header>
    <TraceTokenPrompt />
  </div>
);

type PromptProps = { purpose?: keyof typeof purposes; onDone?: () => void };

/** Offers to create or enter a second token for the query API. The user stays signed in with the first one. */
export function TraceTokenPrompt({ purpose = "view", onDone }: PromptProps) {
  const { policy, allows, closeLabel } = purposes[purpose];
  const queries = useQueryClient();
  const mayCreate = useQuery(SessionService.method.whoAmI, {}).data?.may.includes("access:write");
  const [created, setCreated] = useState<CreateTokenResponse>();
  const [typed, setTyped] = useState("");
  const token = typed.replace(/[^!-~]/g, "");
  const { mutate, error, isPending } = useMutation({
    ...RETRIES,
    mutationFn: async (token: string) => {
      if (!(await canReadTraces(token)))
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
      <h2>Add a token to {purpose} traces</h2>
      <p>
        Your token cannot {purpose} traces. Add one with <code>{policy.scopes.join(", ")}</code>. This browser will use
        it for traces, and you stay signed in.
      </p>
      {created ? (
        <NewTokenSecret created={created} closeLabel={closeLabel} onClose={() => mutate(created.secret)} />
      ) : (
        <>
          {mayCreate && <CreateTraceToken proposed={policy} allows={allows} onCreated={setCreated} />}
          {mayCreate === false && <p>Ask an administrator for a token that can {purpose} traces.</p>}
          <form onSubmit={submit}>
            <TextField
              label="Existing token"
              type="password"
              autoComplete="off"
              value={typed}
              onValueChange={setTyped}
            />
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

type CreateProps = { proposed: ProposedPolicy; allows: string; onCreated: (created: CreateTokenResponse) => void };

/** Creates the access policy if it is missing, then the token. Each step previews its change. */
function CreateTraceToken({ proposed, allows, onCreated }: CreateProps) {
  const { pages, more, error } = useAllPages(listAccessPolicies, {});
  const [policy, setPolicy] = useState<ReturnType<typeof choosePolicy>>();
  const [name] = useState(() => `console-${newCommandId().slice(0, 8)}`);
  if (error) return <ErrorMessage error={error} />;
  return (
    <>
      <Button
        main
        disabled={!pages || more}
        onClick={() => setPolicy(choosePolicy(pages?.flatMap((one) => one.accessPolicies) ?? [], proposed))}
      >
        Create a token for traces
      </Button>
      {policy?.exists === false && (
        <ChangeForm
          title="Create an access policy"
          method={createAccessPolicy}
          request={{ name: policy.name, spec: toPolicySpec(proposed) }}
          action="Create policy"
          onDone={() => setPolicy({ ...policy, exists: true })}
          // This also runs after `onDone`, when the next step must stay open.
          onClose={() => setPolicy((now) => (now?.exists ? now : undefined))}
        >
          <p>
            A token gets its permissions from an access policy. This policy allows {allows}. You create the token in the
            next step.
          </p>
        </ChangeForm>
      )}
      {policy?.exists && (
        <CreateTokenForm
          suggested={{ name, policy: policy.name }}
          onCreated={onCreated}
          onClose={() => setPolicy(undefined)}
        />
      )}
    </>
  );
}
