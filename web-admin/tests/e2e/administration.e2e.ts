import { createClient } from "@connectrpc/connect";
import { TenantService } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { formatDateTime } from "../../src/format/time";
import { adminTransport } from "./admin";
import { expect, test } from "./server";

const OPEN = "multitenancy: { enabled: true }\ncontrol: { auth: { anonymous: admin } }";

test("a mistyped label or a repeated price name is an error at its field", async ({ page, start }) => {
  const takt = await start(OPEN);
  const tenants = createClient(TenantService, adminTransport(takt.url, takt.token));
  await tenants.createTenant({ tenant: "shop", labels: { team: "core" } });
  const dialog = page.getByRole("dialog");

  await page.goto(`${takt.console}tenants/shop`);
  await page.getByRole("button", { name: "Edit", exact: true }).click();
  await dialog.getByLabel("Labels").fill("unit: retail");
  await expect(dialog.getByRole("alert")).toContainText("Write “unit: retail” as name=value.");
  await expect(dialog).toContainText("Complete the form");
  await expect(dialog.getByRole("button", { name: "Save" })).toBeDisabled();

  await page.goto(`${takt.console}rate-cards`);
  await page.getByRole("button", { name: "Create rate card" }).click();
  await dialog.getByLabel("Price name").fill("ingest");
  await dialog.getByRole("button", { name: "Add a price" }).click();
  await dialog.getByLabel("Price name").last().fill("ingest");
  await expect(dialog.getByRole("alert")).toHaveText("Another price is already called “ingest”.");
});

test("the purge of a deleted tenant has a date, and no button that fails", async ({ page, start }) => {
  const takt = await start(OPEN);
  const tenants = createClient(TenantService, adminTransport(takt.url, takt.token));
  await tenants.createTenant({ tenant: "shop" });
  const { tenant } = await tenants.deleteTenant({ tenant: "shop", gracePeriodNs: 7n * 86_400n * 10n ** 9n });

  await page.goto(`${takt.console}jobs`);
  const job = page.getByRole("row", { name: /^Delete all of the tenant's data/ });
  await expect(job).toContainText(`until ${formatDateTime(tenant?.purge?.startsAt ?? 0n)}`);
  await expect(job.getByRole("button")).toHaveCount(0);
  await job.getByRole("link", { name: /^Restore/ }).click();
  await expect(page.getByRole("button", { name: "Restore tenant" })).toBeVisible();
});
