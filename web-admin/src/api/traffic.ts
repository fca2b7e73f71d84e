import { useQuery } from "@connectrpc/connect-query";
import { useContext, useMemo } from "react";
import { SessionService } from "takt-admin/gen/takt/admin/v1/session_pb";
import { TenantService } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { hasPermissionForAnyTenant } from "../pages/permissions";
import { RevisionTimeContext } from "./revisionTime";
import { useAllPages } from "./useAllPages";

const { listTraffic } = TenantService.method;

// Traffic is not in the control log, so no live update announces its changes.
const LIST_POLL_MS = 30_000;

/** Returns whether traffic and costs are available. They need a permission, and are not stored for past revisions. */
export function useSeesTraffic(): boolean {
  const { data: who } = useQuery(SessionService.method.whoAmI, {});
  const isPresent = useContext(RevisionTimeContext) === undefined;
  return isPresent && (!who || hasPermissionForAnyTenant("ledger:read", who));
}

/** Returns the traffic, rejections, cost and budgets of all tenants, and the nodes whose traffic is missing. */
export function useTrafficByTenant(enabled: boolean) {
  const { pages, error } = useAllPages(listTraffic, {}, enabled, LIST_POLL_MS);
  const byTenant = useMemo(
    () => new Map(pages?.flatMap((one) => one.tenants).map((row) => [row.tenant, row])),
    [pages],
  );
  return { byTenant, missingNodes: [...new Set(pages?.flatMap((one) => one.missingNodes))], error };
}

/** Returns one tenant's traffic, and reads it again every `refetchInterval` milliseconds. */
export function useTenantTraffic(tenant: string, refetchInterval: number) {
  const enabled = useSeesTraffic();
  const { data, error } = useQuery(listTraffic, { tenant }, { enabled, refetchInterval });
  return { traffic: data?.tenants[0], missingNodes: data?.missingNodes ?? [], error };
}
