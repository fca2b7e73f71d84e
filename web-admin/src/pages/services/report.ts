import type { Schemas } from "../../api/types";
import { qualifiedName } from "../../trace/serviceName";
import { addConditions } from "../../traceql/filter";
import { parseQuery, printQuery, reportFilterText } from "../../traceql/query";
import { readTracesSearch, type TracesSearch } from "../traces/range";

export type RequestStats = Schemas["PeriodTotals"];
/** The console replaces the values of incomplete steps with null, also in the rate. */
export type RequestSeries = Record<keyof Schemas["RequestTimeSeries"], (number | null)[]>;
type WithGaps<Entry> = Omit<Entry, "series"> & { series?: RequestSeries };
export type RequestMetrics = WithGaps<Schemas["RequestStats"]>;
export type HealthProblem = Schemas["ServiceProblem"];
export type ServiceStats = WithGaps<Schemas["ServiceEntry"]>;
export type OperationStats = WithGaps<Schemas["OperationEntry"]>;
export type ServiceNode = Omit<Schemas["ServiceMapNode"], "namespace"> & { namespace?: string | undefined };
export type ServiceEdge = Schemas["CallEdge"];
export type VersionStats = Schemas["VersionEntry"];
export type ErrorGroup = Schemas["ServiceErrorGroup"];
export type TokenUsage = Schemas["AiModelUsage"];
export type ModelUsage = Schemas["AiModelReport"];

export type ServiceReport = Omit<Schemas["ServiceReport"], "services" | "operations"> & {
  services: ServiceStats[];
  operations: OperationStats[];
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
