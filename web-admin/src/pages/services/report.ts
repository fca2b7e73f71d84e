import { qualifiedName } from "../../trace/serviceName";
import { addConditions } from "../../traceql/filter";
import { parseQuery, printQuery, reportFilterText } from "../../traceql/query";
import { readTracesSearch, type TracesSearch } from "../traces/range";

/** The rate is per second, and the percentiles are in seconds. */
export type RequestStats = { requests: number; errors: number; rate: number; p50: number; p95: number; p99: number };
export type RequestSeries = Record<"rate" | "errorRatio" | "p50" | "p95" | "p99", (number | null)[]>;
/** A period without requests has no value. */
export type Periods<T> = { current?: T; previous?: T };
export type RequestMetrics = Periods<RequestStats> & { series?: RequestSeries };
export type HealthProblem = "unreachable" | "failing" | "slower" | "silent";
export type ServiceStats = RequestMetrics & {
  name: string;
  namespace?: string;
  problems: HealthProblem[];
  failingCallee?: ServiceNode;
  countsAllSpans?: boolean;
};
/** `namePattern` is a regular expression for the span names, if `name` has `{id}` in place of their IDs. */
export type OperationStats = RequestMetrics & { name: string; kind: string; namePattern?: string };
export type ServiceNode = {
  name: string;
  kind: "service" | "database" | "queue" | "external";
  namespace?: string | undefined;
  server?: string;
};
/** `delay` is the time that messages wait in the calling queue. */
export type ServiceEdge = RequestMetrics & {
  caller: ServiceNode;
  callee: ServiceNode;
  delay?: Periods<Pick<RequestStats, "requests" | "p50" | "p95" | "p99">>;
};
/** `firstSeen` is present if the version replaced or joined another one within the time range. */
export type VersionStats = RequestMetrics & { version: string; firstSeen?: number };
/** Failures of one kind that began in a service, with their number in each period. */
export type ErrorGroup = {
  operation: string;
  type: string;
  message: string;
  frames?: string[];
  current: number;
  previous: number;
};
export type TokenUsage = { calls: number; inputTokens: number; outputTokens: number };
export type ModelUsage = Periods<TokenUsage> & { service: ServiceNode; model: string };

/** The response of `/api/services`. */
export type ServiceReport = {
  start: number;
  end: number;
  stepSeconds: number;
  services: ServiceStats[];
  operations: OperationStats[];
  omittedOperations?: number;
  edges: ServiceEdge[];
  environments?: string[];
  versions?: VersionStats[];
  errorGroups?: ErrorGroup[];
  models?: ModelUsage[];
  status: "COMPLETE" | "PARTIAL";
  message?: string;
};

/** Returns the end of each step of a series. */
export const seriesTimestamps = ({ rate }: RequestSeries, { start, end, stepSeconds }: ServiceReport) =>
  rate.map((_, at) => Math.min(end, start + (at + 1) * stepSeconds));

/** Identifies a node in the URL. A database and a service can have the same name. */
export const nodeId = ({ kind, name, namespace = "", server = "" }: ServiceNode) =>
  [kind, name, namespace, server].map(encodeURIComponent).join(":").replace(/:+$/, "");

export const serviceNode = ({ name, namespace }: ServiceStats): ServiceNode => ({ kind: "service", name, namespace });

export const displayName = ({ name, namespace }: Pick<ServiceNode, "name" | "namespace">) =>
  qualifiedName(name, namespace);

/** Returns the link to the page of a service. */
export const serviceLink = ({ name, namespace }: Pick<ServiceNode, "name" | "namespace">, search: TracesSearch) => ({
  to: "/services/$service" as const,
  params: { service: name },
  search: { ...readTracesSearch(search), namespace },
});

export const errorRatio = (totals: RequestStats | undefined) => totals && totals.errors / totals.requests;

/** Whether requests fail or get no answer. The server judges services. Calls and operations have a fixed threshold. */
export function isFailing({ current, problems }: RequestMetrics & { problems?: readonly HealthProblem[] }): boolean {
  if (problems) return problems.includes("failing") || problems.includes("unreachable");
  return current !== undefined && current.errors >= 3 && current.errors >= 0.02 * current.requests;
}

/** Whether to highlight the error rate. The failed calls to an unreachable service are not among its own errors. */
export const hasHighErrorRate = (of: Parameters<typeof isFailing>[0]) =>
  of.problems?.includes("failing") ?? isFailing(of);

/** Describes a relative change, such as `+12 %` or `3.5×`. Returns nothing for a change below 5 %. */
export function formatRelativeChange(now: number | undefined, before: number | undefined): string | undefined {
  if (now === undefined || !before) return undefined;
  const factor = now / before;
  if (Math.abs(factor - 1) < 0.05) return undefined;
  if (factor >= 2) return `${Number(factor.toPrecision(2))}×`;
  return `${factor > 1 ? "+" : "−"}${Math.round(Math.abs(factor - 1) * 100)} %`;
}

/** Describes the change of a ratio in percentage points. Returns nothing for a change below 0.1 points. */
export function formatPointChange(now: number | undefined, before: number | undefined): string | undefined {
  if (now === undefined || before === undefined) return undefined;
  const points = 100 * (now - before);
  if (Math.abs(points) < 0.1) return undefined;
  return `${points > 0 ? "+" : "−"}${Number(Math.abs(points).toFixed(Math.abs(points) < 10 ? 1 : 0))} pt`;
}

/** Returns the search parameters of a page, with more conditions in its filter. */
export const searchWithConditions = (search: TracesSearch, ...conditions: string[]): TracesSearch => ({
  ...readTracesSearch(search),
  q: printQuery(addConditions(parseQuery(reportFilterText(search.q)), ...conditions)),
});
