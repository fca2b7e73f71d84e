import { createClient } from "@connectrpc/connect";
import { useQuery as useAdminQuery, useTransport } from "@connectrpc/connect-query";
import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { type DiffResponse, LogService } from "takt-admin/gen/takt/admin/v1/log_pb";
import { type OverrideField, OverridesService } from "takt-admin/gen/takt/admin/v1/overrides_pb";
import { type Row, RowSchema } from "takt-admin/gen/takt/admin/v1/resources_pb";
import type { Resource } from "takt-admin/gen/takt/admin/v1/subjects_pb";
import { formatLimit } from "../../format/limit";
import { formatCount } from "../../format/quantity";
import { ErrorMessage } from "../../ui/ErrorMessage";
import page from "../../ui/Page.module.css";
import { SimpleTable } from "../../ui/SimpleTable";
import type { Column } from "../../ui/Table";
import { diffFields, type FieldDiff } from "./fieldDiff";
import css from "./History.module.css";
import { resourceLabels } from "./resourceKinds";

// Maximum number of differences shown. `takt ctl log diff` lists them all.
const MAX_SHOWN = 500;

type Props = { from: number; to: number | undefined; tenant: string; resources: Resource[] };

/** Lists the resources that differ between two revisions. */
export function RevisionDiff({ from, to, tenant, resources }: Props) {
  const transport = useTransport();
  const { data, error } = useQuery({
    queryKey: ["differences", from, to, tenant, resources],
    placeholderData: keepPreviousData,
    queryFn: async ({ signal }) => {
      // Keyed by resource, so that one that is sent twice appears once.
      const found = new Map<string, DiffResponse>();
      const request = { fromRevision: BigInt(from), toRevision: BigInt(to ?? 0), tenant, resources };
      for await (const one of createClient(LogService, transport).diff(request, { signal, timeoutMs: 60_000 })) {
        found.set(resourceKey(one), one);
        if (found.size > MAX_SHOWN) break;
      }
      return [...found.values()];
    },
  });
  const limits = useAdminQuery(OverridesService.method.listOverrideFields, {}).data?.fields ?? [];
  if (error) return <ErrorMessage error={error} />;
  if (!data) return <p className={page.faint}>Comparing…</p>;
  return (
    <>
      {data.length > MAX_SHOWN && <p role="status">Showing only the first {formatCount(MAX_SHOWN)} differences.</p>}
      <SimpleTable
        label="Differences"
        columns={diffColumns(limits)}
        rows={data.slice(0, MAX_SHOWN)}
        id={resourceKey}
        empty="No differences."
      />
    </>
  );
}

const resourceKey = ({ subject }: DiffResponse) => `${subject?.resource} ${subject?.tenant} ${subject?.name}`;

const diffColumns = (limits: OverrideField[]): readonly Column<DiffResponse>[] => [
  {
    name: "Resource",
    width: "320px",
    cell: ({ subject }) =>
      subject && (
        <>
          {resourceLabels[subject.resource]}
          <small>{[subject.tenant, subject.name].filter(Boolean).join(", ")}</small>
        </>
      ),
  },
  {
    name: "Changes",
    width: "auto",
    cell: ({ before, after }) => {
      if (!after) return "Deleted";
      const fields = diffResource(
        before && withFormattedLimits(before, limits),
        withFormattedLimits(after, limits),
      ).map((one) => (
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

/** Returns the row with its limits in their usual units, if it is a layer of overrides. */
function withFormattedLimits(resource: Row, limits: OverrideField[]): Row {
  const { row } = resource;
  if (row.case !== "overrides") return resource;

  const values = Object.entries(row.value.values).map(([name, value]) => {
    const field = limits.find((one) => one.name === name);
    return [name, field ? formatLimit(value, field) : value];
  });
  return { ...resource, row: { ...row, value: { ...row.value, values: Object.fromEntries(values) } } };
}

function diffResource(before: Row | undefined, after: Row): FieldDiff[] {
  const { case: kind, value } = after.row;
  const schema = RowSchema.fields.find(({ localName }) => localName === kind)?.message;
  return diffFields(schema, before?.row.value, value);
}
