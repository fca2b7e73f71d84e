import { type QueryClient, queryOptions } from "@tanstack/react-query";
import { ask } from "../../../api/tempo";
import type { Names } from "../../../traceql/complete";
import { fieldName } from "../../../traceql/values";
import { bounds, type Range } from "../range";

export const SERVICE = "resource.service.name";
/** The fields that every span has, with their labels. */
export const COMMON_FIELDS = new Map([
  [SERVICE, "Service"],
  ["status", "Status"],
  ["name", "Span name"],
  ["kind", "Kind"],
]);
export const fieldLabel = (field: string) => COMMON_FIELDS.get(field) ?? field;

const INTRINSICS = [
  "duration",
  "name",
  "status",
  "statusMessage",
  "kind",
  "rootName",
  "rootServiceName",
  "traceDuration",
  "span:childCount",
];
const MAX_VALUES = 200;

/** Lists the attributes of a time range, or of all stored traces, by their names in TraceQL. */
export const attributesQuery = (tenant: string | undefined, range?: Range) =>
  queryOptions({
    queryKey: ["over", "attributes", tenant, range],
    queryFn: async () => {
      type Tags = { scopes?: { name: string; tags?: string[] }[] };
      const { scopes = [], remarks } = await ask<Tags>("v2/search/tags", range && bounds(range), tenant);
      const fields = scopes
        .filter(({ name }) => name !== "intrinsic")
        .flatMap(({ name, tags = [] }) => tags.filter(Boolean).map((tag) => fieldName(name, tag)));
      return { fields, remarks };
    },
  });

/** Lists the values of a field, each with its TraceQL literal. */
export async function fetchValues(field: string, params: Parameters<typeof ask>[1], tenant: string | undefined) {
  const { tagValues = [], remarks } = await ask<{ tagValues?: { type: string; value?: string }[] }>(
    `v2/search/tag/${encodeURIComponent(field)}/values`,
    { limit: MAX_VALUES, ...params },
    tenant,
  );
  const values = tagValues.map(({ type, value = "" }) => ({
    text: value,
    literal: type === "string" ? JSON.stringify(value) : value,
  }));
  return { values, remarks };
}

/** Returns the source of the editor's completions. The editor calls it on each keystroke, so it uses the cache. */
export const completions = (cache: QueryClient, tenant: string | undefined): Names => ({
  tags: async () => [...INTRINSICS, ...(await cache.fetchQuery(attributesQuery(tenant))).fields],
  async values(field) {
    const queryFn = () => fetchValues(field, {}, tenant);
    const { values } = await cache.fetchQuery({ queryKey: ["values", tenant, field], queryFn });
    return values.map(({ literal }) => literal);
  },
});
