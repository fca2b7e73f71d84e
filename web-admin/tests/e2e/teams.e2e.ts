import { execFileSync } from "node:child_process";
import { createClient } from "@connectrpc/connect";
import { TokenService } from "takt-admin/gen/takt/admin/v1/access_pb";
import { JobService } from "takt-admin/gen/takt/admin/v1/jobs_pb";
import { LedgerService } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { TenantService } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { accessibilityViolations } from "./accessibility";
import { adminTransport } from "./admin";
import {
  createToken,
  createTrouble,
  readAttributeRules,
  settleSettings,
  signIn,
  WITH_AUTHENTICATION,
} from "./platformTeam";
import { seed } from "./seed";
import { expect, test } from "./server";
import { sendTrace } from "./spans";

/** Runs a snippet for an SDK in a shell, and returns the settings that an exporter would read from it. */
function readSdkSnippet(snippet: string) {
  const script = `${snippet}\necho "$OTEL_EXPORTER_OTLP_ENDPOINT"; echo "$OTEL_EXPORTER_OTLP_HEADERS"`;
  const [endpoint = "", list = ""] = execFileSync("sh", ["-c", script], { encoding: "utf8" }).split("\n");
  const headers = new URLSearchParams(list.replaceAll(",", "&"));
  return {
    // The development server shows the console on localhost.
    endpoint: endpoint.replace("localhost", "127.0.0.1"),
    tenant: headers.get("x-scope-orgid") ?? undefined,
    token: /^Bearer (.+)/.exec(headers.get("authorization") ?? "")?.[1],
  };
}

test("one form onboards a team, survives failures, and shows its first span", async ({ page, start }) => {
  const takt = await start(WITH_AUTHENTICATION);
  const admin = adminTransport(takt.url, takt.token);
  await seed(takt.url, takt.token, 30);

  await signIn(page, takt, "tenants");
  await page.getByRole("button", { name: "Onboard a team" }).click();
  await page.getByLabel("Tenant ID").fill("no spaces");
  await expect(page.getByRole("alert")).toContainText("no spaces");
  await page.getByLabel("Tenant ID").fill("Payments(eu)");
  await page.getByLabel("Rate card").selectOption("standard-eu");
  await page.getByLabel("Monthly budget (EUR)").fill("200");
  const plan = page.getByRole("region", { name: "Planned changes" });
  await expect(plan).toContainText("Set a budget of EUR 200.00/month.");
  expect(await accessibilityViolations(page)).toEqual([]);

  await test.step("one request is lost, and then the response with the secret", async () => {
    await page.route("**/CreateAccessPolicy", (route) => route.abort(), { times: 1 });
    await page.route("**/CreateToken", (route) => route.fetch().then(() => route.abort()), { times: 1 });
    await page.getByRole("button", { name: "Onboard team" }).click();
    await expect(plan.getByRole("alert")).toContainText("You can retry safely");
    await expect(plan).toContainText("already exists");
    await page.getByRole("button", { name: "Retry" }).click();
    await expect(plan).toContainText("Use the existing access policy");
    await page.getByRole("button", { name: "Retry" }).click();
  });

  await expect(page.getByRole("main").getByRole("status")).toContainText("Waiting for the first span");
  const snippet = await page
    .getByRole("region", { name: /OpenTelemetry SDK/ })
    .getByRole("code")
    .innerText();
  const { endpoint, tenant, token } = readSdkSnippet(snippet);
  await settleSettings(takt);
  await sendTrace(endpoint, 1, [{ name: "GET /first" }], undefined, tenant, token);
  await expect(page.getByRole("main").getByRole("status")).toContainText("Takt has accepted 1 span");
  expect(await accessibilityViolations(page)).toEqual([]);

  await expect(sendTrace(endpoint, 2, [{ name: "GET /" }], undefined, "other", token)).rejects.toThrow("403");
  expect((await createClient(TokenService, admin).listTokens({ policy: "payments-eu-send" })).tokens).toHaveLength(1);
  const { budgets } = await createClient(LedgerService, admin).getUsage({ tenant: "Payments(eu)" });
  expect(budgets).toMatchObject([{ of: "EUR", budget: 200_000_000n }]);
});

