import { create } from "@bufbuild/protobuf";
import { AccountSchema, CreditSchema } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { TenantSchema, TenantState } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { CreditStanding, LedgerAccount } from "takt-admin/gen/takt/control/log/v1/ledger_pb";
import { expect, test } from "vitest";
import { diffFields } from "./fieldDiff";

test("what is different between two states of a tenant", () => {
  const shop = { tenant: "shop", state: TenantState.ACTIVE, labels: { team: "red" }, version: 1n };
  const now = { ...shop, state: TenantState.SUSPENDED, suspendReason: "over its budget", labels: {}, version: 2n };
  expect(diffFields(TenantSchema, create(TenantSchema, shop), create(TenantSchema, now))).toEqual([
    { name: "labels team", before: "red", after: undefined },
    { name: "state", before: "active", after: "suspended" },
    { name: "suspend reason", before: undefined, after: "over its budget" },
  ]);
});

test("what is new has all it says, amounts and moments as people read them", () => {
  const credit = create(CreditSchema, {
    remaining: 25_000_000n,
    grantedAt: 1_797_500_400_000_000_000n,
    standing: CreditStanding.ACTIVE,
    grant: { currency: "EUR", scope: ["ingest", "storage"] },
  });
  expect(diffFields(CreditSchema, undefined, credit).map(({ name, after }) => [name, after])).toEqual([
    ["grant, currency", "EUR"],
    ["grant, scope", "ingest, storage"],
    ["granted at", "17 Dec 2026, 09:40:00 UTC"],
    ["remaining", "25.00"],
    ["standing", "active"],
  ]);
});

test("amounts have the decimal places of their currency", () => {
  const credit = create(CreditSchema, { remaining: 25_000_000n, grant: { currency: "JPY", amount: 30_000_000n } });
  expect(diffFields(CreditSchema, undefined, credit).map(({ after }) => after)).toEqual(["30", "JPY", "25"]);
});

test("one of a list is told by its name, wherever it stands", () => {
  const revenue = { account: LedgerAccount.REVENUE, sku: "ingest", currency: "EUR", amount: -5_000_000n };
  const owed = { account: LedgerAccount.RECEIVABLE, currency: "EUR", amount: 5_000_000n };
  const before = create(AccountSchema, { balances: [revenue], hash: "5b8e" });
  const after = create(AccountSchema, { balances: [owed, revenue], hash: "fff7" });
  expect(diffFields(AccountSchema, before, after)).toEqual([
    { name: "balances receivable EUR, amount", before: undefined, after: "5.00" },
  ]);
});
