// Fixtures for tests that need other programs beside Takt.
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { createServer, type Server } from "node:http";
import { homedir } from "node:os";
import { text } from "node:stream/consumers";
import { freePort } from "./ports";
import { test as base, expect } from "./server";

/** The directory in which `make tools` installs programs. */
export const TOOLS = process.env.TOOLS ?? `${homedir()}/.cache/takt/tools`;

/** Returns the response of a mock server to a POST request with a JSON body. */
export type MockHandler<Body> = (body: Body, path: string) => Response;

type Fixtures = {
  /** Starts a program, and waits until `url` responds. Returns a function that reads the program's log so far. */
  launch: (program: string, args: string[], url: string) => Promise<() => string>;
  /** Starts a mock HTTP server, and returns its URL. */
  mock: <Body>(handler: MockHandler<Body>) => Promise<string>;
};

/** The programs and mocks stop when their test ends, even if it fails. */
export const test = base.extend<Fixtures>({
  // These tests start servers of their own, so the shared one need not run.
  baseURL: "http://127.0.0.1",

  // biome-ignore lint/correctness/noEmptyPattern: Playwright reads from the pattern what a fixture needs
  launch: async ({}, use) => {
    const children: ChildProcess[] = [];
    await use(async (program, args, url) => {
      const child = spawn(program, args, { stdio: ["ignore", "ignore", "pipe"] });
      children.push(child);
      let log = "";
      child.stderr.on("data", (chunk) => {
        log += chunk;
      });
      await once(child, "spawn");

      const isRunning = () => child.exitCode === null && child.signalCode === null;
      await expect(async () => isRunning() && (await fetch(url))).toPass({ intervals: [50] });
      if (!isRunning()) throw new Error(`${program} has exited:\n${log}`);
      return () => log;
    });
    for (const child of children) child.kill("SIGKILL");
  },

  // biome-ignore lint/correctness/noEmptyPattern: Playwright reads from the pattern what a fixture needs
  mock: async ({}, use) => {
    const servers: Server[] = [];
    await use(async (handler) => {
      const server = createServer(async (request, outgoing) => {
        const response = handler(JSON.parse(await text(request)), request.url ?? "");
        outgoing.writeHead(response.status, Object.fromEntries(response.headers)).end(await response.text());
      });
      servers.push(server);
      const port = await freePort();
      await once(server.listen(port, "127.0.0.1"), "listening");
      return `http://127.0.0.1:${port}`;
    });
    for (const server of servers) server.close().closeAllConnections();
  },
});
