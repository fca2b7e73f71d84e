import { useQuery } from "@tanstack/react-query";
import { queryApi, type SearchResponse } from "../../api/queryApi";
import { formatMinuteInZone, zoneName } from "../../format/timeZone";
import { spanFilterText } from "../../traceql/query";
import { useTimeZone } from "../../ui/useTimeZone";
import { inEnvironment } from "../traces/environment";
import { rangeFromSearch, type TracesSearch } from "../traces/range";
import { REFRESH_MS } from "../traces/useReport";
import type { ServiceReport } from "./report";
import css from "./Services.module.css";
import { isUnusualSilence, lastActiveStep } from "./silence";

/** Says when the spans of all services have stopped, if the time range ends now. */
export function SilenceNotice({ report, search }: { report: ServiceReport; search: TracesSearch }) {
  const { tenant } = search;
  const zone = useTimeZone();
  const range = rangeFromSearch(search);
  const q = inEnvironment(spanFilterText(search.q), search);

  // A step can last an hour, so a search finds the exact time.
  const start = lastActiveStep(report);
  const enabled = "since" in range && isUnusualSilence(report, Date.now() / 1000 - start);
  const { data } = useQuery({
    queryKey: ["search", "newest trace", tenant, q, range],
    queryFn: async ({ signal }) => {
      const now = Math.ceil(Date.now() / 1000);
      const { traces } = await queryApi<SearchResponse>("search", { q, start, end: now, limit: 1 }, tenant, { signal });
      const newest = traces?.[0];
      if (!newest) return null;
      const ended = Number(newest.startTimeUnixNano) / 1e9 + (newest.durationMs ?? 0) / 1000;
      return { ended, silentSeconds: now - ended };
    },
    refetchInterval: REFRESH_MS,
    enabled,
  });
  if (!enabled || !data || !isUnusualSilence(report, data.silentSeconds)) return null;

  return (
    <p role="status" className={css.silence}>
      <b>
        No {search.q && "matching "}spans since {formatMinuteInZone(data.ended, zone)} {zoneName(zone)}.
      </b>{" "}
      This page does not show the current state. Check that your SDKs and Collectors are sending.
    </p>
  );
}
