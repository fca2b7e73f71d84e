import { useNavigate } from "@tanstack/react-router";
import type { ReactNode } from "react";
import { Select } from "../../ui/controls";
import { chosenEnvironment } from "./environment";
import { TimeRangePicker } from "./RangePicker";
import { ALL_ENVIRONMENTS, rangeFromSearch, rangeParams, type TracesSearch } from "./range";
import css from "./ScopeBar.module.css";

type Props = {
  search: TracesSearch;
  environments: readonly string[];
  /** The field that edits the filter. */
  children: ReactNode;
};

/** The bar with the environment, the filter and the time range, which the trace pages share. */
export function ScopeBar({ search, environments, children }: Props) {
  const navigate = useNavigate();
  const update = (change: TracesSearch) => navigate({ to: ".", search: (search) => ({ ...search, ...change }) });
  const chosen = chosenEnvironment(search);
  // The chosen environment may have no spans in this time range.
  const names = chosen === undefined || environments.includes(chosen) ? environments : [...environments, chosen];
  return (
    <fieldset className={css.bar} aria-label="Scope">
      {(names.length > 1 || chosen !== undefined) && (
        <Select
          label="Environment"
          of={[[ALL_ENVIRONMENTS, "All environments"], ...names.map((name) => [name, name] as const)]}
          value={chosen ?? ALL_ENVIRONMENTS}
          onChoose={(environment) => update({ environment })}
        />
      )}
      <div className={css.filter}>{children}</div>
      <TimeRangePicker
        range={rangeFromSearch(search)}
        tenant={search.tenant}
        onChange={(range) => update(rangeParams(range))}
      />
    </fieldset>
  );
}
