import { create } from "@bufbuild/protobuf";
import { CostSchema } from "takt-admin/gen/takt/admin/v1/costs_pb";
import { AccountSchema } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { LedgerAccount } from "takt-admin/gen/takt/control/log/v1/ledger_pb";
import { expect, test } from "vitest";
import { formatMoney } from "../../format/money";
import { buildUsageRows, COSTS_NOTE, usageColumns } from "./rows";
import { groupUsage } from "./usageTotals";

test("each amount's label says whether it includes tax", () => {
  const [net, withTax, forecast] = [100_000_000n, 119_000_000n, 200_000_000n];
  const cost = create(CostSchema, { tenant: "shop", currency: "EUR", usage: net, total: withTax, forecast });
  const balances = [{ account: LedgerAccount.RECEIVABLE, currency: "EUR", amount: withTax }];
  const owing = [create(AccountSchema, { tenant: "shop", balances })];
  const now = groupUsage([cost], undefined, undefined);
  const [row] = buildUsageRows({ now, last: new Map(), displayName: (id) => id, owing }, "");

  const columns = usageColumns({ now: "2026-03", last: "2026-02", by: undefined, owing: true, isPast: false });
  const columnOf = (amount: bigint) => columns.find(({ cell }) => cell(row!) === formatMoney(amount, "EUR"));

  expect(columnOf(net)?.name).toBe("March so far");
  expect(COSTS_NOTE).toContain("before credits and tax");
  expect(columnOf(forecast)?.hint).toContain("before credits and tax");
  expect(columnOf(withTax)?.name).toBe("Due, with tax");
});
