import { Link } from "@tanstack/react-router";
import { type ReactNode, useMemo } from "react";
import { useFate } from "../../api/sampling";
import { linkRange, useIncomingLinks } from "../../api/trace";
import { count, several } from "../../format/quantity";
import { asDay, asMoment, duration, seconds } from "../../format/time";
import { offset, timeIn, zoneName } from "../../format/zone";
import type { Analysis } from "../../trace/analysis";
import type { Trace } from "../../trace/columns";
import { linksTo } from "../../trace/filters";
import { State } from "../../ui/controls";
import { useZone } from "../../ui/useZone";
import { called, standsFor } from "../explain/fate";
import type { TracesSearch } from "./range";
import css from "./Trace.module.css";

type Fact = readonly [name: string, value: ReactNode];

/** Returns the sampling decision, if a policy made one. */
function useSampled(id: string, tenant: string | undefined): Fact[] {
  const { outcome, policy, share, keptUntil, restored } = useFate(id, tenant).data ?? {};
  const why = (text: string) => (
    <Link to="/explain/$trace" params={{ trace: id }} search={{ tenant }} className={css.why}>
      {text}
    </Link>
  );
  if (outcome === "dropped")
    return [["Dropped", why(keptUntil ? `available until ${asMoment(seconds(keptUntil))}` : "see why")]];
  if (restored) return [["Dropped", why("then restored")]];
  if (outcome !== "kept" || !policy) return [];
  const part = share !== undefined && share > 0 && share < 1;
  return [["Kept by", why(called(policy))], ...(part ? [["Represents", `${standsFor(share)} traces`] as const] : [])];
}

/** Returns the number of traces that link to this one, if there are any. */
function useLinkedFrom(trace: Trace, tenant: string | undefined): Fact[] {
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
    <Link to="/traces" search={{ tenant, q: linksTo(trace.id), ...linkRange(trace) }} className={css.why}>
      {data.remarks.length > 0 && "at least "}
      {several(data.traces.length, "trace")}
    </Link>
  );
  return [["Linked from", link]];
}

type Props = { trace: Trace; tokens: Analysis["tokens"]; search: TracesSearch };

/** The summary line of a trace. */
export function TraceFacts({ trace, tokens, search: { tenant } }: Props) {
  const failed = useMemo(() => trace.failed.reduce((sum, one) => sum + one, 0), [trace]);
  const zone = useZone();
  const began = Number(trace.began / 1_000_000_000n);
  const start = `${asDay(seconds(began + offset(began, zone)))}, ${timeIn(began, zone)} ${zoneName(zone)}`;
  const facts: Fact[] = [
    ["Start", start],
    ["Duration", duration(trace.duration)],
    ["Spans", count(trace.length)],
    ["Services", trace.services.length],
    ["Errors", failed ? <State tone="bad">{count(failed)}</State> : 0],
    ...(tokens
      ? [
          [
            "Tokens",
            `${count(tokens.input + tokens.output)} (${count(tokens.input)} input, ${count(tokens.output)} output)`,
          ] as const,
        ]
      : []),
    ...useSampled(trace.id, tenant),
    ...useLinkedFrom(trace, tenant),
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
