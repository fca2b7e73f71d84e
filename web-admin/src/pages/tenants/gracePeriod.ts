import type { DeleteTenantResponse } from "takt-admin/gen/takt/admin/v1/tenants_pb";

/** Checks the dry run of a deletion. An old server ignores the grace period, and would purge within minutes. */
export function findGracePeriodProblem(requested: bigint | undefined, { tenant }: DeleteTenantResponse) {
  if (!requested || tenant?.purge?.startsAt) return undefined;
  return "The server is too old for a grace period, and would delete the data at once. Upgrade all processes first.";
}
