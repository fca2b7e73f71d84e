import { useQuery } from "@tanstack/react-query";
import { queryApi } from "../../api/queryApi";
import { useSpans, useTrace } from "../../api/trace";
import { pluralize } from "../../format/quantity";
import { capitalize } from "../../format/text";
import type { Trace } from "../../trace/columns";
import { stackTraceOf } from "../../trace/describeFailure";
import { fullTraceId } from "../../trace/traceId";
import page from "../../ui/Page.module.css";
import { QueryError } from "../../ui/QueryError";
import { Section } from "../../ui/Section";
import css from "../services/Services.module.css";
import { ExampleTraces } from "../traces/ExampleTraces";
import { inEnvironment } from "../traces/environment";
import { NoResults } from "../traces/NoResults";
import { rangeBounds, rangeFromSearch, type TracesSearch } from "../traces/range";
import { searchedByQuery } from "../traces/searchedData";
import traceCss from "../traces/Trace.module.css";
import { CountsSection } from "./Counts";

const MAX_TRACES = 100;
const MAX_EXAMPLES = 3;

/** Shows the newest traces of the search `failures`, their newest stack trace, and the endpoints at which they begin. */
export function ErrorExamples({ failures }: { failures: TracesSearch }) {
  const { tenant } = failures;
  const q = inEnvironment(failures.q ?? "{ }", failures);
  const range = rangeFromSearch(failures);
  const { data, failureReason } = useQuery({
    queryKey: ["search", "error examples", q, range, tenant],
    queryFn: ({ signal }) =>
      queryApi("search", { q, ...rangeBounds(range), limit: MAX_TRACES, spss: 1 }, tenant, { signal }),
  });
  const traces = data?.traces ?? [];
  const counts = new Map<string, number>();
  for (const { rootServiceName = "", rootTraceName = "" } of traces) {
    const name = `${rootServiceName} ${rootTraceName}`.trim();
    counts.set(name, (counts.get(name) ?? 0) + 1);
  }
  const endpoints = [...counts].map(([name, count]) => ({ name, count })).sort((a, b) => b.count - a.count);
  const [newest] = traces;
  const spanId = newest?.spanSets?.[0]?.spans?.[0]?.spanID;
  return (
    <>
      {newest && spanId && <NewestStackTrace traceId={fullTraceId(newest.traceID)} spanId={spanId} tenant={tenant} />}
      <Section title="Example traces">
        <QueryError error={failureReason} />
        {traces.length > 0 ? (
          <ExampleTraces ids={traces.slice(0, MAX_EXAMPLES).map(({ traceID }) => traceID)} search={failures} />
        ) : (
          !failureReason && (
            <p className={page.faint}>
              {data ? (
                <NoResults isMinor title="No trace has this error." searched={searchedByQuery(failures)} />
              ) : (
                "Searching…"
              )}
            </p>
          )
        )}
        {/* A full page of results always has a remark about the limit. */}
        {traces.length < MAX_TRACES &&
          data?.remarks.map((remark) => (
            <p key={remark} role="status" className={css.detail}>
              {capitalize(remark)}
            </p>
          ))}
      </Section>
      {endpoints.length > 0 && (
        <CountsSection title="Affected endpoints" column="Root span" rows={endpoints}>
          <p className={css.detail}>Counted in the newest {pluralize(traces.length, "trace")} with this error.</p>
        </CountsSection>
      )}
    </>
  );
}

type SpanProps = { spanId: string; tenant: string | undefined };

/** Loads the span itself, because a search returns only the first of its exceptions. */
function NewestStackTrace({ traceId, ...span }: SpanProps & { traceId: string }) {
  const trace = useTrace(traceId, span.tenant).data?.trace;
  return trace?.length ? <StackTrace trace={trace} {...span} /> : null;
}

function StackTrace({ trace, spanId, tenant }: SpanProps & { trace: Trace }) {
  const span = useSpans(trace, `{ span:id = "${spanId}" }`, tenant).data?.[0]?.span;
  const stackTrace = span && stackTraceOf(span);
  if (!stackTrace) return null;
  return (
    <Section title="Newest stack trace">
      <pre className={traceCss.stack} tabIndex={0}>
        <code>{stackTrace}</code>
      </pre>
    </Section>
  );
}
