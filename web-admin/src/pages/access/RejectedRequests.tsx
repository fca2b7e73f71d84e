import { Code } from "@connectrpc/connect";
import { useQuery } from "@connectrpc/connect-query";
import { useContext } from "react";
import { AuditService, type Refusal as Refused } from "takt-admin/gen/takt/admin/v1/audit_pb";
import { RevisionTimeContext } from "../../api/revisionTime";
import { formatDateTime } from "../../format/time";
import { Loading } from "../../ui/EmptyState";
import { ErrorMessage } from "../../ui/ErrorMessage";
import page from "../../ui/Page.module.css";
import { SimpleTable } from "../../ui/SimpleTable";
import type { Column } from "../../ui/Table";
import { NoHistoryNotice } from "../NoHistoryNotice";

const columns: readonly Column<Refused>[] = [
  { name: "Time", width: "200px", cell: ({ at }) => formatDateTime(at) },
  {
    name: "Caller",
    width: "200px",
    cell: ({ principal, address }) => (
      <>
        {principal}
        <small>{address}</small>
      </>
    ),
  },
  {
    name: "Request",
    width: "auto",
    cell: ({ method, tenant }) => (
      <>
        {formatMethodName(method)}
        {tenant && <small>{tenant}</small>}
      </>
    ),
  },
  {
    name: "Reason",
    width: "280px",
    cell: ({ code, reason }) => (
      <>
        {toSentenceCase(Code[code] ?? "")}
        <small>{reason}</small>
      </>
    ),
  },
];

/** Turns a method path such as `/takt.admin.v1.TenantService/ListTenants` into `List tenants`. */
const formatMethodName = (method: string) => toSentenceCase(method.split("/").at(-1) ?? method);
const toSentenceCase = (name: string) =>
  name.charAt(0) + name.slice(1).replace(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`);

// Only access errors are listed. Validation errors are routine, because forms send dry runs while the user types.
const isAccessError = ({ code }: Refused) => code === Code.Unauthenticated || code === Code.PermissionDenied;

/** Lists the requests that this server rejected as unauthenticated or not permitted. */
export function RejectedRequests() {
  const isPast = useContext(RevisionTimeContext) !== undefined;
  const { data, error } = useQuery(AuditService.method.listRefusals, {}, { refetchInterval: 5_000, enabled: !isPast });
  if (isPast) return <NoHistoryNotice what="rejected requests" />;
  if (error) return <ErrorMessage error={error} />;
  if (!data) return <Loading />;
  return (
    <>
      {data.refusals.some(isAccessError) && (
        <p className={page.faint}>
          These are the latest requests that this server rejected. The server's log has the full list.
        </p>
      )}
      <SimpleTable
        label="Rejected requests"
        columns={columns}
        rows={data.refusals.filter(isAccessError)}
        id={({ at, method, principal }) => `${at} ${method} ${principal}`}
        empty={
          <>
            <b>No rejected requests.</b> Each server lists only the requests that it rejected itself.
          </>
        }
      />
    </>
  );
}
