import { useMemo } from "react";
import { LineChart } from "../../ui/Chart";
import { hideIncompleteSteps } from "../../ui/incompleteSteps";
import { Section } from "../../ui/Section";
import { SimpleTable } from "../../ui/SimpleTable";
import type { Column } from "../../ui/Table";
import { formatRate, formatRoundedPercent } from "../services/metrics";
import { displayName } from "../services/report";
import { useVersionMarks } from "../services/versionMarks";
import { formatNumber, formatSeconds } from "../traces/explore/series";
import type { TracesSearch } from "../traces/range";
import css from "./Incidents.module.css";
import { type Incident, responsibleService, type Symptom, type SymptomKind } from "./report";

const MEASURES: Record<SymptomKind, { name: string; format: (value: number) => string }> = {
  errors: { name: "Error rate", format: formatRoundedPercent },
  queueDelay: { name: "Mean queue delay", format: formatSeconds },
  latency: { name: "Mean duration", format: formatSeconds },
  traffic: { name: "Request rate", format: formatRate },
  calls: { name: "Calls per request", format: formatNumber },
};

const COLUMNS: Column<Symptom>[] = [
  { name: "Symptom", width: "auto", cell: ({ summary }) => summary },
  { name: "Measure", width: "160px", cell: ({ kind }) => MEASURES[kind].name },
  { name: "Before", width: "96px", number: true, cell: ({ kind, baseline }) => MEASURES[kind].format(baseline) },
  { name: "During", width: "96px", number: true, cell: ({ kind, current }) => MEASURES[kind].format(current) },
];

export const SymptomsSection = ({ symptoms }: { symptoms: readonly Symptom[] }) => (
  <Section title="Symptoms">
    <SimpleTable label="Symptoms" rows={symptoms} id={(row) => JSON.stringify(row)} empty="" columns={COLUMNS} />
    <p className={css.note}>
      Each row covers all versions and pods of its service. During is the mean while that symptom lasted, and Before is
      the mean just before it began.
    </p>
  </Section>
);

type ChartProps = { incident: Incident; stepSeconds: number; search: TracesSearch };

/** Draws the first symptom over time, and marks the incident's start and end, and the responsible service's deploys. */
export function SymptomChart({ incident, stepSeconds, search }: ChartProps) {
  const responsible = responsibleService(incident);
  const versions = useVersionMarks(responsible.name, responsible.namespace, search);
  const { kind, service, namespace, endpoint } = incident.symptoms[0];
  const name = [displayName({ name: service, namespace }), endpoint].filter(Boolean).join(" ");
  const series = useMemo(() => {
    const { chart, start, end } = incident;
    const times = chart.values.map((_, at) => chart.start + (at + 1) * stepSeconds);
    const values = kind === "traffic" ? hideIncompleteSteps(chart.values, times, Date.now() / 1000) : chart.values;
    return {
      times,
      lines: [{ name, colour: kind === "errors" ? "--bad" : "--service-1", values }],
      annotations: [
        ...versions,
        { time: start, label: "Start" },
        ...(end === undefined ? [] : [{ time: end, label: "End" }]),
      ],
    };
  }, [incident, stepSeconds, kind, name, versions]);
  return <LineChart title={MEASURES[kind].name} format={MEASURES[kind].format} height={160} {...series} />;
}
