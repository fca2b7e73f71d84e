import { useMemo } from "react";
import { CostService } from "takt-admin/gen/takt/admin/v1/costs_pb";
import { useWhole } from "./useWhole";

/** What a month comes to, tenant by tenant, as far as it is there; without a `period`, the one that is now. */
export function useCosts(asked: { period?: string; parts?: boolean }, enabled = true) {
  const { pages, more, error } = useWhole(CostService.method.listCosts, asked, enabled);
  const costs = useMemo(() => pages?.flatMap((one) => one.costs), [pages]);
  return { costs, more, error };
}
