import type { Budget } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { formatMoney } from "../../format/money";
import { formatBytes, pluralize } from "../../format/quantity";

type Count = number | bigint;

/** The rejections for one reason, from the admin API or the query API. */
export type RejectionCounts = {
  reason: string;
  spans: Count;
  bytes: Count;
  requests?: Count;
  /** Whether `spans` includes an estimate. */
  estimated?: boolean;
  /** The number of requests whose spans are missing from `spans`. */
  uncountedRequests?: Count;
};

export const sumRejections = (
  all: readonly RejectionCounts[],
  field: Exclude<keyof RejectionCounts, "reason" | "estimated">,
) => all.reduce((sum, one) => sum + Number(one[field] ?? 0), 0);

/** Describes the amount rejected. Counts requests for a reason with uncounted spans, and marks estimates with `about`. */
export function describeRejected(all: readonly RejectionCounts[], about = "about "): string {
  const counted = all.filter(({ uncountedRequests }) => !uncountedRequests);
  const uncounted = all.filter(({ uncountedRequests }) => uncountedRequests);
  if (uncounted.length === 0) return describeSpans(counted, about);

  const requests = pluralize(sumRejections(uncounted, "requests"), "request");
  return counted.length === 0 ? requests : `${describeSpans(counted, about)} + ${requests}`;
}

function describeSpans(all: readonly RejectionCounts[], about: string): string {
  const spans = sumRejections(all, "spans");
  if (!all.some(({ estimated }) => estimated)) return pluralize(spans, "span");
  return `${about}${pluralize(Number(spans.toPrecision(2)), "span")}`;
}

export const formatByteRate = (perSecond: number) =>
  perSecond > 0 && perSecond < 1 ? "under 1 B/s" : `${formatBytes(perSecond)}/s`;

const usedFraction = ({ used, budget }: Budget) => Number(used) / Number(budget);

/** Returns the budget of which the tenant has used the largest fraction. */
export function tightestBudget(budgets: readonly Budget[]) {
  const [budget] = budgets.toSorted((a, b) => usedFraction(b) - usedFraction(a));
  if (!budget) return undefined;

  const limit =
    budget.of === "received_bytes"
      ? formatBytes(Number(budget.budget))
      : formatMoney(budget.budget, budget.of).replace(/\.0+$/, "");
  return { fraction: usedFraction(budget), percent: (100n * budget.used) / budget.budget, limit };
}
