import { useQuery } from "@connectrpc/connect-query";
import { useState } from "react";
import {
  type AccessPolicy,
  AccessPolicyService,
  RedactionMode,
  StampAction,
} from "takt-admin/gen/takt/admin/v1/access_pb";
import { ChangeForm } from "../../ui/ChangeForm";
import { Button, IconButton } from "../../ui/controls";
import { FormField, TextField } from "../../ui/Dialog";
import { keepUnedited } from "../../ui/keepUnedited";
import { TextWithCode } from "../../ui/TextWithCode";
import { useInitialValue } from "../../ui/useInitialValue";
import { parseLabelField } from "../tenants/labels";
import css from "./Form.module.css";
import { emptyRealm, emptyStamp, fromPolicyDraft, type PolicyDraft, toPolicyDraft } from "./policyDraft";

const { createAccessPolicy, listScopes, updateAccessPolicy } = AccessPolicyService.method;

/** The form that creates an access policy, or edits `policy`. */
export function AccessPolicyForm({ policy, onClose }: { policy?: AccessPolicy; onClose: () => void }) {
  const [name, setName] = useState(policy?.name ?? "");
  const opened = useInitialValue(policy?.version);
  const [draft, setDraft] = useState(() => toPolicyDraft(policy?.spec));
  const scopes = useQuery(listScopes, {}).data?.scopes ?? [];
  const put = (part: Partial<PolicyDraft>) => setDraft({ ...draft, ...part });
  const stored = useInitialValue(policy?.spec);
  const spec = keepUnedited(stored, fromPolicyDraft(toPolicyDraft(stored)), fromPolicyDraft(draft));
  const labelError = parseLabelField(draft.labels).error;
  const request = name && !labelError ? { name, spec } : undefined;
  const fields = (
    <>
      {!policy && (
        <TextField
          label="ID"
          help="3 to 64 characters: a-z, 0-9, - and _. Cannot be changed later."
          autoFocus
          spellCheck={false}
          value={name}
          onValueChange={(text) => setName(text.trim())}
        />
      )}
      <TextField
        label="Display name"
        help="Shown in the console instead of the ID."
        value={draft.displayName}
        onValueChange={(text) => put({ displayName: text })}
      />
      <fieldset className={css.group}>
        <legend>Scopes</legend>
        {scopes.map((scope) => (
          <label key={scope.name} className={css.scope}>
            <input
              type="checkbox"
              checked={draft.scopes.includes(scope.name)}
              onChange={({ target }) =>
                put({
                  scopes: scopes
                    .map((one) => one.name)
                    .filter((one) => (one === scope.name ? target.checked : draft.scopes.includes(one))),
                })
              }
            />
            <span>
              <code>{scope.name}</code> <TextWithCode>{scope.meaning}</TextWithCode>
            </span>
          </label>
        ))}
      </fieldset>
      <RealmFields draft={draft} put={put} />
      <RequiredAttributeFields draft={draft} put={put} />
      <TextField
        label="Networks"
        help="Allowed client networks, such as 10.0.0.0/8. Leave empty to allow any address."
        spellCheck={false}
        value={draft.networks}
        onValueChange={(text) => put({ networks: text })}
      />
      <TextField
        label="Expires (UTC)"
        help="The policy grants no access after this time. Leave empty for no expiry."
        type="datetime-local"
        value={draft.ends}
        onValueChange={(text) => put({ ends: text })}
      />
      <TextField
        label="Labels"
        help="For example team=core. Labels help you find the policy and do not affect access."
        spellCheck={false}
        errorMessage={labelError}
        value={draft.labels}
        onValueChange={(text) => put({ labels: text })}
      />
      <label className={css.scope}>
        <input type="checkbox" checked={draft.inactive} onChange={({ target }) => put({ inactive: target.checked })} />
        <span>Disabled: this policy grants no access</span>
      </label>
    </>
  );
  return policy ? (
    <ChangeForm
      title={`Edit ${name}`}
      method={updateAccessPolicy}
      request={request}
      ifMatch={opened}
      action="Save policy"
      onClose={onClose}
    >
      {fields}
    </ChangeForm>
  ) : (
    <ChangeForm
      title="Create an access policy"
      method={createAccessPolicy}
      request={request}
      action="Create policy"
      onClose={onClose}
    >
      {fields}
    </ChangeForm>
  );
}

type DraftFieldsProps = { draft: PolicyDraft; put: (part: Partial<PolicyDraft>) => void };

