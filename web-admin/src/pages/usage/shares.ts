import type { Cost } from "takt-admin/gen/takt/admin/v1/costs_pb";
import { NOBODY } from "../money/labels";

/** An amount of usage: its bytes, and its cost by currency. Only whole tenants have a forecast. */
export type Share = {
  bytes: bigint;
  amounts: Map<string, bigint>;
  forecast?: readonly [currency: string, micro: bigint];
};

/** Returns the sorted names of all cost attribution labels in `costs`. */
export const labelsOf = (costs: readonly Cost[]) =>
  [...new Set(costs.flatMap(({ parts }) => parts.flatMap(({ labels }) => Object.keys(labels))))].sort();

/** Groups costs by tenant, or by the values of the label `by`. With `of`, groups that value's costs by tenant. */
export const shares = (costs: readonly Cost[], by: string | undefined, of: string | undefined) =>
  by === undefined
    ? byTenant(costs)
    : byLabel(costs, by, (tenant, value) => (of === undefined ? value : value === of && tenant));

/** Returns each tenant's monthly total, as on its invoice. */
const byTenant = (costs: readonly Cost[]): Map<string, Share> =>
  new Map(
    costs.map(({ tenant, receivedBytes: bytes, currency, total, forecast }) => [
      tenant,
      {
        bytes,
        amounts: new Map(currency ? [[currency, total]] : []),
        ...(currency && forecast !== undefined && { forecast: [currency, forecast] as const }),
      },
    ]),
  );

/**
 * Sums usage by the group that `key` returns for a tenant and a label value, and skips usage for which it returns
 * false. Usage without a label value, such as storage, counts as unattributed.
 */
function byLabel(costs: readonly Cost[], label: string, key: (tenant: string, value: string) => string | false) {
  const all = new Map<string, Share>();
  const add = ({ tenant, currency }: Cost, value: string, bytes: bigint, amount: bigint) => {
    const at = key(tenant, value);
    if (at === false || (bytes === 0n && amount === 0n)) return;
    const share = all.get(at) ?? { bytes: 0n, amounts: new Map() };
    share.bytes += bytes;
    if (currency) share.amounts.set(currency, (share.amounts.get(currency) ?? 0n) + amount);
    all.set(at, share);
  };
  for (const cost of costs) {
    let { receivedBytes: bytes, usage } = cost;
    for (const part of cost.parts) {
      add(cost, part.labels[label] || NOBODY, part.receivedBytes, part.amount);
      bytes -= part.receivedBytes;
      usage -= part.amount;
    }
    add(cost, NOBODY, bytes, usage);
  }
  return all;
}
