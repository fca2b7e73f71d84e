// The marks that show in a chart when the versions of a service first appeared.

import { useMemo } from "react";
import type { ChartAnnotation } from "../../ui/Chart";
import type { TracesSearch } from "../traces/range";
import { useReport } from "../traces/useReport";
import type { ServiceReport } from "./report";

export const versionMarks = (report: ServiceReport | undefined): ChartAnnotation[] =>
  (report?.versions ?? []).flatMap(({ version, firstSeen }) =>
    firstSeen === undefined ? [] : { time: firstSeen, label: version || "(no version)" },
  );

/** Loads the marks of a service. */
export function useVersionMarks(service: string, namespace: string | undefined, search: TracesSearch) {
  const params = { service, namespace: namespace ?? "", points: "60" };
  const { data } = useReport<ServiceReport>("services", search, { params });
  return useMemo(() => versionMarks(data), [data]);
}
