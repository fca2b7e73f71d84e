import { Code, type ConnectError } from "@connectrpc/connect";
import { type Invoice, InvoiceLineKind } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import type { BacktestResult } from "../../api/sampling";
import { formatMoney } from "../../format/money";
import { formatBytes, formatCount, formatPercent, pluralize } from "../../format/quantity";

const MONTH = 30 * 86_400;

type ComparisonRow = { what: string; now: string; tried: string };

/** Returns rows that compare the current policies with the tested ones. `seconds` is the length of the backtest. */
export function comparisonRows({ seen, now, kept }: BacktestResult, seconds: number): ComparisonRow[] {
  const monthly = (value: number) => Number(((value * MONTH) / seconds).toPrecision(3));
  const share = (traces: number) => formatPercent(traces / seen.traces);
  return [
    { what: "Traces kept", now: share(now.traces), tried: share(kept.traces) },
    { what: "Spans per month", now: formatCount(monthly(now.spans)), tried: formatCount(monthly(kept.spans)) },
    { what: "Size per month", now: formatBytes(monthly(now.bytes)), tried: formatBytes(monthly(kept.bytes)) },
  ];
}

/**
 * Extrapolates a backtest that keeps `kept` bytes to a month's billable usage. A backtest counts only the bytes of
 * spans, but billing counts whole requests, so it scales the bytes by the tenant's actual usage in `sent`.
 */
export function extrapolateMonthlyUsage(
  { seen }: BacktestResult,
  kept: number,
  seconds: number,
  sent: Record<string, bigint> = {},
) {
  const perSpan = Number(sent.received_bytes) / Number(sent.received_spans);
  const scale = (perSpan * seen.spans) / seen.bytes;
  const size = (bytes: number) => bytes * (Number.isFinite(scale) ? scale : 1);
  const monthly = (value: number) => BigInt(Math.round((value * MONTH) / seconds));
  return {
    received_bytes: monthly(size(seen.bytes)),
    received_spans: monthly(seen.spans),
    kept_bytes: monthly(size(kept)),
  };
}

/** Formats the usage cost of an invoice. Excludes the minimum charge, credits and tax, as unrelated to policies. */
export const formatUsageCost = ({ lines, currency }: Invoice) =>
  formatMoney(
    lines.reduce((sum, { kind, amount }) => (kind === InvoiceLineKind.USAGE ? sum + amount : sum), 0n),
    currency,
  );

/** Explains what the estimated cost includes, or why no cost is shown. */
export function describeCostEstimate(error: Pick<ConnectError, "code" | "rawMessage"> | null): string {
  if (!error)
    return "The cost covers received and kept spans. It excludes storage, queries, the minimum charge, credits and tax.";
  if (error.code === Code.PermissionDenied)
    return "No cost is shown: you do not have permission to read this tenant's prices.";
  if (error.code === Code.FailedPrecondition) return "No cost is shown: this tenant has no billing terms.";
  return `No cost is shown: ${error.rawMessage}.`;
}

/** Describes what the last of the tested policies does. A form puts its own policy there. */
export function describeLastPolicy({ policies }: BacktestResult): string {
  const { kept = 0, dropped = 0, would } = policies.at(-1) ?? {};
  if (would !== undefined)
    return `In shadow mode, this policy keeps and drops nothing. It would decide on ${pluralize(would, "trace")}.`;
  return `This policy ${dropped > 0 ? "drops" : "keeps"} ${pluralize(dropped || kept, "trace")}.`;
}

/** Describes how many of the call patterns the policies keep. */
export const describePatternsKept = ({ patterns: { seen, kept } }: BacktestResult) =>
  kept >= seen
    ? "All call patterns are kept."
    : `${formatCount(kept)} of ${pluralize(seen, "call pattern")} ${kept === 1 ? "is" : "are"} kept.`;

/** Describes how many traces with errors are dropped. `bad` is true if any are. */
export function describeErrorTraces({ errors: { traces, kept } }: BacktestResult): { text: string; bad: boolean } {
  if (traces === 0) return { text: "No traces had errors in this time range.", bad: false };
  if (kept >= traces) return { text: `All traces with errors are kept (${pluralize(traces, "trace")}).`, bad: false };
  return {
    text: `${formatCount(traces - kept)} of ${pluralize(traces, "trace")} with an error are dropped`,
    bad: true,
  };
}

type RootOperationCount = { name: string; traces: number };

/** Returns the root operations of which no trace would be kept, most frequent first. */
export const fullyDroppedOperations = ({ kinds }: BacktestResult): RootOperationCount[] =>
  kinds
    .filter(({ kept }) => kept === 0)
    .map(({ rootServiceName, rootTraceName, traces }) => ({
      name: `${rootServiceName} ${rootTraceName}`.trim() || "no root span",
      traces,
    }));

/** Returns the caveats for a backtest's figures. */
export const backtestCaveats = ({ share, kinds }: BacktestResult): string[] => [
  "Monthly figures are extrapolated from this time range.",
  ...(share < 1
    ? [`${formatPercent(share)} of the traces were analysed and the results scaled up. A short incident may be missed.`]
    : []),
  ...(kinds.length >= 100 ? ["Only the 100 most common kinds of trace were analysed."] : []),
];
