import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { fromJson } from "@bufbuild/protobuf";
import { createClient } from "@connectrpc/connect";
import { createGrpcWebTransport } from "@connectrpc/connect-web";
import { AttentionService } from "takt-admin/gen/takt/admin/v1/attention_pb";
import { JobService } from "takt-admin/gen/takt/admin/v1/jobs_pb";
import { PolicyService } from "takt-admin/gen/takt/admin/v1/policies_pb";
import { TenantService } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { PolicySpecSchema } from "takt-admin/gen/takt/control/log/v1/policies_pb";
import { accessibilityViolations } from "./accessibility";
import { createIncidents, createVendorKey } from "./incidents";
import { freePort } from "./ports";
import { seed } from "./seed";
import { expect, type Takt, test } from "./server";

const DAY = 86_400_000;
const OTHER_INSTALLATION = "18f7406b-06a9-8baf-b4c8-11a1d8672c5f";
const NODE = "control: { node: takt-1, zone: zone-a, auth: { anonymous: admin } }";

const api = ({ url }: Takt) => createGrpcWebTransport({ baseUrl: url });

test("an empty Attention page is the good news, and a tenant whose traces are all dropped is not", async ({
  page,
  start,
}) => {
  const takt = await start();
  await page.goto(`${takt.console}attention`);
  await expect(page.getByText("Nothing needs attention.")).toBeVisible();
  expect(await accessibilityViolations(page)).toEqual([]);
  await createClient(TenantService, api(takt)).createTenant({ tenant: "bank" });
  const spec = fromJson(PolicySpecSchema, { name: "none", rule: { drop: { policies: [{ always_sample: {} }] } } });
  await createClient(PolicyService, api(takt)).createPolicy({ tenant: "bank", spec });
  await expect(page.getByText("All traces of bank are dropped")).toBeVisible();
  await page.getByRole("link", { name: "View policies" }).click();
  await page.getByRole("button", { name: "Delete" }).click();
  await page.getByRole("dialog").getByRole("button", { name: "Delete policy" }).click();
  await expect(page.getByText("All traces are kept.")).toBeVisible();
});

test("Attention shows the whole text of a server problem, with commands as code", async ({ page, start }, info) => {
  const blocks = info.outputPath("blocks");
  mkdirSync(blocks, { recursive: true });
  writeFileSync(
    `${blocks}/@owner.json`,
    JSON.stringify({ version: 1, installation: OTHER_INSTALLATION, takeovers: 0 }),
  );
  const takt = await start(`control: { auth: { anonymous: admin } }
storage: { backend: local, local: { path: "${blocks}" } }`);
  // The notice on the first page is refreshed only every 30 seconds.
  const attention = async () => (await createClient(AttentionService, api(takt)).getAttention({})).needs;
  await expect.poll(attention, { intervals: [100] }).not.toEqual([]);
  await page.goto(takt.console);
  await page.getByRole("link", { name: /needs? attention/ }).click();
  const problem = page.getByRole("listitem").filter({ hasText: "The store belongs to another installation" });
  await expect(problem.getByRole("code").filter({ hasText: /^takt / })).toBeVisible();
  await expect(problem).not.toContainText("`");
  for (const width of [1440, 390]) {
    await page.setViewportSize({ width, height: 900 });
    await expect(problem.getByRole("paragraph")).toBeInViewport({ ratio: 1 });
    expect(await accessibilityViolations(page)).toEqual([]);
  }
});

test("partitions are made where none are, and move with their node", async ({ page, start }) => {
  const takt = await start(NODE);
  await page.goto(`${takt.console}ring`);
  await page.getByRole("button", { name: "Create ring" }).click();
  const form = page.getByRole("dialog");
  await form.getByLabel("Partitions").fill("2");
  await form.getByLabel("Delay before new owners accept writes").fill("soon");
  await expect(form.getByRole("button", { name: "Create ring" })).toBeDisabled();
  await form.getByLabel("Delay before new owners accept writes").fill("0s");
  await form.getByRole("button", { name: "Create ring" }).click();
  await expect(page.getByRole("row", { name: /^1 Active takt-1/ })).toBeVisible();
  expect(await accessibilityViolations(page)).toEqual([]);
  await page.getByRole("link", { name: "takt-1" }).first().click();
  await expect(page.getByRole("row", { name: "Ingest 1 Active Owner" })).toBeVisible();
  await page.getByRole("button", { name: "Drain" }).click();
  await form.getByRole("button", { name: "Drain node" }).click();
  await expect(page.getByText("Draining")).toBeVisible();
  await page.getByRole("button", { name: "Resume" }).click();
  await form.getByRole("button", { name: "Resume node" }).click();
  await expect(page.getByText("Joined", { exact: true }).first()).toBeVisible();
  expect(await accessibilityViolations(page)).toEqual([]);
});

test("an open form closes if another window has made its change", async ({ page, context, start }) => {
  const takt = await start(NODE);
  const other = await context.newPage();
  for (const window of [page, other]) {
    await window.goto(`${takt.console}nodes/takt-1`);
    await window.getByRole("button", { name: "Drain" }).click();
  }
  await other.getByRole("button", { name: "Drain node" }).click();
  await expect(page.getByRole("dialog")).toBeHidden();
  await expect(page.getByRole("button", { name: "Drain" })).toBeHidden();
});

