import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { type ReactNode, useCallback } from "react";
import { QueryApiError, queryApi } from "../../api/queryApi";
import { capitalize } from "../../format/text";
import { spanFilterText } from "../../traceql/query";
import { hideIncompleteSteps } from "../../ui/incompleteSteps";
import page from "../../ui/Page.module.css";
import { QueryError } from "../../ui/QueryError";
import { TextWithCode } from "../../ui/TextWithCode";
import { chosenEnvironment } from "../traces/environment";
import { FilterField } from "../traces/FilterField";
import { SendSpansGuide, useEmptyTenantCheck } from "../traces/Onboarding";
import { alignedRangeBounds, rangeFromSearch, rangeParams, type TimeRange, type TracesSearch } from "../traces/range";
import { ScopeBar } from "../traces/ScopeBar";
import { NO_TENANT, TenantPicker, TenantSwitcher } from "../traces/TenantPicker";
import { useDefaultEnvironment } from "../traces/useEnvironments";
import { type ServiceReport, seriesTimestamps } from "./report";
import css from "./Services.module.css";

const REFRESH_MS = 60_000;

type Props = {
  title: ReactNode;
  search: TracesSearch;
  /** Further parameters of `/api/services`. */
  params: { points: number; service?: string; namespace?: string | undefined };
  /** Shown above the page, also before a tenant is chosen or a span has arrived. */
  notice?: ReactNode;
  children: (report: ServiceReport) => ReactNode;
};

/** Returns a function that changes the time range of the current page. */
export function useSetRange() {
  const navigate = useNavigate();
  return useCallback(
    (range: TimeRange) =>
      navigate({
        to: ".",
        search: (search) => ({ ...search, ...rangeParams(range) }),
      }),
    [navigate],
  );
}

/** Loads a service report, and shows what all its pages share: the tenant, the scope bar, errors and warnings. */
export function ServiceReportLayout({ title, search, params, notice, children }: Props) {
  const { tenant } = search;
  const q = search.q && spanFilterText(search.q);
  const environment = chosenEnvironment(search);
  const range = rangeFromSearch(search);
  const navigate = useNavigate();
  const set = (change: TracesSearch) => navigate({ to: ".", search: (search) => ({ ...search, ...change }) });
  const { data, failureReason, isPlaceholderData } = useQuery({
    queryKey: ["services", tenant, params, q, environment, range],
    queryFn: async ({ signal }) => {
      const report = await queryApi<ServiceReport>(
        "services",
        { q, environment, ...alignedRangeBounds(range), ...params },
        tenant,
        {
          signal,
        },
      );
      for (const series of [...report.services, ...report.operations].flatMap(({ series }) => series ?? []))
        for (const name of ["rate", "errorRatio", "p50", "p95", "p99"] as const)
          series[name] = hideIncompleteSteps(series[name], seriesTimestamps(series, report), Date.now() / 1000);
      return { ...report, environment };
    },
    placeholderData: keepPreviousData,
    refetchInterval: "since" in range && REFRESH_MS,
  });
  const isRedirecting = useDefaultEnvironment(search, isPlaceholderData ? [] : data?.environments);
  // The previous report stays while the next one loads, but not if it would show another environment's problems.
  const report = isRedirecting || data?.environment !== environment ? undefined : data;
  const { isEmpty } = useEmptyTenantCheck(data?.services.length === 0, tenant);
  const tenantSwitcher = <TenantSwitcher tenant={tenant} onSwitchTenant={() => set(NO_TENANT)} />;
  const needsTenant = failureReason instanceof QueryApiError && failureReason.needsTenant;
  if (needsTenant || isEmpty)
    return (
      <>
        {notice}
        {needsTenant ? (
          <TenantPicker onChoose={(tenant) => set({ tenant })} />
        ) : (
          <SendSpansGuide tenant={tenant} tenantSwitcher={tenantSwitcher} />
        )}
      </>
    );
  return (
    <div className={page.page} aria-busy={isPlaceholderData}>
      {notice}
      <header className={page.head}>
        <h1>{title}</h1>
        {tenantSwitcher}
      </header>
      <ScopeBar search={search} environments={data?.environments ?? []}>
        <FilterField q={search.q} />
      </ScopeBar>
      <QueryError error={failureReason} />
      {report?.message && (
        <p role="status" className={css.remark}>
          {report.status === "PARTIAL" && <b>Partial result. </b>}
          <TextWithCode>{capitalize(report.message)}</TextWithCode>
        </p>
      )}
      {report ? children(report) : !failureReason && <p className={css.remark}>Loading…</p>}
    </div>
  );
}
