import { useMutation } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { type FormEvent, useState } from "react";
import { QueryApiError } from "../../api/queryApi";
import { formatRangeInZone } from "../../format/timeZone";
import { differences as route } from "../../routes";
import { Button, IconButton } from "../../ui/controls";
import { Loading } from "../../ui/EmptyState";
import page from "../../ui/Page.module.css";
import { useTimeZone } from "../../ui/useTimeZone";
import { FilterField } from "../traces/FilterField";
import { ScopeBar } from "../traces/ScopeBar";
import { NO_TENANT, TenantPicker, TenantSwitcher } from "../traces/TenantPicker";
import { TypedQueryError } from "../traces/TypedQueryError";
import { useEnvironments } from "../traces/useEnvironments";
import css from "./Differences.module.css";
import { DifferenceRanking } from "./Ranking";
import { SelectionError } from "./SelectionError";
import type { DifferencesSearch } from "./search";
import { comparesRootSpans, NoSpansError, type SpanSelection, selectErrors, selectSlowestRequests } from "./selections";

type SearchUpdater = (change: DifferencesSearch) => void;

const ANY_TIME = { selectionFrom: undefined, selectionTo: undefined };

/** Shows which attribute values set a selection of spans apart from the other spans of a query. */
export function DifferencesPage() {
  const search = route.useSearch();
  const { tenant, selection, selectionFrom } = search;
  const navigate = useNavigate({ from: "/differences" });
  const change: SearchUpdater = (changed) => void navigate({ search: (old) => ({ ...old, ...changed }) });
  const select = (selected: SpanSelection) => change({ ...selected, ...ANY_TIME });
  const { environments, isPending } = useEnvironments(search);
  const slowest = useMutation({ mutationFn: selectSlowestRequests });
  const selectSlowest = () => slowest.mutate(search, { onSuccess: select });
  const error = slowest.variables === search ? slowest.error : null;
  if (error instanceof QueryApiError && error.needsTenant)
    return <TenantPicker onChoose={(tenant) => change({ tenant })} />;
  if (isPending) return <Loading />;
  const hasSelection = selection !== undefined || selectionFrom !== undefined;
  const key = JSON.stringify(search);
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>What is different?</h1>
        <TenantSwitcher tenant={tenant} onSwitchTenant={() => change(NO_TENANT)} />
      </header>
      <ScopeBar search={search} environments={environments}>
        <FilterField q={search.q} />
      </ScopeBar>
      <SelectionForm key={key} search={search} onChange={change} />
      <div className={`${page.body} ${css.body}`}>
        {error instanceof NoSpansError ? (
          <p className={page.remark}>
            <SelectionError error={error} search={search} />
          </p>
        ) : (
          <TypedQueryError error={error} typed={[search.q]} tenant={tenant} />
        )}
        {hasSelection ? (
          <DifferenceRanking
            key={key}
            search={search}
            onTenant={(tenant) => change({ tenant })}
            onQueryChange={(q) => change({ q })}
          />
        ) : (
          <section className={css.choices} aria-labelledby="choices">
            <h2 id="choices">Choose the spans to explain</h2>
            <p>Takt compares them with the other spans, and ranks the attribute values that set them apart.</p>
            <button type="button" onClick={() => select(selectErrors(search))}>
              <b>Errors</b> What do the failed spans have in common?
            </button>
            <button type="button" aria-busy={slowest.isPending} onClick={selectSlowest}>
              <b>Slowest requests</b> What do the slowest 5 % of the requests have in common?
            </button>
          </section>
        )}
      </div>
    </div>
  );
}

/** Edits the selection, which is compared with the other spans that match the filter. */
function SelectionForm({ search, onChange }: { search: DifferencesSearch; onChange: SearchUpdater }) {
  const zone = useTimeZone();
  const [selection, setSelection] = useState(search.selection ?? "");
  const { selectionFrom, selectionTo } = search;
  const submit = (event: FormEvent) => {
    event.preventDefault();
    onChange({ selection: selection.trim() || undefined });
  };
  return (
    <form className={css.filters} onSubmit={submit}>
      <label>
        Selection
        <input
          type="search"
          spellCheck={false}
          autoComplete="off"
          placeholder="{ duration > 2s }"
          value={selection}
          onChange={(event) => setSelection(event.target.value)}
        />
      </label>
      {selectionFrom !== undefined && selectionTo !== undefined && (
        <span className={css.period}>
          {formatRangeInZone(selectionFrom, selectionTo, zone)}
          <IconButton label="Select spans at any time" icon="close" onClick={() => onChange(ANY_TIME)} />
        </span>
      )}
      <Button main type="submit">
        Compare
      </Button>
      {(search.selection ?? selectionFrom) !== undefined && (
        <Button onClick={() => onChange({ selection: undefined, ...ANY_TIME })}>Clear selection</Button>
      )}
      {comparesRootSpans(search) && (
        <p className={css.hint}>
          Only whole requests are compared: <code>nestedSetParent &lt; 0</code> matches the root span of each trace.
        </p>
      )}
    </form>
  );
}
