import { type QueryClient, queryOptions } from "@tanstack/react-query";
import { queryApi } from "../../../api/queryApi";
import type { ParamsOf } from "../../../api/types";
import type { CompletionProvider } from "../../../traceql/complete";
import { fieldName } from "../../../traceql/values";
import { rangeBounds, type TimeRange } from "../range";

export const SERVICE_FIELD = "resource.service.name";
/** The fields that every span has, with their labels. */
export const COMMON_FIELDS = new Map([
  [SERVICE_FIELD, "Service"],
  ["status", "Status"],
  ["name", "Span name"],
  ["kind", "Kind"],
]);
export const fieldLabel = (field: string) => COMMON_FIELDS.get(field) ?? field;

const MAX_VALUES = 200;

/** Lists the attributes of a time range, or of all stored traces, by their names in TraceQL. */
export const attributesQuery = (tenant: string | undefined, range?: TimeRange) =>
  queryOptions({
    queryKey: ["over", "attributes", tenant, range],
    queryFn: async () => {
      const { scopes = [], remarks } = await queryApi("v2/search/tags", range ? rangeBounds(range) : {}, tenant);
      const fields = scopes
        .filter(({ name }) => name !== "intrinsic")
        .flatMap(({ name = "", tags = [] }) => tags.filter(Boolean).map((tag) => fieldName(name, tag)));
      return { fields, remarks };
    },
  });

/** Lists the values of a field, each with its TraceQL literal. */
export async function fetchFieldValues(
  field: string,
  params: Omit<ParamsOf<"v2/search/tag/{tag}/values">, "tag">,
  tenant: string | undefined,
) {
  const { tagValues = [], remarks } = await queryApi(
    "v2/search/tag/{tag}/values",
    { tag: field, limit: MAX_VALUES, ...params },
    tenant,
  );
  const values = tagValues.map(({ type, value = "" }) => ({
    text: value,
    literal: type === "string" ? JSON.stringify(value) : value,
  }));
  return { values, remarks };
}

/** Returns the source of the editor's completions. The editor calls it on each keystroke, so it uses the cache. */
export const createCompletionSource = (cache: QueryClient, tenant: string | undefined): CompletionProvider => ({
  attributes: async () => (await cache.fetchQuery(attributesQuery(tenant))).fields,
  async values(field) {
    const queryFn = () => fetchFieldValues(field, {}, tenant);
    const { values } = await cache.fetchQuery({ queryKey: ["values", tenant, field], queryFn });
    return values.map(({ literal }) => literal);
  },
});
