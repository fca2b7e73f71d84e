import { useQuery, useQueryClient } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { useCallback, useMemo, useState } from "react";
import { QueryApiError, queryApi } from "../../api/queryApi";
import { capitalize } from "../../format/text";
import { slower as route } from "../../routes";
import { TraceQlEditor } from "../../traceql/Editor";
import { spanFilterText } from "../../traceql/query";
import { EmptyState, Loading } from "../../ui/EmptyState";
import page from "../../ui/Page.module.css";
import { inEnvironment } from "../traces/environment";
import { createCompletionSource } from "../traces/explore/fields";
import { rangeParams } from "../traces/range";
import { ScopeBar } from "../traces/ScopeBar";
import { NO_TENANT, TenantPicker, TenantSwitcher } from "../traces/TenantPicker";
import { TypedQueryError } from "../traces/TypedQueryError";
import { useEnvironments } from "../traces/useEnvironments";
import { BaselinePicker } from "./Baseline";
import { ComparisonResult } from "./Result";
import css from "./Slower.module.css";
import { comparedPeriods, type SlowerSearch } from "./search";
import { LatencyTimeline } from "./Timeline";

/** Compares the traces of a time range with a baseline, and names the services that made them slower. */
export function SlowdownPage() {
  const search = route.useSearch();
  const { tenant } = search;
  const { environments, isPending } = useEnvironments(search);
  const q = inEnvironment(spanFilterText(search.q), search);
  const baselineQ = search.baselineQ && inEnvironment(search.baselineQ, search);
  const navigate = useNavigate({ from: "/slower" });
  const update = useCallback(
    (change: SlowerSearch) => void navigate({ search: (old) => ({ ...old, ...change }) }),
    [navigate],
  );
  // Recompute a relative time range when the URL changes, or when the user submits the query again.
  const [refreshes, setRefreshes] = useState(0);
  const periods = useMemo(() => comparedPeriods(search), [search, refreshes]);
  const { data, failureReason } = useQuery({
    queryKey: ["slower", q, baselineQ, periods, tenant],
    queryFn: ({ signal }) => {
      const baseline = { baselineQ, baselineStart: periods.baseline.start, baselineEnd: periods.baseline.end };
      return queryApi("latency/compare", { q, ...periods.current, ...baseline }, tenant, { signal });
    },
    enabled: !isPending,
  });
  const cache = useQueryClient();
  const completion = useMemo(() => createCompletionSource(cache, tenant), [cache, tenant]);
  const select = useCallback(
    (from: number, to: number) => update(rangeParams({ from: Math.floor(from), to: Math.ceil(to) })),
    [update],
  );
  const submit = (text: string) => {
    setRefreshes((count) => count + 1);
    update({ q: text || undefined });
  };

  if (isPending) return <Loading />;
  if (failureReason instanceof QueryApiError && failureReason.needsTenant)
    return <TenantPicker onChoose={(tenant) => update({ tenant })} />;
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>Why is it slower?</h1>
        <TenantSwitcher tenant={tenant} onSwitchTenant={() => update(NO_TENANT)} />
      </header>
      <ScopeBar search={search} environments={environments}>
        <TraceQlEditor value={search.q ?? ""} names={completion} onSubmit={submit} />
      </ScopeBar>
      <BaselinePicker search={search} period={periods.baseline} completion={completion} onChange={update} />
      <section className={`${page.body} ${css.body}`} aria-label="Comparison" tabIndex={0}>
        {failureReason ? (
          <TypedQueryError error={failureReason} typed={[search.q, search.baselineQ]} tenant={tenant} />
        ) : (
          <LatencyTimeline q={q} periods={periods} tenant={tenant} onSelect={select} />
        )}
        {data?.remarks.map((remark) => (
          <p key={remark} className={css.remark} role="status">
            {capitalize(remark)}
          </p>
        ))}
        {data && <ComparisonResult comparison={data} search={search} />}
        {!data && !failureReason && <EmptyState>Comparing traces…</EmptyState>}
      </section>
    </div>
  );
}
