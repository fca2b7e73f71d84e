import { CompletionContext } from "@codemirror/autocomplete";
import { EditorState } from "@codemirror/state";
import type { Page } from "@playwright/test";
import { forEachConcurrently } from "../../src/api/concurrency";
import { traceQlCompletion } from "../../src/traceql/complete";
import { parseQuery } from "../../src/traceql/query";
import { codeTokens } from "../../src/traceql/tokens";
import { expect, type Takt, test } from "./server";
import { sendTrace } from "./spans";
import { validQueries } from "./validQueries";

const editor = (page: Page) => page.getByRole("textbox", { name: "TraceQL query" });
const options = (page: Page) => page.getByRole("listbox").getByRole("option");
const expectQuery = (page: Page, q: string | RegExp) =>
  expect
    .poll(() => new URL(page.url()).searchParams.get("q"))
    .toEqual(typeof q === "string" ? q : expect.stringMatching(q));

async function openSearch(page: Page, takt: Takt) {
  const attributes = { amount: 1005, "payment.method": "credit card" };
  await sendTrace(takt.otlp, 0xed17, [{ name: "charge", service: "payment", attributes }]);
  await page.goto("traces?environment=*");
}

/** Replaces the editor's text, one key at a time. */
async function type(page: Page, keys: string) {
  await editor(page).press("ControlOrMeta+a");
  await editor(page).press("Backspace");
  for (const [at, line] of keys.split("\n").entries()) {
    if (at > 0) await page.keyboard.press("Shift+Enter");
    await page.keyboard.type(line);
  }
}

test("Enter runs what was typed, and Tab accepts a completion", async ({ page, takt }) => {
  await openSearch(page, takt);
  await type(page, "{ span.amount > 100");
  await expect(options(page)).toHaveText(["1005"]);
  await expect(page.getByRole("listbox").getByRole("option", { selected: true })).toHaveCount(0);
  await page.keyboard.press("Enter");
  await expectQuery(page, "{ span.amount > 100}");
  await expect(page.getByRole("row", { name: "payment charge" })).toBeVisible();

  await type(page, "payment");
  await expect(options(page)).toContainText(["span.payment.method"]);
  await page.keyboard.press("Enter");
  await expect(editor(page)).toContainText("resource.service.name =~");

  await type(page, '{ span.payment.method = "credit ');
  await expect(options(page)).toHaveText(['"credit card"']);
  // The editor ignores keys for a list that has only just opened, so the time must move on.
  await page.clock.setFixedTime(Date.now() + 1_000);
  await page.keyboard.press("Tab");
  await expect(editor(page)).toHaveText('{ span.payment.method = "credit card"}');
});

test("valid queries that are typed key by key run unchanged", async ({ page, takt }) => {
  await openSearch(page, takt);
  for (const q of validQueries(7, 5)) {
    await editor(page).waitFor();
    const previous = await editor(page).elementHandle();
    await type(page, q);
    await page.keyboard.press("Enter");
    await expectQuery(page, q);
    // The page replaces the editor when the query changes.
    await previous.waitForElementState("hidden");
  }
});

async function isValid({ url }: Takt, q: string): Promise<boolean> {
  const path = parseQuery(q).metric ? "metrics/query" : "search";
  const response = await fetch(`${url}/api/${path}?${new URLSearchParams({ q, start: "1", end: "2" })}`);
  await response.arrayBuffer();
  return response.ok;
}

/** Returns ways to finish the start of a query: a few more tokens, the missing brackets, and an ending. */
function continuations(start: string): string[] {
  const missing: string[] = [];
  for (const { text } of codeTokens(start)) {
    if (text === "{" || text === "(") missing.unshift(text === "{" ? "}" : ")");
    if (text === "}" || text === ")") missing.shift();
  }
  const brackets = missing.join("");
  const endings = [brackets, `${brackets} > 1`, brackets.replace(/\)$/, " | rate())")];
  const middles = start.endsWith("(") ? ["name"] : ["", " != nil", " > 1", ", .5"];
  const all = endings.flatMap((ending) => middles.map((middle) => start + middle + ending));
  // An operand of a spanset operator must not be split into groups.
  return [...new Set(all), `${start}name) | coalesce(${brackets}`];
}

test("the server accepts the generated queries, and a continuation of every completion", async ({ takt }) => {
  const complete = traceQlCompletion({
    attributes: async () => ["span.amount", 'resource."a b"'],
    values: async (field) => {
      if (/duration|childCount/i.test(field)) return ["2"];
      if (field === "status" || field === "kind") return [field === "kind" ? "client" : "ok"];
      return field.includes(".") ? ['"a ("', "-1.5", "true", "NaN"] : ['"a ("'];
    },
  });
  const starts = new Set<string>();
  for (const doc of validQueries(3, 25)) {
    expect(await isValid(takt, doc), doc).toBe(true);
    for (let length = 1; length <= doc.length; length++) {
      const state = EditorState.create({ doc: doc.slice(0, length) });
      const found = await complete(new CompletionContext(state, length, true));
      for (const { label } of found?.options ?? []) starts.add(doc.slice(0, found?.from) + label);
    }
  }
  expect(starts.size).toBeGreaterThan(500);

  const deadEnds: string[] = [];
  await forEachConcurrently([...starts], 8, async (start) => {
    for (const q of continuations(start)) if (await isValid(takt, q)) return;
    deadEnds.push(start);
  });
  expect(deadEnds).toEqual([]);
});
