import type { VolumeBreakdown, VolumeRow } from "takt-admin/gen/takt/admin/v1/volume_pb";
import { formatBytes } from "../../format/quantity";
import { formatRangeInZone } from "../../format/timeZone";
import { tenantUsage as route } from "../../routes";
import { Button, SegmentedControl } from "../../ui/controls";
import page from "../../ui/Page.module.css";
import { Section } from "../../ui/Section";
import { SimpleTable } from "../../ui/SimpleTable";
import type { Column } from "../../ui/Table";
import { useTimeZone } from "../../ui/useTimeZone";
import { ReduceButton } from "./Remedies";
import css from "./Volume.module.css";
import { toSeconds } from "./volumeSeries";

const FIRST_ROWS = 8;
const tableChoices = [
  ["services", "By service"],
  ["spans", "By span name"],
  ["attributes", "By attribute"],
] as const;

export type BreakdownTable = (typeof tableChoices)[number][0];

const nameColumns: Record<BreakdownTable, Column<VolumeRow>[]> = {
  services: [{ name: "Service", width: "auto", cell: ({ service }) => <Name>{service}</Name> }],
  spans: [
    { name: "Span name", width: "auto", cell: ({ spanName }) => <Name>{spanName}</Name> },
    { name: "Service", width: "22%", cell: ({ service }) => service },
  ],
  attributes: [{ name: "Attribute", width: "auto", cell: ({ attribute }) => <code>{attribute}</code> }],
};

const Name = ({ children }: { children: string }) =>
  children ? <span className={page.name}>{children}</span> : <span className={page.faint}>No name</span>;

const ShareBar = ({ share }: { share: number }) => (
  <span className={css.share}>
    <span className={css.track}>
      <span style={{ width: `${100 * share}%` }} />
    </span>
    {(100 * share).toFixed(1)} %
  </span>
);

type Props = { tenant: string; breakdown: VolumeBreakdown; defaultTable: BreakdownTable };

/** Lists the services, span names or attributes with the most bytes. Each row leads to its remedies. */
export function BreakdownSection({ tenant, breakdown, defaultTable }: Props) {
  const { table = defaultTable, rows: shown } = route.useSearch();
  const navigate = route.useNavigate();
  const zone = useTimeZone();
  const start = toSeconds(breakdown.start);
  const end = toSeconds(breakdown.end);

  const rows = breakdown[table];
  const perDay = (bytes: bigint) => formatBytes((Number(bytes) * 86_400) / (end - start));
  const columns: Column<VolumeRow>[] = [
    ...nameColumns[table],
    { name: "Share of all bytes", width: "28%", cell: ({ share }) => <ShareBar share={share} /> },
    { name: "Per day", width: "110px", number: true, cell: ({ bytes }) => perDay(bytes) },
    {
      name: "(Remedy)",
      width: "96px",
      number: true,
      cell: (row) => (
        <span className={page.offer}>
          <ReduceButton tenant={tenant} target={row} />
        </span>
      ),
    },
  ];

  const tabs = (
    <SegmentedControl
      label="Breakdown"
      of={tableChoices}
      value={table}
      onChoose={(table) => navigate({ search: (was) => ({ ...was, table, rows: undefined }), replace: true })}
    />
  );
  return (
    <Section title="Where the bytes come from" actions={tabs}>
      <SimpleTable
        label="Bytes"
        columns={columns}
        rows={shown === "all" ? rows : rows.slice(0, FIRST_ROWS)}
        id={({ service, spanName, attribute }) => JSON.stringify([service, spanName, attribute])}
        empty="None has a notable share."
      />
      <p className={css.footnote}>
        Estimated from {formatRangeInZone(start, end, zone)}.
        {shown !== "all" && rows.length > FIRST_ROWS && (
          <Button onClick={() => navigate({ search: (was) => ({ ...was, rows: "all" }), replace: true })}>
            Show {rows.length - FIRST_ROWS} more
          </Button>
        )}
      </p>
    </Section>
  );
}
