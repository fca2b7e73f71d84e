import type { ConnectError } from "@connectrpc/connect";
import { useQuery, useTransport } from "@connectrpc/connect-query";
import { useQuery as usePlainQuery } from "@tanstack/react-query";
import { useContext, useMemo } from "react";
import { SessionService } from "takt-admin/gen/takt/admin/v1/session_pb";
import { hasPermissionForAnyTenant } from "../pages/permissions";
import { RevisionTimeContext } from "./revisionTime";
import { readPages } from "./useAllPages";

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
  const transport = useTransport();
  const { data: pages, error } = usePlainQuery({
    enabled,
    refetchInterval: LIST_POLL_MS,
    // Live updates find the query by its service.
    queryKey: ["connect-query", { serviceName: "takt.admin.v1.TrafficService" }, "all"],
    queryFn: async ({ signal }) => {
      // This schema includes that of the ledger, which the list must not wait for.
      const { TrafficService } = await import("takt-admin/gen/takt/admin/v1/traffic_pb");
      return readPages(transport, TrafficService.method.listTraffic, {}, { signal });
    },
  });
  const byTenant = useMemo(
    () => new Map(pages?.flatMap((one) => one.tenants).map((row) => [row.tenant, row])),
    [pages],
  );
  const missingNodes = [...new Set(pages?.flatMap((one) => one.missingNodes))];
  return { byTenant, missingNodes, error: error as ConnectError | null };
}
