import { anyOf, codeTokens, INTRINSIC_SPELLINGS } from "../../traceql/tokens";
import { AGGREGATES, ATTRIBUTE_SCOPES, INTRINSIC_SCOPES, STAGES } from "../../traceql/vocabulary.gen";

/** A query, or a value to look for everywhere. A value that could be part of a name also has the query `inNames`. */
export type SearchInput = { q: string } | { value: string; inNames?: string };

const FIELD = String.raw`${anyOf(ATTRIBUTE_SCOPES)}?\.\S+|${anyOf(INTRINSIC_SCOPES)}:\w+|${anyOf(INTRINSIC_SPELLINGS)}`;
const CONDITION = new RegExp(String.raw`^(?:${FIELD})\s*(?:[<>=]|![=~])`);

/** The calls with which a query can start. `coalesce()` needs a spanset before it. */
const FIRST_CALLS = [...AGGREGATES, ...STAGES].filter((name) => name !== "coalesce");

/** Whether a text begins with a span filter or a pipeline stage, after any arithmetic that leads up to it. */
function startsLikeQuery(text: string): boolean {
  const tokens = codeTokens(text);
  const at = tokens.findIndex(({ kind, text }) => kind !== "number" && kind !== "operator" && !"()".includes(text));
  const [previous = "(", first = "", next] = [at - 1, at, at + 1].map((index) => tokens[index]?.text);
  if (first === "{") return previous === "(" || previous === "!";
  return FIRST_CALLS.includes(first) && next === "(";
}

/** Interprets the text in the query editor. */
export function interpretInput(text: string): SearchInput {
  const typed = text.trim();
  if (typed === "") return { q: "{ }" };
  if (startsLikeQuery(typed)) return { q: typed };
  if (CONDITION.test(typed)) return { q: `{ ${typed} }` };
  const isWords = /^[\p{L}\p{N} _./-]+$/u.test(typed) && !/\d{3}|^[0-9a-f-]{16,}$/i.test(typed);
  if (!isWords) return { value: typed };
  const like = JSON.stringify(`(?i).*${typed.replaceAll(".", "\\.")}.*`);
  return { value: typed, inNames: `{ resource.service.name =~ ${like} || span:name =~ ${like} }` };
}
