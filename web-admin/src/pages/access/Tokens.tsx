import { useState } from "react";
import { type Token, TokenService } from "takt-admin/gen/takt/admin/v1/access_pb";
import { useWhole } from "../../api/useWhole";
import { asDay } from "../../format/time";
import { Act } from "../../ui/Act";
import { Change } from "../../ui/Change";
import { State } from "../../ui/controls";
import { TextField } from "../../ui/Dialog";
import page from "../../ui/Page.module.css";
import { Plain } from "../../ui/Plain";
import { Refusal } from "../../ui/Refusal";
import type { Column } from "../../ui/Table";
import css from "./Access.module.css";

const { deleteToken, listTokens, revokeToken } = TokenService.method;

const columns: readonly Column<Token>[] = [
  {
    name: "Token",
    width: "auto",
    cell: ({ name, displayName, prefix }) => (
      <>
        <b className={css.name}>{displayName || name}</b>
        <small>
          {displayName && `${name}, `}
          <span title="First characters of the secret">{prefix}…</span>
        </small>
      </>
    ),
  },
  { name: "Policy", width: "15%", cell: ({ policy }) => policy },
  { name: "State", width: "15%", cell: (token) => <Standing of={token} /> },
  { name: "Created", width: "112px", cell: ({ createdAt }) => asDay(createdAt) },
  { name: "Last used", width: "112px", cell: ({ lastUsedAt }) => (lastUsedAt ? asDay(lastUsedAt) : "Never") },
  {
    name: "(Actions)",
    width: "88px",
    number: true,
    cell: (token) => (
      <span className={page.offer}>
        {token.revokedAt ? (
          <Act key="delete" form={(close) => <Delete token={token} onClose={close} />}>
            Delete
          </Act>
        ) : (
          <Act key="revoke" form={(close) => <Revoke token={token} onClose={close} />}>
            Revoke
          </Act>
        )}
      </span>
    ),
  },
];

/** Lists all tokens, or only those of the access policies in `of`. */
export function Tokens({ of }: { of?: ReadonlySet<string> }) {
  const { pages, error } = useWhole(listTokens, {});
  if (error) return <Refusal error={error} />;
  if (!pages) return null;
  return (
    <Plain
      label="Tokens"
      columns={columns}
      rows={pages.flatMap((one) => one.tokens).filter(({ policy }) => !of || of.has(policy))}
      id={({ id }) => id}
      empty={
        <>
          <b>No tokens yet.</b> A token has the permissions of its access policy. Its secret is shown only once.
        </>
      }
    />
  );
}

function Standing({ of: { revokedAt, revokeReason, expiresAt } }: { of: Token }) {
  if (revokedAt) return <State>Revoked{revokeReason && `: ${revokeReason}`}</State>;
  if (!expiresAt) return <State>Never expires</State>;
  const over = Number(expiresAt / 1_000_000n) < Date.now();
  return <State>{`${over ? "Expired" : "Expires"} ${asDay(expiresAt)}`}</State>;
}

function Revoke({ token: { name, version }, onClose }: { token: Token; onClose: () => void }) {
  const [reason, type] = useState("");
  return (
    <Change
      title={`Revoke ${name}`}
      warning="Requests that use this token will be rejected. This cannot be undone."
      method={revokeToken}
      request={{ name, reason }}
      ifMatch={version}
      action="Revoke token"
      onClose={onClose}
    >
      <TextField
        label="Reason"
        help="Shown in the token list to explain why the token stopped working."
        autoFocus
        value={reason}
        onWrite={type}
      />
    </Change>
  );
}

const Delete = ({ token: { name, version }, onClose }: { token: Token; onClose: () => void }) => (
  <Change
    title={`Delete ${name}`}
    method={deleteToken}
    request={{ name }}
    ifMatch={version}
    action="Delete token"
    onClose={onClose}
  />
);
