import { useQuery } from "@tanstack/react-query";
import { queryApi } from "../../api/queryApi";
import { formatMinuteInZone, zoneName } from "../../format/timeZone";
import { reportFilterText } from "../../traceql/query";
import { useTimeZone } from "../../ui/useTimeZone";
import { inEnvironment } from "../traces/environment";
import { rangeFromSearch, type TracesSearch } from "../traces/range";
import { REFRESH_MS } from "../traces/useReport";
import type { ServiceReport } from "./report";
import css from "./Services.module.css";
import { isUnusualSilence, lastActiveStep } from "./silence";

/** Returns the time at which the spans of all services stopped, if they did and the time range ends now. */
export function useSilenceStart(report: ServiceReport, search: TracesSearch): number | undefined {
  const { tenant } = search;
  const range = rangeFromSearch(search);
  const q = inEnvironment(reportFilterText(search.q), search);

  // A step can last an hour, so a search finds the exact time.
  const start = lastActiveStep(report);
  const enabled = "since" in range && isUnusualSilence(report, Date.now() / 1000 - start);
  const { data } = useQuery({
    queryKey: ["search", "newest trace", tenant, q, range],
    queryFn: async ({ signal }) => {
      const now = Math.ceil(Date.now() / 1000);
      const { traces } = await queryApi("search", { q, start, end: now, limit: 1 }, tenant, { signal });
      const newest = traces?.[0];
      if (!newest) return null;
      const ended = Number(newest.startTimeUnixNano) / 1e9 + (newest.durationMs ?? 0) / 1000;
      return { ended, silentSeconds: now - ended };
    },
    refetchInterval: REFRESH_MS,
    enabled,
  });
  return enabled && data && isUnusualSilence(report, data.silentSeconds) ? data.ended : undefined;
}

/** Says that no spans have arrived since `start`. */
export function SilenceNotice({ start, search }: { start: number; search: TracesSearch }) {
  const zone = useTimeZone();
  return (
    <p role="status" className={css.silence}>
      <b>
        No {search.q && "matching "}spans since {formatMinuteInZone(start, zone)} {zoneName(zone)}.
      </b>{" "}
      This page does not show the current state. Check that your SDKs and Collectors are sending.
    </p>
  );
}
