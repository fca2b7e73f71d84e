import { useQuery } from "@connectrpc/connect-query";
import { useContext } from "react";
import { LedgerService, type Usage } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { Then } from "../../api/then";
import { month } from "../../format/money";
import { dimension, dimensions, measure } from "../../format/quantity";
import { capital } from "../../format/text";
import { Plain } from "../../ui/Plain";
import { Section } from "../../ui/Section";
import type { Column } from "../../ui/Table";
import { OnlyNow } from "../OnlyNow";

/** Shows a tenant's usage by month. */
export function Used({ tenant }: { tenant: string }) {
  const isPast = useContext(Then) !== undefined;
  const { data } = useQuery(LedgerService.method.getUsage, { tenant }, { enabled: !isPast });
  if (isPast) return <OnlyNow what="usage" />;
  if (!data) return null;
  const used = dimensions(data.usage.flatMap(({ quantities }) => Object.keys(quantities)));
  const columns: readonly Column<Usage>[] = [
    { name: "Month", width: "180px", cell: ({ period, closed }) => `${month(period)}${closed ? "" : ", so far"}` },
    ...used.map((name) => ({
      name: capital(dimension(name)),
      width: "auto",
      number: true,
      cell: ({ quantities }: Usage) => quantities[name] !== undefined && measure(quantities[name], name),
    })),
  ];
  return (
    <Section title="Usage">
      <Plain
        label="Usage"
        columns={columns}
        rows={data.usage.toReversed()}
        id={({ period }) => period}
        empty="No usage recorded yet. Nodes report usage once an hour."
      />
    </Section>
  );
}
