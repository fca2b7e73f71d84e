import { useState } from "react";
import { AccessPolicyService, type CreateTokenResponse, TokenService } from "takt-admin/gen/takt/admin/v1/access_pb";
import { useWhole } from "../../api/useWhole";
import { momentRead } from "../../format/input";
import { Change } from "../../ui/Change";
import { Button } from "../../ui/controls";
import { copy } from "../../ui/copy";
import { Field, TextField } from "../../ui/Dialog";
import css from "./Access.module.css";

type Props = {
  /** Initial values of the form. */
  suggested?: { name: string; policy: string };
  onMade: (answer: CreateTokenResponse) => void;
  onClose: () => void;
};

export function CreateToken({ suggested, onMade, onClose }: Props) {
  const [name, setName] = useState(suggested?.name ?? "");
  const [displayName, setDisplayName] = useState("");
  const [chosen, choose] = useState(suggested?.policy ?? "");
  const [ends, setEnds] = useState("");
  const { pages } = useWhole(AccessPolicyService.method.listAccessPolicies, {});
  const policies = pages?.flatMap((one) => one.accessPolicies) ?? [];
  const policy = chosen || (policies[0]?.name ?? "");
  const expiresAt = momentRead(ends);
  return (
    <Change
      title="Create a token"
      method={TokenService.method.createToken}
      request={name && policy ? { name, displayName, policy, ...(expiresAt && { expiresAt }) } : undefined}
      action="Create token"
      onDone={onMade}
      onClose={onClose}
    >
      <TextField
        label="ID"
        help="3 to 64 characters: a-z, 0-9, - and _. Cannot be changed later."
        autoFocus
        spellCheck={false}
        value={name}
        onWrite={(text) => setName(text.trim())}
      />
      <TextField
        label="Display name"
        help="Shown in the console instead of the ID."
        value={displayName}
        onWrite={setDisplayName}
      />
      <Field label="Policy" help="The access policy that sets the token's permissions.">
        <select value={policy} onChange={(event) => choose(event.target.value)}>
          {policies.map(({ name, spec }) => (
            <option key={name} value={name}>
              {spec?.displayName ? `${spec.displayName}, ${name}` : name}
            </option>
          ))}
        </select>
      </Field>
      <TextField
        label="Expires (UTC)"
        help="Leave empty for a token that never expires."
        type="datetime-local"
        value={ends}
        onWrite={setEnds}
      />
    </Change>
  );
}

type SecretProps = { made: CreateTokenResponse; closeLabel?: string; onClose: () => void };

/** Shows a new token's secret until the user dismisses it. The secret cannot be shown again. */
export function Secret({ made, closeLabel = "Dismiss", onClose }: SecretProps) {
  const [copied, setCopied] = useState(false);
  return (
    <section className={css.secret} aria-label="New token">
      <p>
        Token <b>{made.token?.name}</b> was created. Copy its secret now. It will not be shown again.
      </p>
      <div>
        <output>{made.secret}</output>
        <Button main autoFocus onClick={() => copy(made.secret).then(() => setCopied(true))}>
          {copied ? "Copied" : "Copy secret"}
        </Button>
        <Button onClick={onClose}>{closeLabel}</Button>
      </div>
    </section>
  );
}
