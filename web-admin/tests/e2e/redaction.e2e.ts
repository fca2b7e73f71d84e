import { accessibilityViolations } from "./accessibility";
import { createToken, settleSettings, signIn, WITH_AUTHENTICATION } from "./platformTeam";
import { seed } from "./seed";
import { expect, test } from "./server";
import { sendTrace } from "./spans";

const TENANT = "alder-bank";
const PAGE = `tenants/${TENANT}/attribute-rules`;

test("a rule is previewed, and a redaction removes a value from stored spans", async ({ page, start }) => {
  const takt = await start(`${WITH_AUTHENTICATION}\ncompaction: { cycle: 100ms }`);
  await seed(takt.url, takt.token, 30);
  const token = await createToken(takt, "privacy", ["admin", "control:read", "traces:read", "traces:write"], "*");
  await settleSettings(takt);
  const attributes = { "url.query": "to=ada%40example.com&plan=gold", "user.name": "Ada (Byron)" };
  const id = await sendTrace(takt.otlp, 1, [{ name: "GET /invite", attributes }], undefined, TENANT, token);
  await takt.settle("spans", token);
  const storedTrace = async () => {
    const headers = { authorization: `Bearer ${token}`, "x-scope-orgid": TENANT };
    return (await fetch(`${takt.url}/api/v2/traces/${id}`, { headers })).text();
  };
  const dialog = page.getByRole("dialog");
  const preview = dialog.getByRole("region", { name: "Preview" });
  const jobs = page.getByRole("table", { name: "Redactions" });

  await test.step("the admin token may not see the matches", async () => {
    await signIn(page, takt, PAGE);
    await page.getByRole("switch", { name: "E-mail addresses" }).click();
    await preview.getByRole("button").click();
    await expect(preview.getByRole("alert")).toContainText("cannot read traces");
    await dialog.getByRole("button", { name: "Cancel" }).click();
    await page.getByRole("button", { name: "Sign out" }).click();
  });

  await signIn(page, takt, PAGE, token);
  await page.getByRole("switch", { name: "E-mail addresses" }).click();
  await preview.getByRole("button").click();
  await expect(preview).toContainText("1 value would change");
  await expect(preview).toContainText("to=[email]&plan=gold");
  expect(await accessibilityViolations(page)).toEqual([]);
  await dialog.getByLabel("Exempted keys").fill("url.*");
  await expect(preview).not.toContainText("[email]");
  await dialog.getByLabel("Exempted keys").fill("");
  await dialog.getByRole("button", { name: "Turn on masking" }).click();
  await expect(dialog).toBeHidden();

  await page.getByRole("button", { name: "Redact stored spans" }).click();
  await dialog.getByRole("button", { name: "Count traces" }).click();
  await expect(jobs).toContainText("Result: 1 trace");
  expect(await storedTrace()).toContain("ada%40example.com");

  await page.getByRole("button", { name: "Redact stored spans" }).click();
  await dialog.getByLabel("Apply").selectOption({ label: "A mask for one value" });
  await dialog.getByRole("textbox", { name: "Value" }).fill("Ada (Byron)");
  await preview.getByRole("button").click();
  await expect(preview).toContainText("user.name");
  await dialog.getByLabel("Mode").selectOption("redact");
  await expect(dialog).toContainText("This cannot be undone");
  expect(await accessibilityViolations(page)).toEqual([]);
  await dialog.getByRole("button", { name: "Redact spans" }).click();

  await expect(jobs.getByRole("row", { name: /Apply attribute rules/ })).toContainText("Result: 1 trace");
  expect(await accessibilityViolations(page)).toEqual([]);
  const text = await storedTrace();
  expect(text).toContain("[masked]");
  expect(text).not.toContain("Byron");
});
