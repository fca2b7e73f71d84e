import { Link } from "@tanstack/react-router";
import { pluralize } from "../../format/quantity";
import { equalsCondition } from "../../trace/filters";
import { EllipsizedName } from "../../trace/Name";
import { Section } from "../../ui/Section";
import { SimpleTable } from "../../ui/SimpleTable";
import { NoResults } from "../traces/NoResults";
import type { TracesSearch } from "../traces/range";
import { searchedByReport } from "../traces/searchedData";
import { metricColumns } from "./metrics";
import { type OperationStats, type ServiceReport, searchWithConditions } from "./report";
import css from "./Services.module.css";

const nameCondition = ({ name, namePattern }: OperationStats) =>
  namePattern ? `name =~ ${JSON.stringify(namePattern)}` : equalsCondition("name", name);

/** Lists the operations of a service. `spans` is the search for the service's spans. */
export function OperationsSection({ report, spans }: { report: ServiceReport; spans: TracesSearch }) {
  const { operations, omittedOperations } = report;
  const traces = (operation: OperationStats) => (
    <Link
      to="/traces"
      search={searchWithConditions(spans, nameCondition(operation), `kind = ${operation.kind}`)}
      className={`${css.link} ${css.operation}`}
    >
      <EllipsizedName>{operation.name || "(no name)"}</EllipsizedName>
    </Link>
  );
  return (
    <Section title="Operations">
      <div className={css.measures}>
        <SimpleTable
          label="Operations"
          rows={operations}
          id={({ name, kind }) => `${kind} ${name}`}
          isMinor
          empty={<NoResults isMinor title="No operations." searched={searchedByReport(spans)} />}
          columns={[
            { name: "Operation", width: "auto", cell: traces },
            { name: "Kind", width: "96px", cell: ({ kind }) => kind },
            ...metricColumns<OperationStats>(),
          ]}
        />
      </div>
      {omittedOperations && (
        <p className={css.detail}>
          Not shown: {pluralize(omittedOperations, "other operation")}. Add a filter to see them.
        </p>
      )}
    </Section>
  );
}
