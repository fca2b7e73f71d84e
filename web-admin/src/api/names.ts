import { useMemo } from "react";
import { TenantService } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { useWhole } from "./useWhole";

/** Returns the tenants' display names by ID. Omits tenants without a display name. */
export function useNames(): ReadonlyMap<string, string> {
  const { pages } = useWhole(TenantService.method.listTenants, {});
  return useMemo(() => {
    const tenants = pages?.flatMap((one) => one.tenants) ?? [];
    return new Map(tenants.flatMap((row) => (row.displayName ? [[row.tenant, row.displayName]] : [])));
  }, [pages]);
}
