import { fromJson } from "@bufbuild/protobuf";
import { createClient } from "@connectrpc/connect";
import type { Page } from "@playwright/test";
import { PolicyService } from "takt-admin/gen/takt/admin/v1/policies_pb";
import { TenantService } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { PolicySpecSchema } from "takt-admin/gen/takt/control/log/v1/policies_pb";
import { accessibilityViolations } from "./accessibility";
import { adminTransport } from "./admin";
import { expect, test } from "./server";
import { sendMany, sendTrace, type TestSpan } from "./spans";

// The trace pages show the right values, and say what they have searched when they find nothing.

const main = (page: Page) => page.getByRole("main");
const withQuery = (path: string, q: string) => `${path}&q=${encodeURIComponent(q)}`;

test("columns with the same name show the value of their own scope", async ({ page, takt }) => {
  const resource = { region: "eu-west" };
  await sendTrace(takt.otlp, 0x5c09e, [
    { name: "both", service: "scopes", resource, attributes: { region: "checkout" } },
    { name: "one", service: "scopes", resource, parent: 0, start: 1 },
  ]);
  const q = '{ resource.service.name = "scopes" } | select(span.region, resource.region)';
  await page.goto(withQuery("traces?environment=*", q));
  const cells = (name: string) => page.getByRole("row", { name }).getByRole("cell");
  await expect(cells("both")).toContainText(["scopes both", "checkout", "eu-west"]);
  await expect(cells("scopes one").nth(2)).toHaveText("eu-west");
  await expect(cells("scopes one").nth(1)).toBeEmpty();
});

test("a value is found in kept and dropped traces together", async ({ page, start }) => {
  const takt = await start("control: { auth: { anonymous: admin } }\ningest: { decision_wait: 100ms }");
  const [tenant, admin] = ["single-tenant", adminTransport(takt.url, takt.token)];
  await createClient(TenantService, admin).createTenant({ tenant });
  const rule = { status_code: { status_codes: ["SPAN_STATUS_ERROR"] } };
  const spec = fromJson(PolicySpecSchema, { name: "errors", rule });
  await createClient(PolicyService, admin).createPolicy({ tenant, spec });
  await takt.settle("settings");
  const attributes = { "customer.id": "C-1042" };
  await sendMany(takt.otlp, 100, 5, { name: "fails", failed: true, attributes });
  await sendMany(takt.otlp, 200, 5, { name: "works", attributes });
  await takt.settle();

  await page.goto(`${takt.console}find?value=C-1042`);
  await expect(main(page)).toContainText("Found in the attributes of 10 traces, of which sampling dropped 5.");
  await expect(page.getByRole("row", { name: /fails Kept/ })).toHaveCount(5);
  await expect(page.getByRole("row", { name: /works Dropped/ })).toHaveCount(5);
  await page.getByRole("link", { name: "Open the dropped ones as a query" }).click();
  await expect(page.getByRole("table", { name: "Traces" }).getByRole("row", { name: "works" })).toHaveCount(5);
});

test("a value outside of the time range is one click away", async ({ page, takt }) => {
  const attributes = { "order.id": "O-31337" };
  await sendTrace(takt.otlp, 0x01de, [{ name: "GET /earlier", attributes }], Date.now() - 3 * 3_600_000);
  const searched = "Searched the last hour in all environments, including traces that sampling dropped.";
  await page.goto("find?since=3600&value=O-31337");
  await expect(main(page)).toContainText(searched);
  expect(await accessibilityViolations(page)).toEqual([]);
  await page.getByRole("link", { name: "Search all stored traces" }).click();
  await expect(page.getByRole("row", { name: "GET /earlier" })).toBeVisible();

  await page.goto(`find?since=3600&value=${"ab".repeat(16)}`);
  await expect(page.getByRole("heading", { level: 1 })).toHaveText(/^Trace (ab)+ was not found$/);
  await expect(main(page)).toContainText(`No attribute has this value. ${searched}`);
  await expect(main(page)).toContainText("No trace has this ID. Searched all stored traces");
});

test.describe("an empty result says what was searched", () => {
  const absent = '{ name = "absent" }';
  const scope = "since=900&environment=live";
  const searched = "Searched the last 15 min in the environment “live”,";
  const keptOnly = `${searched} without traces that sampling dropped.`;
  // The facets beside a result say the same.
  const inResult = (page: Page, text: string) => main(page).getByText(text).and(page.locator(":not(aside *)")).first();

  test.beforeEach(async ({ takt }) => {
    await sendTrace(takt.otlp, 0xe397, [{ name: "GET /" }]);
  });

  const pages: [path: string, q: string][] = [
    ...["traces", "services", "services/shop", "map", "errors", "errors/shop", "incidents", "slower"].map(
      (path): [string, string] => [`${path}?${scope}`, absent],
    ),
    ...["services", "errors", "incidents"].map((path): [string, string] => [
      `${path}?${scope}`,
      `${absent} with (dropped=true)`,
    ]),
    [`differences?${scope}&selection={}`, absent],
    [`traces?${scope}`, `${absent} | rate()`],
    [`traces?${scope}`, `${absent} | rate() by (name)`],
    [`traces?${scope}`, `${absent} | compare({ })`],
  ];
  for (const [path, q] of pages) {
    test(`on ${path.split("?")[0]} for ${q}`, async ({ page }) => {
      await page.goto(withQuery(path, q));
      await expect(inResult(page, keptOnly)).toBeVisible();
    });
  }

  test("in a facet", async ({ page }) => {
    await page.goto(withQuery(`traces?${scope}`, absent));
    const facets = page.getByRole("complementary", { name: "Filters" });
    await expect(facets).toContainText(`No matching span has a value. ${keptOnly}`);
  });

  test("among dropped traces", async ({ page }) => {
    await page.goto(withQuery(`traces?${scope}`, `${absent} with (dropped=true)`));
    await expect(inResult(page, `${searched} but only traces that sampling dropped.`)).toBeVisible();
    await page.getByRole("button", { name: "Explain slow requests" }).click();
    await expect(page.getByRole("alert")).toContainText(`No spans match. ${searched} but only`);
  });
});

