import { useQuery } from "@connectrpc/connect-query";
import { useParams, useSearch } from "@tanstack/react-router";
import { SessionService, type WhoAmIResponse } from "takt-admin/gen/takt/admin/v1/session_pb";

/** Whose traces are shown where `tenant` is what the address says; empty as long as nobody knows. */
export function useWhose(tenant: string | undefined): string {
  const { data: who } = useQuery(SessionService.method.whoAmI, {});
  if (!who) return "";
  // Who may see those of one tenant need not say whose.
  const own = who.tenants.length === 1 ? who.tenants[0]?.tenant : undefined;
  return who.onlyTenant || tenant || own || "";
}

/** Whether the query API answers about this tenant. Without tenants, the traces here are those of another one. */
export function useHasTraces(tenant: string): boolean {
  return useWhose(tenant) === tenant;
}

/** The tenant that the page is about, for links to traces; none where those are not told apart. */
export function useTenantInSight(who: WhoAmIResponse | undefined): string | undefined {
  const inPath = useParams({ strict: false, select: ({ tenant }) => tenant });
  const inSearch = useSearch({ strict: false, select: ({ tenant }) => tenant });
  return who?.onlyTenant ? undefined : (inPath ?? inSearch);
}
