import { text, whole } from "../address";
import { readSearch, type TracesSearch } from "../traces/range";

/** `selection` is a spanset filter. `selectionFrom` and `selectionTo` are Unix seconds, and are both set or both absent. */
export type DifferencesSearch = TracesSearch & {
  selection?: string | undefined;
  selectionFrom?: number | undefined;
  selectionTo?: number | undefined;
};

export function readDifferencesSearch(search: Record<string, unknown>): DifferencesSearch {
  const [from, to] = [whole(search.selectionFrom), whole(search.selectionTo)];
  const isPeriod = from !== undefined && to !== undefined && from < to;
  return {
    ...readSearch(search),
    selection: text(search.selection),
    selectionFrom: isPeriod ? from : undefined,
    selectionTo: isPeriod ? to : undefined,
  };
}
