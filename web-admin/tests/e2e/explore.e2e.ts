import type { Page } from "@playwright/test";
import { accessibilityViolations } from "./accessibility";
import { test as base, expect, startServer, type Takt } from "./server";
import { sendSample, sendTrace } from "./spans";

// The search page on the shop corpus. The tests that build a query do so without typing TraceQL.

/** The shared server also holds the spans of other tests, so the corpus gets a server of its own. */
const test = base.extend<object, { shop: Takt }>({
  shop: [
    // biome-ignore lint/correctness/noEmptyPattern: Playwright reads from the pattern what a fixture needs
    async ({}, use) => {
      const shop = await startServer();
      await sendSample(shop.otlp);
      await shop.settle();
      await use(shop);
      await shop.stop();
    },
    { scope: "worker", timeout: 180_000 },
  ],
  baseURL: ({ shop }, use) => use(shop.console),
});

const params = (page: Page) => Object.fromEntries(new URL(page.url()).searchParams);
const editor = (page: Page) => page.getByRole("textbox", { name: "TraceQL query" });
const facet = (page: Page, name: string) => page.getByRole("group", { name, exact: true });
const table = (page: Page, name = "Traces") => page.getByRole("table", { name });
const button = (page: Page, name: string | RegExp) => page.getByRole("button", { name });
/** The search page for the whole corpus, which has two environments. */
const SEARCH = "traces?environment=*";
const open = (page: Page, q: string) => page.goto(`${SEARCH}&q=${encodeURIComponent(q)}`);

