// The console of each process must show the whole cluster.
import { fromJson, type JsonObject } from "@bufbuild/protobuf";
import { createClient } from "@connectrpc/connect";
import type { Page } from "@playwright/test";
import { PolicyService } from "takt-admin/gen/takt/admin/v1/policies_pb";
import { TenantService } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { PolicySpecSchema } from "takt-admin/gen/takt/control/log/v1/policies_pb";
import { accessibilityViolations } from "./accessibility";
import { adminTransport } from "./admin";
import { expect, type Takt } from "./server";
import { sendMany, sendTrace } from "./spans";
import { type Cluster, settleAll, test } from "./threeProcesses";

const TENANT = "single-tenant";

const definition = (page: Page, term: string) =>
  page.getByRole("term").getByText(term, { exact: true }).locator("xpath=following::dd[1]");
const confirm = (page: Page, name: string) => page.getByRole("dialog").getByRole("button", { name }).click();

test("the cluster's pages follow a new leader, a drained node and a lost node", { tag: "@large" }, async ({
  page,
  startCluster,
}) => {
  const { a, b, c } = await startCluster({ control: "waits: { lost_after: 9s }" });
  const members = page.getByRole("table", { name: "Members" }).getByRole("row");
  const nodes = page.getByRole("table", { name: "Nodes" }).getByRole("row");

  await test.step("every process lists all members and nodes", async () => {
    for (const takt of [a, b, c]) {
      await page.goto(`${takt.console}members`);
      await expect(members.filter({ hasText: /LeaderRevision/ })).toHaveCount(1);
      await expect(members.filter({ hasText: /VoterRevision/ })).toHaveCount(2);
      await expect(definition(page, "Failure tolerance")).toHaveText("1 node");
      await page.getByRole("link", { name: "Nodes" }).click();
      await expect(nodes).toHaveText([/^Node/, /^aJoined.*zone-a/, /^bJoined.*zone-b/, /^cJoined.*zone-c/]);
    }
    expect(await accessibilityViolations(page)).toEqual([]);
  });

  await test.step("a voter becomes the leader", async () => {
    await page.goto(`${b.console}members`);
    const voter = members.filter({ hasText: "Voter" }).first();
    const node = await voter.getByRole("cell").first().innerText();
    await voter.getByRole("button", { name: "Make leader" }).click();
    await confirm(page, "Transfer leadership");
    await expect(page.getByRole("dialog")).toBeHidden();
    await expect(definition(page, "Leader")).toHaveText(`Node ${node}`);
    await page.goto(`${a.console}members`);
    await expect(definition(page, "Leader")).toHaveText(`Node ${node}`);
    expect(await accessibilityViolations(page)).toEqual([]);
  });

  await test.step("one process drains another, and a third resumes it", async () => {
    await page.goto(`${a.console}nodes/c`);
    await page.getByRole("button", { name: "Drain" }).click();
    await confirm(page, "Drain node");
    await expect(page.getByRole("button", { name: "Resume" })).toBeVisible();
    await page.goto(`${b.console}nodes?state=draining`);
    await expect(nodes).toHaveText([/^Node/, /^cDraining/]);
    await nodes.nth(1).click();
    await page.getByRole("button", { name: "Resume" }).click();
    await confirm(page, "Resume node");
    await expect(page.getByRole("button", { name: "Drain" })).toBeVisible();
  });

  await test.step("a process dies", async () => {
    await page.goto(`${a.console}members`);
    await c.kill();
    await expect(members.filter({ hasText: "Unreachable" })).toHaveCount(1);
    await expect(definition(page, "Failure tolerance")).toHaveText("0 nodes");
    await page.getByRole("link", { name: "Nodes" }).click();
    await expect(nodes).toHaveText([/^Node/, /^cLost/, /^aJoined/, /^bJoined/]);
  });

  await test.step("Attention leads to the lost node, which can be forgotten", async () => {
    await page.goto(`${b.console}attention`);
    await page.getByRole("listitem").filter({ hasText: "Node c is lost" }).getByRole("link").click();
    await page.getByRole("button", { name: "Forget" }).click();
    await confirm(page, "Forget node");
    await expect(nodes).toHaveText([/^Node/, /^aJoined/, /^bJoined/]);
  });
});

