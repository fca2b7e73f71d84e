import { type ClaimMapping, type OidcIssuer, OidcIssuerService } from "../../api/gen/takt/admin/v1/access_pb";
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
    name: "Who may do what",
    width: "auto",
    cell: ({ spec }) =>
      spec?.inactive
        ? "Switched off: its tokens are not taken."
        : spec?.mappings.map((one) => <div key={`${one.claim} ${one.pattern} ${one.policy}`}>{follows(one)}</div>),
  },
  {
    name: "(Change)",
    width: "168px",
    number: true,
    cell: (issuer) => (
      <span className={page.offer}>
        <Act form={(close) => <IssuerForm issuer={issuer} onClose={close} />}>Change</Act>{" "}
        <Act form={(close) => <Delete issuer={issuer} onClose={close} />}>Delete</Act>
      </span>
    ),
  },
];

const follows = ({ claim, pattern, policy }: ClaimMapping) => (
  <>
    Whose <code>{claim}</code> fits <code>{pattern}</code> has{" "}
    {policy ? `the policy ${policy}` : "the policy that the first group names"}.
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
          <b>None yet.</b> An OpenID provider can say who somebody is, and which policies that means.
        </>
      }
    />
  );
}

const Delete = ({ issuer: { name, version }, onClose }: { issuer: OidcIssuer; onClose: () => void }) => (
  <Change
    title={`Delete ${name}`}
    warning="Whoever signs in with it is refused from then on."
    method={deleteOidcIssuer}
    request={{ name }}
    ifMatch={version}
    action="Delete issuer"
    onClose={onClose}
  />
);
