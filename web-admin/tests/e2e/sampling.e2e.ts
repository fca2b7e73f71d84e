import { fromJson, type JsonObject } from "@bufbuild/protobuf";
import { createClient } from "@connectrpc/connect";
import { BillingService } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { OverridesService } from "takt-admin/gen/takt/admin/v1/overrides_pb";
import { PolicyService } from "takt-admin/gen/takt/admin/v1/policies_pb";
import { TenantService } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { PolicySpecSchema } from "takt-admin/gen/takt/control/log/v1/policies_pb";
import { lastMonths } from "../../src/format/period";
import { accessibilityViolations } from "./accessibility";
import { adminTransport } from "./admin";
import { createToken, settleSettings, signIn } from "./platformTeam";
import { prices } from "./seed";
import { expect, type Takt, test } from "./server";
import { sendMany, sendOutage, sendTrace } from "./spans";

const SOON = "control: { auth: { anonymous: admin } }\ningest: { decision_wait: 100ms }";

const tenant = "single-tenant";

/** From now on, only what this rule keeps is kept. */
async function createKeepPolicy({ url, token, settle }: Takt, name: string, rule: JsonObject) {
  await createClient(TenantService, adminTransport(url, token)).createTenant({ tenant });
  const spec = fromJson(PolicySpecSchema, { name, rule });
  await createClient(PolicyService, adminTransport(url, token)).createPolicy({ tenant, spec });
  await settle("settings");
}

const keepErrors = (takt: Takt) =>
  createKeepPolicy(takt, "errors", { status_code: { status_codes: ["SPAN_STATUS_ERROR"] } });

test("a dropped trace says why, and is brought back", async ({ page, start }) => {
  const takt = await start(SOON);
  await keepErrors(takt);
  const id = await sendTrace(takt.otlp, 0xd0, [{ name: "GET /dropped" }, { name: "query", parent: 0 }]);
  await takt.settle();
  // The page must repeat its request for a trace that still waits for a decision.
  await page.route(
    /api\/sampling\/explain/,
    async (route) => {
      const decided = await (await route.fetch()).json();
      await route.fulfill({ json: { ...decided, outcome: "waiting" } });
    },
    { times: 1 },
  );
  await page.goto(takt.console);
  await page.getByRole("navigation", { name: "Main" }).getByRole("link", { name: "Dropped traces" }).click();
  await page.getByLabel("Trace ID").fill(id);
  expect(await accessibilityViolations(page)).toEqual([]);
  await page.getByRole("button", { name: "Look up trace" }).click();
  await expect(page.getByRole("heading", { name: "Dropped because no policy kept it" })).toBeVisible();
  await expect(page.getByText("No similar traces are kept.")).toBeVisible();
  await expect(page.getByRole("row", { name: "errors Keep traces with an error Does not apply" })).toBeVisible();
  expect(await accessibilityViolations(page)).toEqual([]);

  await page.getByRole("link", { name: "Open trace" }).click();
  await expect(page.getByRole("treegrid", { name: "Spans" }).getByText("query")).toBeVisible();
  await expect(page.getByRole("link", { name: /^available until/ })).toBeVisible();
  await page.getByRole("navigation", { name: "Main" }).getByRole("link", { name: "Dropped traces" }).click();
  await page.getByRole("link", { name: "search dropped traces" }).click();
  await page.getByRole("row", { name: /GET \/dropped/ }).click();
  await page.getByRole("link", { name: /^available until/ }).click();
  await page.getByRole("button", { name: "Restore trace" }).click();
  await expect(page.getByRole("heading", { name: "Dropped, then restored" })).toBeVisible();
  for (const query of ["{ } with (dropped=true)", "{ }"]) {
    await page.goto(`${takt.console}traces?q=${encodeURIComponent(query)}`);
    await expect(page.getByRole("row", { name: /GET \/dropped.* restored/ })).toBeVisible();
  }

  await test.step("a late error brings one back by itself", async () => {
    const late = await sendTrace(takt.otlp, 0xd2, [undefined, { name: "query", parent: 0 }]);
    await takt.settle();
    await page.goto(`${takt.console}explain/${late}`);
    await expect(page.getByText("The root span has not arrived. The parent of 1 span never arrived.")).toBeVisible();
    await sendTrace(takt.otlp, 0xd2, [{ name: "GET /late", failed: true }]);
    await takt.settle();
    // Settling does not wait for restores.
    await expect(async () => {
      await page.reload();
      const heading = await page.getByRole("heading", { name: /^Dropped/, level: 2 }).textContent();
      expect(heading).toContain("Dropped, then restored by “errors”");
    }).toPass();
    await expect(page.getByText("1 span arrived after the decision.")).toBeVisible();
  });
});

