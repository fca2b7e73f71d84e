import { useMemo } from "react";
import { TenantService } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { useWhole } from "./useWhole";

/** What people call the tenants, by id; those without a name are not in it. */
export function useNames(): ReadonlyMap<string, string> {
  const { pages } = useWhole(TenantService.method.listTenants, {});
  return useMemo(() => {
    const tenants = pages?.flatMap((one) => one.tenants) ?? [];
    return new Map(tenants.flatMap((row) => (row.displayName ? [[row.tenant, row.displayName]] : [])));
  }, [pages]);
}
