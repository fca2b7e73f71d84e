import { type ChildProcess, spawn } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { test as base } from "@playwright/test";
import { collectPageErrors } from "./pageErrors";
import { freePort } from "./ports";

const READY_WITHIN = 120_000;
const DAY = 86_400_000;

/** The kinds of work that `/status/settled` can wait for. */
type Work = "settings" | "spans" | "decisions" | "blocks" | "usage";

export type Takt = {
  /** `http://127.0.0.1:…`, for the API. */
  url: string;
  /** OTLP over HTTP. */
  otlp: string;
  /** Where the pages are, with a slash at the end. */
  console: string;
  /** The admin token of the control plane. */
  token: string;
  /**
   * Waits until the server has done this kind of work for everything that it has acknowledged. With
   * `auth: required`, it needs a token with the scope `control:read`.
   */
  settle: (work?: Work, statusToken?: string) => Promise<void>;
  /** Stops the server, and starts it again over the same data after `meanwhile`. */
  away: (meanwhile: () => Promise<void>) => Promise<void>;
  /** Kills the server, and starts it again as another node: the one that it was is lost. */
  replace: (node: string) => Promise<void>;
  kill: () => Promise<void>;
  stop: () => Promise<void>;
};

/** The real server over an empty directory. `more` is YAML; `TAKT` is the program. */
export async function startServer(more = "control: { auth: { anonymous: admin } }"): Promise<Takt> {
  const dir = mkdtempSync(join(tmpdir(), "takt-console-"));
  const [http, grpc, otlpGrpc, otlpHttp] = await Promise.all([freePort(), freePort(), freePort(), freePort()]);
  const config = `data_dir: ${dir}/data
server: { http_listen_address: "127.0.0.1:${http}", grpc_listen_address: "127.0.0.1:${grpc}", drain_budget: 5s }
receivers: { otlp: { grpc: { endpoint: "127.0.0.1:${otlpGrpc}" }, http: { endpoint: "127.0.0.1:${otlpHttp}" } } }
# A test may query as soon as it has sent its spans, however busy the machine is.
query: { journal_wait: 20s }
${more}
`;
  writeFileSync(`${dir}/takt.yaml`, config);
  const program = process.env.TAKT;
  if (!program) throw new Error("set TAKT to the program, such as target/debug/takt");
  const url = `http://127.0.0.1:${http}`;
  const launch = async () => {
    const server = spawn(program, ["serve", "--config", `${dir}/takt.yaml`], { stdio: ["ignore", "ignore", "pipe"] });
    let output = "";
    server.stderr.on("data", (chunk) => {
      output = `${output}${chunk}`.slice(-4000);
    });
    await waitUntilReady(url, server, () => output);
    return server;
  };
  let server = await launch();
  const halt = async (signal?: "SIGKILL") => {
    if (server.exitCode !== null || server.signalCode !== null) return;
    const gone = new Promise((gone) => server.once("exit", gone));
    server.kill(signal);
    await gone;
  };
  const pages = process.env.DEV ? await startDevServer(url) : undefined;
  const token = readFileSync(`${dir}/data/control/admin.token`, "utf8").trim();
  return {
    url,
    otlp: `http://127.0.0.1:${otlpHttp}`,
    console: `${pages?.url ?? url}/console/`,
    token,
    async settle(work = "decisions", statusToken = token) {
      const headers = { authorization: `Bearer ${statusToken}` };
      const response = await fetch(`${url}/status/settled?work=${work}&timeout=60s`, { headers });
      const body = await response.text();
      if (!response.ok) throw new Error(`the server has not settled: ${response.status} ${body}`);
    },
    async away(meanwhile) {
      await halt();
      await meanwhile();
      server = await launch();
    },
    async replace(node) {
      await halt("SIGKILL");
      writeFileSync(`${dir}/takt.yaml`, config.replace(/node: [\w-]+/, `node: ${node}`));
      server = await launch();
    },
    kill: () => halt("SIGKILL"),
    async stop() {
      await pages?.close();
      await halt("SIGKILL");
      rmSync(dir, { recursive: true, force: true });
    },
  };
}

async function waitUntilReady(url: string, server: ChildProcess, output: () => string) {
  for (const until = Date.now() + READY_WITHIN; Date.now() < until;) {
    if (server.exitCode !== null) break;
    const answer = await fetch(`${url}/ready`).catch(() => undefined);
    if (answer?.ok) return;
    await sleep(20);
  }
  server.kill();
  throw new Error(`the server is not ready:\n${output()}`);
}

/** With `DEV`, the pages as they stand in the sources, and not those in the program. */
async function startDevServer(url: string) {
  process.env.TAKT_ENDPOINT = url;
  const { createServer } = await import("vite");
  const vite = await createServer({ logLevel: "error" });
  await vite.listen(await freePort());
  const { port } = vite.httpServer!.address() as { port: number };
  return { url: `http://localhost:${port}`, close: () => vite.close() };
}

type WorkerFixtures = { takt: Takt };
type TestFixtures = {
  start: typeof startServer;
  /** Any mishap fails a test, unless it contains a text that the test has put here. */
  expected: string[];
  sameDay: undefined;
};

/** Tests share `takt`, a server without authentication, and find its pages by their path; `start` gives a test one of its own. */
export const test = base.extend<TestFixtures, WorkerFixtures>({
  takt: [
    // biome-ignore lint/correctness/noEmptyPattern: Playwright reads from the pattern what a fixture needs
    async ({}, use) => {
      const takt = await startServer();
      await use(takt);
      await takt.stop();
    },
    { scope: "worker", timeout: 2 * READY_WITHIN },
  ],
  // Counts of decisions are by day and bills by month, so no test may run across midnight in UTC.
  sameDay: [
    // biome-ignore lint/correctness/noEmptyPattern: Playwright reads from the pattern what a fixture needs
    async ({}, use, { timeout }) => {
      const untilMidnight = DAY - (Date.now() % DAY);
      if (untilMidnight < timeout) await sleep(untilMidnight + 1_000);
      await use(undefined);
    },
    { auto: true, timeout: 0 },
  ],
  expected: [
    async ({ context }, use) => {
      const found = collectPageErrors(context);
      const expected: string[] = [];
      await use(expected);
      base.expect(found.filter((one) => !expected.some((text) => one.includes(text)))).toEqual([]);
    },
    { auto: true },
  ],
  baseURL: ({ takt }, use) => use(takt.console),
  start: async ({ context }, use) => {
    const started: Takt[] = [];
    await use(async (more) => {
      const takt = await startServer(more);
      started.push(takt);
      return takt;
    });
    // Pages would miss their server.
    for (const page of context.pages()) await page.close();
    for (const takt of started) await takt.stop();
  },
});
export { expect } from "@playwright/test";
