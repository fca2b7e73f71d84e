import { useQuery } from "@tanstack/react-query";
import { rangeBounds, type TimeRange } from "../pages/traces/range";
import { queryApi } from "./queryApi";

export type MatchingTrace = {
  traceId: string;
  rootServiceName: string;
  rootTraceName: string;
  startTimeUnixNano: string;
  durationMs: number;
  /** Whether sampling dropped the trace. */
  dropped?: boolean;
  /** The number of spans with the value. `spans` lists the first few. */
  matched: number;
  spans: { spanId: string; service: string; name: string; attributes: string[] }[];
};

/** The response of `/api/v2/find`. `traceId` is set if a trace has the value as its ID, and `dropped` if sampling dropped all `traces`. */
export type FindResponse = { traceId?: string; traces: MatchingTrace[]; dropped: boolean; query: string };

const LIMIT = 100;

/** Finds a value as a trace ID and in any attribute. Without a range, it searches all stored traces. */
export const useFindValue = (value: string, range: TimeRange | undefined, tenant: string | undefined) =>
  useQuery({
    queryKey: ["find", value, range, tenant],
    queryFn: ({ signal }) =>
      queryApi<FindResponse>("v2/find", { value, limit: LIMIT, ...(range && rangeBounds(range)) }, tenant, { signal }),
    enabled: value !== "",
  });
