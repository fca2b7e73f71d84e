import { useQuery } from "@connectrpc/connect-query";
import { type AccessPolicy, AccessPolicyService } from "takt-admin/gen/takt/admin/v1/access_pb";
import { useWhole } from "../../api/useWhole";
import { Act } from "../../ui/Act";
import { Change } from "../../ui/Change";
import page from "../../ui/Page.module.css";
import { Plain } from "../../ui/Plain";
import { Refusal } from "../../ui/Refusal";
import type { Column } from "../../ui/Table";
import css from "./Access.module.css";
import { PolicyForm } from "./PolicyForm";
import { sentences } from "./sentences";

const { deleteAccessPolicy, listAccessPolicies, listScopes } = AccessPolicyService.method;

/** Lists all access policies, or only those that apply to `tenant`. */
export function Policies({ tenant = "" }: { tenant?: string }) {
  const scopes = useQuery(listScopes, {}).data?.scopes;
  const { pages, error } = useWhole(listAccessPolicies, { tenant });
  if (error) return <Refusal error={error} />;
  if (!pages || !scopes) return null;
  const columns: readonly Column<AccessPolicy>[] = [
    {
      name: "Policy",
      width: "240px",
      cell: ({ name, spec }) => (
        <>
          <b className={css.name}>{spec?.displayName || name}</b>
          {spec?.displayName && <small>{name}</small>}
        </>
      ),
    },
    {
      name: "Permissions",
      width: "auto",
      cell: ({ spec }) => {
        const [first, ...more] = spec ? sentences(spec, scopes) : [];
        return (
          <>
            {first}
            <small>{more.join(" ")}</small>
          </>
        );
      },
    },
    {
      name: "(Actions)",
      width: "168px",
      number: true,
      cell: (policy) => (
        <span className={page.offer}>
          <Act form={(close) => <PolicyForm policy={policy} onClose={close} />}>Edit</Act>{" "}
          <Act form={(close) => <Delete policy={policy} onClose={close} />}>Delete</Act>
        </span>
      ),
    },
  ];
  return (
    <Plain
      label="Access policies"
      columns={columns}
      rows={pages.flatMap((one) => one.accessPolicies)}
      id={({ name }) => name}
      empty={
        <>
          <b>No access policies yet.</b> A policy defines permissions. Create one, then create a token for it.
        </>
      }
    />
  );
}

const Delete = ({ policy: { name, version }, onClose }: { policy: AccessPolicy; onClose: () => void }) => (
  <Change
    title={`Delete ${name}`}
    warning="The policy's tokens are also deleted, and requests that use them will be rejected."
    method={deleteAccessPolicy}
    request={{ name }}
    ifMatch={version}
    action="Delete policy"
    onClose={onClose}
  />
);
