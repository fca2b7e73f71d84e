// Allocates loopback ports for servers. Workers that run at the same time never get the same port.
import { createServer, type ListenOptions, type Server } from "node:net";

// These ports are above those of the Rust tests and below the kernel's ephemeral range, so nothing else takes one while
// its server starts or restarts.
const [FIRST_PORT, END_PORT] = [32_000, 32_768];
const PORTS_PER_WORKER = 48;

let reservation: Promise<number> | undefined;
let portsTried = 0;

const tryListen = (options: ListenOptions) =>
  new Promise<Server | undefined>((resolve) => {
    const server = createServer().on("error", () => resolve(undefined));
    server.unref().listen(options, () => resolve(server));
  });

/** Returns the first port of a range. An abstract socket locks the range until this process ends. */
async function reserveRange(): Promise<number> {
  for (let first = FIRST_PORT; first < END_PORT; first += PORTS_PER_WORKER) {
    if (await tryListen({ path: `\0takt-console-ports-${first}` })) return first;
  }
  throw new Error("all test ports are reserved");
}

/** Returns the next unused port of this worker. */
export async function freePort(): Promise<number> {
  reservation ??= reserveRange();
  const first = await reservation;
  for (let attempt = 0; attempt < PORTS_PER_WORKER; attempt++) {
    const port = first + (portsTried++ % PORTS_PER_WORKER);
    const probe = await tryListen({ host: "127.0.0.1", port });
    if (!probe) continue;
    await new Promise((closed) => probe.close(closed));
    return port;
  }
  throw new Error(`all ${PORTS_PER_WORKER} ports from ${first} are in use`);
}
