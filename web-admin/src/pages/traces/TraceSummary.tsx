import { Link } from "@tanstack/react-router";
import { type ReactNode, useMemo } from "react";
import { useSamplingDecision } from "../../api/sampling";
import { linkSearchRange, useIncomingLinks } from "../../api/trace";
import { formatCount, pluralize } from "../../format/quantity";
import { formatDuration } from "../../format/time";
import { formatMomentInZone } from "../../format/timeZone";
import type { TraceAnalysis } from "../../trace/analysis";
import type { Trace } from "../../trace/columns";
import { linksToFilter } from "../../trace/filters";
import { StatusBadge } from "../../ui/controls";
import { useTimeZone } from "../../ui/useTimeZone";
import { formatSampleWeight, policyLabel } from "../explain/describeDecision";
import { ALL_ENVIRONMENTS, type TracesSearch } from "./range";
import css from "./Trace.module.css";

type SummaryItem = readonly [name: string, value: ReactNode];

/** Returns the sampling decision, if a policy made one. */
function useSamplingSummary(id: string, tenant: string | undefined): SummaryItem[] {
  const { outcome, policy, share, keptUntil, restored } = useSamplingDecision(id, tenant).data ?? {};
  const zone = useTimeZone();
  const why = (text: string) => (
    <Link to="/explain/$trace" params={{ trace: id }} search={{ tenant }} className={css.why}>
      {text}
    </Link>
  );
  if (outcome === "dropped")
    return [["Dropped", why(keptUntil ? `available until ${formatMomentInZone(keptUntil, zone)}` : "see why")]];
  if (restored) return [["Dropped", why("then restored")]];
  if (outcome !== "kept" || !policy) return [];
  const part = share !== undefined && share > 0 && share < 1;
  return [
    ["Kept by", why(policyLabel(policy))],
    ...(part ? [["Represents", `${formatSampleWeight(share)} traces`] as const] : []),
  ];
}

/** Returns the number of traces that link to this one, if there are any. */
function useIncomingLinkSummary(trace: Trace, tenant: string | undefined): SummaryItem[] {
  const { data, error } = useIncomingLinks(trace, undefined, tenant);
  if (error)
    return [
      [
        "Linked from",
        <span key="error" title={error.message}>
          unknown
        </span>,
      ],
    ];
  if (!data?.traces?.length) return [];
  const link = (
    <Link
      to="/traces"
      search={{ tenant, environment: ALL_ENVIRONMENTS, q: linksToFilter(trace.id), ...linkSearchRange(trace) }}
      className={css.why}
    >
      {data.remarks.length > 0 && "at least "}
      {pluralize(data.traces.length, "trace")}
    </Link>
  );
  return [["Linked from", link]];
}

type Props = { trace: Trace; tokens: TraceAnalysis["tokens"]; search: TracesSearch };

/** The summary line of a trace. */
export function TraceSummaryLine({ trace, tokens, search: { tenant } }: Props) {
  const failed = useMemo(() => trace.failed.reduce((sum, one) => sum + one, 0), [trace]);
  const zone = useTimeZone();
  const began = Number(trace.startUnixNanos / 1_000_000_000n);
  const facts: SummaryItem[] = [
    ["Start", formatMomentInZone(began, zone)],
    ["Duration", formatDuration(trace.duration)],
    ["Spans", formatCount(trace.length)],
    ["Services", trace.services.length],
    ["Errors", failed ? <StatusBadge tone="bad">{formatCount(failed)}</StatusBadge> : 0],
    ...(tokens
      ? [
          [
            "Tokens",
            `${formatCount(tokens.input + tokens.output)} (${formatCount(tokens.input)} input, ${formatCount(tokens.output)} output)`,
          ] as const,
        ]
      : []),
    ...useSamplingSummary(trace.id, tenant),
    ...useIncomingLinkSummary(trace, tenant),
  ];
  return (
    <dl className={css.facts}>
      {facts.map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  );
}
