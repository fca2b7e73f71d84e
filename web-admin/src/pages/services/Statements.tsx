import { Link } from "@tanstack/react-router";
import { QueryApiError } from "../../api/queryApi";
import type { Schemas } from "../../api/types";
import { formatCount, pluralize } from "../../format/quantity";
import { Section } from "../../ui/Section";
import { SimpleTable } from "../../ui/SimpleTable";
import type { Column } from "../../ui/Table";
import type { TracesSearch } from "../traces/range";
import { ReportMessage } from "../traces/ScopedPage";
import { useReport } from "../traces/useReport";
import { formatLatency } from "./metrics";
import type { ServiceStats } from "./report";
import css from "./Services.module.css";

type StatementStats = Schemas["StatementStats"];

const TITLE = "Slowest database statements";
const numberColumn = (name: string, cell: (row: StatementStats) => string) => ({
  name,
  width: "88px",
  number: true,
  cell,
});

/** Shortens a long statement in the middle, because its table and its conditions are at the end. */
const withoutMiddle = (statement: string) => statement.replace(/^(.{30}).{10,}(.{90})$/su, "$1…$2");

/** Lists the database statements on which a service spends the most time. Hidden if there are none. */
export function StatementsSection({ service, search }: { service: ServiceStats; search: TracesSearch }) {
  const params = { service: service.name, namespace: service.namespace ?? "" };
  const { data, error } = useReport("statements", search, { params });
  const isUnavailable = error instanceof QueryApiError && [403, 404].includes(error.status);
  if (error && !isUnavailable) return <p className={css.detail}>Cannot load database statements: {error.message}</p>;
  if (!data?.statements.length) return null;
  const columns: Column<StatementStats>[] = [
    {
      name: "Statement",
      width: "auto",
      cell: ({ statement, example }) => (
        <Link to="/traces/$trace" params={{ trace: example }} search={search} className={css.error} title={statement}>
          <code>{withoutMiddle(statement) || "(no statement)"}</code>
        </Link>
      ),
    },
    { name: "Database", width: "15%", cell: ({ database }) => database },
    numberColumn("Calls", ({ calls }) => formatCount(Math.round(calls))),
    numberColumn("Errors", ({ errors }) => formatCount(Math.round(errors))),
    numberColumn("Mean", ({ meanSeconds }) => formatLatency(meanSeconds)),
    numberColumn("p95", ({ p95Seconds }) => formatLatency(p95Seconds)),
    numberColumn("Total", ({ totalSeconds }) => formatLatency(totalSeconds)),
  ];
  return (
    <Section title={TITLE}>
      <SimpleTable
        label={TITLE}
        rows={data.statements}
        id={({ database, statement }) => JSON.stringify([database, statement])}
        empty=""
        columns={columns}
      />
      <p className={css.detail}>
        Estimated from {pluralize(data.sampledTraces, "trace")}. Each statement links to an example trace.
      </p>
      <ReportMessage of={data} className={css.detail} />
    </Section>
  );
}
