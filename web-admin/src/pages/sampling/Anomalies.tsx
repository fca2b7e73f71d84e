import { useQuery } from "@tanstack/react-query";
import { queryApi } from "../../api/queryApi";
import type { Anomaly } from "../../api/sampling";
import { capitalize } from "../../format/text";
import { formatDate, formatTime, secondsToNanos } from "../../format/time";
import { StatusBadge } from "../../ui/controls";
import page from "../../ui/Page.module.css";
import { Section } from "../../ui/Section";
import { SimpleTable } from "../../ui/SimpleTable";
import type { Column } from "../../ui/Table";
import { TextWithCode } from "../../ui/TextWithCode";
import { policyLabel } from "../explain/describeDecision";

const renderTimestamp = (unix: number) => (
  <span className={page.faint}>
    {formatDate(secondsToNanos(unix)).slice(0, 6)}, {formatTime(secondsToNanos(unix))}
  </span>
);

const columns: readonly Column<Anomaly>[] = [
  {
    name: "Service",
    width: "18%",
    cell: ({ service, operation }) => (
      <>
        <b className={page.name}>{service}</b>
        <small>{operation}</small>
      </>
    ),
  },
  { name: "Anomaly", width: "auto", cell: ({ why }) => <TextWithCode>{capitalize(why)}</TextWithCode> },
  { name: "Kept by", width: "14%", cell: ({ policy }) => policyLabel(policy) },
  { name: "Start (UTC)", width: "128px", number: true, cell: ({ since }) => renderTimestamp(since) },
  {
    name: "End",
    width: "112px",
    number: true,
    cell: ({ until }) =>
      until * 1000 > Date.now() ? <StatusBadge tone="warn">Ongoing</StatusBadge> : renderTimestamp(until),
  },
];

/** Lists the anomalies that a tenant's policies have detected. Renders nothing if there are none. */
export function AnomaliesSection({ tenant }: { tenant: string }) {
  const { data } = useQuery({
    queryKey: ["anomalies", tenant],
    queryFn: () => queryApi("sampling/anomalies", {}, tenant),
    refetchInterval: 30_000,
    retry: false,
  });
  if (!data?.anomalies.length) return null;
  return (
    <Section title="Anomalies">
      <SimpleTable
        label="Anomalies"
        columns={columns}
        rows={data.anomalies}
        id={(one) => JSON.stringify(one)}
        empty=""
      />
    </Section>
  );
}
