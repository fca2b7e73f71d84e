import { NoSpansMatch } from "../traces/NoResults";
import type { TracesSearch } from "../traces/range";
import { searchedByQuery } from "../traces/searchedData";
import { NoSpansError } from "./selections";

/** Says why the slowest requests of a search could not be selected. */
export const SelectionError = ({ error, search }: { error: Error; search: TracesSearch }) => (
  <span role="alert">
    {error instanceof NoSpansError ? <NoSpansMatch searched={searchedByQuery(search)} /> : error.message}
  </span>
);
