import { useState } from "react";
import { type CreateTokenResponse, type Token, TokenService } from "takt-admin/gen/takt/admin/v1/access_pb";
import { useAllPages } from "../../api/useAllPages";
import { describeFilters } from "../../format/filters";
import { formatDate } from "../../format/time";
import { ActionButton } from "../../ui/ActionButton";
import { SearchField, SegmentedControl, StatusBadge } from "../../ui/controls";
import { Loading } from "../../ui/EmptyState";
import { ErrorMessage } from "../../ui/ErrorMessage";
import page from "../../ui/Page.module.css";
import { SimpleTable } from "../../ui/SimpleTable";
import { sortRows } from "../../ui/sorting";
import type { Column } from "../../ui/Table";
import css from "./Access.module.css";
import { CreateTokenForm, NewTokenSecret } from "./CreateToken";
import { DeleteTokenForm, RevokeTokenForm } from "./EndToken";
import { findTokens, shortenSecret } from "./findTokens";
import { proposeReplacement } from "./replacement";

const PERMISSION = "team-tokens";

const orders = [
  ["name", "By name"],
  ["used", "By last use"],
] as const;

const tokenColumns: readonly Column<Token>[] = [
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
  { name: "Policy", width: "12%", cell: ({ policy }) => policy },
  { name: "State", width: "15%", cell: (token) => <TokenStatus of={token} /> },
  { name: "Created", width: "100px", cell: ({ createdAt }) => formatDate(createdAt) },
  {
    name: "Last used",
    width: "100px",
    order: ["used", ({ lastUsedAt }) => lastUsedAt],
    cell: ({ lastUsedAt }) => (lastUsedAt ? formatDate(lastUsedAt) : "Never"),
  },
];

/** A token whose secret is on the page, and the ID of the token that it replaces. */
type NewToken = { created: CreateTokenResponse; replacesId?: string };

type Props = {
  /** Lists only the tokens of these access policies. */
  of?: ReadonlySet<string>;
  tenant?: string;
};

/** Lists tokens, with the forms to create, replace, revoke and delete them. */
export function TokenList({ of, tenant }: Props) {
  // The search is not in the URL, because it can be a part of a secret.
  const [search, setSearch] = useState("");
  const [order, setOrder] = useState<"name" | "used">("name");
  const [newToken, setNewToken] = useState<NewToken>();
  const { pages, error } = useAllPages(TokenService.method.listTokens, {});

  const all = pages?.flatMap((one) => one.tokens) ?? [];
  const listed = all.filter(({ policy }) => !of || of.has(policy));
  const replaced = all.find(({ id }) => id === newToken?.replacesId);
  const actions: Column<Token> = {
    name: "(Actions)",
    width: "152px",
    number: true,
    cell: (token) => (
      <TokenActions token={token} all={all} tenant={tenant} created={newToken?.created} onReplaced={setNewToken} />
    ),
  };
  return (
    <div className={css.tokens}>
      {newToken && (
        <NewTokenSecret
          key={newToken.created.token?.id}
          created={newToken.created}
          onClose={() => setNewToken(undefined)}
        >
          {replaced && <ReplacedToken token={replaced} created={newToken.created} />}
        </NewTokenSecret>
      )}
      <div className={css.tools}>
        <SearchField
          label="Name, policy or leaked secret"
          width={280}
          value={search}
          onChange={(event) => setSearch(shortenSecret(event.target.value))}
        />
        <SegmentedControl label="Order" of={orders} value={order} onChoose={setOrder} />
        <ActionButton
          main
          permission={PERMISSION}
          form={(close) => (
            <CreateTokenForm tenant={tenant} onCreated={(created) => setNewToken({ created })} onClose={close} />
          )}
        >
          Create token
        </ActionButton>
      </div>
      {error ? <ErrorMessage error={error} /> : !pages && <Loading />}
      {pages && !error && (
        <SimpleTable
          label="Tokens"
          columns={[...tokenColumns, actions]}
          rows={sortRows(findTokens(listed, search), tokenColumns, order)}
          id={({ id }) => id}
          empty={
            listed.length > 0 ? (
              `No tokens match. ${describeFilters({ text: search })}`
            ) : (
              <>
                <b>No tokens yet.</b> A token has the permissions of its access policy. Its secret is shown only once.
              </>
            )
          }
        />
      )}
    </div>
  );
}

type ActionsProps = {
  token: Token;
  all: readonly Token[];
  tenant: string | undefined;
  created: CreateTokenResponse | undefined;
  onReplaced: (token: NewToken) => void;
};

const TokenActions = ({ token, all, tenant, created, onReplaced }: ActionsProps) => (
  <span className={page.offer}>
    <ActionButton
      permission={PERMISSION}
      form={(close) => (
        <CreateTokenForm
          suggested={proposeReplacement(token, all, BigInt(Date.now()) * 1_000_000n)}
          replaces={token.name}
          tenant={tenant}
          onCreated={(created) => onReplaced({ created, replacesId: token.id })}
          onClose={close}
        />
      )}
    >
      Replace
    </ActionButton>{" "}
    {token.revokedAt ? (
      <ActionButton
        key="delete"
        permission={PERMISSION}
        form={(close) => <DeleteTokenForm token={token} onClose={close} />}
      >
        Delete
      </ActionButton>
    ) : (
      <ActionButton
        key="revoke"
        permission={PERMISSION}
        form={(close) => <RevokeTokenForm token={token} created={created} onClose={close} />}
      >
        Revoke
      </ActionButton>
    )}
  </span>
);

/** The second step of a replacement. It is separate, so that senders can switch to the new token first. */
const ReplacedToken = ({ token, created }: { token: Token; created: CreateTokenResponse }) => (
  <div>
    <p role="status">
      The old token <b>{token.name}</b> {token.revokedAt ? "is revoked." : "works until you revoke it."}
    </p>
    {!token.revokedAt && (
      <ActionButton
        permission={PERMISSION}
        form={(close) => <RevokeTokenForm token={token} created={created} onClose={close} />}
      >
        Revoke old token
      </ActionButton>
    )}
  </div>
);

function TokenStatus({ of: { revokedAt, revokeReason, expiresAt } }: { of: Token }) {
  if (revokedAt) return <StatusBadge>Revoked{revokeReason && `: ${revokeReason}`}</StatusBadge>;
  if (!expiresAt) return <StatusBadge>Never expires</StatusBadge>;
  const over = Number(expiresAt / 1_000_000n) < Date.now();
  return <StatusBadge>{`${over ? "Expired" : "Expires"} ${formatDate(expiresAt)}`}</StatusBadge>;
}
