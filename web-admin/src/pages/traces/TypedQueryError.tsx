import { useQuery } from "@tanstack/react-query";
import { QueryApiError, queryApi } from "../../api/queryApi";
import { parseQuery } from "../../traceql/query";
import { QueryError } from "../../ui/QueryError";

/** Whether the server rejected the text of a query. */
export const isInvalidQuery = (error: unknown): error is QueryApiError =>
  error instanceof QueryApiError &&
  error.status === 400 &&
  /invalid TraceQL|parse error|invalid \w*q: /i.test(error.message);

/** A range without spans, so that a valid query costs nothing. */
const NO_TIME = { start: 1, end: 2 };

/** Returns the server's error for the first invalid query, or null if it accepts all of them. */
async function findInvalidQuery(queries: string[], tenant: string | undefined, signal: AbortSignal) {
  for (const q of queries) {
    try {
      await queryApi(parseQuery(q).metric ? "metrics/query" : "search", { q, ...NO_TIME }, tenant, { signal });
    } catch (error) {
      if (isInvalidQuery(error)) return error;
    }
  }
  return null;
}

type Props = {
  error: Error | null;
  /** The queries that the user has typed for the failed request. */
  typed: (string | undefined)[];
  tenant: string | undefined;
};

/**
 * Shows why a request failed. Pages rewrite a query, for example to add the environment, so the server's position and
 * excerpt refer to a text that the user has never seen. This component requests the error for the typed text instead.
 */
export function TypedQueryError({ error, typed, tenant }: Props) {
  const queries = typed.filter((q) => q !== undefined);
  const isInvalid = isInvalidQuery(error);
  const { data, isPending } = useQuery({
    queryKey: ["invalid query", queries, tenant],
    queryFn: ({ signal }) => findInvalidQuery(queries, tenant, signal),
    enabled: isInvalid,
  });
  if (!isInvalid) return <QueryError error={error} />;
  return isPending ? null : <QueryError error={data ?? error} />;
}
