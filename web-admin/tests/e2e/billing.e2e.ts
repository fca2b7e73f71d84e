import { readFileSync } from "node:fs";
import { createClient } from "@connectrpc/connect";
import type { Locator, Page } from "@playwright/test";
import { AccessPolicyService, TokenService } from "takt-admin/gen/takt/admin/v1/access_pb";
import { BillingService } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { accessibilityViolations } from "./accessibility";
import { adminTransport } from "./admin";
import { seed } from "./seed";
import { expect, type Takt, test } from "./server";

/** Tab by tab to what has this name, as somebody without a mouse goes there, and onto it. */
async function press(page: Page, name: string, within: Page | Locator = page) {
  const wanted = within.getByRole("button", { name, exact: true });
  await expect(wanted).toBeEnabled();
  const there = wanted.and(page.locator(":focus"));
  for (let steps = 0; steps < 40 && !(await there.count()); steps++) await page.keyboard.press("Tab");
  await expect(wanted).toBeFocused();
  await page.keyboard.press("Enter");
}

/** Explains a higher bill, corrects an invoice and closes the month. `unpaid` counts older invoices. */
async function closeMonth(page: Page, takt: Takt, { tenants, unpaid }: { tenants: number; unpaid: number }) {
  await seed(takt.url, takt.token, tenants);
  const admin = adminTransport(takt.url, takt.token);
  const spec = { scopes: ["billing:admin"], realms: [{ tenant: "*" }] };
  await createClient(AccessPolicyService, admin).createAccessPolicy({ name: "clerks", spec });
  const { secret } = await createClient(TokenService, admin).createToken({ name: "ada", policy: "clerks" });
  const dialog = page.getByRole("dialog");
  const { keyboard } = page;
  const invoices = page.getByRole("table", { name: "Invoices" });
  const all = (count: number) => expect(invoices).toHaveAttribute("aria-rowcount", String(count + 1));
  await page.goto(`${takt.console}tenants/alder-bank`);
  await page.getByLabel("Token", { exact: true }).fill(secret);
  await keyboard.press("Enter");
  await expect(page.getByRole("button", { name: "Suspend" })).toBeDisabled();
  await expect(page.getByText("Could not load the limits")).toBeVisible();
  await keyboard.press("g");
  await keyboard.press("i");
  await all(tenants);
  expect(await accessibilityViolations(page)).toEqual([]);

  await test.step("a draft is left out until it is taken in again", async () => {
    await invoices.getByRole("checkbox").first().click();
    await expect(page.getByRole("button", { name: `Finalise ${tenants - 1} invoices` })).toBeVisible();
    // Who holds one back wants to look at it.
    await invoices.getByRole("link").first().press("Enter");
    await page.getByRole("main").getByRole("link", { name: "Invoices" }).click();
    await expect(invoices.getByRole("link").first()).toBeFocused();
    await page.getByRole("button", { name: `Finalise ${tenants - 1} invoices` }).press("Enter");
    await expect(dialog).toContainText(/Excluded: \w/);
    await keyboard.press("Escape");
    await invoices.getByRole("link").first().press("x");
    await expect(page.getByRole("button", { name: `Finalise ${tenants} invoices` })).toBeVisible();
  });

  await test.step("what grew most comes first", async () => {
    await invoices.getByRole("button", { name: "Change" }).press("Enter");
    await expect(page).toHaveURL(/order=change/);
    await expect(invoices.getByRole("row").nth(1)).toContainText(/\+[\d,]{3,}\s%/);
  });

  await test.step("why is this bill higher?", async () => {
    await keyboard.press("/");
    await keyboard.type("varga health");
    await all(1);
    await keyboard.press("ArrowDown");
    await keyboard.press("Enter");
    await expect(page.getByRole("heading", { name: /^EUR [\d,.]+ more than in / })).toBeVisible();
    await expect(page.getByRole("term").filter({ hasText: "Ingest" })).toBeVisible();
    await expect(page.getByRole("definition").filter({ hasText: /^search, discovery \+/ })).toBeVisible();
    expect(await accessibilityViolations(page)).toEqual([]);
  });

  await test.step("its tax is corrected, and the page goes on to the new draft", async () => {
    const tax = page.getByRole("row", { name: /^Tax [\d.]+ % of EUR [\d,.]+/ });
    const address = page.url();
    await expect(tax).toContainText("19 %");
    await press(page, "Edit terms");
    await dialog.getByLabel("Tax (%)").fill("7,5");
    await expect(dialog.getByRole("alert")).toContainText("with a decimal point");
    await dialog.getByLabel("Tax (%)").fill("7.5");
    await press(page, "Set terms", dialog);
    await expect(page).not.toHaveURL(address);
    await expect(tax).toContainText("7.5 %");
  });

  await test.step("an invoice that is final is taken back and drafted anew", async () => {
    await keyboard.press("g");
    await keyboard.press("i");
    await all(tenants);
    await press(page, "Unpaid");
    await all(unpaid);
    await keyboard.press("/");
    await keyboard.type("delta retail");
    await all(1);
    await keyboard.press("ArrowDown");
    await keyboard.press("Enter");
    await press(page, "Void");
    await keyboard.type("it was for somebody else");
    // Nothing is made that was not shown.
    await expect(dialog.getByRole("button", { name: "Void invoice" })).toBeEnabled();
    await keyboard.press("Enter");
    await press(page, "Create new draft");
    await press(page, "Create new draft", dialog);
    await expect(page.getByRole("button", { name: "Finalise invoice" })).toBeVisible();
  });

  await test.step("the month is closed", async () => {
    await keyboard.press("g");
    await keyboard.press("i");
    await all(tenants + 1);
    await press(page, `Finalise ${tenants + 1} invoices`);
    await expect(dialog).toContainText(`repeated for ${tenants} more`);
    await press(page, `Finalise ${tenants + 1} invoices`, dialog);
    await expect(page.getByText(`${tenants + 1} of ${tenants + 1} finalised.`)).toBeVisible();
    await press(page, "Close");
    await expect(page.getByText("No drafts.")).toBeVisible();
  });

  await test.step("an invoice is found by its number, however it stands", async () => {
    const number = String(2 * tenants + 1);
    await page.getByRole("searchbox").fill(number);
    await page.getByRole("link", { name: /^1 under/ }).press("Enter");
    await all(1);
    const [file] = await Promise.all([
      page.waitForEvent("download"),
      page.getByRole("button", { name: "Download CSV" }).click(),
    ]);
    expect(readFileSync(await file.path(), "utf8")).toMatch(new RegExp(`\\b${number}\\b`));
    await page.getByRole("searchbox").fill("");
  });

  await test.step("a payment is booked, and a credit granted", async () => {
    await page.getByRole("button", { name: "Unpaid" }).press("Enter");
    await invoices.getByRole("link").first().press("Enter");
    await press(page, "Record payment");
    await keyboard.type("transfer of today");
    await press(page, "Record payment", dialog);
    await page.getByRole("link", { name: "Open the account" }).press("Enter");
    await press(page, "Grant credit");
    await keyboard.type("2.50");
    await keyboard.press("Tab");
    await keyboard.type("a day away");
    await press(page, "Grant credit", dialog);
    await expect(page.getByRole("row", { name: /^a day away .* 2\.50/ })).toBeVisible();
    await expect(dialog).toBeHidden();
  });

  await page.getByRole("link", { name: "Licences" }).press("Enter");
  await expect(page.getByRole("button", { name: "Add licence" })).toBeEnabled();
}

