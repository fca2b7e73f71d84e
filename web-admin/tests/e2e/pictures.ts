import { readFileSync } from "node:fs";
import { createClient } from "@connectrpc/connect";
import type { Page, Request } from "@playwright/test";
import { AccessPolicyService, TokenService } from "takt-admin/gen/takt/admin/v1/access_pb";
import { TenantService } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { adminTransport } from "./admin";
import { startAuditedTenant } from "./auditedTenant";
import { createIncidents, createVendorKey } from "./incidents";
import {
  createAttributeRules,
  createLead,
  createToken,
  createTrouble,
  sendBatch,
  settleSettings,
  signIn,
  WITH_AUTHENTICATION,
} from "./platformTeam";
import { createSampleSetup } from "./sampleSetup";
import { seed } from "./seed";
import { test } from "./server";
import { sendSlowdown } from "./slowdown";
import { sendData, sendFailedPayments, sendOutage, sendSample, sendTrace } from "./spans";
import { sendGrowingTraffic } from "./volumeTraffic";

// Every page with realistic data, in both themes and at three widths, to be looked at: `test-results/pictures`.
// `ONLY=invoice,trace` takes some of them, `TENANTS=30` is there sooner.
const only = process.env.ONLY?.split(",");

const LONG = "Northern Mutual Insurance and Reinsurance Company of the Outer Islands, claims and settlements";
const LONG_ID = LONG.toLowerCase().replace(/\W+/g, "-");
const PAGES = {
  attention: "attention",
  services: "services?tenant=alder-bank&since=900",
  service: "services/orders?tenant=alder-bank&since=900",
  errors: "errors?tenant=alder-bank&since=900",
  map: "map?tenant=alder-bank&since=900",
  "map-focus": "map?tenant=alder-bank&since=900&focus=service:orders",
  tenants: "tenants",
  tenant: "tenants/alder-bank",
  limits: "tenants/alder-bank/limits",
  "tenant-usage": "tenants/alder-bank/usage",
  "tenant-access": "tenants/alder-bank/access",
  "tenant-history": "tenants/alder-bank/history",
  defaults: "defaults",
  sampling: "sampling",
  findings: "tenants/ember-energy/sampling",
  anomalies: "tenants/delta-retail/sampling",
  ring: "ring/ingest",
  nodes: "nodes",
  node: "nodes/takt-1",
  lanes: "lanes",
  jobs: "jobs",
  members: "members",
  history: "history",
  between: "history?from=40&to=60",
  access: "access",
  tokens: "access?tab=tokens",
  issuers: "access?tab=issuers",
  refusals: "access?tab=refused",
  usage: "usage",
  "usage-by-team": "usage?by=team",
  "usage-of-team": "usage?by=team&of=discovery",
  invoices: "invoices",
  paid: "invoices?tab=paid",
  account: "accounts/alder-bank",
  "rate-cards": "rate-cards",
  "rate-card": "rate-cards/standard-eu",
  licences: "licences",
  search: 'traces?tenant=alder-bank&since=900&q={ resource.service.name = "storefront" }',
  "search-errors": "traces?tenant=alder-bank&since=900&q={ status = error }",
  "search-spans": "traces?tenant=alder-bank&since=900&q={ status = error } | select(name, span.http.route)",
  "search-series": "traces?tenant=alder-bank&since=900&q={ } | quantile_over_time(duration, .5, .95, .99)",
  "search-heat-maps": "traces?tenant=alder-bank&since=900&q={ } | histogram_over_time(duration) by (kind)",
  "search-compare": "traces?tenant=alder-bank&since=900&q={ } | compare({ status = error })",
  whose: "traces",
  "wrong-query": "traces?tenant=alder-bank&q={ span.foo = }",
  compare: "traces/d1/against/d0?tenant=alder-bank",
  "choose-selection": "differences?tenant=alder-bank",
  differences: "differences?tenant=alder-bank&selection={ status = error }",
  slower: "slower?tenant=baltic-logistics&since=900",
  find: "find?tenant=alder-bank&value=payment",
  operations: "traces/d1?tenant=alder-bank&view=operations",
  "explain-any": "explain",
  "no-trace": "explain/bad?tenant=alder-bank",
  "no-tenant": "tenants/nobody",
  "no-page": "nowhere",
  past: "tenants?at=60",
  "long-tenants": "tenants?q=north",
  "long-tenant": `tenants/${LONG_ID}`,
  "long-account": `accounts/${LONG_ID}`,
  "long-search": `traces?tenant=${LONG_ID}`,
  "long-trace": `traces/d2?tenant=${LONG_ID}`,
};
const DIALOGS = {
  "time-range": ["traces?tenant=alder-bank", "Custom range"],
  "create-tenant": ["tenants", "Create tenant"],
  "add-policy": ["tenants/alder-bank/sampling", "Add policy"],
  apply: ["tenants/alder-bank/sampling", "Apply"],
  "create-policy": ["access", "Create policy"],
  "create-token": ["access?tab=tokens", "Create token"],
  "create-issuer": ["access?tab=issuers", "Create issuer"],
  "set-prices": ["rate-cards", "Set prices"],
  "set-terms": ["accounts/alder-bank", "Set terms"],
  revoke: ["access?tab=tokens", "Revoke"],
  finalise: ["invoices", "Finalise"],
} as const;
const TROUBLED = {
  attention: "attention",
  lanes: "lanes",
  jobs: "jobs",
  nodes: "nodes",
  node: "nodes/takt-1",
  licences: "licences",
  issuers: "access?tab=issuers",
  refusals: "access?tab=refused",
  explain: "explain/a9?tenant=globe-telecom",
  tenant: "tenants/globe-telecom",
  tenants: "tenants?order=cost",
  usage: "usage",
  invoices: "invoices?order=total",
};
const EMPTY = [
  "attention",
  "services",
  "errors",
  "alerts",
  "traces",
  "tenants",
  "sampling",
  "ring",
  "jobs",
  "access",
  "usage",
  "invoices",
  "rate-cards",
];
const REFUSED = ["tenants", "tenants/bank", "nodes", "history", "invoices", "signed-in"];
const WIDTHS = { wide: 1440, narrow: 1024, telephone: 390 };
const ON_TELEPHONES = /^(attention|services?|(long-)?(tenant|trace)|tenant-.*|limits|search|explain)$/;

