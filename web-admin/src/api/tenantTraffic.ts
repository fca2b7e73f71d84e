import { useQuery } from "@connectrpc/connect-query";
import { TrafficService } from "takt-admin/gen/takt/admin/v1/traffic_pb";
import { useSeesTraffic } from "./traffic";

/** Returns one tenant's traffic, and reads it again every `refetchInterval` milliseconds. */
export function useTenantTraffic(tenant: string, refetchInterval: number) {
  const enabled = useSeesTraffic();
  const { data, error } = useQuery(TrafficService.method.listTraffic, { tenant }, { enabled, refetchInterval });
  return { traffic: data?.tenants[0], missingNodes: data?.missingNodes ?? [], error };
}
