import { accessibilityViolations } from "./accessibility";
import { expect, test } from "./server";
import { sendSlowdown } from "./slowdown";

test("a slowdown is attributed to its services, and a quiet period is unchanged", async ({ page, start }) => {
  const takt = await start();
  // The time ranges must not move while the test runs.
  const now = Date.now();
  await page.clock.setFixedTime(now);
  await sendSlowdown(takt.otlp, undefined, now);
  await page.goto(`${takt.console}traces`);
  await page.getByRole("navigation").getByRole("link", { name: "Why is it slower?" }).click();
  await expect(page.getByText("The baseline has no traces")).toBeVisible();

  await page.getByRole("button", { name: "15 min" }).click();
  await expect(page.getByRole("heading", { name: "The likely cause is pricing" })).toBeVisible();
  await expect(page.getByText("Also slower: cart.")).toBeVisible();
  const pricing = page.getByRole("region", { name: "Cause 1: pricing" });
  await expect(pricing.getByRole("row", { name: /GetPrices/ })).toContainText(/2\d\.\d ms → 2\d\d ms per call/);
  const cart = page.getByRole("region", { name: "Cause 2: cart" });
  await expect(cart.getByRole("row", { name: /SELECT items/ })).toContainText("calls per request");
  expect(await accessibilityViolations(page)).toEqual([]);

  await pricing.getByRole("link", { name: "Compare with a baseline trace" }).click();
  const differences = page.getByRole("region", { name: "Differences" });
  await expect(differences.getByRole("row", { name: /GetPrices/ })).toContainText(/\+\d{3} ms/);
  await page.goBack();

  await page.getByRole("button", { name: "Other traces" }).click();
  await expect(page.getByRole("heading", { name: "Nothing has changed" })).toBeVisible();
  expect(await accessibilityViolations(page)).toEqual([]);

  const end = Math.floor(now / 1000) - 1000;
  await page.goto(`${takt.console}slower?from=${end - 600}&to=${end}`);
  await expect(page.getByRole("heading", { name: "Nothing has changed" })).toBeVisible();

  for (const q of ["{ } with (most_recent=true)", "{ kind = server } | count() > 1 | order by duration desc"]) {
    await page.goto(`${takt.console}slower?q=${encodeURIComponent(q)}`);
    await expect(page.getByRole("img", { name: "Mean duration of requests" }).locator("canvas")).toBeVisible();
  }

  await page.getByRole("textbox", { name: "TraceQL query" }).fill("{ span.a = ");
  await page.getByRole("button", { name: "Search" }).click();
  await expect(page.getByRole("alert")).toContainText("parse error at line 1, col 11");
});
