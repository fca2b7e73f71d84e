import { createClient } from "@connectrpc/connect";
import type { CDPSession, Locator, Page, Request } from "@playwright/test";
import { TenantService } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { UsageService } from "takt-admin/gen/takt/control/v1/usage_pb";
import { forEachConcurrently } from "../../src/api/concurrency";
import { adminTransport } from "./admin";
import { expect, test } from "./server";
import { sendImport, sendTrace } from "./spans";

// What pages may cost, measured and printed as the rows of the table in README.md. Only a quiet machine says what they do cost:
// `make budgets`, with the pages of the program that `TAKT` names, which should be a release.

type Measurement = { what: string; is: number; budget: number; unit: "kB" | "ms" | "ms a frame" };
const table: Measurement[] = [];

test.afterAll(() => {
  for (const { what, is, budget, unit } of table)
    console.log(`| ${what} | ${Number(is.toPrecision(3))} ${unit} | ${budget} ${unit} |`);
});

function checkBudget(measured: Measurement) {
  table.push(measured);
  // All of them are measured, whichever is over.
  expect.soft(measured.is, measured.what).toBeLessThanOrEqual(measured.budget);
}

/** How long the main thread of the page has worked, in milliseconds. */
async function mainThreadTime(browser: CDPSession): Promise<number> {
  const { metrics } = await browser.send("Performance.getMetrics");
  return 1000 * (metrics.find(({ name }) => name === "TaskDuration")?.value ?? Number.NaN);
}

async function watch(page: Page) {
  const browser = await page.context().newCDPSession(page);
  await browser.send("Performance.enable", { timeDomain: "threadTicks" });
  await browser.send("Network.enable");
  let bytes = 0;
  browser.on("Network.loadingFinished", ({ encodedDataLength }) => {
    bytes += encodedDataLength;
  });
  return { browser, loaded: () => bytes / 1000 };
}

/** Returns the size in kB of a page's scripts, styles and fonts, with their headers. API responses do not count. */
async function downloadSize(page: Page, url: string, content: Locator): Promise<number> {
  const requests: Request[] = [];
  page.on("request", (request) => request.url().includes("/console/") && requests.push(request));
  await page.goto(url);
  await content.waitFor();
  await page.getByText(/^Revision/).waitFor();
  await page.evaluate(() => document.fonts.ready);
  const sizes = await Promise.all(requests.map((request) => request.sizes()));
  return sizes.reduce((sum, size) => sum + size.responseHeadersSize + size.responseBodySize, 0) / 1000;
}

/** What a frame costs while `scroller` moves by `step` pixels in each. */
async function measureScrollFrame(page: Page, browser: CDPSession, scroller: string, step: number): Promise<number> {
  const FRAMES = 300;
  const before = await mainThreadTime(browser);
  await page.locator(scroller).evaluate(
    async (element, { step, frames }) => {
      let within: Element | null = element;
      while (within && within.scrollHeight <= within.clientHeight + 1) within = within.parentElement;
      for (let frame = 0; frame < frames; frame++) {
        within?.scrollBy(0, step);
        await new Promise(requestAnimationFrame);
      }
    },
    { step, frames: FRAMES },
  );
  return ((await mainThreadTime(browser)) - before) / FRAMES;
}

/**
 * When a page has drawn something, in Unix milliseconds. Playwright would look for it with pauses of up to half a second, and by
 * role at the cost of the page's main thread.
 */
const timeUntilDrawn = (page: Page, selector: string, text = "") =>
  page.evaluate(
    async ({ selector, text }) => {
      await new Promise<void>((found) => {
        const look = () => {
          if (!document.querySelector(selector)?.textContent.includes(text)) return;
          changes.disconnect();
          found();
        };
        const changes = new MutationObserver(look);
        changes.observe(document, { subtree: true, childList: true, attributes: true, characterData: true });
        look();
      });
      await new Promise((painted) => requestAnimationFrame(() => setTimeout(painted)));
      return Date.now();
    },
    { selector, text },
  );

// Sizes are the same on any machine, so `make test-all` checks them too.
const QUIET = { tag: "@quiet" };
const ALL_TENANTS = '[role=table][aria-rowcount="10001"]';

test("pages are small", async ({ browser, page, start }) => {
  const takt = await start();
  const tenants = await downloadSize(page, `${takt.console}tenants`, page.getByText("No tenants yet."));
  checkBudget({ what: "download size of the tenant list page", is: tenants, budget: 250, unit: "kB" });
  await sendTrace(takt.otlp, 1, [{ name: "GET /" }]);
  // Somebody else's, who has none of it yet.
  const other = await browser.newPage();
  const search = await downloadSize(other, `${takt.console}traces`, other.getByRole("table", { name: "Traces" }));
  checkBudget({ what: "download size of the search page", is: search, budget: 420, unit: "kB" });
});

