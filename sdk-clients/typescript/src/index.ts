/** A client for Takt's admin API. Start with `createClient`. The API's messages and enums are exported too. */

export { Code } from "@connectrpc/connect";
export type { CallOptions } from "./caller.js";
export { type Client, type ClientOptions, createClient } from "./client.js";
export { type Credential, type OidcOptions, oidc, tokenFile } from "./credentials.js";
export * from "./gen/index.js";
export { Refusal } from "./refusal.js";