/** The page at `url`, as `then` leaves it. */
async function picture(page: Page, name: string, url: string, then?: () => Promise<void>) {
  if (only && !only.includes(name)) return;
  // The network is never idle: the log is followed for ever.
  const asked = new Set<Request>();
  page.on("request", (request) => request.url().includes("/Watch") || asked.add(request));
  page.on("requestfinished", (request) => asked.delete(request));
  page.on("requestfailed", (request) => asked.delete(request));
  await page.setViewportSize({ width: WIDTHS.wide, height: 900 });
  await page.goto(url);
  await page.locator("h1, main p").first().waitFor();
  await then?.();
  await page.mouse.move(0, 0);
  for (let turn = 0; turn === 0 || (asked.size > 0 && turn < 10); turn++) await page.waitForTimeout(500);
  for (const colorScheme of ["light", "dark"] as const)
    for (const [size, width] of Object.entries(WIDTHS)) {
      if (size === "telephone" && !ON_TELEPHONES.test(name)) continue;
      await page.setViewportSize({ width, height: size === "telephone" ? 844 : 900 });
      await page.emulateMedia({ colorScheme, reducedMotion: "reduce" });
      await page.waitForTimeout(150);
      await page.screenshot({ path: `test-results/pictures/${name}-${size}-${colorScheme}.png` });
    }
}

test.use({ actionTimeout: 60_000 });
test.describe.configure({ timeout: 900_000 });

