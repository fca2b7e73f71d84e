import { useQuery } from "@connectrpc/connect-query";
import { type AccessPolicy, AccessPolicyService } from "takt-admin/gen/takt/admin/v1/access_pb";
import { useAllPages } from "../../api/useAllPages";
import { ActionButton } from "../../ui/ActionButton";
import { ChangeForm } from "../../ui/ChangeForm";
import { Loading } from "../../ui/EmptyState";
import { ErrorMessage } from "../../ui/ErrorMessage";
import page from "../../ui/Page.module.css";
import { SimpleTable } from "../../ui/SimpleTable";
import type { Column } from "../../ui/Table";
import css from "./Access.module.css";
import { describeAccessPolicy } from "./describePolicy";
import { AccessPolicyForm } from "./PolicyForm";

const { deleteAccessPolicy, listAccessPolicies, listScopes } = AccessPolicyService.method;

/** Lists all access policies, or only those that apply to `tenant`. */
export function AccessPolicyTable({ tenant = "" }: { tenant?: string }) {
  const scopes = useQuery(listScopes, {}).data?.scopes;
  const { pages, error } = useAllPages(listAccessPolicies, { tenant });
  if (error) return <ErrorMessage error={error} />;
  if (!pages || !scopes) return <Loading />;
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
        const [first, ...more] = spec ? describeAccessPolicy(spec, scopes) : [];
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
          <ActionButton
            permission="access:write"
            form={(close) => <AccessPolicyForm policy={policy} onClose={close} />}
          >
            Edit
          </ActionButton>{" "}
          <ActionButton
            permission="access:write"
            form={(close) => <DeleteAccessPolicyForm policy={policy} onClose={close} />}
          >
            Delete
          </ActionButton>
        </span>
      ),
    },
  ];
  return (
    <SimpleTable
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

const DeleteAccessPolicyForm = ({
  policy: { name, version },
  onClose,
}: {
  policy: AccessPolicy;
  onClose: () => void;
}) => (
  <ChangeForm
    title={`Delete ${name}`}
    warning="The policy's tokens are also deleted, and requests that use them will be rejected."
    method={deleteAccessPolicy}
    request={{ name }}
    ifMatch={version}
    action="Delete policy"
    onClose={onClose}
  />
);
