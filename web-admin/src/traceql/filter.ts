// Reads and edits the conditions of a query's span filter, for facets and click-to-filter.

import { type Query, split, topLevel } from "./query";

const isSpanFilter = (stage: string | undefined) => stage !== undefined && /^\{_*\}$/.test(topLevel(stage));

/** Returns the position of the filter to edit. After a structural query, that filter is a stage of its own. */
const filterIndex = ({ stages }: Query) => (isSpanFilter(stages[0]) ? 0 : 1);

/** Returns the conditions that the span filter joins with `&&`. */
export function conditions(query: Query): string[] {
  const filter = query.stages[filterIndex(query)];
  const body = filter && isSpanFilter(filter) ? filter.slice(1, -1).trim() : "";
  if (body === "") return [];
  // `&&` and `||` have the same precedence, so a mixture stays one condition.
  return topLevel(body).includes("||") ? [`(${body})`] : split(body, /&&/g);
}

export function withConditions(query: Query, all: string[]): Query {
  const at = filterIndex(query);
  const filter = all.length > 0 ? [`{ ${all.join(" && ")} }`] : at === 0 ? ["{ }"] : [];
  return { ...query, stages: query.stages.toSpliced(at, isSpanFilter(query.stages[at]) ? 1 : 0, ...filter) };
}

export const addConditions = (query: Query, ...added: string[]) =>
  withConditions(query, [...new Set([...conditions(query), ...added])]);

/** Returns the literals of a condition of the form `FIELD = A` or `(FIELD = A || FIELD = B)`. */
function alternatives(condition: string, field: string): string[] | undefined {
  const body = /^\(_*\)$/.test(topLevel(condition)) ? condition.slice(1, -1) : condition;
  if (topLevel(body).includes("&&")) return undefined;
  const comparisons = split(body, /\|\|/g).map((one) => split(one, /(?<![!<>])=(?!~)/g));
  const isOfField = comparisons.every((sides) => sides.length === 2 && sides[0] === field);
  return isOfField ? comparisons.map(([, literal = ""]) => literal) : undefined;
}

/** Returns the literals that the query requires `field` to equal one of. */
export const chosenValues = (query: Query, field: string) =>
  conditions(query).flatMap((condition) => alternatives(condition, field) ?? []);

/** Requires `field` to equal one of `literals`. An empty list removes the requirement. */
export function withValues(query: Query, field: string, literals: string[]): Query {
  const others = conditions(query).filter((condition) => !alternatives(condition, field));
  const any = literals.map((literal) => `${field} = ${literal}`).join(" || ");
  return withConditions(query, any === "" ? others : [...others, literals.length > 1 ? `(${any})` : any]);
}

const ON_EVERY_SPAN = ["resource.service.name", "name", "status", "kind"];

/** Hides the spans with a value. Spans that lack the attribute still match, which `!=` would not allow. */
export function exclude(query: Query, field: string, literal: string): Query {
  const rest = chosenValues(query, field).filter((one) => one !== literal);
  const condition = ON_EVERY_SPAN.includes(field) ? `${field} != ${literal}` : `!(${field} = ${literal})`;
  return addConditions(withValues(query, field, rest), condition);
}