test("pictures of every page", async ({ page, start }) => {
  const node = "control: { node: takt-1, zone: zone-a, auth: { anonymous: admin } }";
  const takt = await start(`multitenancy: { enabled: true }\ningest: { decision_wait: 2s }\n${node}`);
  await seed(takt.url, takt.token, Number(process.env.TENANTS ?? 300));
  await createSampleSetup(takt);
  await sendSample(takt.otlp, "alder-bank");
  await sendFailedPayments(takt.otlp, "alder-bank");
  await sendOutage(takt, "delta-retail");
  await sendSlowdown(takt.otlp, "baltic-logistics");
  const calls = [
    { name: "GET /accounts", took: 140 },
    { name: "SELECT accounts", parent: 0, service: "ledger" },
  ];
  const dropped = await sendTrace(takt.otlp, 0xd0, calls, undefined, "alder-bank");
  const retry = { name: "retry", parent: 1, service: "ledger", took: 2_400, failed: true };
  await sendTrace(
    takt.otlp,
    0xd1,
    [...calls.map((call) => ({ ...call, took: 2_500 })), retry],
    undefined,
    "alder-bank",
  );
  const long = { name: LONG, service: LONG_ID, took: 2_500, attributes: { [LONG_ID]: LONG } };
  await sendTrace(takt.otlp, 0xd2, [long, { ...long, parent: 0, failed: true, says: LONG }], undefined, LONG_ID);
  const tenants = createClient(TenantService, adminTransport(takt.url, takt.token));
  await tenants.createTenant({ tenant: LONG_ID, displayName: LONG, labels: { team: LONG_ID.slice(0, 60) } });
  await tenants.suspendTenant({ tenant: LONG_ID, reason: LONG });

  const take = (name: string, path: string, then?: () => Promise<void>) =>
    picture(page, name, takt.console + path, then);
  const button = (name: string | RegExp) => page.getByRole("button", { name }).first();
  for (const [name, path] of Object.entries(PAGES)) await take(name, path);
  for (const [name, [path, opens]] of Object.entries(DIALOGS)) await take(name, path, () => button(opens).click());
  await take("chosen-row", "invoices", () => page.getByRole("table").getByRole("link").first().press("j"));
  await take("go-to", "", () => page.keyboard.press("Control+k"));
  await take("keys", "", () => page.keyboard.press("?"));
  await take(
    "trace",
    'traces?tenant=alder-bank&q={ resource.service.name = "payment" %26%26 status = error }',
    async () => {
      await page
        .getByRole("row", { name: /checkout/ })
        .first()
        .click();
      await page.getByRole("treegrid", { name: "Spans" }).press("e");
    },
  );
  await sendData(takt.otlp, "agent-helm.json.gz", "agents");
  await take("conversation", "find?tenant=agents&value=helm-agent", async () => {
    await page.getByRole("table", { name: "Matching traces" }).getByRole("row").nth(1).click();
    await button(/^Conversation$/).click();
  });
  await take("explain", `explain/${dropped}?tenant=alder-bank`, () => button("Restore trace").waitFor());
  await take("tenant-sampling", "tenants/alder-bank/sampling", async () => {
    await button("1 hour").click();
    await page.getByRole("row", { name: /^Cost per month/ }).waitFor();
    await button("Apply").waitFor();
  });
  await take("invoice", "invoices?q=varga health", async () => {
    await page.getByRole("table", { name: "Invoices" }).getByRole("row").nth(1).click();
    await page.getByRole("heading", { name: "Usage by label" }).waitFor();
  });
  await take("change", PAGES.limits, async () => {
    await button(/^Change$/).click();
    await page.getByRole("dialog").getByRole("textbox").fill("80MB");
  });
});

