import type { Cost } from "takt-admin/gen/takt/admin/v1/costs_pb";
import { MISSING_LABEL } from "../billing/labels";

/** An amount of usage: its bytes, and its cost by currency. Only whole tenants have a forecast. */
export type UsageTotal = {
  bytes: bigint;
  amounts: Map<string, bigint>;
  forecast?: readonly [currency: string, micro: bigint];
};

/** Returns the sorted names of all cost attribution labels in `costs`. */
export const attributionLabels = (costs: readonly Cost[]) =>
  [...new Set(costs.flatMap(({ parts }) => parts.flatMap(({ labels }) => Object.keys(labels))))].sort();

/** Groups costs by tenant, or by the values of the label `by`. With `of`, groups that value's costs by tenant. */
export const groupUsage = (costs: readonly Cost[], by: string | undefined, of: string | undefined) =>
  by === undefined
    ? usageByTenant(costs)
    : usageByLabel(costs, by, (tenant, value) => (of === undefined ? value : value === of && tenant));

/** Returns each tenant's cost before credits and tax, which is also what its forecast and its labels measure. */
const usageByTenant = (costs: readonly Cost[]): Map<string, UsageTotal> =>
  new Map(
    costs.map(({ tenant, receivedBytes: bytes, currency, usage, forecast }) => [
      tenant,
      {
        bytes,
        amounts: new Map(currency ? [[currency, usage]] : []),
        ...(currency && forecast !== undefined && { forecast: [currency, forecast] as const }),
      },
    ]),
  );

/**
 * Sums usage by the group that `key` returns for a tenant and a label value, and skips usage for which it returns
 * false. Usage without a label value, such as storage, counts as unattributed.
 */
function usageByLabel(costs: readonly Cost[], label: string, key: (tenant: string, value: string) => string | false) {
  const all = new Map<string, UsageTotal>();
  const add = ({ tenant, currency }: Cost, value: string, bytes: bigint, amount: bigint) => {
    const at = key(tenant, value);
    if (at === false || (bytes === 0n && amount === 0n)) return;
    const total = all.get(at) ?? { bytes: 0n, amounts: new Map() };
    total.bytes += bytes;
    if (currency) total.amounts.set(currency, (total.amounts.get(currency) ?? 0n) + amount);
    all.set(at, total);
  };
  for (const cost of costs) {
    let { receivedBytes: bytes, usage } = cost;
    for (const part of cost.parts) {
      add(cost, part.labels[label] || MISSING_LABEL, part.receivedBytes, part.amount);
      bytes -= part.receivedBytes;
      usage -= part.amount;
    }
    add(cost, MISSING_LABEL, bytes, usage);
  }
  return all;
}
