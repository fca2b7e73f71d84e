import { useQuery } from "@tanstack/react-query";
import { rangeBounds, type TimeRange } from "../pages/traces/range";
import { queryApi } from "./queryApi";
import type { Schemas } from "./types";

export type MatchingTrace = Schemas["MatchingTrace"];

export type FindResponse = Schemas["FindResponse"];

const LIMIT = 100;

/** Finds a value as a trace ID and in any attribute. Without a range, it searches all stored traces. */
export const useFindValue = (value: string, range: TimeRange | undefined, tenant: string | undefined) =>
  useQuery({
    queryKey: ["find", value, range, tenant],
    queryFn: ({ signal }) =>
      queryApi("v2/find", { value, limit: LIMIT, ...(range && rangeBounds(range)) }, tenant, { signal }),
    enabled: value !== "",
  });