test(
  "ten thousand tenants come from a server within a second, and so does a change",
  QUIET,
  async ({ page, start }) => {
    test.setTimeout(600_000);
    const takt = await start();
    const tenants = createClient(TenantService, adminTransport(takt.url, takt.token));
    await forEachConcurrently(Array.from({ length: 10_000 }), 64, async (_, n) => {
      await tenants.createTenant({
        tenant: `shop-${n}`,
        displayName: `Shop ${n}`,
        labels: { team: `team-${n % 9}`, env: "production" },
      });
    });
    const usage = createClient(UsageService, adminTransport(takt.url, takt.token));
    const used = {
      dimension: "received_bytes",
      quantity: 1_234_567_890n,
      usedAt: BigInt(Date.now()) * 1_000_000n,
      to: 1n,
    };
    for (let from = 0; from < 10_000; from += 250) {
      const ranges = Array.from({ length: 250 }, (_, n) => ({ ...used, tenant: `shop-${from + n}` }));
      await usage.postUsage({ source: "budgets", epoch: 1n, ranges });
    }
    const { browser } = await watch(page);
    const opened = Date.now();
    await page.goto(`${takt.console}tenants`);
    const list = (await timeUntilDrawn(page, ALL_TENANTS)) - opened;
    checkBudget({
      what: "rendering a list of 10,000 tenants",
      is: await mainThreadTime(browser),
      budget: 500,
      unit: "ms",
    });
    checkBudget({ what: "loading that list from a server, wall clock", is: list, budget: 1000, unit: "ms" });
    await timeUntilDrawn(page, "nav", "Revision");
    // The call that another window makes, from the moment it is sent.
    const changed = Date.now();
    await tenants.suspendTenant({ tenant: "shop-0", reason: "over its budget" });
    const seen = (await timeUntilDrawn(page, ALL_TENANTS, "over its budget")) - changed;
    checkBudget({ what: "showing a change in another window, wall clock", is: seen, budget: 1000, unit: "ms" });
    const frame = await measureScrollFrame(page, browser, "[role=table]", 10 * 32);
    checkBudget({ what: "scrolling 10,000 tenants, ten rows per frame", is: frame, budget: 16, unit: "ms a frame" });
    const before = await mainThreadTime(browser);
    const letters = "shop 10 team=team-1";
    await page.getByRole("searchbox").pressSequentially(letters);
    await timeUntilDrawn(page, "[role=table]:not([aria-rowcount='10001'])");
    const letter = ((await mainThreadTime(browser)) - before) / letters.length;
    checkBudget({ what: "filtering 10,000 tenants, per keystroke", is: letter, budget: 50, unit: "ms" });
  },
);

test("a hundred thousand spans are a short tree", QUIET, async ({ page, start }) => {
  const takt = await start(`control: { auth: { anonymous: admin } }
overrides: { defaults: { global: { max_bytes_per_trace: 0 } } }`);
  const id = 0xb16;
  await sendImport(takt.otlp, id, 100_000);
  const { browser, loaded } = await watch(page);
  await page.goto(`${takt.console}traces`);
  const row = page.getByRole("table", { name: "Traces" }).getByRole("row").nth(1);
  await row.waitFor();
  const [work, bytes, clock] = [await mainThreadTime(browser), loaded(), Date.now()];
  await row.click();
  const tree = page.getByRole("treegrid", { name: "Spans" });
  const stands = await timeUntilDrawn(page, "[role=treegrid]", "× 99,979");
  checkBudget({ what: "opening a trace of 100,000 spans, wall clock", is: stands - clock, budget: 1000, unit: "ms" });
  checkBudget({ what: "download size of that trace", is: loaded() - bytes, budget: 3000, unit: "kB" });
  checkBudget({ what: "rendering that trace", is: (await mainThreadTime(browser)) - work, budget: 400, unit: "ms" });
  await page.getByRole("button", { name: "Show all spans" }).click();
  await expect(tree).toHaveAttribute("aria-rowcount", "100000");
  const frame = await measureScrollFrame(page, browser, "#span-0", 5 * 24);
  checkBudget({ what: "scrolling 100,000 spans, five rows per frame", is: frame, budget: 12, unit: "ms a frame" });
});
