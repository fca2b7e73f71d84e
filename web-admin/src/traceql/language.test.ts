import { insertBracket } from "@codemirror/autocomplete";
import { EditorState } from "@codemirror/state";
import { expect, test } from "vitest";
import { validQueries } from "../../tests/e2e/validQueries";
import { interpretInput } from "../pages/traces/interpretInput";
import { traceQlLanguage } from "./language";

/** Returns the editor's text after the user has typed `keys`. */
function type(keys: string): string {
  let state = EditorState.create({ extensions: traceQlLanguage });
  for (const key of keys) state = (insertBracket(state, key) ?? state.update(state.replaceSelection(key))).state;
  return state.sliceDoc();
}

test("a valid query that is typed key by key stays as it is, and counts as a query", () => {
  for (const q of validQueries(1, 200)) expect(interpretInput(type(q))).toEqual({ q });
}, 120_000);

test("the editor closes brackets and quotes", () => {
  expect(type('{ (name = "a')).toBe('{ (name = "a")}');
});
