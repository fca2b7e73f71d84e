import { useQuery } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { type FormEvent, useState } from "react";
import { queryApi } from "../../api/queryApi";
import { formatMillis } from "../../format/time";
import { formatMomentInZone } from "../../format/timeZone";
import type { Trace } from "../../trace/columns";
import { fullTraceId } from "../../trace/traceId";
import { Button } from "../../ui/controls";
import { Dialog, TextField } from "../../ui/Dialog";
import { useTimeZone } from "../../ui/useTimeZone";
import css from "./ComparePicker.module.css";
import { NoResults } from "./NoResults";
import { rangeBounds, type TracesSearch } from "./range";

const SEARCH_MARGIN_SECONDS = 3600;

/** The dialog for choosing a trace to compare with: one with the same root operation at a similar time, or any ID. */
export function CompareTracePicker({
  trace,
  search,
  onClose,
}: {
  trace: Trace;
  search: TracesSearch;
  onClose: () => void;
}) {
  const { tenant } = search;
  const [text, setText] = useState("");
  const service = trace.bareServices[trace.service[0]!]!;
  const name = trace.names[trace.name[0]!]!;
  const began = Number(trace.startUnixNanos / 1_000_000_000n);
  const range = { from: Math.max(1, began - SEARCH_MARGIN_SECONDS), to: began + SEARCH_MARGIN_SECONDS };
  const zone = useTimeZone();
  const { data, error } = useQuery({
    queryKey: ["like", trace.id, tenant],
    queryFn: () => {
      const q = `{ trace:rootService = ${JSON.stringify(service)} && trace:rootName = ${JSON.stringify(name)} }`;
      return queryApi("search", { q, ...rangeBounds(range), limit: 50 }, tenant);
    },
    retry: false,
  });
  const others = (data?.traces ?? [])
    .filter((hit) => fullTraceId(hit.traceID) !== trace.id)
    .sort((a, b) => (a.durationMs ?? 0) - (b.durationMs ?? 0));
  // Offer the fastest, the median and the slowest trace.
  const shown = [...new Set([others[0], others[others.length >> 1], others.at(-1)])].filter((hit) => hit !== undefined);
  const to = (other: string) => ({
    to: "/traces/$trace/against/$other" as const,
    params: { trace: trace.id, other },
    search,
  });
  const traceId = text.trim().toLowerCase();
  return (
    <Dialog label="Compare" onClose={onClose} onSubmit={(event?: FormEvent) => event?.preventDefault()}>
      <h2>Compare with</h2>
      {error && <p role="alert">Could not search for similar traces: {error.message}</p>}
      {data && shown.length === 0 && (
        <p>
          <NoResults isMinor title="No other trace has this root span." searched={{ range, traces: "kept" }} />
        </p>
      )}
      {shown.length > 0 && (
        <ul className={css.others}>
          {shown.map((hit) => (
            <li key={hit.traceID}>
              <Link {...to(hit.traceID)}>
                <b>{formatMillis(hit.durationMs)}</b> {service} {name}
                <small>{formatMomentInZone(Number(hit.startTimeUnixNano ?? 0) / 1e9, zone)}</small>
              </Link>
            </li>
          ))}
        </ul>
      )}
      <TextField label="Trace ID" autoFocus value={text} spellCheck={false} onValueChange={setText} />
      <footer>
        <Button onClick={onClose}>Cancel</Button>
        {/^[0-9a-f]{1,32}$/.test(traceId) ? (
          <Link {...to(traceId)} className={css.go}>
            Compare
          </Link>
        ) : (
          <Button main disabled title="A trace ID has up to 32 hexadecimal digits">
            Compare
          </Button>
        )}
      </footer>
    </Dialog>
  );
}
