import type { Query } from "../../../traceql/query";
import type { Range, TracesSearch } from "../range";

/** The query, time range and tenant that all parts of the search page show. */
export type Scope = {
  /** The query as the user typed it. */
  q: string;
  query: Query;
  range: Range;
  tenant: string | undefined;
  /** The search parameters of the page, for links. */
  search: TracesSearch;
  /** Goes to another query, and optionally to another time range. */
  onQuery: (query: Query, range?: Range) => void;
  onRange: (range: Range) => void;
  onZoom: (from: number, to: number) => void;
};
