import { pluralize } from "../../format/quantity";
import type { Incident } from "../incidents/report";
import type { TracesSearch } from "../traces/range";
import { type FailureCause, failureCauses, isReportedBy } from "./causes";
import { NodeLink } from "./NodeLink";
import { displayName, isFailing, nodeId, type ServiceStats } from "./report";
import css from "./Services.module.css";

const MAX_CAUSES = 3;
const MAX_NAMES = 3;
const KIND_LABELS: Record<string, string> = {
  service: "",
  database: "the database ",
  queue: "the queue ",
  external: "the external service ",
};

type Props = {
  services: readonly ServiceStats[];
  /** The incidents that the page shows. Their failures are left out. */
  incidents: readonly Incident[];
  search: TracesSearch;
};

/** Says where the failures of `services` begin, and which services fail as a result. */
export function FailureSummary({ services, incidents, search }: Props) {
  const causes = failureCauses(services).filter((cause) => !incidents.some((it) => isReportedBy(it, cause)));
  if (causes.length === 0) return null;
  return (
    <ul className={css.failures} aria-label="Failures">
      {causes.slice(0, MAX_CAUSES).map((cause) => (
        <li key={nodeId(cause.node)}>
          <Headline cause={cause} search={search} /> {describeEffect(cause)}
        </li>
      ))}
      {causes.length > MAX_CAUSES && <li>Not shown: {pluralize(causes.length - MAX_CAUSES, "other failure")}.</li>}
    </ul>
  );
}

function Headline({ cause: { node, service }, search }: { cause: FailureCause; search: TracesSearch }) {
  const link = <NodeLink node={node} search={search} />;
  if (service?.problems.includes("unreachable")) return <b>{link} is unreachable: it does not answer calls.</b>;
  if (service && isFailing(service)) return <b>{link} is failing.</b>;
  return (
    <b>
      Calls to {KIND_LABELS[node.kind]}
      {link}
      {node.server && ` on ${node.server}`} fail.
    </b>
  );
}

function describeEffect({ node, affected }: FailureCause): string | undefined {
  if (affected.length === 0) return undefined;
  const names = affected.slice(0, MAX_NAMES).map(displayName);
  if (affected.length > MAX_NAMES) names.push(pluralize(affected.length - MAX_NAMES, "other service"));
  const verb = affected.length === 1 ? "fails" : "fail";
  return `${new Intl.ListFormat("en-GB").format(names)} ${verb} because of ${displayName(node)}.`;
}
