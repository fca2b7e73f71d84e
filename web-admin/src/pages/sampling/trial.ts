import { Code, type ConnectError } from "@connectrpc/connect";
import { type Invoice, InvoiceLineKind } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import type { Simulated } from "../../api/sampling";
import { money } from "../../format/money";
import { bytes, count, part, several } from "../../format/quantity";

const MONTH = 30 * 86_400;

type Row = { what: string; now: string; tried: string };

/** Returns rows that compare the current policies with the tested ones. `seconds` is the length of the backtest. */
export function compared({ seen, now, kept }: Simulated, seconds: number): Row[] {
  const monthly = (value: number) => Number(((value * MONTH) / seconds).toPrecision(3));
  const share = (traces: number) => part(traces / seen.traces);
  return [
    { what: "Traces kept", now: share(now.traces), tried: share(kept.traces) },
    { what: "Spans per month", now: count(monthly(now.spans)), tried: count(monthly(kept.spans)) },
    { what: "Size per month", now: bytes(monthly(now.bytes)), tried: bytes(monthly(kept.bytes)) },
  ];
}

/**
 * Extrapolates a backtest that keeps `kept` bytes to a month's billable usage. A backtest counts only the bytes of
 * spans, but billing counts whole requests, so it scales the bytes by the tenant's actual usage in `sent`.
 */
export function used({ seen }: Simulated, kept: number, seconds: number, sent: Record<string, bigint> = {}) {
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
export const cost = ({ lines, currency }: Invoice) =>
  money(
    lines.reduce((sum, { kind, amount }) => (kind === InvoiceLineKind.USAGE ? sum + amount : sum), 0n),
    currency,
  );

/** Explains what the estimated cost includes, or why no cost is shown. */
export function costRemark(error: Pick<ConnectError, "code" | "rawMessage"> | null): string {
  if (!error)
    return "The cost covers received and kept spans. It excludes storage, queries, the minimum charge, credits and tax.";
  if (error.code === Code.PermissionDenied)
    return "No cost is shown: you do not have permission to read this tenant's prices.";
  if (error.code === Code.FailedPrecondition) return "No cost is shown: this tenant has no billing terms.";
  return `No cost is shown: ${error.rawMessage}.`;
}

/** Describes how many of the call patterns the policies keep. */
export const patternsKept = ({ patterns: { seen, kept } }: Simulated) =>
  kept >= seen
    ? "All call patterns are kept."
    : `${count(kept)} of ${several(seen, "call pattern")} ${kept === 1 ? "is" : "are"} kept.`;

/** Describes how many traces with errors are dropped. `bad` is true if any are. */
export function failing({ errors: { traces, kept } }: Simulated): { says: string; bad: boolean } {
  if (traces === 0) return { says: "No traces had errors in this time range.", bad: false };
  if (kept >= traces) return { says: `All traces with errors are kept (${several(traces, "trace")}).`, bad: false };
  return { says: `${count(traces - kept)} of ${several(traces, "trace")} with an error are dropped`, bad: true };
}

type Kind = { name: string; traces: number };

/** Returns the root operations of which no trace would be kept, most frequent first. */
export const vanishing = ({ kinds = [] }: Simulated): Kind[] =>
  kinds
    .filter(({ kept }) => kept === 0)
    .map(({ rootServiceName = "", rootTraceName = "", traces }) => ({
      name: `${rootServiceName} ${rootTraceName}`.trim() || "no root span",
      traces,
    }));

/** Returns the caveats for a backtest's figures. */
export const remarks = ({ share, kinds = [] }: Simulated): string[] => [
  "Monthly figures are extrapolated from this time range.",
  ...(share < 1
    ? [`${part(share)} of the traces were analysed and the results scaled up. A short incident may be missed.`]
    : []),
  ...(kinds.length >= 100 ? ["Only the 100 most common kinds of trace were analysed."] : []),
];
