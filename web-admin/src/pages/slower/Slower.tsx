import { useQuery, useQueryClient } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { useCallback, useMemo, useState } from "react";
import { ask, Refused } from "../../api/tempo";
import { capital } from "../../format/text";
import { slower as route } from "../../routes";
import { Editor } from "../../traceql/Editor";
import { Empty } from "../../ui/Empty";
import page from "../../ui/Page.module.css";
import { QueryError } from "../../ui/QueryError";
import { completions } from "../traces/explore/fields";
import { RangePicker } from "../traces/RangePicker";
import { rangeOf, rangeParams } from "../traces/range";
import { OfTenant, Whose } from "../traces/Whose";
import { Baseline } from "./Baseline";
import type { Comparison } from "./comparison";
import { Result } from "./Result";
import css from "./Slower.module.css";
import { periodsOf, type SlowerSearch } from "./search";
import { Timeline } from "./Timeline";

/** Compares the traces of a time range with a baseline, and names the services that made them slower. */
export function Slower() {
  const search = route.useSearch();
  const { q, baselineQ, tenant } = search;
  const navigate = useNavigate({ from: "/slower" });
  const update = useCallback(
    (change: SlowerSearch) => void navigate({ search: (old) => ({ ...old, ...change }) }),
    [navigate],
  );
  // A range that ends now moves on when the URL changes, or when the user submits the query again.
  const [refreshes, setRefreshes] = useState(0);
  const periods = useMemo(() => periodsOf(search), [search, refreshes]);
  const { data, failureReason } = useQuery({
    queryKey: ["slower", q, baselineQ, periods, tenant],
    queryFn: ({ signal }) => {
      const baseline = { baselineQ, baselineStart: periods.baseline.start, baselineEnd: periods.baseline.end };
      return ask<Comparison>("latency/compare", { q, ...periods.current, ...baseline }, tenant, { signal });
    },
  });
  const cache = useQueryClient();
  const completion = useMemo(() => completions(cache, tenant), [cache, tenant]);
  const select = useCallback(
    (from: number, to: number) => update(rangeParams({ from: Math.floor(from), to: Math.ceil(to) })),
    [update],
  );
  const submit = (text: string) => {
    setRefreshes((count) => count + 1);
    update({ q: text || undefined });
  };

  if (failureReason instanceof Refused && failureReason.wantsTenant)
    return <Whose onChoose={(tenant) => update({ tenant })} />;
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>Why is it slower?</h1>
        <OfTenant tenant={tenant} onLeave={() => update({ tenant: undefined })} />
        <RangePicker range={rangeOf(search)} tenant={tenant} onChange={(range) => update(rangeParams(range))} />
      </header>
      <fieldset className={css.query} aria-label="Traces to explain">
        <Editor value={q ?? ""} names={completion} onAsk={submit} />
      </fieldset>
      <Baseline search={search} period={periods.baseline} completion={completion} onChange={update} />
      <section className={`${page.body} ${css.body}`} aria-label="Comparison" tabIndex={0}>
        {failureReason ? (
          <QueryError error={failureReason} />
        ) : (
          <Timeline q={q} periods={periods} tenant={tenant} onSelect={select} />
        )}
        {data?.remarks.map((remark) => (
          <p key={remark} className={css.remark} role="status">
            {capital(remark)}
          </p>
        ))}
        {data && <Result comparison={data} search={search} />}
        {!data && !failureReason && <Empty>Comparing traces…</Empty>}
      </section>
    </div>
  );
}
