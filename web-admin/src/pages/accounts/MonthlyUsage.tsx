import { useQuery } from "@connectrpc/connect-query";
import { useContext } from "react";
import { LedgerService, type Usage } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { RevisionTimeContext } from "../../api/revisionTime";
import { formatMonth } from "../../format/money";
import { dimensionLabel, formatUsage, sortDimensions } from "../../format/quantity";
import { capitalize } from "../../format/text";
import { Section } from "../../ui/Section";
import { SimpleTable } from "../../ui/SimpleTable";
import type { Column } from "../../ui/Table";
import { NoHistoryNotice } from "../NoHistoryNotice";
import css from "./MonthlyUsage.module.css";

/** Shows a tenant's usage by month. */
export function MonthlyUsageSection({ tenant }: { tenant: string }) {
  const isPast = useContext(RevisionTimeContext) !== undefined;
  const { data } = useQuery(LedgerService.method.getUsage, { tenant }, { enabled: !isPast });
  if (isPast) return <NoHistoryNotice what="usage" />;
  if (!data) return null;
  const used = sortDimensions(data.usage.flatMap(({ quantities }) => Object.keys(quantities)));
  const columns: readonly Column<Usage>[] = [
    {
      name: "Month",
      width: "180px",
      cell: ({ period, closed }) => `${formatMonth(period)}${closed ? "" : ", so far"}`,
    },
    ...used.map((name) => ({
      name: capitalize(dimensionLabel(name)),
      width: "auto",
      number: true,
      cell: ({ quantities }: Usage) => quantities[name] !== undefined && formatUsage(quantities[name], name),
    })),
  ];
  return (
    <Section title="Usage">
      <SimpleTable
        label="Usage"
        columns={columns}
        rows={data.usage.toReversed()}
        id={({ period }) => period}
        empty="No usage recorded yet."
      />
      <p className={css.note}>
        Nodes report usage for billing at intervals (<code>metering.report_every</code>). By default, this month's
        figures can be up to an hour behind.
      </p>
    </Section>
  );
}