test("the guide for an empty tenant asks for a token, and does not show the user's own", async ({ page, start }) => {
  const takt = await start(WITH_AUTHENTICATION);
  const token = await createToken(takt, "reader", ["traces:read"], "shop");
  await settleSettings(takt);
  await signIn(page, takt, "traces?tenant=shop", token);
  await expect(page.getByRole("code").filter({ hasText: /authorization.*YOUR_TOKEN/ })).toHaveCount(2);
  await expect(page.getByRole("main")).not.toContainText(token);
});

test("an admin without access to traces runs thirty teams", async ({ page, start }) => {
  const takt = await start(WITH_AUTHENTICATION);
  await seed(takt.url, takt.token, 30);
  await createTrouble(takt);
  const dialog = page.getByRole("dialog");

  await test.step("the list sorts by traffic, rejections, cost and budget", async () => {
    await signIn(page, takt, "tenants");
    const first = page.getByRole("row").nth(1);
    for (const [column, expected] of [
      ["Traffic now", /Ember Energy.*B\/s/],
      ["Rejected, last hour", /Delta Retail.*\d (spans|requests?)/],
      ["Cost so far", /EUR [\d,]+\.\d\d/],
      ["Budget used", /Cobalt Pharma.*\d{3} % of 1 GB/],
    ] as const) {
      await page.getByRole("button", { name: column }).click();
      await expect(first).toContainText(expected);
    }
    await page.getByRole("button", { name: "Cost so far" }).click();
    await expect(page.getByRole("table", { name: "Tenants" })).toHaveText(/Cost so far(?:(?!USD).)*EUR(?:(?!EUR).)*$/);
    expect(await accessibilityViolations(page)).toEqual([]);
  });

  await test.step("Attention leads to the throttled tenant and its rejections", async () => {
    await page.getByRole("link", { name: "Attention" }).click();
    const overBudget = page.getByRole("listitem").filter({ hasText: "cobalt-pharma has used" });
    await expect(overBudget.getByRole("link")).toHaveAttribute("href", /cobalt-pharma\/usage$/);
    const item = page.getByRole("listitem").filter({ hasText: "Spans of delta-retail are rejected" });
    await item.getByRole("link").click();
    await expect(page.getByText(/^Rate limited: .*\d (spans|requests?), /)).toBeVisible();
    await expect(page.getByText("The chart of spans needs access to traces.")).toBeVisible();
  });

  await test.step("the dialog for a deletion names what is left, and the deletion can be undone", async () => {
    await createToken(takt, "delta-app", ["traces:write"], "delta-retail");
    await page.getByRole("button", { name: "Delete tenant" }).click();
    await expect(dialog.getByRole("region", { name: "Not deleted" }).getByRole("definition")).toHaveText([
      /^No\. \d+ for .*: EUR .*Draft for /,
      "delta-app",
      "delta-app",
    ]);
    await expect(dialog.getByLabel("Grace period")).toHaveValue("7 days");
    await dialog.getByLabel("Type delta-retail to confirm").fill("delta-retail");
    expect(await accessibilityViolations(page)).toEqual([]);
    await dialog.getByRole("button", { name: "Delete tenant" }).click();
    await expect(page.getByRole("heading", { name: "You can restore the tenant until" })).toBeVisible();
    await expect(page.getByRole("link", { name: "View traces" })).toBeHidden();

    const tenants = createClient(TenantService, adminTransport(takt.url, takt.token));
    const { startsAt = 0n, deletedAt = 0n } = (await tenants.getTenant({ tenant: "delta-retail" })).tenant?.purge ?? {};
    expect(startsAt - deletedAt).toBe(7n * 86_400_000_000_000n);
    await page.getByRole("button", { name: "Restore tenant" }).click();
    await dialog.getByRole("button", { name: "Restore tenant" }).click();
    await expect(page.getByRole("button", { name: "Suspend" })).toBeVisible();
  });
});

test("the history finds a person's change behind many others", async ({ page, start }) => {
  const takt = await start(WITH_AUTHENTICATION);
  const operator = await createToken(takt, "operator", ["control:operate"], "*");
  await createClient(TenantService, adminTransport(takt.url, operator)).createTenant({ tenant: "early" });
  const tenants = createClient(TenantService, adminTransport(takt.url, takt.token));
  await Promise.all(Array.from({ length: 120 }, (_, n) => tenants.createTenant({ tenant: `later-${n}` })));

  const trace = "5b8efff798038103d269b633813fc60c";
  const jobs = createClient(JobService, adminTransport(takt.url, takt.token));
  await jobs.redactTraces({ tenant: "early", traceIds: [trace] });

  await signIn(page, takt, "history");
  // The job is newer, but the page does not open on jobs.
  await expect(page.getByRole("row").nth(1)).toContainText("later-");
  await page.getByLabel("Changed by").pressSequentially("operator");
  await expect(page).toHaveURL(/by=operator/);
  await expect(page.getByRole("table", { name: "Changes" }).getByRole("row")).toHaveText([
    /Time/,
    /token:operator.*early/,
  ]);
});

