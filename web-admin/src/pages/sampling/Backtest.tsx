import { create, toBinary } from "@bufbuild/protobuf";
import { useQuery as useAnswer } from "@connectrpc/connect-query";
import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { type ReactNode, useState } from "react";
import { LedgerService } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { PolicySetSchema } from "takt-admin/gen/takt/admin/v1/policies_pb";
import type { PolicySpec } from "takt-admin/gen/takt/control/log/v1/policies_pb";
import { delay } from "../../api/delay";
import { useInvoicePreview } from "../../api/invoicePreview";
import { queryApi } from "../../api/queryApi";
import type { BacktestResult } from "../../api/sampling";
import { useServesTenantTraces } from "../../api/traceTenant";
import { pluralize } from "../../format/quantity";
import { SegmentedControl, StatusBadge } from "../../ui/controls";
import { SimpleTable } from "../../ui/SimpleTable";
import { TextWithCode } from "../../ui/TextWithCode";
import { NoResults } from "../traces/NoResults";
import css from "./Backtest.module.css";
import {
  backtestCaveats,
  comparisonRows,
  describeCostEstimate,
  describeErrorTraces,
  describePatternsKept,
  extrapolateMonthlyUsage,
  formatUsageCost,
  fullyDroppedOperations,
} from "./backtestSummary";

const RANGE_PRESETS: readonly (readonly [string, string])[] = [
  ["3600", "1 hour"],
  ["21600", "6 hours"],
  ["86400", "1 day"],
];
/** Delay in milliseconds after the last keystroke before the backtest runs. */
const DEBOUNCE_MS = 400;
const MAX_SHOWN = 8;

type Props = {
  /** The label before the choice of time range. */
  label?: string;
  tenant: string;
  /** All policies to test. Undefined while one is incomplete. */
  specs: PolicySpec[] | undefined;
  /** Whether `specs` differs from the current policies. */
  isChange?: boolean;
  children?: ((simulated: BacktestResult) => ReactNode) | undefined;
};

/** Backtests policies on recent traces, and shows what they would have kept. */
export function Backtest({ label = "Backtest on the last", tenant, specs, isChange = true, children }: Props) {
  const [last, setLast] = useState("");
  const hasTraces = useServesTenantTraces(tenant);
  const policies = specs?.map((spec) => ({ tenant, spec }));
  const body = policies && toBinary(PolicySetSchema, create(PolicySetSchema, { tenant, policies }));
  const { data, error, isFetching } = useQuery({
    enabled: last !== "" && body !== undefined,
    queryKey: ["simulated", tenant, last, body],
    queryFn: async ({ signal }) => {
      await delay(DEBOUNCE_MS, signal);
      const end = Math.ceil(Date.now() / 1000);
      const simulated = await queryApi("sampling/simulate", { start: end - Number(last), end }, tenant, {
        body,
        signal,
      });
      return { simulated, seconds: Number(last) };
    },
    placeholderData: keepPreviousData,
    retry: false,
  });
  if (!hasTraces) return null;
  return (
    <section className={css.trial} aria-label="Backtest" aria-busy={isFetching}>
      <header>
        <span>{label}</span>
        <SegmentedControl label="Time range" of={RANGE_PRESETS} value={last} onChoose={setLast} />
      </header>
      {last === "" && !isChange && <p>Choose a time range to see what the policies would have kept.</p>}
      {error ? (
        <p role="alert">
          <TextWithCode>{error.message}</TextWithCode>
        </p>
      ) : data ? (
        <BacktestResults {...data} tenant={tenant} isChange={isChange}>
          {children}
        </BacktestResults>
      ) : (
        isFetching && <p>Running the backtest…</p>
      )}
    </section>
  );
}

/** Scrolls the result into view, because it can appear below a long form or list. */
const scrollIntoView = (element: HTMLElement | null) => element?.scrollIntoView({ block: "nearest" });

type BacktestResultsProps = { simulated: BacktestResult; seconds: number } & Pick<
  Props,
  "tenant" | "isChange" | "children"
>;

function BacktestResults({ simulated, seconds, tenant, isChange, children }: BacktestResultsProps) {
  const sent = useAnswer(LedgerService.method.getUsage, { tenant }, { retry: false }).data?.usage.at(-1)?.quantities;
  const now = useInvoicePreview(tenant, extrapolateMonthlyUsage(simulated, simulated.now.bytes, seconds, sent));
  const tried = useInvoicePreview(tenant, extrapolateMonthlyUsage(simulated, simulated.kept.bytes, seconds, sent));
  const range = { since: String(seconds) };
  if (simulated.seen.traces === 0)
    return (
      <p>
        <NoResults isMinor title="No traces arrived." searched={{ range, traces: "both" }} />
      </p>
    );
  const { text, bad } = describeErrorTraces(simulated);
  const unpriced = now.error ?? tried.error;
  const costs = {
    what: "Cost per month",
    now: now.bill ? formatUsageCost(now.bill) : "",
    tried: tried.bill ? formatUsageCost(tried.bill) : "",
  };
  const gone = fullyDroppedOperations(simulated);
  return (
    <div className={css.outcome} ref={scrollIntoView}>
      <div>
        <SimpleTable
          label="Backtest results"
          columns={[
            { name: "(Measure)", width: "40%", cell: ({ what }) => what },
            { name: "Now", width: "30%", number: true, cell: ({ now }) => now },
            ...(isChange
              ? [{ name: "After", width: "30%", number: true, cell: ({ tried }: { tried: string }) => <b>{tried}</b> }]
              : []),
          ]}
          rows={[...comparisonRows(simulated, seconds), ...(unpriced ? [] : [costs])]}
          id={({ what }) => what}
          empty=""
        />
        <p>{bad ? <StatusBadge tone="bad">{text}</StatusBadge> : text}</p>
        {gone.length > 0 ? (
          <div>
            <StatusBadge tone="warn">{pluralize(gone.length, "kind")} of trace would be dropped entirely</StatusBadge>
            <ul>
              {gone.slice(0, MAX_SHOWN).map(({ name, traces }) => (
                <li key={name}>
                  {name} <small>{pluralize(traces, "trace")}</small>
                </li>
              ))}
              {gone.length > MAX_SHOWN && <li>and {gone.length - MAX_SHOWN} more</li>}
            </ul>
          </div>
        ) : (
          <p>Some traces of each kind are kept.</p>
        )}
        <p>{describePatternsKept(simulated)}</p>
        <small>
          <TextWithCode>{[...backtestCaveats(simulated), describeCostEstimate(unpriced)].join(" ")}</TextWithCode>
        </small>
      </div>
      {children?.(simulated)}
    </div>
  );
}
