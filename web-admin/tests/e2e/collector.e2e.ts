// The real OpenTelemetry Collector runs with the settings that the console shows.
import { mkdirSync, writeFileSync } from "node:fs";
import type { Page } from "@playwright/test";
import { createToken, settleSettings, signIn, WITH_AUTHENTICATION } from "./platformTeam";
import { freePort } from "./ports";
import { test as base, TOOLS } from "./programs";
import { expect } from "./server";
import { sendTrace } from "./spans";

type Collector = { otlp: string; log: () => string };

const test = base.extend<{ startCollector: (snippet: string) => Promise<Collector> }>({
  startCollector: ({ launch }, use, { outputDir }) =>
    use(async (snippet) => {
      const endpoint = `127.0.0.1:${await freePort()}`;
      const exporter = /^exporters:\n {2}(\S+):/.exec(snippet)?.[1];
      const config = `${snippet}
receivers: { otlp: { protocols: { http: { endpoint: "${endpoint}" } } } }
service:
  pipelines: { traces: { receivers: [otlp], exporters: [${exporter}] } }
  telemetry: { metrics: { level: none }, logs: { level: warn } }
`;
      const file = `${outputDir}/collector.yaml`;
      mkdirSync(outputDir, { recursive: true });
      writeFileSync(file, config);

      const otlp = `http://${endpoint}`;
      return { otlp, log: await launch(`${TOOLS}/collector/collector`, ["--config", file], otlp) };
    }),
});

async function readSnippet(page: Page) {
  const snippet = await page.getByRole("region", { name: "An OpenTelemetry Collector" }).getByRole("code").innerText();
  // The development server shows the console on localhost.
  return snippet.replace("localhost", "127.0.0.1");
}

test("the Collector sends the first span with the guide's settings", { tag: "@large" }, async ({
  page,
  start,
  startCollector,
}) => {
  const takt = await start();
  await page.goto(`${takt.console}traces`);
  const collector = await startCollector(await readSnippet(page));

  await sendTrace(collector.otlp, 1, [{ name: "GET /first" }]);

  await expect(page.getByRole("row", { name: /GET \/first/ })).toBeVisible();
  expect(collector.log()).toBe("");
});

test("the Collector sends a new team's spans with its token and tenant", { tag: "@large" }, async ({
  page,
  start,
  startCollector,
}) => {
  // Without quotes, YAML would read this ID as the number 1000.
  const tenant = "1e3";
  const takt = await start(WITH_AUTHENTICATION);
  await signIn(page, takt, "onboard");
  await page.getByLabel("Tenant ID").fill(tenant);
  await page.getByRole("button", { name: "Onboard team" }).click();
  const collector = await startCollector(await readSnippet(page));
  const reader = await createToken(takt, "reader", ["traces:read"], tenant);
  await settleSettings(takt);

  const id = await sendTrace(collector.otlp, 1, [{ name: "GET /first" }, { name: "query", parent: 0 }]);

  await expect(page.getByRole("main").getByRole("status")).toContainText("Takt has accepted 2 spans");
  await page.getByRole("button", { name: "Sign out" }).click();
  await signIn(page, takt, `traces/${id}?tenant=${tenant}`, reader);
  await expect(page.getByRole("treegrid", { name: "Spans" })).toContainText("GET /first");
  expect(collector.log()).toBe("");
});
