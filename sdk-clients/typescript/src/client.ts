/** The client, and what it takes from the environment. */

import { X509Certificate } from "node:crypto";
import { setMaxListeners } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { createSecureContext, type SecureContext } from "node:tls";
import { Code } from "@connectrpc/connect";
import { createGrpcTransport, Http2SessionManager } from "@connectrpc/connect-node";
import type { Caller, Connection } from "./caller.js";
import { type Credential, tokenFile } from "./credentials.js";
import type { WatchRequestSchema, WatchResponse } from "./gen/index.js";
import { Refusal } from "./refusal.js";
import { type Call, type Services, services } from "./services.js";
import { watch } from "./watch.js";

const ENDPOINT = "http://127.0.0.1:3200";
const ADMIN_TOKEN = "takt-data/control/admin.token";
/** Finds out, while a call is under way, that a connection has died without a word. */
const PINGS = { pingIntervalMs: 10_000, pingTimeoutMs: 10_000 };
/** A longer timer of Node's fires at once. */
const TIMEOUT_MS_MAX = 2 ** 31 - 1;

export interface ClientOptions {
  /** The server's URL. Defaults to `TAKT_ENDPOINT`, then to `http://127.0.0.1:3200`. */
  endpoint?: string | undefined;
  /**
   * A token, or a function that returns tokens. Defaults to the token in the file that `TAKT_TOKEN_FILE` names. If
   * that is unset, the server is on localhost and there is no `cert`, the client uses
   * `takt-data/control/admin.token` in the current directory, if it exists.
   */
  credential?: string | Credential | undefined;
  /** PEM file with the CAs to trust for `https`. Defaults to `TAKT_CA`, then to the CAs that Node trusts. */
  ca?: string | undefined;
  /** PEM file with the client certificate. Defaults to `TAKT_CERT`. */
  cert?: string | undefined;
  /** PEM file with the client certificate's private key. Defaults to `TAKT_KEY`. */
  key?: string | undefined;
  /** Timeout for a call in milliseconds, including its retries. Defaults to 30,000. */
  timeoutMs?: number | undefined;
}

/** A client with a property for each admin API service, as in `client.tenant.getTenant({ tenant: "shop" })`. */
export interface Client extends Services {
  /**
   * Returns a client that shares this connection and previews changes without applying them. Reads and `watch` work
   * normally. Other methods without a `change` field fail and are not sent.
   */
  dryRun(): Client;
  /**
   * Streams the current state and then every change, one complete revision at a time. After a lost connection, it
   * resumes from the last complete revision. It always yields the first response, and after that only responses
   * with changes or `reset`. On `reset`, discard your state: the response is a full snapshot. It ends when you
   * leave the loop or abort it, or with a `Refusal` that is not retryable.
   */
  watch: Call<typeof WatchRequestSchema, AsyncGenerator<WatchResponse, void>>;
  /** Cancels all calls and watches, including those of `dryRun` clients. An idle client does not block process exit. */
  close(): void;
}

/**
 * Creates a client, which connects on its first call.
 * @throws TypeError when the endpoint, the timeout or the PEM files are invalid.
 */
export function createClient(options: ClientOptions = {}): Client {
  const { env } = process;
  const url = endpointOf(options.endpoint ?? (env.TAKT_ENDPOINT || ENDPOINT));
  const { ca = env.TAKT_CA, cert = env.TAKT_CERT, key = env.TAKT_KEY, timeoutMs = 30_000 } = options;
  if (!cert !== !key) throw new TypeError("set both `cert` and `key` (TAKT_CERT and TAKT_KEY), or neither");
  if (!(timeoutMs > 0 && timeoutMs <= TIMEOUT_MS_MAX)) {
    throw new TypeError(`\`timeoutMs\` is ${timeoutMs}; it must be above 0 and at most ${TIMEOUT_MS_MAX}`);
  }
  const tls = url.protocol === "https:" ? { secureContext: tlsOf(ca, cert, key) } : {};
  const connect = (): Connection => {
    const sessionManager = new Http2SessionManager(url, PINGS, tls);
    const transport = createGrpcTransport({ baseUrl: url.origin, sessionManager });
    return { transport, close: () => sessionManager.abort() };
  };
  const shared = connect();
  const closing = new AbortController();
  setMaxListeners(0, closing.signal);
  const view = (caller: Caller): Client => ({
    ...services(caller),
    dryRun: () => view({ ...caller, dryRun: true }),
    watch: watch.bind(null, caller),
    close() {
      closing.abort(new Refusal(Code.Canceled, "the client is closed"));
      shared.close();
    },
  });
  const credential = options.credential ?? foundCredential(url, Boolean(cert));
  return view({ transport: shared.transport, connect, credential, timeoutMs, dryRun: false, closed: closing.signal });
}

function endpointOf(endpoint: string): URL {
  const url = URL.canParse(endpoint) ? new URL(endpoint) : undefined;
  if (!url || !/^https?:$/.test(url.protocol) || url.pathname !== "/" || url.username) {
    throw new TypeError(`\`${endpoint}\` is not a URL such as \`${ENDPOINT}\``);
  }
  return url;
}

function tlsOf(...files: [ca: string | undefined, cert: string | undefined, key: string | undefined]): SecureContext {
  try {
    const [ca, cert, key] = files.map((file) => (file ? readFileSync(file) : undefined));
    // Node would take anything for an authority, and then trust nobody.
    if (ca) new X509Certificate(ca);
    return createSecureContext({ ca, cert, key });
  } catch (cause) {
    throw new TypeError(`cannot load the PEM files \`${files.filter(Boolean).join("`, `")}\`: ${cause}`, { cause });
  }
}

function foundCredential(url: URL, hasCert: boolean): Credential | undefined {
  if (process.env.TAKT_TOKEN_FILE) return tokenFile(process.env.TAKT_TOKEN_FILE);
  // A token that is only found must not leave this machine.
  const isHere = ["127.0.0.1", "[::1]", "localhost"].includes(url.hostname);
  return isHere && !hasCert && existsSync(ADMIN_TOKEN) ? tokenFile(ADMIN_TOKEN) : undefined;
}
