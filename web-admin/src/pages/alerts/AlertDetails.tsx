import { useMemo } from "react";
import { LineChart } from "../../ui/Chart";
import page from "../../ui/Page.module.css";
import { Section } from "../../ui/Section";
import { CausesSection } from "../incidents/Causes";
import { IncidentList } from "../incidents/IncidentList";
import { SymptomChart } from "../incidents/Symptoms";
import { describeStep, formatNumber, lineColours, seriesName, stepEnds, valuesAt } from "../traces/explore/series";
import { useSeries } from "../traces/explore/useSeries";
import { NoResults } from "../traces/NoResults";
import { ReportMessage } from "../traces/ScopedPage";
import { searchedByQuery, searchedByReport } from "../traces/searchedData";
import { chartSearch, type FiringAlert } from "./firing";
import { useAlertIncident } from "./useAlerts";

const MAX_LINES = 12;

type Props = { alert: FiringAlert; tenant: string | undefined };

/** The chart of an alert's rule, and the incident that overlaps the alert. An incident rule has the incident's chart. */
export function AlertDetails({ alert, tenant }: Props) {
  const { incident, search, report, error } = useAlertIncident(alert, tenant);
  const absence = report ? (
    <NoResults
      isMinor
      title="No incident overlaps this alert in a service that it names."
      searched={searchedByReport(search)}
    />
  ) : (
    "Looking for incidents…"
  );
  return (
    <>
      {alert.query && <AlertChart alert={alert} query={alert.query} tenant={tenant} />}
      {!alert.query && incident && report && (
        <SymptomChart incident={incident} stepSeconds={report.stepSeconds} search={search} />
      )}
      <Section title="Incident">
        {incident ? (
          <IncidentList incidents={[incident]} search={search} />
        ) : (
          <p className={page.faint}>{error ? `Cannot load incidents: ${error.message}` : absence}</p>
        )}
        <ReportMessage of={report} className={page.faint} />
      </Section>
      {incident && <CausesSection incident={incident} search={search} />}
    </>
  );
}

function AlertChart({ alert, query, tenant }: Props & { query: string }) {
  const { activeAt } = alert;
  const search = chartSearch(alert, tenant);
  const { data, error } = useSeries(query, { range: { from: search.from, to: search.to }, tenant, search });
  const series = useMemo(() => {
    const times = data ? stepEnds(data.steps) : [];
    const shown = data?.series.slice(0, MAX_LINES) ?? [];
    const colours = lineColours(shown.map(seriesName), MAX_LINES);
    return {
      times,
      lines: shown.map((one, at) => ({ name: seriesName(one), colour: colours[at]!, values: valuesAt(times, one) })),
      annotations: [{ time: activeAt, label: "Alert active" }],
    };
  }, [data, activeAt]);
  if (error) return <p className={page.faint}>The chart is not available: {error.message}</p>;
  if (data?.series.length === 0)
    return (
      <p className={page.faint}>
        <NoResults
          isMinor
          title="The rule's query has no values."
          searched={searchedByQuery({ ...search, q: query })}
        />
      </p>
    );
  const total = data?.series.length ?? 0;
  const omitted = total > MAX_LINES && `The chart shows ${MAX_LINES} of ${total} series.`;
  const title = [query, data && describeStep(query, data.steps.step)].filter(Boolean).join(" ");
  const note = [omitted, data?.message].filter(Boolean).join(" ");
  return (
    <div>
      <LineChart title={title} note={note} format={formatNumber} height={160} {...series} />
    </div>
  );
}
