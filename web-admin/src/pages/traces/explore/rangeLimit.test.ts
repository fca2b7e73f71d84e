import { afterEach, expect, test, vi } from "vitest";
import { QueryApiError } from "../../../api/queryApi";
import { exceededRangeLimit, queryMetrics, truncateRange } from "./rangeLimit";

vi.mock("../../../api/session", () => ({ session: { traceToken: () => undefined } }));

const tooLong = (limit: string) => `metrics query time range exceeds the maximum allowed duration of ${limit}`;

afterEach(() => {
  vi.useRealTimers();
  vi.unstubAllGlobals();
});

test("the limit is read from the server's error, and a range is narrowed to its end", () => {
  const limits = ["24h0m0s", "1h30m0s", "5m0s", "45s"].map((limit) =>
    exceededRangeLimit(new QueryApiError(400, tooLong(limit))),
  );
  expect(limits).toEqual([86_400, 5400, 300, 45]);
  expect(exceededRangeLimit(new QueryApiError(400, "parse error"))).toBeUndefined();
  expect(truncateRange({ since: "604800" }, 3600)).toEqual({ since: "3600" });
  expect(truncateRange({ from: 1, to: 9000 }, 3600)).toEqual({ from: 5400, to: 9000 });
});

test("after a rejection, the tenant's long queries are not sent for a minute", async () => {
  vi.useFakeTimers({ toFake: ["Date"] });
  const fetch = vi.fn(async () => new Response(tooLong("1h0m0s"), { status: 400 }));
  vi.stubGlobal("fetch", fetch);
  const isSent = async (tenant: string, end: number) => {
    fetch.mockClear();
    const result = queryMetrics(
      "metrics/query",
      { q: "{ } | rate()", start: 0, end },
      tenant,
      new AbortController().signal,
    );
    await expect(result).rejects.toThrow("1h0m0s");
    return fetch.mock.calls.length > 0;
  };
  expect(await isSent("a", 7200)).toBe(true);
  expect(await isSent("a", 3601)).toBe(false);
  expect(await isSent("a", 3600)).toBe(true);
  expect(await isSent("b", 7200)).toBe(true);
  vi.setSystemTime(Date.now() + 60_000);
  expect(await isSent("a", 7200)).toBe(true);
});
