import { useState } from "react";
import { type OidcIssuer, OidcIssuerService } from "takt-admin/gen/takt/admin/v1/access_pb";
import { parseOptional, SECONDS } from "../../format/units";
import { ChangeForm } from "../../ui/ChangeForm";
import { Button, IconButton } from "../../ui/controls";
import { TextField } from "../../ui/Dialog";
import { keepUnedited } from "../../ui/keepUnedited";
import { QuantityField } from "../../ui/QuantityField";
import { useInitialValue } from "../../ui/useInitialValue";
import { parseLabelField } from "../tenants/labels";
import css from "./Form.module.css";
import { ALGORITHMS, emptyMapping, fromIssuerDraft, type IssuerDraft, toIssuerDraft } from "./issuerDraft";

const { createOidcIssuer, updateOidcIssuer } = OidcIssuerService.method;

/** The form that creates an OIDC issuer, or edits `issuer`. */
export function IssuerForm({ issuer, onClose }: { issuer?: OidcIssuer; onClose: () => void }) {
  const [name, setName] = useState(issuer?.name ?? "");
  const opened = useInitialValue(issuer?.version);
  const [draft, setDraft] = useState(() => toIssuerDraft(issuer?.spec));
  const put = (part: Partial<IssuerDraft>) => setDraft({ ...draft, ...part });
  const text = (key: "displayName" | "issuer" | "audiences" | "jwksUrl", label: string, help: string) => (
    <TextField
      label={label}
      help={help}
      spellCheck={false}
      value={draft[key]}
      onValueChange={(text) => put({ [key]: text })}
    />
  );
  const stored = useInitialValue(issuer?.spec);
  const spec = keepUnedited(stored, fromIssuerDraft(toIssuerDraft(stored)), fromIssuerDraft(draft));
  const claimError = parseLabelField(draft.required).error;
  const request =
    name && !claimError && parseOptional(SECONDS, draft.maxAge) !== undefined ? { name, spec } : undefined;
  const fields = (
    <>
      {!issuer && (
        <TextField
          label="ID"
          help="3 to 64 characters: a-z, 0-9, - and _. Cannot be changed later."
          autoFocus
          spellCheck={false}
          value={name}
          onValueChange={(text) => setName(text.trim())}
        />
      )}
      {text("displayName", "Display name", "Shown in the console instead of the ID.")}
      {text("issuer", "Issuer", "The exact value of the `iss` claim, such as https://accounts.example.")}
      {text("audiences", "Audiences", "The `aud` claim must contain one of these values.")}
      {text("jwksUrl", "JWKS URL", "The URL of the issuer's public keys, such as https://accounts.example/keys.")}
      <fieldset className={css.group}>
        <legend>Signing algorithms</legend>
        <div className={css.algorithms}>
          {ALGORITHMS.map((one) => (
            <label key={one} className={css.scope}>
              <input
                type="checkbox"
                checked={draft.algorithms.includes(one)}
                onChange={({ target }) =>
                  put({
                    algorithms: ALGORITHMS.filter((each) =>
                      each === one ? target.checked : draft.algorithms.includes(each),
                    ),
                  })
                }
              />
              <code>{one}</code>
            </label>
          ))}
        </div>
      </fieldset>
      <ClaimMappingFields draft={draft} put={put} />
      <TextField
        label="Required claims"
        help="Claims that must match exactly, such as email_verified=true."
        errorMessage={claimError}
        spellCheck={false}
        value={draft.required}
        onValueChange={(required) => put({ required })}
      />
      <QuantityField
        label="Maximum token age"
        help="Older tokens are rejected. The default is one day."
        unit={SECONDS}
        value={draft.maxAge}
        onValueChange={(text) => put({ maxAge: text })}
      />
      <label className={css.scope}>
        <input type="checkbox" checked={draft.inactive} onChange={({ target }) => put({ inactive: target.checked })} />
        <span>Disabled: tokens from this issuer are rejected</span>
      </label>
    </>
  );
  return issuer ? (
    <ChangeForm
      title={`Edit ${name}`}
      method={updateOidcIssuer}
      request={request}
      ifMatch={opened}
      action="Save issuer"
      onClose={onClose}
    >
      {fields}
    </ChangeForm>
  ) : (
    <ChangeForm
      title="Create an issuer"
      method={createOidcIssuer}
      request={request}
      action="Create issuer"
      onClose={onClose}
    >
      {fields}
    </ChangeForm>
  );
}

/** The fields that map a token's claims to access policies. */
function ClaimMappingFields({
  draft: { mappings },
  put,
}: {
  draft: IssuerDraft;
  put: (part: Partial<IssuerDraft>) => void;
}) {
  const one = (at: number, part: Partial<typeof emptyMapping>) =>
    put({ mappings: mappings.with(at, { ...(mappings[at] ?? emptyMapping), ...part }) });
  const fields = [
    ["claim", "Claim", "groups"],
    ["pattern", "Value pattern", "takt-(.*)"],
    ["policy", "Access policy", "first capture group"],
  ] as const;
  return (
    <fieldset className={css.group}>
      <legend>Map claims to access policies</legend>
      {mappings.map((row, at) => (
        <div key={at} className={css.line}>
          {fields.map(([key, label, example]) => (
            <input
              key={key}
              aria-label={label}
              title={label}
              placeholder={example}
              spellCheck={false}
              value={row[key]}
              onChange={(event) => one(at, { [key]: event.target.value.trim() })}
            />
          ))}
          <IconButton
            icon="close"
            label="Remove this mapping"
            onClick={() => put({ mappings: mappings.toSpliced(at, 1) })}
          />
        </div>
      ))}
      <Button onClick={() => put({ mappings: [...mappings, emptyMapping] })}>Add a mapping</Button>
    </fieldset>
  );
}
