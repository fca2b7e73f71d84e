import type { Page } from "@playwright/test";
import { accessibilityViolations } from "./accessibility";
import { failedCheckout, largeCompany, sendRepeatedly, stockRequest, successfulCheckout } from "./applications";
import { expect, test } from "./server";
import { sendFailedPayments, sendTrace, sendTraces, type TestSpan } from "./spans";

const mapNodes = (page: Page) => page.getByRole("list", { name: "Services, databases and queues" }).getByRole("button");

test("the shop's unhealthy service and its callers are found without TraceQL", async ({ page, start }) => {
  const takt = await start();
  await sendRepeatedly(takt.otlp, 1, successfulCheckout());
  await sendFailedPayments(takt.otlp);
  await page.goto(takt.console);
  const first = page.getByRole("table", { name: "Services" }).getByRole("row").nth(1);

  await test.step("which service is unhealthy: the first row of the first page", async () => {
    await expect(first).toContainText(/^payment\s*Failing/);
    await expect(page.getByRole("row", { name: /^orders \(calls to payment fail/ })).toBeVisible();
    expect(await accessibilityViolations(page)).toEqual([]);
  });

  await test.step("who calls this service: one click", async () => {
    await first.click();
    await expect(page.getByRole("table", { name: "Callers" }).getByRole("link")).toHaveText(["orders"]);
    await expect(page.getByRole("table", { name: "Operations" }).getByRole("link").first()).toBeVisible();
    expect(await accessibilityViolations(page)).toEqual([]);
  });

  await test.step("the map has databases and queues", async () => {
    await page.getByRole("link", { name: "Show on map" }).click();
    await expect(page.getByRole("button", { name: /^payment/, pressed: true })).toBeVisible();
    await page.getByRole("link", { name: "Show whole map" }).click();
    await expect(page.getByRole("button", { name: /^kafka.* queue$/ }).first()).toBeVisible();
    await page.getByRole("button", { name: "redis database" }).click();
    await expect(page.getByRole("table", { name: "Callers" })).toContainText("cart");
    expect(await accessibilityViolations(page)).toEqual([]);
  });

  await test.step("a service leads to its failed traces", async () => {
    await page.goto(`${takt.console}services/payment?since=900`);
    await page.getByRole("link", { name: "Failed traces" }).click();
    await expect(page).toHaveURL(/since=900/);
    await expect(page.getByRole("table", { name: "Traces" }).getByRole("row").nth(1)).toBeVisible();
  });
});

test("a map of 90 services shows every name in full, and can be zoomed and panned", async ({ page, start }) => {
  const takt = await start();
  await sendRepeatedly(takt.otlp, 1, largeCompany());
  await page.goto(`${takt.console}map`);
  await expect(page.getByText("90 services")).toBeVisible();
  const nodes = mapNodes(page);
  // The map is fitted to the window one frame after it appears.
  await expect(async () => {
    const labels = await nodes.evaluateAll((all) =>
      all.map((node) => {
        const text = document.createRange();
        text.selectNodeContents(node.querySelector("b")!);
        return {
          box: node.getBoundingClientRect().toJSON() as DOMRect,
          text: text.getBoundingClientRect().toJSON() as DOMRect,
        };
      }),
    );
    const { width, height } = page.viewportSize()!;
    for (const { box, text } of labels) {
      expect(text.left >= box.left && text.right <= box.right && text.height >= 12).toBe(true);
      expect(box.right <= width && box.bottom <= height).toBe(true);
      const overlaps = (other: DOMRect) =>
        other.left < box.right && box.left < other.right && other.top < box.bottom && box.top < other.bottom;
      expect(labels.filter((other) => overlaps(other.box))).toHaveLength(1);
    }
  }).toPass();
  await nodes.first().hover();
  expect(await accessibilityViolations(page)).toEqual([]);

  for (let click = 0; click < 3; click++) await page.getByRole("button", { name: "Zoom in" }).click();
  const before = (await nodes.first().boundingBox())!;
  await page.mouse.move(800, 500);
  await page.mouse.down();
  await page.mouse.move(900, 500, { steps: 5 });
  await page.mouse.up();
  expect((await nodes.first().boundingBox())!.x).toBeCloseTo(before.x + 100, -1);
  await page.getByRole("button", { name: "Fit to view" }).click();
  for (const node of [nodes.first(), nodes.last()]) await expect(node).toBeInViewport({ ratio: 0.99 });
});

test("a map of 200 services narrows to one service", async ({ page, start }) => {
  const takt = await start();
  const spans = Array.from({ length: 200 }, (_, at): TestSpan => {
    const span = { name: "call", service: `payments-team/s-${at}`, failed: at === 17 };
    return at === 0 ? span : { ...span, parent: Math.floor((at - 1) / 4) };
  });
  await sendRepeatedly(takt.otlp, 1, spans);
  await page.goto(`${takt.console}map`);
  const nodes = mapNodes(page);
  await expect(nodes).toHaveCount(200);

  await page.getByRole("button", { name: "Unhealthy" }).click();
  await expect(nodes).toHaveText([/s-17 failing/]);
  await nodes.press("Enter");
  await expect(nodes).toHaveCount(6);
  await page.getByRole("button", { name: "All upstream and downstream" }).click();
  await expect(nodes).toHaveCount(7);
  await page.getByRole("link", { name: "Open service" }).click();
  await expect(page.getByRole("table", { name: "Callers" }).getByRole("link")).toHaveText(["payments-team/s-4"]);
});

test("a service's page says what its numbers measure", async ({ page, start }) => {
  const takt = await start();
  const internal = { kind: 1, parent: 0 };
  await sendTrace(takt.otlp, 1, [
    { name: "import", service: "batch", kind: 1 },
    { name: "parse", service: "batch", ...internal },
    // Its parent is missing, so it is not a call from another service.
    { name: "render", service: "library", kind: 1, parent: 99 },
    { name: "GET /", service: "web", parent: 0 },
  ]);
  for (const service of ["batch", "web", "library"]) {
    await page.goto(`${takt.console}services/${service}`);
    await expect(page.getByRole("table", { name: "Operations" })).toBeVisible();
    await expect(page.getByText("count every span as a request")).toHaveCount(service === "library" ? 1 : 0);
  }
  expect(await accessibilityViolations(page)).toEqual([]);
  await page.getByText("includes the network").getByRole("link", { name: "Why is it slower?" }).click();
  await expect(page.getByRole("heading", { name: "Why is it slower?" })).toBeVisible();
});

test("a stopped service gets the blame, and not its caller", async ({ page, start }) => {
  const takt = await start();
  await sendTrace(takt.otlp, 1, stockRequest(false), Date.now() - 600_000);
  await sendRepeatedly(takt.otlp, 10, stockRequest(true));
  await page.goto(takt.console);
  await expect(page.getByRole("list", { name: "Failures" })).toHaveText(
    "stock is unreachable: it does not answer calls. app fails because of stock.",
  );
  await expect(page.getByRole("table", { name: "Services" }).getByRole("row").nth(1)).toContainText(
    /^stock\s*Unreachable/,
  );
  expect(await accessibilityViolations(page)).toEqual([]);
  await page.getByRole("row", { name: /^stock/ }).click();
  await page.getByRole("link", { name: "Failed calls of its callers" }).click();
  await expect(page.getByRole("textbox", { name: "TraceQL query" })).toContainText(/"app".*kind = client.*error/);
  await expect(page.getByRole("row", { name: /app/ })).toHaveCount(6);
});

test("the page of an error group shows its function and its stack trace", async ({ page, start }) => {
  const takt = await start();
  await sendRepeatedly(takt.otlp, 1, failedCheckout());
  await page.goto(`${takt.console}errors`);
  await page.getByRole("link", { name: "KeyError ? at create_invoice (invoices/views.py)" }).click();
  await expect(page.getByRole("main").locator("pre")).toContainText("rate = rates[order.currency]");
});

test("services of the same name in two namespaces have their own rows, pages and traces", async ({ page, start }) => {
  const takt = await start();
  await sendRepeatedly(takt.otlp, 1, failedCheckout());
  await page.goto(takt.console);
  await expect(page.getByRole("row", { name: /^shop\/api \(calls to billing\/api fail/ })).toBeVisible();
  await page.getByRole("row", { name: /^billing\/api/ }).click();
  await expect(page.getByRole("table", { name: "Callers" }).getByRole("link")).toHaveText(["shop/api"]);
  await expect(page.getByRole("table", { name: "Errors that began here" })).toContainText("KeyError");
  await page.getByRole("link", { name: "Failed traces" }).click();
  await expect(page.getByRole("textbox", { name: "TraceQL query" })).toContainText('service.namespace = "billing"');
  await page.getByRole("row", { name: /POST/ }).first().getByRole("link").first().click();
  await expect(page.getByRole("heading", { level: 1 })).toContainText("shop/api POST /checkout");
  await expect(page.getByTitle("Each service's fraction")).toContainText("billing/api");
});

test("Services says when spans have stopped, and charts each row on a small screen", async ({ page, start }) => {
  const takt = await start();
  const stopped = 60_000 * Math.floor(Date.now() / 60_000 - 10);
  const spans = [{ name: "GET /" }];
  await sendTraces(
    takt.otlp,
    Array.from({ length: 200 }, (_, at) => ({ id: at + 1, spans, began: stopped - 1_000 * at })),
  );
  await page.setViewportSize({ width: 1280, height: 720 });
  const notice = page.getByRole("status").filter({ hasText: "No spans since" });
  for (const since of [86_400, 3_600]) {
    await page.goto(`${takt.console}services?since=${since}`);
    await expect(notice).toContainText(`${new Date(stopped).toISOString().slice(11, 16)} UTC`);
  }
  await expect(page.getByRole("row", { name: /^shop/ }).locator("svg:visible")).toHaveCount(2);
  expect(await accessibilityViolations(page)).toEqual([]);

  await sendTrace(takt.otlp, 1_000, spans);
  await page.reload();
  await expect(page.getByRole("table", { name: "Services" })).toBeVisible();
  await expect(notice).toHaveCount(0);
});

test("no page is blank while its data or its code loads", async ({ page, takt }) => {
  const loading = page.getByRole("main").getByText("Loading…");
  // These requests get no response.
  await page.route(/\/api\/|\/takt\.admin\./, () => {});
  for (const path of ["services", "incidents", "traces", "traces/1", "differences", "slower", "tenants", "jobs"]) {
    await page.goto(`${takt.console}${path}`);
    await expect(loading, path).toBeVisible();
  }

  await page.route(/ServiceMap/, () => {});
  await page.goto(`${takt.console}map`, { waitUntil: "commit" });
  await expect(loading).toBeVisible();
});
