import { capitalize } from "../../format/text";
import page from "../../ui/Page.module.css";
import { KeyValueList, Section } from "../../ui/Section";
import { TextWithCode } from "../../ui/TextWithCode";
import { NodeLink } from "../services/NodeLink";
import { ExampleTraces } from "../traces/ExampleTraces";
import type { TracesSearch } from "../traces/range";
import { describeEvidenceCoverage, wasExamined } from "./coverage";
import css from "./Incidents.module.css";
import { type Incident, type IncidentCause, isService } from "./report";

const DETAILS = ["version", "pod", "endpoint", "statement", "exception"] as const;
const KIND_LABELS: Partial<Record<IncidentCause["kind"], string>> = {
  external: "External host",
  telemetry: "Spans missing from",
};

/** The causes of an incident, with the most likely one first. */
export function CausesSection({ incident, search }: { incident: Incident; search: TracesSearch }) {
  const { causes } = incident;
  return (
    <Section title={causes.length > 1 ? "Likely causes" : "Cause"}>
      {causes.length === 0 ? (
        <NoCause incident={incident} />
      ) : (
        <ol className={css.causes}>
          {causes.map((cause, at) => (
            <li key={`${cause.kind} ${cause.namespace} ${cause.name} ${cause.summary}`}>
              <h3>
                {causes.length > 1 && <span className={page.faint}>{at + 1}. </span>}
                <TextWithCode>{cause.summary}</TextWithCode>
              </h3>
              <CauseFacts cause={cause} search={search} />
              <div>
                <small>{describeEvidenceCoverage(cause)}</small>
                <ul className={css.evidence} aria-label="Evidence">
                  {cause.evidence.map((sentence) => (
                    <li key={sentence}>
                      <TextWithCode>{sentence}</TextWithCode>
                    </li>
                  ))}
                </ul>
              </div>
              {cause.examples.length > 0 && (
                <div>
                  <small>Example traces</small>
                  <ExampleTraces ids={cause.examples} search={search} />
                </div>
              )}
            </li>
          ))}
        </ol>
      )}
    </Section>
  );
}

const NoCause = ({ incident }: { incident: Incident }) =>
  wasExamined(incident) ? (
    <p>
      <b>No clear cause.</b> No service, database, host, node or zone explains the change in the traces.
    </p>
  ) : (
    <p>
      <b>Not analysed.</b> Takt did not read the traces of this change to find a cause.
    </p>
  );

function CauseFacts({ cause, search }: { cause: IncidentCause; search: TracesSearch }) {
  const { kind, name, namespace, conditions = [] } = cause;
  const text = kind === "telemetry" ? "All services" : name;
  const subject = isService(cause) ? <NodeLink node={{ kind: "service", name, namespace }} search={search} /> : text;
  const details = DETAILS.filter((key) => cause[key]).map(
    (key) => [capitalize(key), key === "statement" ? <code key={key}>{cause[key]}</code> : cause[key]] as const,
  );
  const attributes = conditions.map(({ key, value }) => [key, <code key={key}>{value || '""'}</code>] as const);
  return <KeyValueList of={[[KIND_LABELS[kind] ?? capitalize(kind), subject], ...details, ...attributes]} />;
}