/** Keeps errors, drops health checks by a policy, and drops the rest because no policy keeps it. */
async function createPolicies(cluster: Cluster) {
  const admin = adminTransport(cluster.a.url, cluster.a.token);
  await createClient(TenantService, admin).createTenant({ tenant: TENANT });
  const rules: Record<string, JsonObject> = {
    errors: { status_code: { status_codes: ["SPAN_STATUS_ERROR"] } },
    probes: { drop: { policies: [{ string_attribute: { key: "service.name", values: ["probe"] } }] } },
  };
  for (const [name, rule] of Object.entries(rules)) {
    const spec = fromJson(PolicySpecSchema, { name, rule });
    await createClient(PolicyService, admin).createPolicy({ tenant: TENANT, spec });
  }
  await settleAll(cluster, "settings");
}

const SAMPLING = { sections: "ingest: { decision_wait: 100ms }" };

test("every process shows the sampling counts of all three, or says that some are missing", { tag: "@large" }, async ({
  page,
  startCluster,
}) => {
  const cluster = await startCluster(SAMPLING);
  await createPolicies(cluster);
  for (const [index, { otlp }] of Object.values(cluster).entries()) {
    const first = 1_000 * (index + 1);
    await sendMany(otlp, first, 10, { name: "POST /pay", failed: true });
    await sendMany(otlp, first + 100, 30, { name: "GET /health", service: "probe" });
    await sendMany(otlp, first + 200, 60, { name: "GET /cart" });
  }
  await settleAll(cluster);

  const expectCounts = async (takt: Takt) => {
    await page.goto(`${takt.console}tenants/${TENANT}/sampling`);
    await expect(page.getByText(/^Today so far: /)).toHaveText(
      "Today so far: 300 traces, 30 kept (10 %) and 270 dropped (90 by a drop policy, 180 because no policy kept them).",
    );
    await expect(page.getByRole("row", { name: /^errors .* Kept 30 \(10 %\)/ })).toBeVisible();
    await expect(page.getByRole("row", { name: /^probes .* Dropped 90 \(30 %\)/ })).toBeVisible();
    await expect(page.getByText("The counts may be too low")).toBeHidden();
  };
  for (const takt of Object.values(cluster)) await expectCounts(takt);

  await test.step("a process that stops saves its counts", async () => {
    await cluster.c.away(() => expectCounts(cluster.a));
    await expectCounts(cluster.c);
  });

  await test.step("a process that dies loses its last counts, and the page says so", async () => {
    await cluster.b.kill();
    await page.goto(`${cluster.a.console}tenants/${TENANT}/sampling`);
    await expect(page.getByText("The counts may be too low")).toContainText(
      /the counts of \d{4}-\d\d-\d\d \(UTC\) may lack its last decisions/,
    );
  });
});

test("a trace that arrived at three processes is restored on one, and kept on all", { tag: "@large" }, async ({
  page,
  startCluster,
}) => {
  const cluster = await startCluster(SAMPLING);
  const { a, b, c } = cluster;
  await createPolicies(cluster);
  const began = Date.now() - 5_000;
  const id = await sendTrace(a.otlp, 0xd0, [{ name: "GET /dropped" }], began);
  await sendTrace(b.otlp, 0xd0, [undefined, { name: "query", parent: 0 }], began);
  await sendTrace(c.otlp, 0xd0, [undefined, undefined, { name: "render", parent: 0 }], began);
  await sendTrace(a.otlp, 0xd1, [{ name: "GET /other" }]);
  await settleAll(cluster);

  for (const takt of [a, c, b]) {
    await page.goto(`${takt.console}explain/${id}`);
    await expect(page.getByRole("heading", { name: "Dropped because no policy kept it" })).toBeVisible();
  }
  await page.getByRole("button", { name: "Restore trace" }).click();
  await expect(page.getByRole("heading", { name: "Dropped, then restored" })).toBeVisible();
  await settleAll(cluster);

  for (const takt of [a, b, c]) {
    await page.goto(`${takt.console}traces`);
    await expect(page.getByRole("row", { name: /GET \// })).toHaveText([/GET \/dropped.*restored/]);
    await page.getByRole("row", { name: /GET \/dropped/ }).click();
    await expect(definition(page, "Spans")).toHaveText("3");
    await page.getByRole("link", { name: "then restored" }).click();
    await expect(page.getByRole("heading", { name: "Dropped, then restored" })).toBeVisible();
  }
});