test("picture of the quick start", async ({ page, start }) => {
  // Sends the request from the guide, so that the picture shows what its readers see.
  const request = readFileSync("../docs/start.md", "utf8").match(/-d '(\{"resourceSpans".*?\})'\n/s)?.[1] ?? "";
  const body = request.replaceAll("'$((T - 1))'", String(Math.floor(Date.now() / 1000) - 1));
  const takt = await start("");
  await fetch(`${takt.otlp}/v1/traces`, { method: "POST", headers: { "content-type": "application/json" }, body });
  await page.setViewportSize({ width: 1280, height: 480 });
  await page.emulateMedia({ colorScheme: "dark" });
  await page.goto(`${takt.console}traces`);
  await page.getByRole("row", { name: /checkout/ }).click();
  await page.getByRole("treegrid", { name: "Spans" }).getByText("charge card").click();
  await page.getByText("card declined").waitFor();
  await page.mouse.move(0, 0);
  await page.screenshot({ path: "test-results/pictures/first.png" });
});

test("pictures of a bad day", async ({ page, start }) => {
  const key = test.info().outputPath("acme.key");
  const takt = await start(`multitenancy: { enabled: true }
control: { node: takt-1, auth: { anonymous: admin }, ${createVendorKey(key)} }`);
  await seed(takt.url, takt.token, 8);
  await createIncidents(takt, key);
  await page.goto(`${takt.console}nodes?state=lost`);
  await page.getByRole("row", { name: /takt-1/ }).waitFor({ timeout: 60_000 });
  for (const [name, path] of Object.entries(TROUBLED)) await picture(page, `bad-${name}`, takt.console + path);
  await picture(page, "final-invoice", `${takt.console}invoices?order=total`, async () => {
    await page.getByRole("row", { name: /Globe/ }).first().click();
    await page.getByRole("button", { name: "Finalise invoice" }).click();
    await page.getByRole("dialog").getByRole("button", { name: "Finalise invoice" }).click();
    await page.getByRole("button", { name: "Record payment" }).waitFor();
  });
});

test("pictures of a platform team", async ({ page, start }) => {
  const takt = await start(WITH_AUTHENTICATION);
  await seed(takt.url, takt.token, 30);
  await createTrouble(takt);
  await createToken(takt, "delta-app", ["traces:write"], "delta-retail");
  const rules = [
    { name: "email", action: "mask", detect: "email", except_keys: ["support.*"] },
    { name: "bodies", action: "drop", keys: ["http.request.body", "http.response.body"] },
    { name: "sql", action: "truncate", keys: ["db.query.text"], max_bytes: 1024 },
  ];
  await createAttributeRules(takt, "alder-bank", ...rules);
  await createAttributeRules(takt, undefined, { name: "card", action: "mask", detect: "card" });
  await signIn(page, takt, "tenants");

  const take = (name: string, path: string, then?: () => Promise<void>) =>
    picture(page, `team-${name}`, takt.console + path, then);
  const click = (name: string) => page.getByRole("button", { name }).first().click();
  await take("list", "tenants");
  await take("attention", "attention");
  await take("overview", "tenants/delta-retail");
  await take("usage", "tenants/alder-bank/usage");
  await take("history", "history");
  await take("undo", "tenants/alder-bank/history?about=rules", () => click("Undo this change"));
  await take("default-rules", "default-rules");
  await take("delete", "tenants/delta-retail", () => click("Delete tenant"));
  await take("rules", "tenants/alder-bank/attribute-rules");
  await take("rule", "tenants/alder-bank/attribute-rules", () =>
    page.getByRole("row", { name: /^sql/ }).getByRole("button", { name: "Edit" }).click(),
  );
  await take("redact", "tenants/alder-bank/attribute-rules", () => click("Redact stored spans"));
  await take("form", "onboard?tenant=payments", async () => {
    await page.getByLabel("Rate card").selectOption("standard-eu");
    await page.getByLabel("Monthly budget").fill("200");
  });
  await take("first-span", "onboard?tenant=payments", async () => {
    await click("Onboard team");
    const token = await page
      .getByRole("region", { name: "New token" })
      .getByText(/^takt_/)
      .innerText();
    await settleSettings(takt);
    await sendBatch(takt, "payments", token, 12);
    await page.getByText("are arriving").waitFor();
  });
  await take("deleted", "tenants/delta-retail", async () => {
    await click("Delete tenant");
    await page.getByLabel("Type delta-retail to confirm").fill("delta-retail");
    await page.getByRole("dialog").getByRole("button", { name: "Delete tenant" }).click();
    await page.getByText("You can restore the tenant until").waitFor();
  });
  await take("restore", "tenants/delta-retail", () => click("Restore tenant"));
});

