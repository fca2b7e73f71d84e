import { accessibilityViolations } from "./accessibility";
import { SLOW_QUERY, startAuditedTenant, TENANT } from "./auditedTenant";
import { createToken, signIn } from "./platformTeam";
import { expect, test } from "./server";

test("an auditor cancels a query, and finds it in the log", async ({ page, start }) => {
  const { takt, auditor, slow, cellRequest } = await startAuditedTenant(start);
  const running = page.getByRole("table", { name: "Running queries" }).locator("tbody tr");
  const log = page.getByRole("table", { name: "Query log" }).locator("tbody tr");

  await signIn(page, takt, "queries", auditor);
  await expect(running).toContainText([SLOW_QUERY]);
  await expect(running).toContainText(["token:grafana"]);
  expect(await accessibilityViolations(page)).toEqual([]);

  await running.getByRole("button", { name: "Cancel" }).click();
  await page.getByRole("dialog").getByRole("button", { name: "Cancel query" }).click();
  const response = await slow;
  expect(response.status).toBe(499);
  expect(await response.text()).toContain("an administrator has cancelled this query");
  await cellRequest.closed;

  await expect(page.getByText("No query is running.")).toBeVisible();
  await expect(log).toHaveText([
    /checkout.*Cancelled by token:auditor.*Cancelled/,
    /token:shop-collector.*Rejected/,
    /span.user.email = "\[masked\]".*Succeeded/,
    /status = broken.*Invalid/,
    /traceId=4bf92f35/,
    /GET \/orders/,
    /tag=resource.service.name/,
  ]);

  await test.step("filters are in the URL", async () => {
    await page.getByLabel("Outcome").selectOption("Rejected");
    await page.reload();
    await expect(log).toHaveText([/token:shop-collector/]);
    await page.getByLabel("Day (UTC)").fill("2020-01-01");
    await expect(page.getByText("The log has no matching queries.")).toContainText(
      "Filtered by the outcome “Rejected” and the UTC day “2020-01-01”.",
    );
  });

  await test.step("the admin token may not read queries", async () => {
    await page.getByRole("button", { name: "Sign out" }).click();
    await signIn(page, takt, "queries");
    await expect(page.getByText("You may not read queries.")).toBeVisible();
  });
});

test("an auditor of all tenants cancels a query without choosing its tenant", async ({ page, start }) => {
  const { takt, slow } = await startAuditedTenant(start);
  await signIn(page, takt, "queries", await createToken(takt, "all", ["queries:audit"], "*"));
  const running = page.getByRole("table", { name: "Running queries" }).locator("tbody tr");
  await expect(running.getByRole("link")).toHaveText([TENANT]);
  expect(await accessibilityViolations(page)).toEqual([]);

  await running.getByRole("button", { name: "Cancel" }).click();
  await page.getByRole("dialog").getByRole("button", { name: "Cancel query" }).click();
  expect((await slow).status).toBe(499);
});
