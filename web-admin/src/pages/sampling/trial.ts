import { Code, type ConnectError } from "@connectrpc/connect";
import { type Invoice, InvoiceLineKind } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import type { Simulated } from "../../api/sampling";
import { money } from "../../format/money";
import { bytes, count, part, several } from "../../format/quantity";

const MONTH = 30 * 86_400;

type Row = { what: string; now: string; tried: string };

/** What is kept now, and would be. `seconds` is how long the time was that was looked at. */
export function compared({ seen, now, kept }: Simulated, seconds: number): Row[] {
  const monthly = (value: number) => Number(((value * MONTH) / seconds).toPrecision(3));
  const share = (traces: number) => part(traces / seen.traces);
  return [
    { what: "Traces kept", now: share(now.traces), tried: share(kept.traces) },
    { what: "Spans per month", now: count(monthly(now.spans)), tried: count(monthly(kept.spans)) },
    { what: "Size per month", now: bytes(monthly(now.bytes)), tried: bytes(monthly(kept.bytes)) },
  ];
}

/** What is billed in a month in which so many of the bytes that were seen are kept. Those are of spans alone, and a bill counts whole requests: `sent` tells their size. */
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

/** What the usage on a bill costs: minimum, credits and tax have nothing to do with policies. */
export const cost = ({ lines, currency }: Invoice) =>
  money(
    lines.reduce((sum, { kind, amount }) => (kind === InvoiceLineKind.USAGE ? sum + amount : sum), 0n),
    currency,
  );

/** What the cost is of, or why there is none. */
export function costRemark(error: Pick<ConnectError, "code" | "rawMessage"> | null): string {
  if (!error)
    return "The cost covers received and kept spans. It excludes storage, queries, the minimum charge, credits and tax.";
  if (error.code === Code.PermissionDenied)
    return "No cost is shown: you do not have permission to read this tenant's prices.";
  if (error.code === Code.FailedPrecondition) return "No cost is shown: this tenant has no billing terms.";
  return `No cost is shown: ${error.rawMessage}.`;
}

/** How many of the ways in which operations call each other would still be seen. */
export const patternsKept = ({ patterns: { seen, kept } }: Simulated) =>
  kept >= seen
    ? "All call patterns are kept."
    : `${count(kept)} of ${several(seen, "call pattern")} ${kept === 1 ? "is" : "are"} kept.`;

/** Whether traces with an error are lost; `bad` if so. */
export function failing({ errors: { traces, kept } }: Simulated): { says: string; bad: boolean } {
  if (traces === 0) return { says: "No traces had errors in this time range.", bad: false };
  if (kept >= traces) return { says: `All traces with errors are kept (${several(traces, "trace")}).`, bad: false };
  return { says: `${count(traces - kept)} of ${several(traces, "trace")} with an error are dropped`, bad: true };
}

type Kind = { name: string; traces: number };

/** Kinds of trace of which none would be kept, the most frequent first. */
export const vanishing = ({ kinds = [] }: Simulated): Kind[] =>
  kinds
    .filter(({ kept }) => kept === 0)
    .map(({ rootServiceName = "", rootTraceName = "", traces }) => ({
      name: `${rootServiceName} ${rootTraceName}`.trim() || "no root span",
      traces,
    }));

/** What to know about the numbers. */
export const remarks = ({ share, kinds = [] }: Simulated): string[] => [
  "Monthly figures are extrapolated from this time range.",
  ...(share < 1
    ? [`${part(share)} of the traces were analysed and the results scaled up. A short incident may be missed.`]
    : []),
  ...(kinds.length >= 100 ? ["Only the 100 most common kinds of trace were analysed."] : []),
];
