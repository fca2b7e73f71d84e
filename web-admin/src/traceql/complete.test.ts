import { CompletionContext } from "@codemirror/autocomplete";
import { EditorState } from "@codemirror/state";
import { expect, test } from "vitest";
import { traceQlCompletion } from "./complete";

const source = traceQlCompletion({
  attributes: async () => ["span.user", "span.border", "span.app.order_id"],
  values: async (field) => {
    if (field === "span.broken") throw new Error("unavailable");
    return field === "span.amount" ? ["NaN", "true", "2100", "100.5"] : ['"a b (c)"'];
  },
});

/** Returns the editor's text after the user accepts the first completion. `‸` marks a cursor that is not at the end. */
async function acceptFirstCompletion(typed: string) {
  const doc = typed.replace("‸", "");
  const cursor = typed.includes("‸") ? typed.indexOf("‸") : doc.length;
  const found = await source(new CompletionContext(EditorState.create({ doc }), cursor, false));
  return found?.options[0] ? doc.slice(0, found.from) + found.options[0].label + doc.slice(found.to) : null;
}

test.each([
  ["{ span.", "{ span.user"],
  ["{ status = error && ", "{ status = error && duration"],
  ["{ status = error || ", "{ status = error || duration"],
  ["{ order", "{ span.app.order_id"],
  ["{ ORDER_", "{ span.app.order_id"],
  ["{ span.u‸x = 1 }", "{ span.user = 1 }"],
  ["{ nothing", null],
  ["{ span.user ", null],
  ["{ span.user !us", null],
  ["{ !us", "{ !span.user"],
  ["order", "span.app.order_id"],
  ['{ span.user = "a', '{ span.user = "a b (c)"'],
  ['{ span.user = "a ‸"}', '{ span.user = "a b (c)"}'],
  ['{ span.user = "x ‸"}', null],
  ['{ span.user = "x && ‸"}', null],
  ['{ span.user = "a‸ && name = "b" }', null],
  ["{ span.user =~ ", String.raw`{ span.user =~ "a b \\(c\\)"`],
  ["{ span.user = span.b", "{ span.user = span.border"],
  ["{ span.amount = ", "{ span.amount = true"],
  ["{ span.amount > ", "{ span.amount > 2100"],
  ["{ span.amount > 100", "{ span.amount > 100.5"],
  ["{ span.broken = ", null],
  ["{ // sp", null],
  ["{ } | ra", "{ } | rate()"],
  ["{ } | rate() | ", "{ } | rate() | topk(10)"],
  ["{ } >> ({ } | ", "{ } >> ({ } | select("],
  ["{ } | rate() by (us", "{ } | rate() by (span.user"],
  ["{ } | avg(na", null],
  ["{ } || ", null],
  ["{ } ", null],
])("`%s` goes on as `%s`", async (typed, whole) => {
  expect(await acceptFirstCompletion(typed)).toBe(whole);
});
