// Gets loopback ports from the allocator that all test suites share.
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";

const ALLOCATOR = fileURLToPath(new URL("../../../tests/services/ports.py", import.meta.url));

/** The allocator ends with this process, which closes its input. */
function startAllocator() {
  const { stdin, stdout } = spawn("python3", [ALLOCATOR], { stdio: ["pipe", "pipe", "inherit"] });
  return { requests: stdin, ports: createInterface(stdout)[Symbol.asyncIterator]() };
}

let allocator: ReturnType<typeof startAllocator> | undefined;

/** Browsers and `fetch` refuse to connect to this port. It is the only such port in the allocator's range. */
const BLOCKED_PORT = 10_080;

/** Returns an unused port, which stays reserved until this process ends. */
export async function freePort(): Promise<number> {
  allocator ??= startAllocator();
  allocator.requests.write("\n");
  const { done, value } = await allocator.ports.next();
  if (done) throw new Error("the port allocator has exited; see its error above");
  return Number(value) === BLOCKED_PORT ? freePort() : Number(value);
}
