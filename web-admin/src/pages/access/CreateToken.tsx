import { useQuery } from "@connectrpc/connect-query";
import { type ReactNode, useState } from "react";
import { AccessPolicyService, type CreateTokenResponse, TokenService } from "takt-admin/gen/takt/admin/v1/access_pb";
import { SessionService } from "takt-admin/gen/takt/admin/v1/session_pb";
import { useAllPages } from "../../api/useAllPages";
import { formatDateTimeInput, parseDateTimeInput } from "../../format/input";
import { ChangeForm } from "../../ui/ChangeForm";
import { Button } from "../../ui/controls";
import { copyToClipboard } from "../../ui/copy";
import { FormField, TextField } from "../../ui/Dialog";
import css from "./Access.module.css";

type Props = {
  /** Initial values of the form. */
  suggested?: { name: string; policy: string; displayName?: string; expiresAt?: bigint | undefined };
  /** The name of the token that the new one succeeds. */
  replaces?: string;
  /** Offers only the policies that apply to this tenant. */
  tenant?: string | undefined;
  onCreated: (response: CreateTokenResponse) => void;
  onClose: () => void;
};

export function CreateTokenForm({ suggested, replaces, tenant = "", onCreated, onClose }: Props) {
  const [name, setName] = useState(suggested?.name ?? "");
  const [displayName, setDisplayName] = useState(suggested?.displayName ?? "");
  const [chosen, setChosen] = useState(suggested?.policy ?? "");
  const maxExpiry = useQuery(SessionService.method.whoAmI, {}).data?.maxTokenExpiry;
  const wanted = suggested?.expiresAt;
  const proposedExpiry = wanted && (!maxExpiry || wanted < maxExpiry) ? wanted : maxExpiry;
  const [ends = formatDateTimeInput(proposedExpiry), setEnds] = useState<string>();
  const { pages } = useAllPages(AccessPolicyService.method.listAccessPolicies, { tenant });
  const policies = pages?.flatMap((one) => one.accessPolicies) ?? [];
  const policy = chosen || (policies[0]?.name ?? "");
  const expiresAt = parseDateTimeInput(ends);
  return (
    <ChangeForm
      title={replaces ? `Replace ${replaces}` : "Create a token"}
      method={TokenService.method.createToken}
      request={name && policy ? { name, displayName, policy, ...(expiresAt && { expiresAt }) } : undefined}
      action="Create token"
      onDone={onCreated}
      onClose={onClose}
    >
      {replaces && <p>This creates the new token. You can revoke the old one in the next step.</p>}
      <TextField
        label="ID"
        help="3 to 64 characters: a-z, 0-9, - and _. Cannot be changed later."
        autoFocus
        spellCheck={false}
        value={name}
        onValueChange={(text) => setName(text.trim())}
      />
      <TextField
        label="Display name"
        help="Shown in the console instead of the ID."
        value={displayName}
        onValueChange={setDisplayName}
      />
      <FormField label="Policy" help="The access policy that sets the token's permissions.">
        <select value={policy} onChange={(event) => setChosen(event.target.value)}>
          {policies.map(({ name, spec }) => (
            <option key={name} value={name}>
              {spec?.displayName ? `${spec.displayName}, ${name}` : name}
            </option>
          ))}
        </select>
      </FormField>
      <TextField
        label="Expires (UTC)"
        help={maxExpiry ? "A token cannot outlast your own access." : "Leave empty for a token that never expires."}
        type="datetime-local"
        value={ends}
        onValueChange={setEnds}
      />
    </ChangeForm>
  );
}

type SecretProps = { created: CreateTokenResponse; closeLabel?: string; onClose: () => void; children?: ReactNode };

/** Shows a new token's secret until the user dismisses it. The secret cannot be shown again. */
export function NewTokenSecret({ created, closeLabel = "Dismiss", onClose, children }: SecretProps) {
  const [copied, setCopied] = useState(false);
  return (
    <section className={css.secret} aria-label="New token">
      <p>
        Token <b>{created.token?.name}</b> was created. Copy its secret now. It will not be shown again.
      </p>
      <div>
        <output>{created.secret}</output>
        <Button main autoFocus onClick={() => copyToClipboard(created.secret).then(() => setCopied(true))}>
          {copied ? "Copied" : "Copy secret"}
        </Button>
        <Button onClick={onClose}>{closeLabel}</Button>
      </div>
      {children}
    </section>
  );
}
