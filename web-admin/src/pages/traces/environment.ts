import { ENVIRONMENT } from "../../trace/semconv";
import { mapSpanFilters } from "../../traceql/query";
import { ALL_ENVIRONMENTS, type TracesSearch } from "./range";

/** The attribute's current name, which takes precedence, and its deprecated name. */
export const ENVIRONMENT_FIELDS = ENVIRONMENT.map((key) => `resource.${key}`);

/** Returns the environment that a page is limited to, if any. */
export const chosenEnvironment = ({ environment }: TracesSearch) =>
  environment === ALL_ENVIRONMENTS ? undefined : environment;

/** Returns the environment for a first visit: production, if there are several environments. */
export function defaultEnvironment(environments: readonly string[]): string | undefined {
  if (environments.length < 2) return undefined;
  const find = (pattern: RegExp) => environments.find((name) => pattern.test(name));
  return find(/^(production|prod|prd|live)$/i) ?? find(/^(prod|prd|live)/i);
}

/** Limits a query to the environment of a page. Spans without an environment belong to all of them. */
export function inEnvironment(q: string, search: TracesSearch): string {
  const environment = chosenEnvironment(search);
  if (environment === undefined) return q;
  const [current, deprecated] = ENVIRONMENT_FIELDS;
  const name = JSON.stringify(environment);
  const condition = `(${current} = ${name} || (${current} = nil && (${deprecated} = ${name} || ${deprecated} = nil)))`;
  return mapSpanFilters(q, (conditions) => (conditions ? `(${conditions}) && ${condition}` : condition));
}