test("the lane of a process that dies is taken over, and that is seen as it happens", async ({ page, start }, info) => {
  const blocks = info.outputPath("blocks");
  const member = async (node: string) =>
    start(`cluster: { enabled: true }
storage: { backend: local, local: { path: "${blocks}" } }
control: { node: ${node}, listen_address: "127.0.0.1:${await freePort()}", waits: { lost_after: 9s }, auth: { anonymous: admin } }`);
  const first = await member("a");
  const [, last] = await Promise.all([member("b"), member("c")]);
  await page.goto(`${first.console}members`);
  await expect(page.getByRole("row", { name: /Leader|Voter/ })).toHaveCount(3);
  await page.getByRole("link", { name: "Lanes" }).click();
  const lanes = page.getByRole("table", { name: "Lanes" });
  await expect(lanes.getByRole("row", { name: /^([abc]) Active \1/ })).toHaveCount(3);
  await expect(page.getByText(/^(Taken over|Running)$/)).toHaveCount(0);
  await last.kill();
  await expect(page.getByRole("row", { name: /^c Completed [ab]/ })).toBeVisible();
  await expect(lanes.getByRole("row", { name: /^c / })).toHaveCount(0);
  expect(await accessibilityViolations(page)).toEqual([]);
});

test("a job that waits is cancelled", async ({ page, takt }) => {
  await createClient(TenantService, api(takt)).createTenant({ tenant: "shop" });
  const notBefore = BigInt(Date.now() + DAY) * 1_000_000n;
  const payload = { kind: { case: "retention", value: {} } } as const;
  await createClient(JobService, api(takt)).createJobs({ jobs: [{ tenant: "shop", payload, notBefore }] });
  await page.goto("jobs?state=open");
  const job = page.getByRole("row", { name: /Delete data past retention shop Waiting/ });
  await job.getByRole("button", { name: "Cancel" }).click();
  await page.getByRole("dialog").getByRole("button", { name: "Cancel job" }).click();
  await expect(page.getByText("No open jobs.")).toBeVisible();
  await page.getByRole("button", { name: "Finished" }).click();
  await expect(page.getByRole("row", { name: /shop Cancelled/ })).toBeVisible();
  expect(await accessibilityViolations(page)).toEqual([]);
});

test("the control log is kept as a file", async ({ page }) => {
  await page.goto("members");
  await expect(page.getByRole("row", { name: /Leader Revision/ })).toBeVisible();
  const [file] = await Promise.all([
    page.waitForEvent("download"),
    page.getByRole("button", { name: "Download backup" }).click(),
  ]);
  expect(readFileSync(await file.path()).length).toBeGreaterThan(100);
  expect(await accessibilityViolations(page)).toEqual([]);
});

test("a bad day stands on the Attention page, each thing with its way out", async ({ page, start }, { outputDir }) => {
  mkdirSync(outputDir, { recursive: true });
  const key = `${outputDir}/vendor.key`;
  const takt = await start(`multitenancy: { enabled: true }
compaction: { enabled: false }
control: { node: takt-1, ${createVendorKey(key)}, auth: { anonymous: admin } }`);
  await seed(takt.url, takt.token, 2);
  await createIncidents(takt, key);
  await page.goto(`${takt.console}attention`);
  const need = (hasText: RegExp) => page.getByRole("listitem").filter({ hasText });
  await expect(need(/invoices are drafts/)).toBeVisible();
  await expect(need(/Licence shop-1/).getByRole("link", { name: "Licences" })).toBeVisible();
  const job = need(/A job of globe-telecom failed permanently/);
  await job.getByRole("button", { name: "Retry" }).click();
  await page
    .getByRole("dialog")
    .getByRole("button", { name: /^Retry/ })
    .click();
  await expect(job).toBeHidden();
  expect(await accessibilityViolations(page)).toEqual([]);
});

test("a single process hides empty pages from the menu and the palette, and their URLs work", async ({
  page,
  start,
}) => {
  const takt = await start(NODE);
  await page.goto(`${takt.console}lanes`);
  await expect(page.getByRole("heading", { name: "Lanes", level: 1 })).toBeVisible();
  const menu = page.getByRole("navigation", { name: "Main" });
  const cluster = menu.getByRole("region", { name: "Cluster" }).getByRole("link");
  await expect(cluster).toHaveText(["Nodes", "Jobs", "Control plane"]);

  await page.keyboard.press("Control+k");
  await expect(page.getByRole("option", { name: /^Nodes/ })).toBeVisible();
  await expect(page.getByRole("option", { name: /^(Partitions|Lanes)/ })).toHaveCount(0);

  await page.goto(`${takt.console}ring`);
  await page.getByRole("button", { name: "Create ring" }).click();
  await page.getByRole("dialog").getByLabel("Partitions").fill("2");
  await page.getByRole("dialog").getByRole("button", { name: "Create ring" }).click();
  await expect(menu.getByRole("link", { name: "Partitions" })).toBeVisible();
});
