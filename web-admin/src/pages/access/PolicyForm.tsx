import { useQuery } from "@connectrpc/connect-query";
import { useState } from "react";
import {
  type AccessPolicy,
  AccessPolicyService,
  RedactionMode,
  StampAction,
} from "../../api/gen/takt/admin/v1/access_pb";
import { Change } from "../../ui/Change";
import { Bare, Button } from "../../ui/controls";
import { Field, TextField } from "../../ui/Dialog";
import { Prose } from "../../ui/Prose";
import { useFirst } from "../../ui/useFirst";
import css from "./Form.module.css";
import { type PolicyDraft, read, realm, stamp, written } from "./policy";

const { createAccessPolicy, listScopes, updateAccessPolicy } = AccessPolicyService.method;

/** Makes a policy, or changes the one it is given. */
export function PolicyForm({ policy, onClose }: { policy?: AccessPolicy; onClose: () => void }) {
  const [name, setName] = useState(policy?.name ?? "");
  const opened = useFirst(policy?.version);
  const [draft, write] = useState(() => written(policy?.spec));
  const scopes = useQuery(listScopes, {}).data?.scopes ?? [];
  const put = (part: Partial<PolicyDraft>) => write({ ...draft, ...part });
  const request = name ? { name, spec: read(draft) } : undefined;
  const fields = (
    <>
      {!policy && (
        <TextField
          label="Id"
          help="3 to 64 of a-z, 0-9, - and _. It never changes."
          autoFocus
          spellCheck={false}
          value={name}
          onWrite={(text) => setName(text.trim())}
        />
      )}
      <TextField
        label="Name"
        help="For people."
        value={draft.displayName}
        onWrite={(text) => put({ displayName: text })}
      />
      <fieldset className={css.group}>
        <legend>Allows</legend>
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
              <code>{scope.name}</code> <Prose>{scope.meaning}</Prose>
            </span>
          </label>
        ))}
      </fieldset>
      <Realms draft={draft} put={put} />
      <Stamps draft={draft} put={put} />
      <TextField
        label="Networks"
        help="Where callers may come from, as in 10.0.0.0/8. Left empty, everywhere."
        spellCheck={false}
        value={draft.networks}
        onWrite={(text) => put({ networks: text })}
      />
      <TextField
        label="Ends, UTC"
        help="From then on it allows nothing. Left empty, it does not end."
        type="datetime-local"
        value={draft.ends}
        onWrite={(text) => put({ ends: text })}
      />
      <TextField
        label="Labels"
        help="To find it again, as in team=core. They allow nothing."
        spellCheck={false}
        value={draft.labels}
        onWrite={(text) => put({ labels: text })}
      />
      <label className={css.scope}>
        <input type="checkbox" checked={draft.inactive} onChange={({ target }) => put({ inactive: target.checked })} />
        <span>Switched off: it allows nothing</span>
      </label>
    </>
  );
  return policy ? (
    <Change
      title={`Change ${name}`}
      method={updateAccessPolicy}
      request={request}
      ifMatch={opened}
      action="Change policy"
      onClose={onClose}
    >
      {fields}
    </Change>
  ) : (
    <Change
      title="Create an access policy"
      method={createAccessPolicy}
      request={request}
      action="Create policy"
      onClose={onClose}
    >
      {fields}
    </Change>
  );
}

type Part = { draft: PolicyDraft; put: (part: Partial<PolicyDraft>) => void };

/** Whose data, and which part of it. */
function Realms({ draft: { realms, mode, reveal }, put }: Part) {
  const one = (at: number, part: Partial<typeof realm>) =>
    put({ realms: realms.with(at, { ...(realms[at] ?? realm), ...part }) });
  const partly = realms.some(({ allow, deny }) => allow.trim() || deny.trim());
  return (
    <fieldset className={css.group}>
      <legend>Of these tenants</legend>
      {realms.map(({ tenant, allow, deny }, at) => (
        <div key={at} className={css.part}>
          <div className={css.line}>
            <input
              aria-label="Tenant"
              placeholder="Tenant, or * for every one"
              spellCheck={false}
              value={tenant}
              onChange={(event) => one(at, { tenant: event.target.value.trim() })}
            />
            <Bare
              icon="close"
              label={`Remove ${tenant || "this tenant"}`}
              onClick={() => put({ realms: realms.toSpliced(at, 1) })}
            />
          </div>
          <textarea
            aria-label={`Spans of ${tenant || "this tenant"} that are seen`}
            placeholder={'Only these spans, as in { resource.team = "a" }; one selector a line'}
            rows={Math.max(1, allow.split("\n").length)}
            spellCheck={false}
            value={allow}
            onChange={(event) => one(at, { allow: event.target.value })}
          />
          <textarea
            aria-label={`Spans of ${tenant || "this tenant"} that are never seen`}
            placeholder="But never these"
            rows={Math.max(1, deny.split("\n").length)}
            spellCheck={false}
            value={deny}
            onChange={(event) => one(at, { deny: event.target.value })}
          />
        </div>
      ))}
      <Button onClick={() => put({ realms: [...realms, realm] })}>Add a tenant</Button>
      {partly && (
        <>
          <Field label="Of a trace, what may not be seen">
            <select value={mode} onChange={(event) => put({ mode: Number(event.target.value) })}>
              <option value={RedactionMode.ATTRIBUTES}>keeps ids, name, kind, times and status</option>
              <option value={RedactionMode.SPANS}>is left out</option>
              <option value={RedactionMode.HIDE}>hides the whole trace</option>
            </select>
          </Field>
          {mode === RedactionMode.ATTRIBUTES && (
            <TextField
              label="Attributes that stay"
              help="As in resource.service.name."
              spellCheck={false}
              value={reveal}
              onWrite={(text) => put({ reveal: text })}
            />
          )}
        </>
      )}
    </fieldset>
  );
}

/** What spans have to say of themselves. */
function Stamps({ draft: { stamps }, put }: Part) {
  const one = (at: number, part: Partial<typeof stamp>) =>
    put({ stamps: stamps.with(at, { ...(stamps[at] ?? stamp), ...part }) });
  return (
    <fieldset className={css.group}>
      <legend>What is sent must carry</legend>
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
            title="The first is put where there is none"
            spellCheck={false}
            value={values}
            onChange={(event) => one(at, { values: event.target.value })}
          />
          <select
            aria-label={`What becomes of other values of ${key || "the attribute"}`}
            value={otherwise}
            onChange={(event) => one(at, { otherwise: Number(event.target.value) })}
          >
            <option value={StampAction.REJECT}>or is refused</option>
            <option value={StampAction.OVERWRITE}>or gets it</option>
          </select>
          <Bare
            icon="close"
            label={`Remove ${key || "this attribute"}`}
            onClick={() => put({ stamps: stamps.toSpliced(at, 1) })}
          />
        </div>
      ))}
      <Button onClick={() => put({ stamps: [...stamps, stamp] })}>Add an attribute</Button>
    </fieldset>
  );
}
