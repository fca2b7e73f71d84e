import { useQuery } from "@tanstack/react-query";
import type { Series } from "../../../api/tempo";
import { bounds, step } from "../range";
import { askMetrics } from "./rangeLimit";
import type { Scope } from "./scope";

/** Runs a metrics query over the page's time range. The previous result stays until the new one arrives. */
export function useSeries(q: string, { range, tenant }: Scope) {
  return useQuery({
    queryKey: ["over", "series", q, range, tenant],
    queryFn: async ({ signal }) => {
      const now = Date.now() / 1000;
      const steps = { ...bounds(range), step: step(range) };
      const result = await askMetrics<Series>("query_range", { q, ...steps }, tenant, signal);
      return { ...result, series: result.series ?? [], steps, now };
    },
    placeholderData: (previous) => previous,
  });
}

export type SeriesResult = NonNullable<ReturnType<typeof useSeries>["data"]>;
