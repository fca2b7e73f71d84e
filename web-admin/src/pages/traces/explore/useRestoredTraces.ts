import { useQueries } from "@tanstack/react-query";
import { useMemo } from "react";
import { findRestoredTraces } from "../../../api/sampling";
import type { SearchHit } from "./rows";

const combine = (results: { data: string[] | undefined }[]) => results.flatMap(({ data = [] }) => data);

/** Returns the IDs of the restored traces on pages of dropped ones. A restore copies a trace, and does not remove it. */
export function useRestoredTraces(pages: readonly { hits: SearchHit[] }[], tenant: string | undefined) {
  const restored = useQueries({
    queries: pages
      .map(({ hits }) => hits.map(({ traceID }) => traceID))
      .filter((ids) => ids.length > 0)
      .map((ids) => ({
        queryKey: ["search", "restored", ids, tenant],
        queryFn: ({ signal }: { signal: AbortSignal }) => findRestoredTraces(ids, tenant, signal),
      })),
    combine,
  });
  return useMemo((): ReadonlySet<string> => new Set(restored), [restored]);
}
