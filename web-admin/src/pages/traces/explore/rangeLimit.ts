// Metrics queries allow a shorter time range than searches do. The server states the tenant's limit when it rejects a query.

import { QueryApiError, queryApi } from "../../../api/queryApi";
import type { KnownParams, ParamsOf } from "../../../api/types";
import type { TimeRange } from "../range";

/** How long a reported limit is cached. It expires because an operator may have raised the limit. */
const REMEMBER_MS = 60_000;

const rejections = new Map<string | undefined, { error: unknown; maxSeconds: number; until: number }>();

/** Returns the limit in seconds, if `error` says that the time range of a search or a metrics query is too long. */
export function exceededRangeLimit(error: unknown): number | undefined {
  if (!(error instanceof QueryApiError)) return undefined;
  const match = /(?:maximum allowed duration of|start and end exceeds) (?:(\d+)h)?(?:(\d+)m)?(\d+)s/.exec(
    error.message,
  );
  if (!match) return undefined;
  const [, hours = 0, minutes = 0, seconds] = match;
  return 3600 * Number(hours) + 60 * Number(minutes) + Number(seconds);
}

/** Returns the last `seconds` of a range. A relative range stays relative. */
export const truncateRange = (range: TimeRange, seconds: number): TimeRange =>
  "since" in range ? { since: String(seconds) } : { from: range.to - seconds, to: range.to };

/** Runs a metrics query. If it exceeds a limit that the server has just reported, it fails without a request. */
export async function queryMetrics<Path extends "metrics/query" | "metrics/query_range", Params extends ParamsOf<Path>>(
  path: Path,
  params: KnownParams<Path, Params> & { start: number; end: number },
  tenant: string | undefined,
  signal: AbortSignal,
) {
  const known = rejections.get(tenant);
  if (known && Date.now() < known.until && params.end - params.start > known.maxSeconds) throw known.error;
  try {
    return await queryApi<Path, Params>(path, params, tenant, { signal });
  } catch (error) {
    const maxSeconds = exceededRangeLimit(error);
    if (maxSeconds) rejections.set(tenant, { error, maxSeconds, until: Date.now() + REMEMBER_MS });
    throw error;
  }
}
