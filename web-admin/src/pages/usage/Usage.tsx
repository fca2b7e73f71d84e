import { Link, useNavigate } from "@tanstack/react-router";
import { useCallback, useContext, useMemo, useRef } from "react";
import { LedgerService } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { useCosts } from "../../api/costs";
import { RevisionTimeContext } from "../../api/revisionTime";
import { useTenantNames } from "../../api/tenantNames";
import { useAllPages } from "../../api/useAllPages";
import { describeFilters } from "../../format/filters";
import { formatCurrencyTotals, formatMonth } from "../../format/money";
import { lastMonths } from "../../format/period";
import { formatCount, pluralize } from "../../format/quantity";
import { usage as route, type UsageSearch } from "../../routes";
import { Breadcrumb } from "../../ui/Breadcrumb";
import { SearchField, Select } from "../../ui/controls";
import { Loading } from "../../ui/EmptyState";
import { ErrorMessage } from "../../ui/ErrorMessage";
import page from "../../ui/Page.module.css";
import { sortRows } from "../../ui/sorting";
import { VirtualTable } from "../../ui/Table";
import { formatLabelValue, MISSING_LABEL } from "../billing/labels";
import { NoHistoryNotice } from "../NoHistoryNotice";
import { buildUsageRows, COSTS_NOTE, type UsageRow, usageColumns } from "./rows";
import css from "./Usage.module.css";
import { attributionLabels, groupUsage } from "./usageTotals";

const [now = "", last = ""] = lastMonths(2);

/** The Usage page, which compares this month's costs with last month's, by tenant or by cost attribution label. */
export function UsagePage() {
  const isPast = useContext(RevisionTimeContext) !== undefined;
  const { q = "", order, ...apart } = route.useSearch();
  const { by, of }: UsageSearch = isPast ? {} : apart;
  const navigate = useNavigate({ from: "/usage" });
  const updateSearch = (change: UsageSearch) => navigate({ search: { q, by, of, order, ...change }, replace: true });
  const scroller = useRef<HTMLDivElement>(null);
  const names = useTenantNames();
  const accounts = useAllPages(LedgerService.method.listAccounts, {}, by === undefined);
  const { costs, more, error } = useCosts({ period: now, parts: true }, !isPast);
  const before = useCosts({ period: last, parts: true }, !isPast).costs;
  const labels = useMemo(() => attributionLabels([...(costs ?? []), ...(before ?? [])]), [costs, before]);
  const ofTenants = by === undefined || of !== undefined;
  const rows = useMemo(() => {
    const owing = by === undefined ? accounts.pages?.flatMap((one) => one.accounts) : [];
    if (!owing || (by !== undefined && !costs)) return undefined;
    const displayName = ofTenants ? (id: string) => names.get(id) ?? id : formatLabelValue;
    return buildUsageRows(
      { now: groupUsage(costs ?? [], by, of), last: groupUsage(before ?? [], by, of), displayName, owing },
      q,
    );
  }, [costs, before, accounts.pages, names, q, by, of, ofTenants]);
  const columns = useMemo(
    () => usageColumns({ now, last, by: ofTenants ? undefined : by, owing: !by, isPast }),
    [by, ofTenants, isPast],
  );
  const shown = useMemo(() => sortRows(rows ?? [], columns, order), [rows, columns, order]);
  const to = useCallback(
    ({ id }: UsageRow) =>
      ofTenants
        ? ({ to: "/accounts/$tenant", params: { tenant: id } } as const)
        : ({ to: "/usage", search: { by, of: id } } as const),
    [by, ofTenants],
  );
  const loadError = error ?? accounts.error;
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>
          {of !== undefined && (
            <Breadcrumb to="/usage" search={{ by }}>
              Usage
            </Breadcrumb>
          )}
          {of === undefined ? "Usage" : formatLabelValue(of)}
        </h1>
      </header>
      <div className={page.bar}>
        {(by !== undefined || labels.length > 0) && (
          <Select
            label="Group by"
            of={[
              ["", "By tenant"],
              ...[...new Set([...labels, ...(by ? [by] : [])])].map((one) => [one, `By ${one}`] as const),
            ]}
            value={by ?? ""}
            onChoose={(by) => updateSearch({ by: by || undefined, of: undefined })}
          />
        )}
        <SearchField
          label={ofTenants ? "Tenant" : `Filter by ${by}`}
          width={ofTenants ? 240 : 160}
          value={q}
          onChange={({ target }) => updateSearch({ q: target.value || undefined })}
        />
        {costs && labels.length === 0 && (
          <Link className={css.teach} to="/defaults" search={{ q: "cost_attribution" }}>
            Break down costs by team or service
          </Link>
        )}
        {isPast && <NoHistoryNotice what="usage and costs" />}
        <span className={page.faint} role="status">
          {!isPast &&
            rows &&
            rows.length > 0 &&
            `${more ? `${formatCount(rows.length)}+ tenants` : formatRowCount(rows, ofTenants ? "tenant" : by)}, ${formatLastMonthTotal(rows)}. ${COSTS_NOTE}`}
        </span>
      </div>
      <div ref={scroller} className={page.body}>
        {loadError ? <ErrorMessage error={loadError} /> : !rows && <Loading />}
        {rows && (
          <VirtualTable
            label="Usage"
            columns={columns}
            rows={shown}
            order={order ?? "last"}
            onOrder={(order) => updateSearch({ order })}
            id={({ id }) => id}
            to={to}
            scroller={scroller}
            empty={q ? <NoMatchesMessage q={q} /> : <NoUsageMessage />}
          />
        )}
      </div>
    </div>
  );
}

const formatRowCount = (rows: UsageRow[], what = "") =>
  pluralize(rows.filter(({ id }) => id !== MISSING_LABEL).length, what);
const formatLastMonthTotal = (rows: UsageRow[]) =>
  `${formatMonth(last)}: ${formatCurrencyTotals(rows.flatMap(({ last }) => [...(last?.amounts ?? [])])) || "no costs"}`;

const NoMatchesMessage = ({ q }: { q: string }) => (
  <>
    <b>No usage matches in this month or the last.</b> {describeFilters({ text: q })} Clear the filter to see all usage.
  </>
);
const NoUsageMessage = () => (
  <>
    <b>No usage recorded yet.</b> Nodes report usage once an hour.
  </>
);
