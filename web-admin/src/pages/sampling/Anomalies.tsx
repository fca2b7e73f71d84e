import { useQuery } from "@tanstack/react-query";
import type { Anomaly } from "../../api/sampling";
import { ask } from "../../api/tempo";
import { capital } from "../../format/text";
import { asDay, asTime, seconds } from "../../format/time";
import { State } from "../../ui/controls";
import page from "../../ui/Page.module.css";
import { Plain } from "../../ui/Plain";
import { Prose } from "../../ui/Prose";
import { Section } from "../../ui/Section";
import type { Column } from "../../ui/Table";

const moment = (unix: number) => (
  <span className={page.faint}>
    {asDay(seconds(unix)).slice(0, 6)}, {asTime(seconds(unix))}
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
  { name: "Anomaly", width: "auto", cell: ({ why }) => <Prose>{capital(why)}</Prose> },
  { name: "Kept by", width: "14%", cell: ({ policy }) => policy.name },
  { name: "Start (UTC)", width: "128px", number: true, cell: ({ since }) => moment(since) },
  {
    name: "End",
    width: "112px",
    number: true,
    cell: ({ until }) => (until * 1000 > Date.now() ? <State tone="warn">Ongoing</State> : moment(until)),
  },
];

/** Lists the anomalies that a tenant's policies have detected. Renders nothing if there are none. */
export function Anomalies({ tenant }: { tenant: string }) {
  const { data } = useQuery({
    queryKey: ["anomalies", tenant],
    queryFn: () => ask<{ anomalies?: Anomaly[] }>("sampling/anomalies", {}, tenant),
    refetchInterval: 30_000,
    retry: false,
  });
  if (!data?.anomalies?.length) return null;
  return (
    <Section title="Anomalies">
      <Plain label="Anomalies" columns={columns} rows={data.anomalies} id={(one) => JSON.stringify(one)} empty="" />
    </Section>
  );
}
