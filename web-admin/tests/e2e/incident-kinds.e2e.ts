import type { Incident, IncidentCause, IncidentReport } from "../../src/pages/incidents/report";
import { accessibilityViolations } from "./accessibility";
import { expect, test } from "./server";
import { sendTraces } from "./spans";

function mockReport(now: number): IncidentReport {
  const start = now - 900;
  const change = (service: string, summary: string, fields: Partial<Incident>): Incident => ({
    start,
    baselineStart: start - 900,
    summary,
    failedRequests: 0,
    delayedRequests: 0,
    symptoms: [{ kind: "errors", service, summary: `${service} fails requests`, baseline: 0, current: 0.12 }],
    endpoints: [],
    causes: [],
    chart: { start: start - 180, values: [0, 0, 0, 0.12, 0.11, 0.13] },
    ...fields,
  });
  const payments: IncidentCause = {
    kind: "service",
    name: "payments",
    summary: "payments fails when `span.app.customer` is `c-3`.",
    conditions: [{ key: "span.app.customer", value: "c-3" }],
    evidence: ["Errors begin in payments in 98 % of the failed traces."],
    examples: [],
  };
  const pipeline: IncidentCause = {
    kind: "telemetry",
    name: "telemetry pipeline",
    summary: "spans of all services are missing or late.",
    evidence: ["All services together have 0 % of their usual requests."],
    examples: [],
  };
  return {
    status: "COMPLETE",
    start: now - 3600,
    end: now,
    stepSeconds: 60,
    incidents: [
      change("checkout", "checkout fails 12 % of requests.", {
        failedRequests: 1200,
        delayedRequests: 30,
        causes: [payments],
      }),
      change("gateway", "gateway has no requests, because spans of all services are missing or late.", {
        symptoms: [
          { kind: "traffic", service: "gateway", summary: "gateway has no requests", baseline: 5, current: 0 },
        ],
        chart: { start: start - 180, values: [5, 5, 5, 0, 0, 0] },
        causes: [pipeline],
      }),
    ],
    minorChanges: [change("checkout", "checkout fails 1 % of requests.", { failedRequests: 4, delayedRequests: 0 })],
  };
}

test("harm, conditions, missing spans and minor changes are shown", async ({ page, start }) => {
  const takt = await start();
  const now = Math.floor(Date.now() / 1000);
  await page.route(/\/api\/incidents/, (route) => route.fulfill({ json: mockReport(now) }));
  const main = page.getByRole("main");
  const links = (name: string) => page.getByRole("list", { name, exact: true }).getByRole("link");
  const back = () => page.getByRole("heading", { level: 1 }).getByRole("link", { name: "Incidents" }).click();
  const review = async (name: string) => {
    expect(await accessibilityViolations(page)).toEqual([]);
    if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}.png` });
  };

  // The spans stopped 15 minutes ago.
  const spans = [{ name: "GET /" }];
  await sendTraces(
    takt.otlp,
    Array.from({ length: 200 }, (_, at) => ({ id: at + 1, spans, began: 1000 * (now - 900 - at) })),
  );
  await page.goto(takt.console);
  await expect(page.getByText("No spans since")).toBeVisible();
  await expect(links("Incidents")).toHaveText([/About 1,200 failed and 30 delayed requests/]);
  await expect(main).not.toContainText("fails 1 %");
  await review("silence");

  await page.getByRole("navigation", { name: "Main" }).getByRole("link", { name: "Incidents" }).click();
  await expect(links("Incidents")).toHaveText([/fails 12 %/, /^Missing spans.*may be healthy/]);
  await expect(links("Minor changes")).toHaveText([/fails 1 %.*About 4 failed requests/]);
  await review("incident-list");

  await links("Minor changes").click();
  await page.reload();
  await expect(page.getByRole("heading", { level: 1 })).toContainText("Minor change");
  await expect(main).toContainText("Not analysed.");
  await review("minor-change");

  await back();
  await links("Incidents").first().click();
  await expect(main).toContainText("About 1,200 failed and 30 delayed requests beyond the usual numbers");
  await expect(page.getByRole("definition")).toHaveText(["payments", "c-3"]);
  await review("harm");

  await back();
  await links("Incidents").last().click();
  await expect(page.getByRole("definition")).toHaveText(["All services"]);
  await expect(main).toContainText("The application may be healthy");
  await expect(main).not.toContainText(/sampled traces|telemetry pipeline|Why is it slower/);
  await review("missing-spans");
});
