import { useNavigate } from "@tanstack/react-router";
import type { ReactNode } from "react";
import { QueryApiError } from "../../api/queryApi";
import { capitalize } from "../../format/text";
import { Loading } from "../../ui/EmptyState";
import page from "../../ui/Page.module.css";
import { TextWithCode } from "../../ui/TextWithCode";
import { FilterField } from "./FilterField";
import type { TracesSearch } from "./range";
import { ScopeBar } from "./ScopeBar";
import { NO_TENANT, TenantPicker, TenantSwitcher } from "./TenantPicker";
import { TypedQueryError } from "./TypedQueryError";
import type { ReportStatus } from "./useReport";

type Props<T> = {
  title: ReactNode;
  search: TracesSearch;
  environments: readonly string[];
  report: T | undefined;
  error: Error | null;
  isBusy?: boolean;
  /** Shown above the page, also before a tenant is chosen. */
  notice?: ReactNode;
  children: (report: T) => ReactNode;
};

/** Returns a function that changes search parameters of the current page. */
export function useUpdateSearch() {
  const navigate = useNavigate();
  return (change: TracesSearch) => navigate({ to: ".", search: (search) => ({ ...search, ...change }) });
}

/** The frame of a page that shows one report: the tenant, the scope bar, errors and warnings. */
export function ScopedPage<T extends ReportStatus>(props: Props<T>) {
  const { title, search, environments, report, error, isBusy, notice, children } = props;
  const update = useUpdateSearch();
  if (error instanceof QueryApiError && error.needsTenant)
    return (
      <>
        {notice}
        <TenantPicker onChoose={(tenant) => update({ tenant })} />
      </>
    );
  return (
    <div className={page.page} aria-busy={isBusy}>
      {notice}
      <header className={page.head}>
        <h1>{title}</h1>
        <TenantSwitcher tenant={search.tenant} onSwitchTenant={() => update(NO_TENANT)} />
      </header>
      <ScopeBar search={search} environments={environments}>
        <FilterField q={search.q} />
      </ScopeBar>
      <TypedQueryError error={error} typed={[search.q]} tenant={search.tenant} />
      <ReportMessage of={report} className={page.remark} />
      {report ? children(report) : !error && <Loading />}
    </div>
  );
}

/** Shows why a report is partial, and the server's warnings. */
export const ReportMessage = ({ of, className }: { of: ReportStatus | undefined; className: string | undefined }) =>
  of?.message && (
    <p role="status" className={className}>
      {of.status === "PARTIAL" && <b>Partial result. </b>}
      <TextWithCode>{capitalize(of.message)}</TextWithCode>
    </p>
  );
