// Splits a query into its parts, so that the console can edit it. The server alone decides whether a query is valid.

import { anyOf, missingDelimiter, type Token, tokenize } from "./tokens";
import { type HintName, METRICS_FUNCTIONS } from "./vocabulary.gen";

/** A query as `STAGE | STAGE … | METRIC … | order by ORDER with (HINTS)`. */
export type Query = {
  /** The spanset expression and the pipeline stages after it. Empty for arithmetic on metrics queries. */
  stages: string[];
  /** The metrics function with its grouping and series filters, or all of an arithmetic expression. */
  metric?: string | undefined;
  /** The text after `order by`. */
  order?: string | undefined;
  /** The `with (…)` clause. */
  hints?: string | undefined;
};

const METRIC = String.raw`${anyOf(METRICS_FUNCTIONS)}\s*\(`;

/** Replaces each token with the result of `replace`, and keeps the space between tokens. */
function replaceTokens(text: string, replace: (token: Token) => string): string {
  let result = "";
  let end = 0;
  for (const token of tokenize(text)) {
    result += text.slice(end, token.from) + replace(token);
    end = token.to;
  }
  return result + text.slice(end);
}

/** Removes comments. An unclosed one stays, so that the server reports it. */
const withoutComments = (q: string) =>
  replaceTokens(q, (token) => (token.kind === "comment" && missingDelimiter(token) !== "*/" ? " " : token.text));

/** Replaces strings, comments and attributes with as many underscores, so that patterns do not match inside them. */
const maskStrings = (q: string) =>
  replaceTokens(q, ({ kind, text }) =>
    ["string", "comment", "attribute"].includes(kind) ? "_".repeat(text.length) : text,
  );

/** Replaces strings and the contents of brackets with underscores. Positions stay the same. */
export function maskNested(text: string): string {
  let depth = 0;
  return maskStrings(text).replace(/./gs, (character) => {
    if ("({".includes(character)) return depth++ === 0 ? character : "_";
    if (")}".includes(character)) return --depth === 0 ? character : "_";
    return depth === 0 ? character : "_";
  });
}

/** Rewrites the conditions between the braces of each span filter. */
export function mapSpanFilters(q: string, rewrite: (conditions: string) => string): string {
  const text = withoutComments(q);
  return [...maskStrings(text).matchAll(/\{[^{}]*\}/g)].reduceRight((result, { index, 0: filter }) => {
    const end = index + filter.length;
    return `${result.slice(0, index)}{ ${rewrite(text.slice(index + 1, end - 1).trim())} }${result.slice(end)}`;
  }, text);
}

/** Splits at each separator that is outside strings and brackets. `separator` needs the flag `g`. */
export function splitTopLevel(text: string, separator: RegExp): string[] {
  const parts: string[] = [];
  let from = 0;
  for (const found of maskNested(text).matchAll(separator)) {
    parts.push(text.slice(from, found.index));
    from = found.index + found[0].length;
  }
  return [...parts, text.slice(from)].map((part) => part.trim());
}

export function parseQuery(q: string): Query {
  const text = withoutComments(q).trim();
  const hintsAt = /\bwith\s*\(_*\)$/.exec(maskNested(text))?.index;
  const hints = hintsAt === undefined ? undefined : text.slice(hintsAt);
  const body = text.slice(0, hintsAt).trim();
  const stages = splitTopLevel(body, /(?<!\|)\|(?!\|)/g);
  const metricAt = stages.findIndex((stage) => new RegExp(`^${METRIC}`).test(stage));
  if (metricAt > 0) return { stages: stages.slice(0, metricAt), metric: stages.slice(metricAt).join(" | "), hints };
  if (new RegExp(String.raw`\|\s*${METRIC}`).test(maskStrings(body))) return { stages: [], metric: body, hints };
  const order = /^order\s+by\s+(.*)$/s.exec(stages.at(-1) ?? "")?.[1];
  return { stages: order === undefined ? stages : stages.slice(0, -1), order, hints };
}

export function printQuery({ stages, metric, order, hints }: Query): string {
  const pipeline = [...stages, metric, order && `order by ${order}`].filter(Boolean).join(" | ");
  return hints ? `${pipeline} ${hints}` : pipeline;
}

/** Returns the arguments if `text` starts with a call of the function `name`. */
export function callArguments(name: string, text: string): string[] | undefined {
  const [call, opening] = new RegExp(String.raw`^(${name}\s*\()_*\)`).exec(maskNested(text)) ?? [];
  return call && opening ? splitTopLevel(text.slice(opening.length, call.length - 1), /,/g) : undefined;
}

/** Returns the value of a hint. Like the server, it uses the first one of that name. */
export const hintValue = ({ hints = "" }: Query, name: HintName) =>
  callArguments("with", hints)
    ?.map((hint) => splitTopLevel(hint, /=/g))
    .find(([key]) => key === name)?.[1];

/** Adds a hint such as `dropped=true`, and removes any other of the same name. */
export function withHint(query: Query, hint: `${HintName}=${string}`): Query {
  const name = hint.split("=")[0];
  const others = callArguments("with", query.hints ?? "")?.filter((other) => other.split("=")[0]?.trim() !== name);
  return { ...query, hints: `with (${[...(others ?? []), hint].join(", ")})` };
}

/** Keeps only the parts of a query that decide which spans match. */
export function spanFilterOnly({ stages, hints = "" }: Query): Query {
  const kept = (callArguments("with", hints) ?? []).filter((hint) => !/^precise\s*=/.test(hint));
  return {
    stages: stages.filter((stage) => !callArguments("select", stage)),
    hints: kept.length > 0 ? `with (${kept.join(", ")})` : undefined,
  };
}

/** Returns `q` without its metrics function, sort order and columns, for the pages that only filter spans. */
export function spanFilterText(q = "{ }"): string {
  const query = spanFilterOnly(parseQuery(q));
  return query.stages.length > 0 ? printQuery(query) : "{ }";
}

/** Returns the span filter of `q` without hints, because a report accepts none. */
export const reportFilterText = (q?: string) => printQuery({ stages: parseQuery(spanFilterText(q)).stages });

/** Returns a metrics query over the spans that `query` matches. */
export const buildMetricsQuery = (query: Query, metric: string) => printQuery({ ...spanFilterOnly(query), metric });

/** Returns the fields of all `select()` stages. */
export const selectedFields = ({ stages }: Query) => [
  ...new Set(stages.flatMap((stage) => callArguments("select", stage) ?? [])),
];

/** Replaces all `select()` stages with one for `fields`. */
export const withSelectedFields = (query: Query, fields: string[]): Query => ({
  ...query,
  stages: [...spanFilterOnly(query).stages, ...(fields.length > 0 ? [`select(${fields.join(", ")})`] : [])],
});

/** Returns the fields in the `by` clause of a metrics function. */
export function groupingFields(metric: string): string[] {
  const at = maskNested(metric).search(/\bby\s*\(/);
  return at < 0 ? [] : (callArguments("by", metric.slice(at)) ?? []);
}

/** Replaces the `by` clause of a metrics function, and keeps its series filters. */
export function withGrouping(metric: string, fields: string[]): string {
  const [head = "", call = ""] = /^(\w+\s*\(_*\))(?:\s*by\s*\(_*\))?/.exec(maskNested(metric)) ?? [];
  const by = fields.length > 0 ? ` by (${fields.join(", ")})` : "";
  return metric.slice(0, call.length) + by + metric.slice(head.length);
}
