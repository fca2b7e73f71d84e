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
  /** The server's URL; else `TAKT_ENDPOINT`, else `http://127.0.0.1:3200`. */
  endpoint?: string | undefined;
  /**
   * A token, or a source of them; else the file `TAKT_TOKEN_FILE`; else, for a server on this machine and without
   * `cert`, the admin token of one that was started in the current directory.
   */
  credential?: string | Credential | undefined;
  /** A PEM file of the authorities to trust for `https`; else `TAKT_CA`, else those that Node trusts. */
  ca?: string | undefined;
  /** A PEM file of the certificate to present; else `TAKT_CERT`. */
  cert?: string | undefined;
  /** A PEM file of its private key; else `TAKT_KEY`. */
  key?: string | undefined;
  /** How long a call may take, with all its retries; else 30,000. */
  timeoutMs?: number | undefined;
}

/** The admin API of a server: a property for each service, as in `client.tenant.getTenant({ tenant: "shop" })`. */
export interface Client extends Services {
  /**
   * A view of this client, on the same connection, in which every change is only tried.
   * Reads and `watch` work as ever. Any other method that has no `change` is refused without being sent.
   */
  dryRun(): Client;
  /**
   * What there is, then every change, in whole revisions. After a break it goes on from the last whole revision.
   * The first answer always comes; later ones have changes, or `reset`: forget what you had.
   * It ends when it is left or aborted, or with a `Refusal` that no retry can help.
   */
  watch: Call<typeof WatchRequestSchema, AsyncGenerator<WatchResponse, void>>;
  /** Cancels the calls and watches of this client and its views. An idle client keeps no process alive without it. */
  close(): void;
}

/**
 * A client, which connects at its first call.
 * @throws TypeError when the endpoint, the timeout or the PEM files are not usable.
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
