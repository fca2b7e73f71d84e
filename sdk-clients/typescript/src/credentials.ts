/** Where the token of a call comes from. */

import { readFile } from "node:fs/promises";
import { resolve } from "node:path";
import { Code } from "@connectrpc/connect";
import { Refusal } from "./refusal.js";

const PROVIDER_TIMEOUT_MS = 10_000;
const RENEW_EARLY_MS = 60_000;

/**
 * A function that returns a token. The client calls it before each attempt of a call. `refused` is the token that
 * the server has just rejected, if any: do not return it again from a cache.
 */
export type Credential = (refused: string | undefined) => string | Promise<string>;

/** Reads the token from a file for each call, so you can replace the file at any time. */
export function tokenFile(path: string): Credential {
  const absolute = resolve(path);
  return () => readFile(absolute, "utf8");
}

export interface OidcOptions {
  /** The provider's URL. It must serve `/.well-known/openid-configuration` under this URL. */
  issuer: string;
  clientId: string;
  clientSecret: string;
  /** Extra parameters for the token request, such as `scope`, `audience` or `resource`. */
  parameters?: Record<string, string>;
}

/** Gets tokens from an OpenID provider (client credentials grant), and caches each until shortly before it expires. */
export function oidc(options: OidcOptions): Credential {
  if (!/^https?:\/\//.test(options.issuer)) {
    throw new TypeError(`the issuer \`${options.issuer}\` is not a URL such as \`https://login.takt.example\``);
  }
  let kept: Grant | undefined;
  let fetching: Promise<Grant> | undefined;
  return async (refused) => {
    if (!kept || kept.token === refused || kept.renewAt <= Date.now()) {
      kept = undefined;
      fetching ??= fetchGrant(options).finally(() => {
        fetching = undefined;
      });
      kept = await fetching;
    }
    return kept.token;
  };
}

interface Grant {
  token: string;
  renewAt: number;
}

async function fetchGrant({ issuer, clientId, clientSecret, parameters }: OidcOptions): Promise<Grant> {
  const askedAt = Date.now();
  const base = issuer.replace(/\/$/, "");
  const provider = await ask(`${base}/.well-known/openid-configuration`, {});
  if (String(provider.issuer).replace(/\/$/, "") !== base) {
    throw refusal(issuer, `reports the issuer \`${provider.issuer}\`; configure that issuer instead`);
  }
  const endpoint = String(provider.token_endpoint);
  if (!endpoint.startsWith("https:") && !endpoint.startsWith(new URL(issuer).protocol)) {
    throw refusal(issuer, `has the non-HTTPS token endpoint \`${endpoint}\`; the client secret was not sent`);
  }
  const answer = await ask(endpoint, {
    method: "POST",
    headers: { authorization: `Basic ${btoa(`${encodeURIComponent(clientId)}:${encodeURIComponent(clientSecret)}`)}` },
    body: new URLSearchParams({ grant_type: "client_credentials", ...parameters }),
  });
  if (typeof answer.access_token !== "string") throw refusal(endpoint, "returned no `access_token`");
  // If the provider names no lifetime, the token lasts until it is refused.
  const lifetimeMs = Number(answer.expires_in) * 1000 || Number.POSITIVE_INFINITY;
  return { token: answer.access_token, renewAt: askedAt + Math.max(lifetimeMs / 2, lifetimeMs - RENEW_EARLY_MS) };
}

/** The answer's members; none unless it is a JSON object, so that the caller says which it misses. */
async function ask(url: string, request: RequestInit): Promise<Record<string, unknown>> {
  const unreachable = (error: Error) => {
    throw refusal(url, `cannot be reached: ${error.cause ?? error}`, Code.Unavailable);
  };
  const response = await fetch(url, { ...request, signal: AbortSignal.timeout(PROVIDER_TIMEOUT_MS) }).catch(
    unreachable,
  );
  const body = Object(await response.json().catch((error) => (error instanceof SyntaxError ? {} : unreachable(error))));
  if (response.ok) return body;
  const code = response.status >= 500 || response.status === 429 ? Code.Unavailable : Code.Unauthenticated;
  throw refusal(url, `returned HTTP ${response.status} \`${body.error ?? response.statusText}\``, code);
}

function refusal(url: string, what: string, code = Code.Unauthenticated): Refusal {
  return new Refusal(code, `the OpenID provider at \`${url}\` ${what}`);
}
