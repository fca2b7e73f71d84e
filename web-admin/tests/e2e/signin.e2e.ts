import { createClient } from "@connectrpc/connect";
import { AccessPolicyService, TokenService } from "takt-admin/gen/takt/admin/v1/access_pb";
import { accessibilityViolations } from "./accessibility";
import { adminTransport } from "./admin";
import { expect, type Takt, test } from "./server";
import { sendTrace } from "./spans";

test("where nothing is configured, traces need no sign-in and the control plane does", async ({ page, start }) => {
  const takt = await start("");
  await sendTrace(takt.otlp, 1, [{ name: "GET /open" }]);
  await page.goto(takt.url);
  await page.getByRole("row", { name: /^shop/ }).click();
  await page.getByRole("link", { name: "GET /open" }).click();
  await page
    .getByRole("table", { name: "Traces" })
    .getByRole("row", { name: /GET \/open/ })
    .click();
  await expect(page.getByRole("treegrid", { name: "Spans" })).toBeVisible();
  await expect(page.getByRole("link", { name: "Tenants" })).toBeHidden();
  await page.getByText("Administration", { exact: true }).press("Enter");
  await page.getByRole("link", { name: "Tenants" }).click();
  await expect(page.getByRole("heading", { name: "Sign in to Takt" })).toBeVisible();
});

test("where a token is required, traces ask for it", async ({ page, start }) => {
  await page.goto((await start("auth: required")).url);
  await expect(page.getByRole("heading", { name: "Sign in to Takt" })).toBeVisible();
});

test("all tabs share a sign-in, and signing out in one signs out the others", async ({ context, page, start }) => {
  const takt = await start("");
  const [waiting, later] = [await context.newPage(), await context.newPage()];
  for (const tab of [waiting, page]) {
    await tab.goto(`${takt.console}tenants`);
    await expect(tab.getByRole("heading", { name: "Sign in to Takt" })).toBeVisible();
  }
  await page.getByLabel("Token", { exact: true }).fill(takt.token);
  await page.keyboard.press("Enter");
  await expect(page.getByText("No tenants yet.")).toBeVisible();
  await later.goto(`${takt.console}tenants`);
  for (const tab of [waiting, later]) await expect(tab.getByText("No tenants yet.")).toBeVisible();

  await later.getByRole("button", { name: "Sign out" }).click();
  for (const tab of [page, waiting, later])
    await expect(tab.getByRole("heading", { name: "Sign in to Takt" })).toBeVisible();
  expect(await page.evaluate(() => JSON.stringify({ ...localStorage }))).not.toContain(takt.token);
});

/** Sends one trace to a server that requires authentication. */
async function sendWithToken({ url, otlp, token }: Takt, tenant?: string) {
  const admin = adminTransport(url, token);
  const spec = { scopes: ["traces:write"], realms: [{ tenant: "*" }] };
  await createClient(AccessPolicyService, admin).createAccessPolicy({ name: "senders", spec });
  const { secret } = await createClient(TokenService, admin).createToken({ name: "sender", policy: "senders" });
  return sendTrace(otlp, 1, [{ name: "GET /closed" }], undefined, tenant, secret);
}

for (const tenant of [undefined, "shop"])
  test(`the admin's first sign-in leads to traces ${tenant ? "with" : "without"} multi-tenancy`, async ({
    page,
    start,
  }) => {
    const takt = await start(`auth: required\nmultitenancy: { enabled: ${tenant !== undefined} }`);
    const id = await sendWithToken(takt, tenant);
    const signIn = async () => {
      await page.getByLabel("Token", { exact: true }).fill(takt.token);
      await page.keyboard.press("Enter");
    };
    await page.goto(takt.url);
    await signIn();
    await expect(page.getByRole("heading", { name: "Attention", level: 1 })).toBeVisible();
    await expect(page.getByRole("heading", { name: "Add a token to view traces" })).toBeVisible();
    await expect(page.getByRole("alert")).toHaveCount(0);
    expect(await accessibilityViolations(page)).toEqual([]);

    await page.getByRole("button", { name: "Create a token for traces" }).click();
    await page.getByRole("dialog").getByRole("button", { name: "Create policy" }).click();
    await page.getByRole("dialog").getByRole("button", { name: "Create token" }).click();
    const secret = await page.getByRole("region", { name: "New token" }).getByRole("status").textContent();
    await page.getByRole("button", { name: "Show traces" }).click();
    if (tenant) {
      await page.getByLabel("Tenant", { exact: true }).fill(tenant);
      await page.keyboard.press("Enter");
    }
    await expect(page.getByRole("table", { name: "Services" }).getByRole("row", { name: /^shop/ })).toBeVisible();

    await test.step("the new token also shows the alerts", async () => {
      await page.goto(`${takt.console}alerts${tenant ? `?tenant=${tenant}` : ""}`);
      await expect(page.getByText(/No alerts are firing|Takt does not evaluate alerting rules/)).toBeVisible();
    });

    await test.step("the admin is still signed in", async () => {
      await page.getByText("Administration", { exact: true }).click();
      await page.getByRole("navigation", { name: "Main" }).getByRole("link", { name: "Access" }).click();
      await expect(page.getByRole("row", { name: /trace-readers/ })).toBeVisible();
    });

    await test.step("a link to a trace keeps its URL and accepts an existing token", async () => {
      await page.getByRole("button", { name: "Sign out" }).click();
      await page.goto(`${takt.console}traces/${id}${tenant ? `?tenant=${tenant}` : ""}`);
      await signIn();
      await page.getByLabel("Existing token").fill("wrong");
      await page.getByRole("button", { name: "Use token" }).click();
      await expect(page.getByRole("alert")).toContainText("invalid or lacks the scope");
      await page.getByLabel("Existing token").fill(secret ?? "");
      await page.getByRole("button", { name: "Use token" }).click();
      await expect(page.getByRole("treegrid", { name: "Spans" })).toContainText("GET /closed");
    });
  });
