import { create } from "@bufbuild/protobuf";
import { DeleteTenantResponseSchema } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { expect, test } from "vitest";
import { findGracePeriodProblem } from "./gracePeriod";

const dryRun = (startsAt: bigint) => create(DeleteTenantResponseSchema, { tenant: { purge: { startsAt } } });

test("a deletion is blocked if the server ignores its grace period", () => {
  expect(findGracePeriodProblem(7n, dryRun(0n))).toContain("too old");
  expect(findGracePeriodProblem(7n, create(DeleteTenantResponseSchema))).toContain("too old");
  expect(findGracePeriodProblem(7n, dryRun(107n))).toBeUndefined();
  expect(findGracePeriodProblem(0n, dryRun(0n))).toBeUndefined();
});
