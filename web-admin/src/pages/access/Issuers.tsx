import { type ClaimMapping, type OidcIssuer, OidcIssuerService } from "takt-admin/gen/takt/admin/v1/access_pb";
import { useAllPages } from "../../api/useAllPages";
import { ActionButton } from "../../ui/ActionButton";
import { ChangeForm } from "../../ui/ChangeForm";
import { Loading } from "../../ui/EmptyState";
import { ErrorMessage } from "../../ui/ErrorMessage";
import page from "../../ui/Page.module.css";
import { SimpleTable } from "../../ui/SimpleTable";
import type { Column } from "../../ui/Table";
import css from "./Access.module.css";
import { IssuerForm } from "./IssuerForm";

const { deleteOidcIssuer, listOidcIssuers } = OidcIssuerService.method;

const columns: readonly Column<OidcIssuer>[] = [
  {
    name: "Issuer",
    width: "320px",
    cell: ({ name, spec }) => (
      <>
        <b className={css.name}>{spec?.displayName || name}</b>
        <small>{spec?.issuer}</small>
      </>
    ),
  },
  {
    name: "Claim mappings",
    width: "auto",
    cell: ({ spec }) =>
      spec?.inactive
        ? "Disabled: tokens from this issuer are rejected."
        : spec?.mappings.map((one) => (
            <div key={`${one.claim} ${one.pattern} ${one.policy}`}>{describeMapping(one)}</div>
          )),
  },
  {
    name: "(Actions)",
    width: "168px",
    number: true,
    cell: (issuer) => (
      <span className={page.offer}>
        <ActionButton form={(close) => <IssuerForm issuer={issuer} onClose={close} />}>Edit</ActionButton>{" "}
        <ActionButton form={(close) => <DeleteIssuerForm issuer={issuer} onClose={close} />}>Delete</ActionButton>
      </span>
    ),
  },
];

const describeMapping = ({ claim, pattern, policy }: ClaimMapping) => (
  <>
    If <code>{claim}</code> matches <code>{pattern}</code>, the user gets{" "}
    {policy ? `the policy ${policy}` : "the policy whose name is the text in the pattern's first capture group"}.
  </>
);

export function IssuerTable() {
  const { pages, error } = useAllPages(listOidcIssuers, {});
  if (error) return <ErrorMessage error={error} />;
  if (!pages) return <Loading />;
  return (
    <SimpleTable
      label="Issuers"
      columns={columns}
      rows={pages.flatMap((one) => one.oidcIssuers)}
      id={({ name }) => name}
      empty={
        <>
          <b>No issuers yet.</b> Add an OpenID Connect provider to authenticate users and map their claims to access
          policies.
        </>
      }
    />
  );
}

const DeleteIssuerForm = ({ issuer: { name, version }, onClose }: { issuer: OidcIssuer; onClose: () => void }) => (
  <ChangeForm
    title={`Delete ${name}`}
    warning="Takt will reject all tokens from this issuer."
    method={deleteOidcIssuer}
    request={{ name }}
    ifMatch={version}
    action="Delete issuer"
    onClose={onClose}
  />
);
