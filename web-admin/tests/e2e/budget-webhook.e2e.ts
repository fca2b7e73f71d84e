import { createClient } from "@connectrpc/connect";
import { BillingService } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { PriceScheme } from "takt-admin/gen/takt/control/log/v1/ledger_pb";
import { lastMonths } from "../../src/format/period";
import { adminTransport } from "./admin";
import { expect } from "./server";
import { sendMany } from "./spans";
import { settleAll, test } from "./threeProcesses";

/** Amounts are millionths of the currency's unit. */
const EURO = 1_000_000;

type Notification = { id: string; reached_by: "usage" | "forecast" };

test("a budget from the console calls the webhook at 80 % and 100 % of a cluster's usage", { tag: "@large" }, async ({
  page,
  mock,
  startCluster,
}) => {
  const rejected: Notification[] = [];
  const accepted: Notification[] = [];
  const webhook = await mock((notification: Notification) => {
    // Whether there is a forecast depends on the day of the month.
    if (notification.reached_by === "forecast") return new Response();
    const isFirst = rejected.length === 0;
    (isFirst ? rejected : accepted).push(notification);
    return new Response(null, { status: isFirst ? 503 : 200 });
  });
  const cluster = await startCluster({
    sections: "multitenancy: { enabled: true }\nmetering: { report_every: 100ms }",
    control: `budgets: { webhook: "${webhook}/budgets" }`,
  });
  const { a, b, c } = cluster;
  const send = (otlp: string, first: number, spans: number) => sendMany(otlp, first, spans, { name: "GET /" }, "shop");

  const [month = ""] = lastMonths(1);
  const tiers = [{ unitPrice: BigInt(EURO) }];
  const prices = { spans: { dimension: "received_spans", unit: 1n, scheme: PriceScheme.GRADUATED, tiers } };
  const billing = createClient(BillingService, adminTransport(b.url, b.token));
  await billing.updateRateCard({ card: "per-span", currency: "EUR", from: month, list: { prices } });
  await page.goto(`${b.console}onboard`);
  await page.getByLabel("Tenant ID").fill("shop");
  await page.getByLabel("Rate card").selectOption("per-span");
  await page.getByLabel("Monthly budget (EUR)").fill("100");
  await page.getByRole("button", { name: "Onboard team" }).click();
  await expect(page.getByText("Waiting for the first span of shop")).toBeVisible();
  await settleAll(cluster, "settings");

  const notification = (percent: number) => ({
    id: `shop/${month}/amount/usage/${percent}`,
    tenant: "shop",
    month,
    of: "amount",
    currency: "EUR",
    percent,
    budget: 100 * EURO,
    used: percent * EURO,
  });

  await test.step("the usage of all processes adds up, and a rejected notification is retried", async () => {
    await Promise.all([send(a.otlp, 100, 30), send(b.otlp, 200, 30), send(c.otlp, 300, 20)]);
    await expect.poll(() => accepted[0]).toMatchObject(notification(80));
    expect(rejected).toMatchObject([notification(80)]);
    await page.goto(`${c.console}attention`);
    await expect(page.getByText("shop has used 80% of its monthly budget")).toBeVisible();
  });

  await test.step("the budget is used up, and spans are still accepted", async () => {
    await send(b.otlp, 400, 20);
    await expect.poll(() => accepted.at(-1)).toMatchObject(notification(100));
    await send(c.otlp, 500, 5);
    await settleAll(cluster, "usage");
    await page.goto(`${c.console}tenants/shop/usage`);
    await expect(page.getByRole("table", { name: "Budgets" })).toContainText("EUR 105.00, over budget");
  });

  await test.step("another leader repeats the notification with the same ID", async () => {
    accepted.length = 0;
    await page.goto(`${c.console}members`);
    await page.getByRole("button", { name: "Make leader" }).first().click();
    await page.getByRole("dialog").getByRole("button", { name: "Transfer leadership" }).click();
    await expect.poll(() => accepted[0]).toMatchObject({ ...notification(100), used: 105 * EURO });
  });
});
