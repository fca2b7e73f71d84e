import { useQuery } from "@tanstack/react-query";
import { inEnvironment } from "../environment";
import { chartStepSeconds, rangeBounds } from "../range";
import { queryMetrics } from "./rangeLimit";
import type { SearchScope } from "./scope";

/** Runs a metrics query over the page's time range. The previous result stays until the new one arrives. */
export function useSeries(query: string, { range, tenant, search }: Pick<SearchScope, "range" | "tenant" | "search">) {
  const q = inEnvironment(query, search);
  return useQuery({
    queryKey: ["over", "series", q, range, tenant],
    queryFn: async ({ signal }) => {
      const now = Date.now() / 1000;
      const steps = { ...rangeBounds(range), step: chartStepSeconds(range) };
      const result = await queryMetrics("metrics/query_range", { q, ...steps }, tenant, signal);
      return { ...result, series: result.series ?? [], steps, now };
    },
    placeholderData: (previous) => previous,
  });
}

export type SeriesResult = NonNullable<ReturnType<typeof useSeries>["data"]>;
