import { useMutation } from "@tanstack/react-query";
import { Link, useNavigate } from "@tanstack/react-router";
import { ask, type Totals } from "../../../api/tempo";
import { addConditions, withValues } from "../../../traceql/filter";
import { matching, measured, print, type Query } from "../../../traceql/query";
import { Button } from "../../../ui/controls";
import controls from "../../../ui/controls.module.css";
import { bounds } from "../range";
import css from "../Search.module.css";
import type { Scope } from "./scope";
import { durationLiteral, slowThreshold } from "./series";

/**
 * Finds the requests among the matching spans, and the duration above which they count as slow.
 * A comparison of all spans would only show that requests take longer than the calls that they make.
 */
async function findSlowRequests({ query, range, tenant }: Scope): Promise<{ requests: Query; threshold: number }> {
  const spans = matching(query);
  const isUnfiltered = /^\{\s*\}$/.test(print({ stages: spans.stages }));
  for (const requests of [addConditions(spans, isUnfiltered ? "nestedSetParent < 0" : "kind = server"), spans]) {
    const q = measured(requests, "histogram_over_time(duration)");
    const { series = [] } = await ask<Totals>("metrics/query", { q, ...bounds(range) }, tenant);
    if (!series.some(({ value }) => value)) continue;
    const threshold = slowThreshold(series);
    if (threshold === undefined) throw new Error("No request took more than twice as long as the fastest.");
    return { requests, threshold };
  }
  throw new Error("No spans match. Widen the time range or remove a filter.");
}

/** Leads from the matching spans to the pages that explain their errors and their latency. */
export function Investigate({ scope }: { scope: Scope }) {
  const { query, search } = scope;
  const navigate = useNavigate();
  const slowest = useMutation({ mutationFn: findSlowRequests });
  const explainSlowest = () =>
    slowest.mutate(scope, {
      onSuccess: ({ requests, threshold }) =>
        navigate({
          to: "/differences",
          search: { ...search, q: print(requests), selection: `{ duration > ${durationLiteral(threshold)} }` },
        }),
    });
  // The errors need other spans to be compared with.
  const anyStatus = print(withValues(matching(query), "status", []));
  return (
    <div className={css.investigate}>
      {slowest.error && slowest.variables?.search === search && <span role="alert">{slowest.error.message}</span>}
      <Link
        className={controls.button}
        title="Compare the failed spans with the others"
        to="/differences"
        search={{ ...search, q: anyStatus, selection: "{ status = error }" }}
      >
        Explain errors
      </Link>
      <Button
        title="Compare the slowest requests with the others"
        aria-busy={slowest.isPending}
        onClick={explainSlowest}
      >
        Explain slow requests
      </Button>
      <Link
        className={controls.button}
        title="Compare this time range with the one before it"
        to="/slower"
        search={{ ...search, q: print(matching(query)) }}
      >
        Why is it slower?
      </Link>
    </div>
  );
}
