import { createClient, type Transport } from "@connectrpc/connect";
import type { QueryClient } from "@tanstack/react-query";
import { StatusService } from "takt-admin/gen/takt/admin/v1/status_pb";
import { Resource } from "takt-admin/gen/takt/admin/v1/subjects_pb";

// These are refetched together: usage changes invoice previews, invoices change balances, and both change costs.
const BILLING_SERVICES = ["LedgerService", "BillingService", "CostService"];

// The services to refetch when a kind of resource changes. They are names, so that their schemas load only with the
// pages that use them.
const servicesByResource: Partial<Record<Resource, string[]>> = {
  [Resource.TENANT]: ["TenantService", "TrafficService"],
  [Resource.OVERRIDES]: ["OverridesService"],
  [Resource.RULE_GROUP]: ["RuleGroupService"],
  [Resource.USER_RULE_GROUP]: ["RuleGroupService"],
  [Resource.ATTRIBUTE_RULE]: ["AttributeRuleService"],
  [Resource.RULE_INHERITANCE]: ["RuleGroupService", "AttributeRuleService"],
  [Resource.POLICY_SET]: ["PolicyService"],
  [Resource.PARTITION]: ["RingService"],
  [Resource.RING]: ["RingService"],
  [Resource.NODE]: ["NodeService"],
  [Resource.LEASE]: ["NodeService"],
  [Resource.JOB]: ["JobService"],
  [Resource.CLUSTER]: ["ClusterService"],
  [Resource.ACCESS_POLICY]: ["AccessPolicyService"],
  [Resource.TOKEN]: ["TokenService"],
  [Resource.OIDC_ISSUER]: ["OidcIssuerService"],
  [Resource.LICENCE]: ["LicenceService"],
  [Resource.ACCOUNT]: BILLING_SERVICES,
  [Resource.USAGE]: BILLING_SERVICES,
  [Resource.RATE_CARD]: BILLING_SERVICES,
  [Resource.CREDIT]: BILLING_SERVICES,
  [Resource.INVOICE]: BILLING_SERVICES,
};

/**
 * Watches the control log and invalidates the queries that each change affects. Calls `onHeartbeat` with the current
 * revision at least every two seconds.
 */
export async function watchControlLog(
  transport: Transport,
  queries: QueryClient,
  signal: AbortSignal,
  onHeartbeat: (revision: bigint) => void,
) {
  const refetch = createRefetcher(queries);
  const watching = createClient(StatusService, transport).watchStatus({}, { signal, timeoutMs: 0 });
  for await (const { revision, changed } of watching) {
    const old = new Set(changed.flatMap((kind) => servicesByResource[kind] ?? []));
    for (const service of old) void refetch(service);
    // Any change appears in the history, and can add or resolve an item on the Attention page.
    if (changed.length > 0) for (const service of ["ResourceService", "AttentionService"]) void refetch(service);
    onHeartbeat(revision);
  }
}

// Minimum milliseconds between refetches of a service, even in a burst of changes such as the closing of a month.
const REFETCH_PAUSE_MS = 1_000;

/** Returns a function that refetches a service's queries: immediately, then once a second while changes continue. */
function createRefetcher(queries: QueryClient) {
  const pending = new Map<string, boolean>();
  return async (service: string) => {
    if (pending.has(service)) return void pending.set(service, true);
    do {
      pending.set(service, false);
      await queries.invalidateQueries({ queryKey: ["connect-query", { serviceName: `takt.admin.v1.${service}` }] });
      await new Promise((resolve) => setTimeout(resolve, REFETCH_PAUSE_MS));
    } while (pending.get(service));
    pending.delete(service);
  };
}