test("attribute rules from the editor change the spans that arrive", async ({ page, start }) => {
  const takt = await start(WITH_AUTHENTICATION);
  const admin = adminTransport(takt.url, takt.token);
  await createClient(TenantService, admin).createTenant({ tenant: "shop" });
  const token = await createToken(takt, "app", ["traces:write", "traces:read"], "shop");
  const dialog = page.getByRole("dialog");

  await signIn(page, takt, "tenants/shop/attribute-rules");
  const emails = page.getByRole("switch", { name: "E-mail addresses" });
  await emails.click();
  await expect(dialog).toContainText("This cannot be undone");
  await dialog.getByLabel("Exempted keys").fill("support.*");
  await dialog.getByRole("button", { name: "Turn on masking" }).click();
  await expect(emails).toBeChecked();

  await page.getByRole("button", { name: "Add rule" }).click();
  await dialog.getByLabel("Name", { exact: true }).fill("passwords");
  await dialog.getByLabel("Part of the value").selectOption("pattern");
  await dialog.getByLabel("Action").selectOption("mask");
  const pattern = dialog.getByRole("textbox", { name: "Pattern" });
  await pattern.fill("password=([^&]+");
  await expect(dialog.getByRole("alert")).toContainText("passwords");
  await pattern.fill("password=([^&]+)");
  await dialog.getByLabel("Capture group").fill("1");
  expect(await accessibilityViolations(page)).toEqual([]);
  await dialog.getByRole("button", { name: "Add rule" }).click();
  await expect(dialog).toBeHidden();
  expect(await accessibilityViolations(page)).toEqual([]);

  await settleSettings(takt);
  const attributes = { user: "ada@example.com", "support.contact": "help@example.com", query: "password=hunter2&a=1" };
  const id = await sendTrace(takt.otlp, 1, [{ name: "GET /", attributes }], undefined, "shop", token);
  const stored = await fetch(`${takt.url}/api/v2/traces/${id}`, { headers: { authorization: `Bearer ${token}` } });
  const text = await stored.text();
  for (const value of ["[email]", "help@example.com", "password=[masked]&a=1"]) expect(text).toContain(value);

  await test.step("an edit and a deletion change only their rule", async () => {
    const passwords = page.getByRole("row", { name: /^passwords/ });
    await passwords.getByRole("button", { name: "Edit" }).click();
    await dialog.getByLabel("Action").selectOption("hash");
    await dialog.getByRole("button", { name: "Save rule" }).click();
    await expect(passwords).toContainText("Hash group 1");

    await emails.click();
    await expect(dialog.getByRole("region", { name: "Warnings" })).toContainText("no longer masked");
    await dialog.getByRole("button", { name: "Delete rule" }).click();
    await expect(emails).not.toBeChecked();
    expect(await readAttributeRules(takt, "shop")).toMatchObject([{ name: "passwords", action: "hash" }]);

    await passwords.getByRole("button", { name: "Delete" }).click();
    await dialog.getByRole("button", { name: "Delete rule" }).click();
    await expect(dialog).toBeHidden();
    expect(await readAttributeRules(takt, "shop")).toEqual([]);
  });
});

test("onboarding creates a token with which the team's lead signs in", async ({ page, start }) => {
  const takt = await start(WITH_AUTHENTICATION);
  await signIn(page, takt, "tenants");
  await page.getByRole("button", { name: "Onboard a team" }).click();
  await page.getByLabel("Tenant ID").fill("payments");
  await page.getByLabel("Also create a token for the team's lead").check();
  await expect(page.getByText("Create token payments-lead for the team's lead.")).toBeVisible();
  await page.getByRole("button", { name: "Onboard team" }).click();

  const secret = await page.getByRole("region", { name: "Token for the lead" }).getByTitle(/^\S+$/).innerText();
  await page.getByRole("button", { name: "Sign out" }).click();
  await signIn(page, takt, "tenants/payments", secret);
  await expect(page.getByText("token:payments-lead").first()).toBeVisible();
  await expect(page.getByRole("heading", { level: 1 })).toContainText("payments");
});
