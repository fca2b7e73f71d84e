import { expect, test, vi } from "vitest";
import { findFirstMinute } from "./firstSeen";
import type { ServiceReport } from "./report";

const DEPLOY = 60 * 1237;

/** Responds like the server, for a service that runs version 2 from `DEPLOY`. */
const server = ({ hasOlderRequests }: { hasOlderRequests: boolean }) =>
  vi.fn(async (start: number, end: number): Promise<ServiceReport> => {
    const stepSeconds = 60 * Math.ceil((end - start) / 60 / 240);
    const first = Math.floor((DEPLOY - start) / stepSeconds);
    const rate = Array.from({ length: first + 1 }, (_, at) => Number(hasOlderRequests || at === first));
    const series = { rate, errorRatio: [], p50: [], p95: [], p99: [] };
    const versions =
      hasOlderRequests && first > 0
        ? [{ version: "1" }, { version: "2", firstSeen: start + first * stepSeconds }]
        : [{ version: "2" }];
    const services = [{ name: "cart", problems: [], series }];
    return {
      status: "COMPLETE",
      start,
      end,
      stepSeconds,
      services,
      versions,
      operations: [],
      edges: [],
      environments: [],
      errorGroups: [],
      models: [],
    };
  });

test.each([true, false])("every step leads to the same minute (older requests: %s)", async (hasOlderRequests) => {
  for (const step of [120, 360, 1800, 10_800, 43_200]) {
    const start = DEPLOY - (DEPLOY % step);
    expect(await findFirstMinute("2", start, step, server({ hasOlderRequests }))).toBe(DEPLOY);
  }
  expect(await findFirstMinute("2", DEPLOY, 600, server({ hasOlderRequests }))).toBe(DEPLOY);
});

test("a step of one minute needs no request", async () => {
  const load = server({ hasOlderRequests: true });
  expect(await findFirstMinute("2", DEPLOY, 60, load)).toBe(DEPLOY);
  expect(load).not.toHaveBeenCalled();
});

test("the start of the step remains if the version is missing from it", async () => {
  expect(await findFirstMinute("3", DEPLOY - 300, 600, server({ hasOlderRequests: true }))).toBe(DEPLOY - 300);
});
