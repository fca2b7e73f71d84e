import { Link, useNavigate } from "@tanstack/react-router";
import { type KeyboardEvent, useMemo, useRef } from "react";
import { BillingService } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { useMonthInvoices } from "../../api/invoices";
import { useTenantNames } from "../../api/tenantNames";
import { useAllPages } from "../../api/useAllPages";
import { describeFilters } from "../../format/filters";
import { formatCurrencyTotals, formatMonth } from "../../format/money";
import { lastMonths, previousMonth } from "../../format/period";
import { formatCount, pluralize } from "../../format/quantity";
import { type InvoicesSearch, invoices as route } from "../../routes";
import { ActionButton } from "../../ui/ActionButton";
import { Button, SearchField, SegmentedControl, Select } from "../../ui/controls";
import { Loading } from "../../ui/EmptyState";
import { ErrorMessage } from "../../ui/ErrorMessage";
import page from "../../ui/Page.module.css";
import { saveAs } from "../../ui/save";
import { sortRows } from "../../ui/sorting";
import { VirtualTable } from "../../ui/Table";
import { BulkFinaliseDialog } from "./BulkFinalise";
import { columnsByTab } from "./columns";
import { invoicesToCsv } from "./csv";
import { useIsExcluded } from "./excludedDrafts";
import { buildInvoiceRows, type InvoiceRow } from "./rows";
import { statesByTab } from "./status";
import type { InvoiceTab } from "./tabs";

const titles: readonly (readonly [InvoiceTab, string])[] = [
  ["draft", "Drafts"],
  ["due", "Unpaid"],
  ["paid", "Paid"],
  ["over", "Voided"],
];
const { listInvoices } = BillingService.method;
const rowLink = ({ invoice: { tenant, invoice } }: InvoiceRow) =>
  ({ to: "/invoices/$tenant/$invoice", params: { tenant, invoice } }) as const;

export function InvoicesPage() {
  const { tab = "draft", month = "", q = "", order = "tenant" } = route.useSearch();
  const navigate = useNavigate({ from: "/invoices" });
  const updateSearch = (change: InvoicesSearch) => {
    const search = Object.entries({ tab, month, q, order, ...change }).filter(([, value]) => value !== "");
    return navigate({ search: Object.fromEntries(search), replace: true });
  };
  const scroller = useRef<HTMLDivElement>(null);
  const names = useTenantNames();
  const { pages, more, error } = useAllPages(listInvoices, { period: month, standings: statesByTab[tab] });
  const all = useMemo(() => pages?.flatMap((one) => one.invoices), [pages]);
  // If all invoices are for one month, compare each with that of the previous month.
  const period = month || (all && new Set(all.map((one) => one.period)).size === 1 ? all[0]?.period : undefined);
  const bills = useMonthInvoices(period && previousMonth(period));
  const last = useMemo(() => new Map(bills?.map((one) => [`${one.tenant} ${one.currency}`, one])), [bills]);
  const shown = useMemo(
    () => all && sortRows(buildInvoiceRows(all, q, names, last), columnsByTab[tab], order),
    [all, q, names, last, tab, order],
  );
  const isExcluded = useIsExcluded();
  const final = shown?.filter(({ invoice }) => !isExcluded(invoice)) ?? [];
  const excluded = shown?.filter(({ invoice }) => isExcluded(invoice)) ?? [];
  // The server's count includes the pages that are not loaded yet.
  const counted = more && !q ? pages?.[0] : undefined;
  const disabledReason = (rows = 0) =>
    more ? "The list is still loading" : rows ? undefined : "No invoices to include";
  const save = () =>
    saveAs(
      `invoices-${month || "all"}-${tab}.csv`,
      "text/csv",
      invoicesToCsv(
        (shown ?? []).map((row) => row.invoice),
        names,
      ),
    );
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>Invoices</h1>
        <span className={page.acts}>
          <Button onClick={save} disabled={!shown?.length || more} title={disabledReason(shown?.length)}>
            Download CSV
          </Button>
          {tab === "draft" && (
            <ActionButton
              main
              disabled={more || final.length === 0}
              title={disabledReason(final.length)}
              form={(close) => <BulkFinaliseDialog rows={final} excluded={excluded} onClose={close} />}
            >
              Finalise {final.length > 0 ? pluralize(final.length, "invoice") : "invoices"}
            </ActionButton>
          )}
        </span>
      </header>
      <div className={page.bar}>
        <SegmentedControl label="State" of={titles} value={tab} onChoose={(tab) => updateSearch({ tab })} />
        <Select
          label="Month"
          value={month}
          of={[["", "All months"], ...lastMonths(25).map((one) => [one, formatMonth(one)] as const)]}
          onChoose={(month) => updateSearch({ month })}
        />
        <SearchField
          label="Tenant or number"
          width={200}
          value={q}
          onChange={(event) => updateSearch({ q: event.target.value })}
        />
        <span className={page.faint} role="status">
          {counted
            ? `${pluralize(counted.total, "invoice")}, ${formatCurrencyTotals(Object.entries(counted.sums))}`
            : shown &&
              shown.length > 0 &&
              `${more ? `${formatCount(shown.length)}+ invoices` : pluralize(shown.length, "invoice")}, ${formatCurrencyTotals(shown.map(currencyAndTotal))}`}
        </span>
      </div>
      <div ref={scroller} className={page.body} onKeyDown={handleExcludeKey}>
        {error ? <ErrorMessage error={error} /> : !shown && <Loading />}
        {shown && (
          <VirtualTable
            label="Invoices"
            columns={columnsByTab[tab]}
            rows={shown}
            order={order}
            onOrder={(order) => updateSearch({ order })}
            id={(row) => row.invoice.invoice}
            to={rowLink}
            scroller={scroller}
            empty={q || month ? <MatchesInOtherTabs q={q} month={month} names={names} /> : emptyMessages[tab]}
          />
        )}
      </div>
    </div>
  );
}

