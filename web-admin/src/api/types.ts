// The types of the HTTP API. `make verify-console` generates them from `api/openapi.json`.

import type { Api } from "../../openapi/types.gen";

/** The schemas of the OpenAPI document, by name. */
export type Schemas = Api["schemas"];

type Endpoints = Api["endpoints"];
type WithoutPrefix<Path> = Path extends `/api/${infer Rest}` ? Rest : never;

/** The path of an endpoint below `/api/`, such as `incidents/{incidentId}`. */
export type ApiPath = WithoutPrefix<keyof Endpoints>;

export type ResponseOf<Path extends keyof Endpoints> = Endpoints[Path]["response"];

/** Times and durations are strings in the document, but can be written as a number of seconds. */
type Sendable<Params> = {
  [Name in keyof Params]: Params[Name] | (string extends Params[Name] ? number : never) | Omissible<Params[Name]>;
};
type Omissible<Value> = undefined extends Value ? undefined : never;

/** The parameters in an endpoint's path and in its query string. */
export type ParamsOf<Path extends ApiPath> = Sendable<Endpoints[`/api/${Path}`]["params"]>;

/** Rejects unknown parameters. TypeScript does that itself for an object literal, but not for a variable or a spread. */
export type KnownParams<Path extends ApiPath, Given> = Given &
  Record<Exclude<keyof Given, keyof ParamsOf<Path>>, never>;