/** The fields for a policy's tenants, and for the selectors that allow or hide their spans. */
function RealmFields({ draft: { realms, mode, reveal }, put }: DraftFieldsProps) {
  const one = (at: number, part: Partial<typeof emptyRealm>) =>
    put({ realms: realms.with(at, { ...(realms[at] ?? emptyRealm), ...part }) });
  const partly = realms.some(({ allow, deny }) => allow.trim() || deny.trim());
  return (
    <fieldset className={css.group}>
      <legend>Tenants</legend>
      {realms.map(({ tenant, allow, deny }, at) => (
        <div key={at} className={css.part}>
          <div className={css.line}>
            <input
              aria-label="Tenant"
              placeholder="Tenant ID, or * for all tenants"
              spellCheck={false}
              value={tenant}
              onChange={(event) => one(at, { tenant: event.target.value.trim() })}
            />
            <IconButton
              icon="close"
              label={`Remove ${tenant || "this tenant"}`}
              onClick={() => put({ realms: realms.toSpliced(at, 1) })}
            />
          </div>
          <textarea
            aria-label={`Visible spans of ${tenant || "this tenant"}`}
            placeholder={'Allow only these spans, such as { resource.team = "a" }; one selector per line'}
            rows={Math.max(1, allow.split("\n").length)}
            spellCheck={false}
            value={allow}
            onChange={(event) => one(at, { allow: event.target.value })}
          />
          <textarea
            aria-label={`Hidden spans of ${tenant || "this tenant"}`}
            placeholder="Always hide these spans"
            rows={Math.max(1, deny.split("\n").length)}
            spellCheck={false}
            value={deny}
            onChange={(event) => one(at, { deny: event.target.value })}
          />
        </div>
      ))}
      <Button onClick={() => put({ realms: [...realms, emptyRealm] })}>Add a tenant</Button>
      {partly && (
        <>
          <FormField label="When a trace contains hidden spans">
            <select value={mode} onChange={(event) => put({ mode: Number(event.target.value) })}>
              <option value={RedactionMode.ATTRIBUTES}>Show only each hidden span's IDs, kind, times and status</option>
              <option value={RedactionMode.SPANS}>Omit those spans</option>
              <option value={RedactionMode.HIDE}>Hide the whole trace</option>
            </select>
          </FormField>
          {mode === RedactionMode.ATTRIBUTES && (
            <TextField
              label="Attributes that stay visible"
              help="For example resource.service.name. For the names of hidden spans, add span:name."
              spellCheck={false}
              value={reveal}
              onValueChange={(text) => put({ reveal: text })}
            />
          )}
        </>
      )}
    </fieldset>
  );
}

/** The fields for the resource attributes that incoming spans must have. */
function RequiredAttributeFields({ draft: { stamps }, put }: DraftFieldsProps) {
  const one = (at: number, part: Partial<typeof emptyStamp>) =>
    put({ stamps: stamps.with(at, { ...(stamps[at] ?? emptyStamp), ...part }) });
  return (
    <fieldset className={css.group}>
      <legend>Required attributes on incoming spans</legend>
      {stamps.map(({ key, values, otherwise }, at) => (
        <div key={at} className={css.line}>
          <input
            aria-label="Resource attribute"
            placeholder="team"
            spellCheck={false}
            value={key}
            onChange={(event) => one(at, { key: event.target.value.trim() })}
          />
          =
          <input
            aria-label={`Values of ${key || "the attribute"}`}
            placeholder="red, blue"
            title="Allowed values. If a span lacks the attribute, Takt adds it with the first value in this list"
            spellCheck={false}
            value={values}
            onChange={(event) => one(at, { values: event.target.value })}
          />
          <select
            aria-label={`Action for other values of ${key || "the attribute"}`}
            value={otherwise}
            onChange={(event) => one(at, { otherwise: Number(event.target.value) })}
          >
            <option value={StampAction.REJECT}>otherwise reject</option>
            <option value={StampAction.OVERWRITE}>otherwise overwrite</option>
          </select>
          <IconButton
            icon="close"
            label={`Remove ${key || "this attribute"}`}
            onClick={() => put({ stamps: stamps.toSpliced(at, 1) })}
          />
        </div>
      ))}
      <Button onClick={() => put({ stamps: [...stamps, emptyStamp] })}>Add an attribute</Button>
    </fieldset>
  );
}
