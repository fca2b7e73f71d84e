// Real instrumentations record the conversations of `tests/assistant` with a mock model.
import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { modelApi } from "./modelApi";
import { TOOLS, test } from "./programs";
import { expect, type Takt } from "./server";

const ASSISTANT = fileURLToPath(new URL("../assistant/assistant.py", import.meta.url));

const OPENTELEMETRY = "opentelemetry.instrumentation.genai.openai";
const OPENLLMETRY = "opentelemetry.instrumentation.openai";
const OPENINFERENCE = "openinference.instrumentation.openai";

/** Matches a text that ends with the given lines, which are regular expressions. */
const endsWithLines = (...lines: string[]) => new RegExp(`${lines.join("\\s+")}$`);

const TURNS = [
  endsWithLines(
    ...["shop-model", "100 input tokens", "20 output tokens", ".* the start"],
    ...["System", "You help the customers of a shop\\."],
    ...["User", "Where is <b>order 42</b>\\?"],
    ...["Assistant", "Tool call find_order", "\\{", '"order": 42', "\\}"],
  ),
  endsWithLines(
    ...["shop-model", "150 input tokens", "7 output tokens", ".* the start"],
    "3 messages from earlier calls",
    ...["Tool(\\s+Tool result)?", "In a van near Zürich"],
    ...["Assistant", "Your order arrives tomorrow\\."],
  ),
];

/** Runs the assistant with these instrumentations, and returns the trace ID of its conversation through each API. */
async function runAssistant(takt: Takt, modelUrl: string, modules: string[]) {
  const env = {
    OPENAI_BASE_URL: modelUrl,
    OPENAI_API_KEY: "unused",
    OTEL_EXPORTER_OTLP_ENDPOINT: takt.otlp,
    OTEL_EXPORTER_OTLP_TIMEOUT: "60",
    OTEL_SERVICE_NAME: "assistant",
    OTEL_INSTRUMENTATION_GENAI_CAPTURE_MESSAGE_CONTENT: "span_only",
  };
  const { stdout } = await promisify(execFile)(`${TOOLS}/assistant/bin/python`, [ASSISTANT, ...modules], { env });
  await takt.settle();
  const [chat, responses] = stdout.split("\n");
  return { "Chat Completions": chat, Responses: responses };
}

for (const [name, modules] of Object.entries({
  OpenTelemetry: [OPENTELEMETRY],
  OpenLLMetry: [OPENLLMETRY],
  OpenInference: [OPENINFERENCE],
  "two instrumentations at once": [OPENTELEMETRY, OPENINFERENCE],
}))
  test(`conversations and tokens are shown as recorded by ${name}`, { tag: "@large" }, async ({
    page,
    start,
    mock,
  }) => {
    const takt = await start();
    const traces = await runAssistant(takt, await mock(modelApi), modules);

    for (const [api, id] of Object.entries(traces))
      await test.step(api, async () => {
        await page.goto(`${takt.console}traces/${id}`);
        await expect(page.getByText("277 (250 input, 27 output)")).toBeVisible();
        await page.getByRole("button", { name: "Conversation", exact: true }).click();
        const turns = page.getByRole("region", { name: "Conversation" }).getByRole("article");
        await expect(turns).toHaveText(TURNS, { useInnerText: true });
      });

    await page.goto(`${takt.console}services/assistant`);
    const models = page.getByRole("table", { name: "Models" });
    await expect(models.getByRole("cell")).toHaveText(["shop-model", "4", "500", "54"]);
  });