test("facets build the query, and an error search names the service that failed", async ({ page }) => {
  await page.goto(SEARCH);
  await facet(page, "Status").getByRole("checkbox", { name: "error 357" }).click();
  await expect(editor(page)).toHaveText("{ status = error }");
  // The error of the newest trace also failed the storefront and the gateway.
  const newest = table(page).getByRole("row").nth(1);
  await expect(newest.getByRole("cell").nth(0)).toHaveText("storefront GET /");
  await expect(newest.getByRole("cell").nth(1)).toHaveText("catalog catalog.Catalog/List: upstream gave no answer");
  expect(await accessibilityViolations(page)).toEqual([]);

  await newest.hover();
  await newest.getByRole("button", { name: "Filter by catalog" }).click();
  await expect(facet(page, "Service").getByRole("checkbox", { name: "catalog 33" })).toBeChecked();
  await facet(page, "Service").getByRole("checkbox", { name: "auth 19" }).click();
  await expect(facet(page, "Status").getByRole("checkbox", { name: "error 52" })).toBeChecked();
  await button(page, /^Remove filter \(resource/).click();
  await expect(editor(page)).toHaveText("{ status = error }");
  await facet(page, "Service").getByRole("button", { name: "Exclude storefront" }).click();
  await expect(editor(page)).toHaveText('{ status = error && resource.service.name != "storefront" }');

  await page.getByRole("searchbox", { name: "Find an attribute" }).fill("route");
  await button(page, "http.route span").click();
  const routes = facet(page, "span.http.route");
  await routes.getByRole("checkbox", { name: "/v1/home" }).click();
  await expect(routes.getByRole("checkbox", { name: "/v1/home" })).toBeChecked();
  await routes.getByRole("button", { name: "Add column" }).click();
  await expect(table(page).getByRole("columnheader").nth(1)).toHaveText("span.http.route");
  await expect(newest.getByRole("cell").first()).toHaveText("api-gateway GET /v1/home");
  await table(page).getByRole("row", { name: "/v1/home" }).first().getByRole("link").click();
  await expect(page).toHaveURL(/traces\/\w+\?.*span=\w{16}/);
});

test("sorting and paging cover all matching traces", async ({ page }) => {
  await page.goto(SEARCH);
  await facet(page, "Status").getByRole("checkbox", { name: "error" }).click();
  await expect(editor(page)).toHaveText("{ status = error }");
  await expect(page.getByText("First 100 traces")).toBeVisible();
  await expect(page.getByText("there may be more")).toBeHidden();
  await button(page, "Load more").click();
  await expect(page.getByText("105 traces", { exact: true })).toBeVisible();
  await expect(button(page, "Load more")).toBeHidden();

  await button(page, "Remove filter").click();
  await expect(editor(page)).toHaveText("{ }");
  await table(page).getByRole("button", { name: "Duration" }).click();
  await expect(table(page).getByRole("row").nth(1)).toContainText("1.12 s");
  await table(page).getByRole("button", { name: "Duration" }).click();
  await expect(table(page).getByRole("columnheader", { name: "Duration" })).toHaveAttribute("aria-sort", "ascending");
  await expect(table(page).getByRole("row").nth(1)).toContainText("GET /healthz");
});

test("a metric is chosen from a list, and its series lead to exemplars and traces", async ({ page }) => {
  await page.goto(SEARCH);
  await page.getByRole("combobox", { name: "Show" }).selectOption("Span count");
  await page.getByRole("combobox", { name: "Group by" }).selectOption("By Service");
  await expect(table(page, "Series").getByRole("row").nth(1)).toContainText("api-gateway");
  await expect(page.getByText("The chart shows the 12 largest of 17 series.")).toBeVisible();
  expect(await accessibilityViolations(page)).toEqual([]);
  await table(page, "Series").getByRole("link", { name: "catalog" }).click();
  await expect(editor(page)).toHaveText('{ resource.service.name = "catalog" }');

  await page.getByRole("combobox", { name: "Show" }).selectOption("Duration percentiles");
  await table(page, "Series").getByRole("row", { name: "p50" }).getByRole("button", { name: "Open trace" }).click();
  await expect(page.getByRole("treegrid", { name: "Spans" })).toContainText("catalog");
});

test("a click on an exemplar in the chart opens its trace", async ({ page, shop }) => {
  // The only span of its series is at the top of the scale, and in the middle of the time range.
  const middle = Math.floor(Date.now() / 1000) - 7200;
  const id = await sendTrace(shop.otlp, 0xe1, [{ name: "GET /alone" }], middle * 1000 + 500);
  const q = encodeURIComponent('{ name = "GET /alone" } | max_over_time(duration)');
  await shop.settle();
  await page.goto(`${SEARCH}&from=${middle - 30}&to=${middle + 30}&q=${q}`);
  await expect(table(page, "Series")).toContainText("10 ms");
  const plot = page.locator(".u-over");
  const { width, height } = (await plot.boundingBox())!;
  const position = { x: width / 2, y: height * (1 - 1 / 1.08) };
  await plot.hover({ position });
  await expect(page.getByText(/Open trace \w{32} \(10 ms\)$/)).toBeVisible();
  await plot.click({ position });
  await expect(page).toHaveURL(new RegExp(`traces/0*${id.replace(/^0+/, "")}\\?`));
});

test("a region of the heat map is selected with the mouse or the keyboard", async ({ page }) => {
  // A moving time range would clear the selection.
  const now = Math.ceil(Date.now() / 1000);
  await page.goto(`${SEARCH}&from=${now - 3600}&to=${now}`);
  const map = page.getByRole("application", { name: "Duration" });
  await map.waitFor();
  // This field can move the map down when it appears.
  await page.getByRole("combobox", { name: "Environment" }).waitFor();
  const { x, y, width, height } = (await map.boundingBox())!;
  // The top three of sixteen rows, over the whole time range.
  await page.mouse.move(x + 1, y + 1);
  await page.mouse.down();
  await page.mouse.move(x + width - 1, y + (height * 2.5) / 16);
  await page.mouse.up();
  await expect(page.getByText(/^1,106 spans, 268 ms to 2.15 s/)).toBeVisible();
  expect(await accessibilityViolations(page)).toEqual([]);
  await button(page, "What is different?").click();
  const differences = page.getByRole("heading", { name: "What is different?", level: 1 });
  await differences.waitFor();
  const { q, selection, selectionFrom, selectionTo } = params(page);
  expect([q, selection]).toEqual(["{ }", "{ duration > 268ms }"]);
  expect(Number(selectionTo) - Number(selectionFrom)).toBeGreaterThanOrEqual(3600);

  await page.goBack();
  for (const key of ["ArrowDown", "ArrowDown", "Shift+Home", "Shift+ArrowDown", "Enter"]) await map.press(key);
  await differences.waitFor();
  expect(params(page).selection).toBe("{ duration > 268ms && duration <= 1.07s }");

  await page.goBack();
  await map.press("Shift+Home");
  await button(page, "Show traces").click();
  await expect(editor(page)).toHaveText("{ duration > 1.07s }");
  await expect(table(page).getByRole("row")).toHaveCount(3);
});

test("buttons lead to the analyses of errors, slow requests and added latency", async ({ page }) => {
  await page.goto(`${SEARCH}&since=21600`);
  await button(page, "Explain slow requests").click();
  await expect(page).toHaveURL(/\/differences\?/);
  const selection = expect.stringMatching(/^\{ duration > [3-9]\d\dms \}$/);
  expect(params(page)).toEqual({ environment: "*", since: "21600", q: "{ nestedSetParent < 0 }", selection });

  await page.goBack();
  await facet(page, "Status").getByRole("checkbox", { name: "error" }).click();
  await expect(editor(page)).toHaveText("{ status = error }");
  await facet(page, "Service").getByRole("checkbox", { name: "catalog" }).click();
  await expect(editor(page)).toContainText("catalog");
  await page.getByRole("link", { name: "Explain errors" }).click();
  await expect(page).toHaveURL(/\/differences\?/);
  const catalog = 'resource.service.name = "catalog"';
  expect(params(page)).toEqual({
    environment: "*",
    since: "21600",
    q: `{ ${catalog} }`,
    selection: "{ status = error }",
  });

  await page.goBack();
  await page.getByRole("main").getByRole("link", { name: "Why is it slower?" }).click();
  await expect(page).toHaveURL(/\/slower\?/);
  expect(params(page)).toEqual({ environment: "*", since: "21600", q: `{ status = error && ${catalog} }` });
});

test("the editor completes inside names, and sends other text to the search for values", async ({ page }) => {
  await page.goto(`${SEARCH}&since=21600`);
  await editor(page).pressSequentially("order");
  await page.getByRole("option", { name: "span.app.order_id" }).click();
  await expect(editor(page)).toHaveText("{ span.app.order_id = }");

  await editor(page).fill("POST /checkout");
  await button(page, /^Search$/).click();
  await expect(editor(page)).toContainText("span:name =~");
  await expect(table(page).getByRole("row").nth(1)).toContainText("POST /checkout");

  await editor(page).fill("ada@example.com");
  await editor(page).press("Enter");
  await expect(page).toHaveURL(/\/find\?/);
  expect(params(page)).toEqual({ environment: "*", since: "21600", value: "ada@example.com" });
});

test("by(), histograms, compare() and arithmetic are drawn, and partial results say so", async ({ page }) => {
  await open(page, "{ status = error } | by(resource.service.name) | count() > 0");
  await expect(table(page).getByRole("columnheader").nth(1)).toHaveText("By Service");
  await expect(table(page).getByRole("row").nth(3).getByRole("cell")).toContainText(["GET /", "catalog", "1"]);

  await open(page, "{ } | histogram_over_time(duration) by (status)");
  await expect(page.getByRole("application")).toHaveCount(3);

  await open(page, "{ } | compare({ status = error })");
  await expect(page.getByText("Selection: 357 spans")).toBeVisible();
  await expect(page.getByRole("region", { name: "span.http.response.status_code" })).toContainText(/500.*21\.8 %/);

  await open(page, "({ } | rate() by (kind)) / ({ } | rate()) with (sample=0.5)");
  await expect(table(page, "Series").getByRole("row")).toHaveCount(6);
  await expect(page.getByRole("status").filter({ hasText: "requested sampling" })).toBeVisible();
});

test("a time range that is too long for the charts still has traces and filters", async ({ page }) => {
  await page.goto(SEARCH);
  await button(page, "Custom range").click();
  await button(page, "3 days").click();
  await expect(button(page, "Last 3 days")).toBeFocused();
  await expect(page.getByText("cover at most 24 hours")).toBeVisible();
  await facet(page, "Status").getByRole("checkbox", { name: "error", exact: true }).click();
  await expect(table(page).getByRole("row").nth(1)).toContainText("catalog");
  expect(await accessibilityViolations(page)).toEqual([]);

  await button(page, "Narrow to the last 24 hours").click();
  await expect(facet(page, "Status").getByRole("checkbox", { name: "error 357" })).toBeChecked();
  await expect(page.getByRole("img", { name: "Spans per second" }).locator("canvas")).toBeVisible();
  expect(params(page).since).toBe("86400");
});

test("a long name keeps its end in the trace list and in the filters", async ({ page, start }) => {
  const takt = await start();
  await sendTrace(takt.otlp, 1, [{ name: `POST ${"/a-long-path".repeat(12)}/CurrencyService/Convert` }]);
  await page.goto(`${takt.console}traces`);
  const end = "/CurrencyService/Convert";
  await expect(table(page).getByText(end, { exact: true })).toBeInViewport({ ratio: 0.99 });
  await expect(table(page).getByRole("link", { name: `/a-long-path${end}` })).toBeVisible();
  // The filter is too narrow even for the end. Only an ellipsis hides whole letters.
  await expect(facet(page, "Span name").getByText(end, { exact: true }).locator("..")).toHaveCSS(
    "text-overflow",
    "ellipsis",
  );
  expect(await accessibilityViolations(page)).toEqual([]);
});

test.describe("in India", () => {
  test.use({ timezoneId: "Asia/Kolkata", permissions: ["clipboard-read", "clipboard-write"] });

  test("a past day is picked in local time, and a link pins the time", async ({ page, shop }) => {
    const day = new Date(Date.now() - 10 * 86_400_000).toISOString().slice(0, 10);
    await sendTrace(shop.otlp, 0x01d, [{ name: "GET /old" }], Date.parse(`${day}T06:00:00Z`));
    await page.goto(SEARCH);
    await button(page, "Copy link").click();
    await expect(page.getByText("Link copied")).toBeAttached();
    const link = new URL(await page.evaluate(() => navigator.clipboard.readText())).searchParams;
    expect(Number(link.get("to")) - Number(link.get("from"))).toBe(3600);

    await button(page, "Custom range").click();
    await expect(page.getByText("Traces are kept for 14 days")).toBeVisible();
    await button(page, "Local time").click();
    await page.getByLabel("From").fill(`${day}T11:00`);
    await page.getByLabel("To", { exact: true }).fill(`${day}T10:00`);
    await expect(page.getByRole("alert")).toHaveText("The end must be after the start.");
    expect(await accessibilityViolations(page)).toEqual([]);
    await page.getByLabel("To", { exact: true }).fill(`${day}T12:00`);
    await button(page, "Apply range").click();
    await expect(table(page).getByRole("row", { name: "GET /old" })).toContainText("11:30:00");
    await button(page, "Later").click();
    await expect(button(page, "12:00:00 to 13:00:00 local time")).toBeVisible();
  });
});
