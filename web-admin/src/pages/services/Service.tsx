import { Link } from "@tanstack/react-router";
import { useCallback, useMemo, useState } from "react";
import { count } from "../../format/quantity";
import { service as route } from "../../routes";
import { Name } from "../../trace/Name";
import { Chart, type Line } from "../../ui/Chart";
import { Crumb } from "../../ui/Crumb";
import { Button } from "../../ui/controls";
import { Empty } from "../../ui/Empty";
import { Plain } from "../../ui/Plain";
import { Facts, Section, Sections } from "../../ui/Section";
import { PERCENTILE_COLOURS } from "../traces/explore/series";
import type { TracesSearch } from "../traces/range";
import { Calls } from "./Calls";
import { ExplainSlow } from "./ExplainSlow";
import { Errors, latency, measureColumns, Percentile, Problems, percent, perSecond, Rate } from "./measures";
import { ReportPage, useSetRange } from "./ReportPage";
import {
  equals,
  narrowed,
  nodeId,
  type Operation,
  type Report,
  type Series,
  type Service,
  shared,
  timesOf,
} from "./report";
import css from "./Services.module.css";

const FIRST_OPERATIONS = 50;
const FAILED = "status = error";

/** One service with its charts, callers, callees and operations. */
export function ServicePage() {
  const { service: name } = route.useParams();
  const search = route.useSearch();
  const title = (
    <>
      <Crumb to="/services" search={shared(search)} activeOptions={{ exact: true }}>
        Services
      </Crumb>
      {name}
    </>
  );
  return (
    // The key keeps the report of one service from being shown while that of the next one loads.
    <ReportPage key={name} title={title} search={search} params={{ service: name, points: 60 }}>
      {(report) =>
        report.services[0] ? (
          <Details service={report.services[0]} report={report} search={search} />
        ) : (
          <Empty>
            <b>This service has no spans in this time range.</b> Widen the time range.
          </Empty>
        )
      }
    </ReportPage>
  );
}

function Details({ service, report, search }: { service: Service; report: Report; search: TracesSearch }) {
  const own = equals("resource.service.name", service.name);
  const id = nodeId({ kind: "service", name: service.name });
  const failing = report.operations.filter(({ current }) => current?.errors);
  // Failed requests are compared with other requests. Among all spans, the many calls that they make would hide the cause.
  const kinds = ["server", "consumer"].filter((kind) => failing.some((operation) => operation.kind === kind));
  const requests = kinds.length > 0 ? [`(${kinds.map((kind) => `kind = ${kind}`).join(" || ")})`] : [];
  return (
    <Sections>
      <div className={css.summary}>
        <Facts
          of={[
            ["Status", <Problems key="status" of={service.problems} />],
            ["Rate", <Rate key="rate" of={service} />],
            ["Errors", <Errors key="errors" of={service} />],
            ...(["p50", "p95", "p99"] as const).map(
              (name) => [name, <Percentile key={name} of={service} name={name} />] as const,
            ),
          ]}
        />
        <nav aria-label="Investigate" className={css.actions}>
          <Link to="/traces" search={narrowed(search, own)}>
            Traces
          </Link>
          {failing.length > 0 && (
            <>
              <Link to="/traces" search={narrowed(search, own, FAILED)}>
                Failed traces
              </Link>
              <Link to="/differences" search={{ ...narrowed(search, own, ...requests), selection: `{ ${FAILED} }` }}>
                What is different about the errors?
              </Link>
            </>
          )}
          <ExplainSlow key={JSON.stringify(search)} search={narrowed(search, own)} />
          <Link to="/slower" search={narrowed(search, own)}>
            Why is it slower?
          </Link>
          <Link to="/map" search={{ ...shared(search), focus: id }}>
            Show on map
          </Link>
        </nav>
      </div>
      {service.countsAllSpans && (
        <p className={css.note}>
          {search.q ? "No matching span" : "No span"} of this service has the kind server or consumer. The rate, errors
          and latency count every span as a request.
        </p>
      )}
      {service.series && <Charts series={service.series} report={report} />}
      <Calls of={id} edges={report.edges} search={search} />
      <Operations operations={report.operations} own={own} search={search} />
    </Sections>
  );
}

function Charts({ series, report }: { series: Series; report: Report }) {
  const setRange = useSetRange();
  const zoom = useCallback(
    (from: number, to: number) => setRange({ from: Math.floor(from), to: Math.ceil(to) }),
    [setRange],
  );
  const { times, rate, errors, percentiles } = useMemo(() => {
    const line = (name: string, colour: string, values: Line["values"]): Line => ({ name, colour, values });
    return {
      times: timesOf(series, report),
      rate: [line("requests", "--service-1", series.rate)],
      errors: [line("failed requests", "--bad", series.errorRatio)],
      percentiles: (["p50", "p95", "p99"] as const).map((name) => line(name, PERCENTILE_COLOURS[name], series[name])),
    };
  }, [series, report]);
  return (
    <div className={css.charts}>
      <Chart title="Rate" times={times} lines={rate} format={perSecond} onRange={zoom} />
      <Chart title="Errors" times={times} lines={errors} format={percent} onRange={zoom} />
      <Chart title="Latency" times={times} lines={percentiles} format={latency} onRange={zoom} />
    </div>
  );
}

function Operations({ operations, own, search }: { operations: Operation[]; own: string; search: TracesSearch }) {
  const [showsAll, showAll] = useState(false);
  const traces = ({ name, kind }: Operation) => (
    <Link
      to="/traces"
      search={narrowed(search, own, equals("name", name), `kind = ${kind}`)}
      className={`${css.link} ${css.operation}`}
    >
      <Name>{name || "(no name)"}</Name>
    </Link>
  );
  const more = !showsAll && operations.length > FIRST_OPERATIONS && (
    <Button onClick={() => showAll(true)}>Show all {count(operations.length)} operations</Button>
  );
  return (
    <Section title="Operations" act={more}>
      <div className={css.measures}>
        <Plain
          label="Operations"
          rows={showsAll ? operations : operations.slice(0, FIRST_OPERATIONS)}
          id={({ name, kind }) => `${kind} ${name}`}
          empty="No operations."
          columns={[
            { name: "Operation", width: "auto", cell: traces },
            { name: "Kind", width: "96px", cell: ({ kind }) => kind },
            ...measureColumns<Operation>(),
          ]}
        />
      </div>
    </Section>
  );
}
