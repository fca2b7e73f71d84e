import { type ClaimMapping, type OidcIssuer, OidcIssuerService } from "takt-admin/gen/takt/admin/v1/access_pb";
import { useWhole } from "../../api/useWhole";
import { Act } from "../../ui/Act";
import { Change } from "../../ui/Change";
import page from "../../ui/Page.module.css";
import { Plain } from "../../ui/Plain";
import { Refusal } from "../../ui/Refusal";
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
        : spec?.mappings.map((one) => <div key={`${one.claim} ${one.pattern} ${one.policy}`}>{follows(one)}</div>),
  },
  {
    name: "(Actions)",
    width: "168px",
    number: true,
    cell: (issuer) => (
      <span className={page.offer}>
        <Act form={(close) => <IssuerForm issuer={issuer} onClose={close} />}>Edit</Act>{" "}
        <Act form={(close) => <Delete issuer={issuer} onClose={close} />}>Delete</Act>
      </span>
    ),
  },
];

const follows = ({ claim, pattern, policy }: ClaimMapping) => (
  <>
    If <code>{claim}</code> matches <code>{pattern}</code>, the user gets{" "}
    {policy ? `the policy ${policy}` : "the policy whose name is the text in the pattern's first capture group"}.
  </>
);

export function Issuers() {
  const { pages, error } = useWhole(listOidcIssuers, {});
  if (error) return <Refusal error={error} />;
  if (!pages) return null;
  return (
    <Plain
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

const Delete = ({ issuer: { name, version }, onClose }: { issuer: OidcIssuer; onClose: () => void }) => (
  <Change
    title={`Delete ${name}`}
    warning="Takt will reject all tokens from this issuer."
    method={deleteOidcIssuer}
    request={{ name }}
    ifMatch={version}
    action="Delete issuer"
    onClose={onClose}
  />
);
