import type { Locator, Page } from "@playwright/test";
import { faults } from "./faults";
import { seed } from "./seed";
import { expect, test } from "./server";

const MULTITENANT = "multitenancy: { enabled: true }\ncontrol: { auth: { anonymous: admin } }";

/** Tab by tab to what has this name, as somebody without a mouse goes there, and onto it. */
async function press(page: Page, name: string, within: Page | Locator = page) {
  const wanted = within.getByRole("button", { name, exact: true });
  await expect(wanted).toBeEnabled();
  const there = wanted.and(page.locator(":focus"));
  for (let steps = 0; steps < 40 && !(await there.count()); steps++) await page.keyboard.press("Tab");
  await expect(wanted).toBeFocused();
  await page.keyboard.press("Enter");
}

test("a clerk asks why a bill is higher, corrects one and closes a month of 300 tenants, all from the keyboard", async ({
  page,
  start,
}) => {
  test.setTimeout(600_000);
  const takt = await start(MULTITENANT);
  await seed(takt.url, takt.token, 300);
  const { keyboard } = page;
  const invoices = page.getByRole("table", { name: "Invoices" });
  const all = (count: number) => expect(invoices).toHaveAttribute("aria-rowcount", String(count + 1));
  await page.goto(takt.console);
  await page.getByRole("heading", { level: 1 }).waitFor();
  await keyboard.press("g");
  await keyboard.press("i");
  await all(300);
  expect(await faults(page)).toEqual([]);

  await test.step("a draft is left out and taken in again, without being opened", async () => {
    await invoices.getByRole("checkbox").first().click();
    await expect(page.getByRole("button", { name: "Finalise 299 invoices" })).toBeVisible();
    await invoices.getByRole("link").first().press("x");
    await expect(page.getByRole("button", { name: "Finalise 300 invoices" })).toBeVisible();
  });

  await test.step("why is this bill higher?", async () => {
    await keyboard.press("/");
    await keyboard.type("varga health");
    await all(1);
    await keyboard.press("Tab");
    await keyboard.press("Enter");
    await expect(page.getByRole("heading", { name: /^EUR [\d,.]+ more than in / })).toBeVisible();
    await expect(page.getByRole("term").filter({ hasText: "Ingest" })).toBeVisible();
    await expect(page.getByRole("definition").filter({ hasText: /^search, discovery \+/ })).toBeVisible();
    expect(await faults(page)).toEqual([]);
  });

  await test.step("an invoice that is final is taken back and drafted anew", async () => {
    await keyboard.press("g");
    await keyboard.press("i");
    await all(300);
    await press(page, "To be paid");
    // Two of them are over nothing, and paid with that.
    await all(36);
    await keyboard.press("/");
    await keyboard.type("delta retail");
    await all(1);
    await keyboard.press("Tab");
    await keyboard.press("Enter");
    await press(page, "Take back");
    await keyboard.type("it was for somebody else");
    // Nothing is made that was not shown.
    await expect(page.getByRole("dialog").getByRole("button", { name: "Take back" })).toBeEnabled();
    await keyboard.press("Enter");
    await press(page, "Draft anew");
    await press(page, "Draft anew", page.getByRole("dialog"));
    await expect(page.getByRole("button", { name: "Finalise invoice" })).toBeVisible();
  });

  await test.step("the month is closed", async () => {
    await keyboard.press("g");
    await keyboard.press("i");
    await all(301);
    await press(page, "Finalise 301 invoices");
    await press(page, "Finalise 301 invoices", page.getByRole("dialog"));
    await expect(page.getByText("301 of 301 are final.")).toBeVisible({ timeout: 120_000 });
    await press(page, "Close");
    await expect(page.getByText("No drafts.")).toBeVisible();
  });
});
