import { codeTokens } from "../../traceql/tokens";

/** A query, or a value to look for everywhere. A value that could be part of a name also has the query `inNames`. */
export type SearchInput = { q: string } | { value: string; inNames?: string };

const CONDITION =
  /^(?:(?:resource|span|event|link|instrumentation|parent)?\.\S+|(?:span|trace|event|link):\w+|name|status|kind|duration|rootName|rootServiceName|traceDuration)\s*(?:[<>=]|![=~])/;

/** Whether a text begins with a span filter or a pipeline stage, after any arithmetic that leads up to it. */
function startsLikeQuery(text: string): boolean {
  const tokens = codeTokens(text);
  const at = tokens.findIndex(({ kind, text }) => kind !== "number" && kind !== "operator" && !"()".includes(text));
  const [previous = "(", first = "", next] = [at - 1, at, at + 1].map((index) => tokens[index]?.text);
  if (first === "{") return previous === "(" || previous === "!";
  return /^(?:count|sum|avg|min|max|by|select)$/.test(first) && next === "(";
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