test("a clerk closes a month from the keyboard", async ({ page, start }) => {
  await closeMonth(page, await start("multitenancy: { enabled: true }"), { tenants: 25, unpaid: 3 });
});

test.describe(() => {
  test.describe.configure({ timeout: 600_000 });

  test("a clerk closes a month of 300 tenants from the keyboard", { tag: "@large" }, async ({ page, start }) => {
    await closeMonth(page, await start("multitenancy: { enabled: true }"), { tenants: 300, unpaid: 36 });
  });
});

test("a printed invoice and the CSV have the details from the rate card and the terms", async ({ page, start }) => {
  const takt = await start();
  const [, , month = ""] = await seed(takt.url, takt.token, 4);
  const dialog = page.getByRole("dialog");

  await page.goto(`${takt.console}accounts/alder-bank`);
  await expect(page.getByRole("region", { name: "Usage" })).toContainText("can be up to an hour behind");
  await page.getByRole("button", { name: "Set terms" }).click();
  await dialog.getByLabel("From").selectOption(month);
  await dialog.getByLabel("Cost centre").fill("4711");
  await dialog.getByLabel("Days until an invoice is due").fill("0");
  await dialog.getByRole("button", { name: "Set terms" }).click();
  await expect(dialog).toBeHidden();

  // New terms discard the draft, and the server drafts it again in the background.
  const billing = createClient(BillingService, adminTransport(takt.url, takt.token));
  const costCentres = async () => {
    const { invoices } = await billing.listInvoices({ tenant: "alder-bank", period: month });
    return invoices.map((invoice) => invoice.costCentre);
  };
  await expect.poll(costCentres).toEqual(["4711"]);

  await page.goto(`${takt.console}invoices?q=alder`);
  await page.getByRole("row", { name: /Alder Bank/ }).click();
  await page.getByRole("button", { name: "Finalise invoice" }).click();
  await dialog.getByRole("button", { name: "Finalise invoice" }).click();
  await page.getByRole("button", { name: "Record payment" }).waitFor();
  await page.emulateMedia({ media: "print" });
  const invoice = page.getByRole("article", { name: "Invoice" });
  await expect(invoice.getByRole("heading")).toHaveText(/^Invoice No\. \d+$/);
  await expect(invoice.locator("tfoot tr")).toHaveText([/^Total without tax/, /^Tax19 %/, /^TotalEUR/]);
  await expect(invoice.getByRole("definition")).toHaveText([
    /^Platform team\sHarbour Street 1/,
    /^Alder Bank\sMarket Square 1/,
    "4711",
    /^\d\d \w{3} \d{4}$/,
    /^\d\d \w{3} \d{4}$/,
  ]);
  await page.emulateMedia({ media: "screen" });

  await page.goto(`${takt.console}invoices?tab=due&q=alder&month=${month}`);
  const download = page.waitForEvent("download");
  await page.getByRole("button", { name: "Download CSV" }).click();
  const lines = readFileSync(await (await download).path(), "utf8").split("\r\n");
  const [names = [], cells = []] = lines.map((line) => line.split(","));
  const row = Object.fromEntries(names.map((name, at) => [name, cells[at]]));
  expect(row).toMatchObject({ "cost centre": "4711", due: row.final });
  expect(Number(row.tax)).toBeCloseTo(Number(row.net) * 0.19, 1);
  expect(Number(row.net) + Number(row.tax)).toBeCloseTo(Number(row.total), 2);
});
