import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { type ReactNode, useCallback } from "react";
import { queryApi } from "../../api/queryApi";
import { reportFilterText } from "../../traceql/query";
import { hideIncompleteSteps } from "../../ui/incompleteSteps";
import { chosenEnvironment } from "../traces/environment";
import { SendSpansGuide, useEmptyTenantCheck } from "../traces/Onboarding";
import { alignedRangeBounds, rangeFromSearch, rangeParams, type TimeRange, type TracesSearch } from "../traces/range";
import { ScopedPage, useUpdateSearch } from "../traces/ScopedPage";
import { NO_TENANT, TenantSwitcher } from "../traces/TenantPicker";
import { useDefaultEnvironment } from "../traces/useEnvironments";
import { REFRESH_MS } from "../traces/useReport";
import { type ServiceReport, seriesTimestamps } from "./report";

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
  const q = search.q && reportFilterText(search.q);
  const environment = chosenEnvironment(search);
  const range = rangeFromSearch(search);
  const set = useUpdateSearch();
  const { data, failureReason, isPlaceholderData } = useQuery({
    queryKey: ["services", tenant, params, q, environment, range],
    queryFn: async ({ signal }) => {
      const report: ServiceReport = await queryApi(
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
  if (isEmpty)
    return (
      <>
        {notice}
        <SendSpansGuide tenant={tenant} tenantSwitcher={tenantSwitcher} />
      </>
    );
  return (
    <ScopedPage
      title={title}
      search={search}
      environments={data?.environments ?? []}
      report={report}
      error={failureReason}
      isBusy={isPlaceholderData}
      notice={notice}
    >
      {children}
    </ScopedPage>
  );
}
