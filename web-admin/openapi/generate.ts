// Writes `types.gen.ts`, which has the parameters and the response of each endpoint in `api/openapi.json`.

import { readFile, writeFile } from "node:fs/promises";
import { compile } from "json-schema-to-typescript";

type Schema = {
  type?: string | string[];
  anyOf?: Schema[];
  properties?: Record<string, Schema>;
  required?: string[];
  minItems?: number;
};
type Operation = {
  parameters?: { name: string; required?: boolean; schema: Schema }[];
  responses: Record<string, { content?: Record<string, { schema?: Schema }> }>;
};
type OpenApi = { paths: Record<string, Record<string, Operation>>; components: { schemas: Record<string, Schema> } };

/** States what the server guarantees and the document does not say. In Tempo's messages, every field is optional. */
function addGuarantees(schemas: Record<string, Schema>) {
  schemas["tempopb.TraceSearchMetadata"]!.required = ["traceID"];
  schemas["tempopb.Span"]!.required = ["spanID"];
  schemas.Incident!.properties!.symptoms!.minItems = 1;
}

/** Removes `null` from the optional fields. `schemars` allows it for every `Option`, even if `None` is omitted. */
function removeOmittedNulls({ properties = {}, required = [] }: Schema) {
  for (const [name, field] of Object.entries(properties)) {
    if (required.includes(name)) continue;
    if (Array.isArray(field.type)) field.type = field.type.filter((type) => type !== "null");
    if (field.anyOf) field.anyOf = field.anyOf.filter(({ type }) => type !== "null");
  }
}

const objectOf = (properties: Record<string, object>, required = Object.keys(properties)) => ({
  type: "object",
  properties,
  required,
});

const mapValues = <T>(record: Record<string, T>, convert: (value: T, key: string) => object) =>
  Object.fromEntries(Object.entries(record).map(([key, value]) => [key, convert(value, key)]));

/** All methods of an endpoint have the same parameters and the same response. */
function endpointSchema(methods: Record<string, Operation>) {
  const { parameters = [], responses } = Object.values(methods)[0]!;
  const required = parameters.filter(({ required }) => required).map(({ name }) => name);
  return objectOf({
    params: objectOf(Object.fromEntries(parameters.map(({ name, schema }) => [name, schema])), required),
    response: responses[200]?.content?.["application/json"]?.schema ?? {},
  });
}

const text = await readFile(new URL("../../api/openapi.json", import.meta.url), "utf8");
const { paths, components }: OpenApi = JSON.parse(text);

for (const schema of Object.values(components.schemas)) removeOmittedNulls(schema);
addGuarantees(components.schemas);

const api = objectOf({
  endpoints: objectOf(mapValues(paths, endpointSchema)),
  schemas: objectOf(mapValues(components.schemas, (_, name) => ({ $ref: `#/components/schemas/${name}` }))),
});
const types = await compile({ ...api, components } as object, "Api", { additionalProperties: false });
await writeFile(new URL("types.gen.ts", import.meta.url), types);
