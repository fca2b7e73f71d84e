import { capitalize } from "../../format/text";
import page from "../../ui/Page.module.css";
import { KeyValueList, Section } from "../../ui/Section";
import { TextWithCode } from "../../ui/TextWithCode";
import { NodeLink } from "../services/NodeLink";
import { ExampleTraces } from "../traces/ExampleTraces";
import type { TracesSearch } from "../traces/range";
import { describeEvidenceCoverage } from "./coverage";
import css from "./Incidents.module.css";
import { type IncidentCause, isService } from "./report";

const DETAILS = ["version", "pod", "endpoint", "statement", "exception"] as const;

/** The causes of an incident, with the most likely one first. */
export const CausesSection = ({ causes, search }: { causes: readonly IncidentCause[]; search: TracesSearch }) => (
  <Section title={causes.length > 1 ? "Likely causes" : "Cause"}>
    {causes.length === 0 ? (
      <p>
        <b>No clear cause.</b> No service, database, host, node or zone explains the change in the traces.
      </p>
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

function CauseFacts({ cause, search }: { cause: IncidentCause; search: TracesSearch }) {
  const { kind, name, namespace } = cause;
  const subject = isService(cause) ? <NodeLink node={{ kind: "service", name, namespace }} search={search} /> : name;
  const details = DETAILS.filter((key) => cause[key]).map(
    (key) => [capitalize(key), key === "statement" ? <code key={key}>{cause[key]}</code> : cause[key]] as const,
  );
  return <KeyValueList of={[[kind === "external" ? "External host" : capitalize(kind), subject], ...details]} />;
}
