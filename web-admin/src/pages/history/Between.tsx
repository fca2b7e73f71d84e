import { createClient } from "@connectrpc/connect";
import { useTransport } from "@connectrpc/connect-query";
import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { type DiffResponse, LogService } from "takt-admin/gen/takt/admin/v1/log_pb";
import { type Row, RowSchema } from "takt-admin/gen/takt/admin/v1/resources_pb";
import type { Resource } from "takt-admin/gen/takt/admin/v1/subjects_pb";
import { count } from "../../format/quantity";
import page from "../../ui/Page.module.css";
import { Plain } from "../../ui/Plain";
import { Refusal } from "../../ui/Refusal";
import type { Column } from "../../ui/Table";
import { type Difference, differences } from "./facts";
import css from "./History.module.css";
import { kinds } from "./kinds";

// Maximum number of differences shown. `takt ctl log diff` lists them all.
const MOST = 500;

type Props = { from: number; to: number | undefined; tenant: string; resources: Resource[] };

/** Lists the resources that differ between two revisions. */
export function Between({ from, to, tenant, resources }: Props) {
  const transport = useTransport();
  const { data, error } = useQuery({
    queryKey: ["differences", from, to, tenant, resources],
    placeholderData: keepPreviousData,
    queryFn: async ({ signal }) => {
      // Keyed by resource, so that one that is sent twice appears once.
      const found = new Map<string, DiffResponse>();
      const asked = { fromRevision: BigInt(from), toRevision: BigInt(to ?? 0), tenant, resources };
      for await (const one of createClient(LogService, transport).diff(asked, { signal, timeoutMs: 60_000 })) {
        found.set(idOf(one), one);
        if (found.size > MOST) break;
      }
      return [...found.values()];
    },
  });
  if (error) return <Refusal error={error} />;
  if (!data) return <p className={page.faint}>Comparing…</p>;
  return (
    <>
      {data.length > MOST && <p role="status">Showing only the first {count(MOST)} differences.</p>}
      <Plain label="Differences" columns={columns} rows={data.slice(0, MOST)} id={idOf} empty="No differences." />
    </>
  );
}

const idOf = ({ subject }: DiffResponse) => `${subject?.resource} ${subject?.tenant} ${subject?.name}`;

const columns: readonly Column<DiffResponse>[] = [
  {
    name: "Resource",
    width: "320px",
    cell: ({ subject }) =>
      subject && (
        <>
          {kinds[subject.resource]}
          <small>{[subject.tenant, subject.name].filter(Boolean).join(", ")}</small>
        </>
      ),
  },
  {
    name: "Changes",
    width: "auto",
    cell: ({ before, after }) => {
      if (!after) return "Deleted";
      const fields = between(before, after).map((one) => (
        <div key={one.name}>
          <span className={css.field}>{one.name}: </span>
          {one.before !== undefined && <del className={css.was}>{one.before}</del>} {one.after}
        </div>
      ));
      if (before) return fields;
      return (
        <details>
          <summary>New</summary>
          {fields}
        </details>
      );
    },
  },
];

function between(before: Row | undefined, after: Row): Difference[] {
  const { case: kind, value } = after.row;
  const schema = RowSchema.fields.find(({ localName }) => localName === kind)?.message;
  return differences(schema, before?.row.value, value);
}