test("a syntax error has its position in the typed query, whatever the environment", async ({ page }) => {
  const broken = "{ } >> { span.foo = }";
  const pages = [
    ["traces", broken],
    ["traces", `${broken} | rate()`],
    ["traces", `${broken} | compare({ })`],
    ["slower", broken],
    ["differences", broken],
  ] as const;
  for (const [path, q] of pages) {
    await page.goto(withQuery(`${path}?environment=live&selection={}`, q));
    await expect(page.getByRole("alert")).toContainText("line 1, col 21:");
    await expect(page.getByRole("alert")).toContainText(q);
    await expect(main(page)).not.toContainText("= nil");
  }
});

test("a chart of counts names its step", async ({ page, takt }) => {
  const now = Math.floor(Date.now() / 1000);
  await sendTrace(takt.otlp, 0x57e9, [{ name: "counted" }], (now - 300) * 1000);
  for (const [seconds, step] of [
    [3600, "1 min"],
    [900, "10 s"],
  ] as const) {
    await page.goto(withQuery(`traces?environment=*&from=${now - seconds}&to=${now}`, "{ } | count_over_time()"));
    await expect(page.getByRole("img", { name: `Span count per ${step}` })).toBeVisible();
    await expect(page.getByRole("columnheader", { name: `Average per ${step}` })).toBeVisible();
  }
});

const request = (took: number, query: Partial<TestSpan>): TestSpan[] => [
  { name: "GET /report", took },
  { name: "SELECT orders", service: "database", parent: 0, ...query },
];

test("a comparison lists the span that made a trace a little slower", async ({ page, takt }) => {
  const usual = await sendTrace(takt.otlp, 0xc0a1, request(2000, { took: 1800 }));
  const slow = await sendTrace(takt.otlp, 0xc0a2, request(2380, { took: 2140 }));
  await page.goto(`traces/${slow}/against/${usual}`);
  await expect(page.getByRole("row", { name: "SELECT orders" })).toContainText("+340 ms");
});

test("a comparison is readable on a phone, shows maps, and names an unknown trace", async ({ page, takt }) => {
  const one = await sendTrace(takt.otlp, 0xc0b1, request(100, { took: 10, attributes: { cart: { items: 1 } } }));
  const other = await sendTrace(takt.otlp, 0xc0b2, request(900, { took: 800, attributes: { cart: { items: 2 } } }));
  await page.setViewportSize({ width: 390, height: 800 });
  await page.goto(`traces/${other}/against/${one}`);
  const span = page.getByRole("rowheader", { name: "SELECT orders" });
  await span.getByText("1 other attribute").click();
  await expect(span).toContainText('cart: {"items":1} → {"items":2}');
  expect((await span.boundingBox())?.width).toBeGreaterThan(300);
  await expect(page.getByRole("cell", { name: "+790 ms" })).toBeInViewport({ ratio: 1 });
  expect(await accessibilityViolations(page)).toEqual([]);

  for (const path of [`${one}/against/bad`, `bad/against/${one}`]) {
    await page.goto(`traces/${path}`);
    await expect(page.getByRole("heading", { level: 1 })).toHaveText(/^Trace 0{29}bad was not found$/);
  }
});

test("a link to a missing span says so", async ({ page, takt }) => {
  const id = await sendTrace(takt.otlp, 0x5ba9, [{ name: "GET /" }]);
  await page.goto(`traces/${id}?span=bad`);
  await expect(page.getByRole("alert")).toContainText("This trace has no span with the ID 0000000000000bad");
  await page.getByRole("treegrid", { name: "Spans" }).getByRole("row").first().click();
  await expect(page.getByRole("alert")).toBeHidden();
});

test.describe("in India", () => {
  test.use({ timezoneId: "Asia/Kolkata" });

  test("a decision and the traces to compare with are in local time", async ({ page, takt }) => {
    const day = new Date(Date.now() - 2 * 86_400_000).toISOString().slice(0, 10);
    const spans = [{ name: "GET /local" }];
    const id = await sendTrace(takt.otlp, 0x10ca1, spans, Date.parse(`${day}T06:00:00Z`));
    await sendTrace(takt.otlp, 0x10ca2, spans, Date.parse(`${day}T06:10:00Z`));
    await page.addInitScript(() => localStorage.setItem("takt.zone", "local"));
    await page.goto(`explain/${id}`);
    await expect(main(page)).toContainText("11:30:00 local time");
    await expect(main(page)).not.toContainText("UTC");
    await page.getByRole("link", { name: "Open trace" }).click();
    await page.getByRole("button", { name: "Compare" }).click();
    await expect(page.getByRole("dialog")).toContainText("11:40:00 local time");
  });
});