const currencyAndTotal = ({ invoice }: InvoiceRow) => [invoice.currency, invoice.total] as const;

/** Handles Space and `x` on a row, which exclude the draft from finalising or include it again. */
function handleExcludeKey(event: KeyboardEvent) {
  const box = (event.target as HTMLElement).closest("[role=row]")?.querySelector<HTMLElement>("[role=checkbox]");
  if (!box || (event.key !== "x" && event.key !== " ")) return;
  box.click();
  event.preventDefault();
}

/** Links to the other tabs that have matches. A user who searches for an invoice number may not know its state. */
function MatchesInOtherTabs({ q, month, names }: { q: string; month: string; names: ReadonlyMap<string, string> }) {
  const { pages = [] } = useAllPages(listInvoices, { period: month });
  const found = buildInvoiceRows(
    pages.flatMap(({ invoices }) => invoices),
    q,
    names,
    new Map(),
  );
  const elsewhere = titles.flatMap(([tab, title]) => {
    const { length } = found.filter(({ invoice }) => statesByTab[tab].includes(invoice.standing));
    if (length === 0) return [];
    return (
      <Link key={tab} from="/invoices" search={(was) => ({ ...was, tab })}>
        {formatCount(length)} under {title}
      </Link>
    );
  });
  return (
    <>
      <b>No invoices match in this tab.</b> {describeFilters({ text: q, month: month && formatMonth(month) })}{" "}
      {elsewhere.length > 0 ? elsewhere : "Choose another month or clear the filter."}
    </>
  );
}
const emptyMessages: Record<InvoiceTab, React.ReactNode> = {
  draft: (
    <>
      <b>No drafts.</b> Drafts appear here three days after a month ends.
    </>
  ),
  due: (
    <>
      <b>No unpaid invoices.</b> Finalised invoices appear here until they are paid.
    </>
  ),
  paid: (
    <>
      <b>No paid invoices yet.</b> Open an unpaid invoice to record its payment.
    </>
  ),
  over: (
    <>
      <b>No voided or written-off invoices.</b>
    </>
  ),
};
