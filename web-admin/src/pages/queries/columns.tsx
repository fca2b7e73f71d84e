import { QueryApi, type QueryRecord } from "takt-admin/gen/takt/admin/v1/queries_pb";
import { formatBytes } from "../../format/quantity";
import { capitalize, escapeBidi } from "../../format/text";
import { formatDuration } from "../../format/time";
import type { Column } from "../../ui/Table";
import { TextWithCode } from "../../ui/TextWithCode";
import css from "./Queries.module.css";

const API_NAMES: Partial<Record<QueryApi, string>> = {
  [QueryApi.GRPC]: "gRPC",
  [QueryApi.MCP]: "MCP",
  [QueryApi.ADMIN]: "Admin API",
};

/** The parameters that are the subject of a read without a query. */
const SUBJECTS = /^(traceId|ids|value|tag|service|tags\..*)$/;

/** Shows what a caller has read, above the route and the other parameters. */
export function QueryText({ record }: { record: QueryRecord }) {
  const { query, parameters, operation, api, tenantCount, message } = record;
  const pairs = Object.entries(parameters);
  const subjects = query ? [] : pairs.filter(([name]) => SUBJECTS.test(name));
  const format = (some: typeof pairs) => some.map(([name, value]) => `${name}=${value}`).join(" ");
  const subject = query || format(subjects);
  const details = [
    API_NAMES[api],
    subject && operation,
    tenantCount > 1 && `${tenantCount} tenants`,
    format(pairs.filter((pair) => !subjects.includes(pair))),
  ];
  return (
    <>
      <code className={css.query}>{escapeBidi(subject || operation)}</code>
      <small>{escapeBidi(details.filter(Boolean).join(" · "))}</small>
      {message && (
        <small className={css.message} title={message}>
          <TextWithCode>{escapeBidi(capitalize(message.split("\n")[0] ?? ""))}</TextWithCode>
        </small>
      )}
    </>
  );
}

export const callerColumn: Column<QueryRecord> = {
  name: "Caller",
  width: "16%",
  cell: ({ caller, address }) => (
    <>
      {escapeBidi(caller)}
      {address && <small>{address}</small>}
    </>
  ),
};

export const queryColumn: Column<QueryRecord> = {
  name: "Query",
  width: "auto",
  cell: (record) => <QueryText record={record} />,
};

export const durationColumn = (name: string): Column<QueryRecord> => ({
  name,
  width: "88px",
  number: true,
  cell: ({ durationNs }) => formatDuration(Number(durationNs)),
});

export const bytesColumn: Column<QueryRecord> = {
  name: "Bytes read",
  width: "96px",
  number: true,
  cell: ({ bytesRead }) => formatBytes(Number(bytesRead)),
};
