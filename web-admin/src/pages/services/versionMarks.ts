// The marks that show in a chart when the versions of a service first appeared.

import { useQuery } from "@tanstack/react-query";
import { useMemo } from "react";
import { queryApi } from "../../api/queryApi";
import type { ChartAnnotation } from "../../ui/Chart";
import type { TracesSearch } from "../traces/range";
import { reportFilter, useReport } from "../traces/useReport";
import { findFirstMinute, MIN_STEP } from "./firstSeen";
import type { ServiceReport, VersionStats } from "./report";

/** Limits the requests of one page, because each version needs its own. Older versions keep the start of their step. */
const MAX_NARROWED_VERSIONS = 12;
const MAX_POINTS = 240;

type ServiceName = { name: string; namespace?: string | undefined };

export const versionMarks = (versions: readonly VersionStats[]): ChartAnnotation[] =>
  versions.flatMap(({ version, firstSeen }) =>
    firstSeen === undefined ? [] : { time: firstSeen, label: version || "(no version)" },
  );

/** Returns the versions of a service's report, with `firstSeen` exact to the minute. It is absent while that loads. */
export function useVersions(report: ServiceReport | undefined, service: ServiceName, search: TracesSearch) {
  const { tenant } = search;
  const { versions, stepSeconds = MIN_STEP } = report ?? {};
  const params = { ...reportFilter(search), service: service.name, namespace: service.namespace ?? "" };
  const inexact = (stepSeconds > MIN_STEP ? (versions ?? []) : [])
    .flatMap(({ version, firstSeen }) => (firstSeen === undefined ? [] : { version, start: firstSeen }))
    .sort((a, b) => b.start - a.start)
    .slice(0, MAX_NARROWED_VERSIONS);
  const { data: minutes, isLoading } = useQuery({
    queryKey: ["over", "first seen", tenant, params, inexact, stepSeconds],
    queryFn: async ({ signal }) => {
      const load = (start: number, end: number) =>
        queryApi("services", { ...params, start, end, points: MAX_POINTS, compare: false }, tenant, { signal });
      const found = new Map<string, number>();
      for (const { version, start } of inexact)
        found.set(version, await findFirstMinute(version, start, stepSeconds, load));
      return found;
    },
    enabled: inexact.length > 0,
  });
  return useMemo(
    () =>
      (versions ?? []).map(({ firstSeen, ...stats }): VersionStats => {
        if (isLoading || firstSeen === undefined) return stats;
        return { ...stats, firstSeen: minutes?.get(stats.version) ?? firstSeen };
      }),
    [versions, minutes, isLoading],
  );
}

/** Loads the marks of a service. */
export function useVersionMarks(name: string, namespace: string | undefined, search: TracesSearch) {
  const params = { service: name, namespace: namespace ?? "", points: 60 };
  const { data } = useReport("services", search, { params });
  const versions = useVersions(data, { name, namespace }, search);
  return useMemo(() => versionMarks(versions), [versions]);
}