test("a kept trace says who kept it, three keys from its id", async ({ page, start }) => {
  const takt = await start(SOON);
  await keepErrors(takt);
  const id = await sendTrace(takt.otlp, 0xd1, [{ name: "GET /failed", failed: true }]);
  await takt.settle();
  await page.goto(`${takt.console}tenants`);
  await page.getByRole("heading", { name: "Tenants", level: 1 }).waitFor();
  await page.keyboard.press("Control+k");
  await page.keyboard.type(id);
  await page.keyboard.press("ArrowDown");
  await page.keyboard.press("Enter");
  await expect(page.getByRole("heading", { name: "Kept by “errors”" })).toBeVisible();
  await page.getByRole("link", { name: "Open trace" }).click();
  // The previous page has a link with the same name.
  await page.getByRole("treegrid", { name: "Spans" }).waitFor();
  await page.getByRole("link", { name: "errors", exact: true }).click();
  await expect(page.getByText("Decided this trace")).toBeVisible();
  await page.getByRole("link", { name: /^the policies of revision/ }).click();
  await expect(page.getByRole("complementary", { name: "Revision" })).toContainText("Viewing revision");
  await expect(page.getByRole("row", { name: /^errors Keep traces with an error/ })).toBeVisible();
});

test("a refused trace says so, and its tenant counts it", async ({ page, start }) => {
  const takt = await start(SOON);
  await keepErrors(takt);
  await createClient(OverridesService, adminTransport(takt.url, takt.token)).changeOverrides({
    scope: { scope: { case: "tenant", value: tenant } },
    set: { "ingestion.rate_limit_bytes": "1", "ingestion.burst_size_bytes": "1000" },
  });
  let id = 0xa00;
  await expect(() => expect(sendTrace(takt.otlp, ++id, [{ name: "GET /".repeat(80) }])).rejects.toThrow()).toPass();
  await page.goto(`${takt.console}explain/${id.toString(16)}`);
  await expect(page.getByText(/^The trace's spans were rejected on .*: rate limited/)).toBeVisible();
  await expect(page.getByRole("link", { name: "Open trace" })).toBeHidden();
  await page.getByRole("link", { name: "See all rejections for this tenant" }).click();
  await expect(page.getByText(/^Rate limited: /)).toBeVisible();
});

test("a trace that nobody knows says what that can mean", async ({ page }) => {
  await page.goto("explain/bad");
  await expect(page.getByRole("heading", { level: 1 })).toHaveText(/^Trace 0{29}bad was not found$/);
  await expect(page.getByText("The trace was rejected")).toBeVisible();
  expect(await accessibilityViolations(page)).toEqual([]);
});

test("a policy is tried on what came before it is written", async ({ page, start }) => {
  const takt = await start(SOON);
  await keepErrors(takt);
  for (let at = 0; at < 4; at++) {
    await sendTrace(takt.otlp, 0xe0 + at, [{ name: "GET /health", service: "probe" }]);
    await sendTrace(takt.otlp, 0xf0 + at, [{ name: "POST /pay", failed: at === 0 }]);
  }
  await takt.settle();
  await page.goto(`${takt.console}tenants/single-tenant/sampling`);
  const trial = page.getByRole("region", { name: "Backtest" });
  await trial.getByRole("button", { name: "1 hour" }).click();
  await expect(trial.getByRole("row", { name: "Traces kept 12.5 %" })).toBeVisible();
  await expect(page.getByRole("row", { name: /^errors .* Kept 1 \(12.5 %\)/ })).toBeVisible();
  await expect(trial.getByText("1 kind of trace would be dropped entirely")).toBeVisible();
  await expect(trial.getByText("All traces with errors are kept (1 trace).")).toBeVisible();
  await expect(trial.getByRole("row", { name: "errors 1 1" })).toBeVisible();
  await expect(trial.getByText(/^1 of \d call patterns is kept/)).toBeVisible();
  await expect(trial.getByText("has no billing terms")).toBeVisible();
  const billing = createClient(BillingService, adminTransport(takt.url, takt.token));
  const [from = ""] = lastMonths(1);
  await billing.updateRateCard({ card: "dear", currency: "EUR", from, list: prices(9_000_000_000n) });
  await billing.setTerms({ tenant, from, terms: { card: "dear" } });
  expect(await accessibilityViolations(page)).toEqual([]);

  await page.getByRole("button", { name: "Add policy" }).click();
  const form = page.getByRole("dialog");
  await form.getByLabel("Name").fill("probes");
  await form.getByLabel("Type").selectOption("string_attribute");
  await form.getByRole("textbox", { name: "Key" }).fill("service.name");
  await form.getByRole("textbox", { name: "Values" }).fill("probe");
  await form.getByRole("button", { name: "1 hour" }).click();
  await expect(form.getByRole("row", { name: "Traces kept 12.5 % 62.5 %" })).toBeVisible();
  await expect(form.getByText("Some traces of each kind are kept.")).toBeVisible();
  await expect(form.getByRole("row", { name: /^Cost per month EUR (\S+) EUR (?!\1)/ })).toBeVisible();
  await form.getByLabel("Monthly budget (EUR)").fill("50,00");
  await expect(form.getByRole("button", { name: "Add policy" })).toBeDisabled();
  await form.getByLabel("Monthly budget (EUR)").fill("5,000");
  expect(await accessibilityViolations(page)).toEqual([]);
  await form.getByRole("button", { name: "Add policy" }).click();
  const probes = page.getByRole("row", { name: /^probes Keep/ });
  await expect(probes).toContainText("Costs at most EUR 5,000.00 per month, which allows");
  await probes.getByRole("button", { name: "Edit" }).click();
  await form.getByLabel("Monthly budget").clear();
  await form.getByRole("button", { name: "Save policy" }).click();
  await expect(probes).not.toContainText("per second");
  await page.getByRole("navigation", { name: "Main" }).getByRole("link", { name: "Sampling" }).click();
  await expect(page.getByRole("row", { name: /12.5 % today so far/ })).toBeVisible();
});

test("counts that may be too low are marked", async ({ page, start }) => {
  const takt = await start(SOON);
  await keepErrors(takt);
  const days = [{ start: Math.floor(Date.now() / 1000), traces: 8, kept: 1, policies: [] }];
  await page.route(/api\/sampling\/days/, (route) => route.fulfill({ json: { days, missing: ["a sampler lags"] } }));
  await page.goto(`${takt.console}tenants/single-tenant/sampling`);
  await expect(page.getByText("The counts may be too low: a sampler lags.")).toBeVisible();
  await page.getByRole("navigation", { name: "Main" }).getByRole("link", { name: "Sampling" }).click();
  await expect(page.getByRole("row", { name: /12.5 % today so far, partial/ })).toBeVisible();
});

test("a form stays ready while the page behind it is drawn anew", async ({ page, start }) => {
  const takt = await start(SOON);
  await keepErrors(takt);
  await page.goto(`${takt.console}tenants/single-tenant/sampling`);
  await page
    .getByRole("row", { name: /^errors/ })
    .getByRole("button", { name: "Edit" })
    .click();
  const form = page.getByRole("dialog");
  await form.getByRole("textbox", { name: "Owner", exact: true }).fill("shop");
  const submit = form.getByRole("button", { name: "Save policy" });
  await expect(submit).toBeEnabled();
  // A click in the moment in which it is disabled is lost.
  await submit.evaluate((button) => {
    const watcher = new MutationObserver(() => button.setAttribute("data-flickered", ""));
    watcher.observe(button, { attributeFilter: ["disabled"] });
  });
  const spec = fromJson(PolicySpecSchema, { name: "rest", rule: { probabilistic: { share: 50_000_000 } } });
  await createClient(PolicyService, adminTransport(takt.url, takt.token)).createPolicy({ tenant, spec });
  await expect(page.getByRole("row", { name: /^rest Keep/ })).toBeVisible();
  await expect(submit).not.toHaveAttribute("data-flickered");
});

test("who keeps a share sees that in a search, and is told what else to keep", async ({ page, start }) => {
  const takt = await start(SOON);
  await createKeepPolicy(takt, "rest", { probabilistic: { share: 50_000_000 } });
  await sendMany(takt.otlp, 1, 10, { name: "POST /pay", failed: true });
  await sendMany(takt.otlp, 100, 120, { name: "GET /cart" });
  await takt.settle();
  await page.goto(`${takt.console}traces`);
  await expect(page.getByRole("cell", { name: "1 in 20" }).first()).toBeVisible();
  await expect(page.getByText(/^Traces are sampled.*%/)).toBeVisible();

  await page.goto(`${takt.console}tenants/${tenant}/sampling`);
  const advice = page.getByRole("region", { name: "Recommendations" });
  await expect(advice.getByText("based on 130 traces")).toBeVisible();
  expect(await accessibilityViolations(page)).toEqual([]);
  let scans = 0;
  page.on("request", (request) => request.url().endsWith("/ListRecommendations") && scans++);
  const form = page.getByRole("dialog");
  const errors = advice.getByRole("row").nth(1);
  await expect(errors).toContainText(/100 %now/);
  await errors.getByRole("button", { name: "Dismiss" }).click();
  await form.getByRole("button", { name: "Dismiss recommendation" }).click();
  await advice.getByRole("button", { name: "Show 1 dismissed" }).click();
  expect(scans).toBe(0);
  await errors.getByRole("button", { name: "Apply" }).click();
  await form.getByRole("button", { name: "Add policy" }).click();
  await expect(page.getByRole("row", { name: /^errors Keep traces with an error/ })).toBeVisible();

  await test.step("what is unusual stands below the policies", async () => {
    await createClient(PolicyService, adminTransport(takt.url, takt.token)).applyRecommendation({
      tenant,
      recommendation: "anomalies",
    });
    await takt.settle("settings");
    await sendOutage(takt);
    await page.reload();
    await expect(
      page
        .getByRole("table", { name: "Anomalies" })
        .getByRole("row", { name: /^ledger POST \/transfers/ })
        .first(),
    ).toBeVisible();
  });
});

test("a tenant whose traces are all dropped is not told that none came, and stays in sight", async ({
  page,
  start,
}) => {
  const takt = await start(`multitenancy: { enabled: true }
ingest: { decision_wait: 100ms }
control: { auth: { anonymous: admin } }`);
  const admin = adminTransport(takt.url, takt.token);
  await createClient(TenantService, admin).createTenant({ tenant: "1e3" });
  const spec = fromJson(PolicySpecSchema, { name: "none", rule: { drop: { policies: [{ always_sample: {} }] } } });
  await createClient(PolicyService, admin).createPolicy({ tenant: "1e3", spec });
  await takt.settle("settings");
  await page.goto(`${takt.console}tenants/1e3`);
  await page.getByRole("link", { name: "View traces" }).click();
  await expect(page.getByRole("heading", { name: "No spans yet" })).toBeVisible();
  const id = await sendTrace(takt.otlp, 0xd0, [{ name: "GET /gone" }], undefined, "1e3");
  await page.getByRole("link", { name: "Search dropped traces" }).click();
  await expect(page.getByRole("row", { name: /GET \/gone/ })).toBeVisible();
  await page.keyboard.press("Control+k");
  await page.keyboard.type(id);
  await page.getByRole("option", { name: /Why it was kept or dropped/ }).click();
  await expect(page.getByRole("button", { name: "Restore trace" })).toBeVisible();
});

test("the counts add up and refresh, and a backtest shows drops but no saving from a shadow", async ({
  page,
  start,
}) => {
  const takt = await start(SOON);
  await keepErrors(takt);
  const probes = { string_attribute: { key: "service.name", values: ["probe"] } };
  const spec = fromJson(PolicySpecSchema, { name: "probes", rule: { drop: { policies: [probes] } } });
  await createClient(PolicyService, adminTransport(takt.url, takt.token)).createPolicy({ tenant, spec });
  await takt.settle("settings");
  await sendMany(takt.otlp, 1, 2, { name: "GET /health", service: "probe" });
  await sendMany(takt.otlp, 10, 3, { name: "POST /pay", failed: true });
  await takt.settle();
  await page.clock.install();
  await page.goto(`${takt.console}tenants/${tenant}/sampling`);
  await expect(page.getByText("5 traces, 3 kept (60 %) and 2 dropped (2 by a drop policy).")).toBeVisible();

  await sendMany(takt.otlp, 20, 5, { name: "GET /cart" });
  await takt.settle();
  await page.clock.fastForward("01:00");
  await expect(page.getByText("7 dropped (2 by a drop policy, 5 because no policy kept them).")).toBeVisible();
  await page.getByRole("button", { name: "1 hour" }).click();
  await expect(page.getByRole("row", { name: "probes 0 0 2" })).toBeVisible();

  await page.getByRole("button", { name: "Add policy" }).click();
  const form = page.getByRole("dialog");
  await form.getByLabel("Name").fill("rest");
  await form.getByLabel("Type").selectOption("probabilistic");
  await form.getByRole("textbox", { name: "Share" }).fill("150");
  await expect(form.getByRole("alert")).toContainText("at most 100 %");
  await form.getByRole("textbox", { name: "Share" }).fill("100");
  await form.getByRole("button", { name: "1 hour" }).click();
  await expect(form.getByRole("row", { name: "Traces kept 30 % 80 %" })).toBeVisible();
  await form.getByLabel("Shadow mode").check();
  await expect(form.getByRole("row", { name: "Traces kept 30 % 30 %" })).toBeVisible();
  await expect(form.getByText("In shadow mode, this policy keeps and drops nothing.")).toBeVisible();
});

test("a token that cannot restore a trace is replaced on the page", async ({ page, start }) => {
  const takt = await start("auth: required\ningest: { decision_wait: 100ms }");
  const status = await createToken(takt, "observer", ["control:read"], "*");
  const sender = await createToken(takt, "sender", ["traces:write"], "*");
  const reader = await createToken(takt, "reader", ["traces:read"], "*");
  await settleSettings(takt);
  await keepErrors({ ...takt, settle: (work) => takt.settle(work, status) });
  const id = await sendTrace(takt.otlp, 0xd0, [{ name: "GET /dropped" }], undefined, undefined, sender);
  await takt.settle("decisions", status);

  await signIn(page, takt, `explain/${id}`);
  await page.getByLabel("Existing token").fill(reader);
  await page.getByRole("button", { name: "Use token" }).click();
  await page.getByRole("button", { name: "Restore trace" }).click();
  await page.getByRole("button", { name: "Create a token for traces" }).click();
  await page.getByRole("dialog").getByRole("button", { name: "Create policy" }).click();
  await page.getByRole("dialog").getByRole("button", { name: "Create token" }).click();
  await page.getByRole("region", { name: "New token" }).getByRole("button", { name: "Use token" }).click();
  await page.getByRole("button", { name: "Restore trace" }).click();
  await expect(page.getByRole("heading", { name: "Dropped, then restored" })).toBeVisible();
});