test("pictures of a team lead", async ({ page, start }) => {
  const takt = await start(WITH_AUTHENTICATION);
  await seed(takt.url, takt.token, 30);
  for (const name of ["checkout", "payments"]) await createToken(takt, name, ["traces:write"], "alder-bank");
  await signIn(page, takt, "tenants", await createLead(takt, "alder-bank"));

  const take = (name: string, path: string, then?: () => Promise<void>) =>
    picture(page, `lead-${name}`, `${takt.console}tenants/alder-bank${path}`, then);
  const replace = () => page.getByRole("button", { name: "Replace" }).first().click();
  await take("overview", "");
  await take("usage", "/usage");
  await take("replace", "/access", replace);
  await take("replaced", "/access", async () => {
    await replace();
    await page.getByRole("dialog").getByRole("button", { name: "Create token" }).click();
    await page.getByRole("button", { name: "Revoke old token" }).waitFor();
  });
});

test("pictures of a growing bill", async ({ page, start }) => {
  const takt = await start(WITH_AUTHENTICATION);
  await seed(takt.url, takt.token, 30);
  const token = await createToken(takt, "alder-owner", ["traces:write"], "alder-bank");
  const operator = await createToken(takt, "operator", ["control:operate", "traces:read"], "*");
  await settleSettings(takt);
  await sendGrowingTraffic(takt, "alder-bank", token, 6);
  const usage = `${takt.console}tenants/alder-bank/usage`;

  await signIn(page, takt, "tenants", operator);
  await picture(page, "volume", usage);
  await picture(page, "volume-spans", `${usage}?by=day&table=spans`);
  await picture(page, "volume-remedy", usage, async () => {
    await page.getByRole("button", { name: "Reduce http.request.body" }).first().click();
    await page.getByText("Planned changes").waitFor();
  });
});

test("pictures of an auditor", async ({ page, start }) => {
  const { takt, auditor } = await startAuditedTenant(start);
  await signIn(page, takt, "queries", auditor);

  const url = `${takt.console}queries`;
  await picture(page, "queries", url);
  await picture(page, "queries-cancel", url, () => page.getByRole("button", { name: "Cancel", exact: true }).click());
});

test("pictures of a server that has nothing", async ({ page, takt }) => {
  for (const path of EMPTY) await picture(page, `empty-${path}`, takt.console + path);
});

test("pictures of what somebody without rights sees", async ({ page, start }) => {
  const takt = await start("");
  const admin = adminTransport(takt.url, takt.token);
  const spec = { scopes: ["traces:read"], realms: [{ tenant: "*" }] };
  await createClient(AccessPolicyService, admin).createAccessPolicy({ name: "readers", spec });
  const { secret } = await createClient(TokenService, admin).createToken({ name: "ada", policy: "readers" });
  await picture(page, "sign-in", `${takt.console}attention`);
  await page.goto(`${takt.console}attention`);
  await page.getByLabel("Token", { exact: true }).fill(secret);
  await page.getByRole("button", { name: "Sign in" }).click();
  await page.getByText("token:ada").waitFor();
  for (const path of REFUSED) await picture(page, `refused-${path.replace("/", "-")}`, takt.console + path);
});
