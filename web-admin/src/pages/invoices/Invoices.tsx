import { Link, useNavigate } from "@tanstack/react-router";
import { type KeyboardEvent, useMemo, useRef } from "react";
import { BillingService } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { useBills } from "../../api/bills";
import { useNames } from "../../api/names";
import { useWhole } from "../../api/useWhole";
import { month as named, totals } from "../../format/money";
import { before, lastMonths } from "../../format/period";
import { count, several } from "../../format/quantity";
import { type InvoicesSearch, invoices as route } from "../../routes";
import { Act } from "../../ui/Act";
import { Button, Choice, Search, Select } from "../../ui/controls";
import { ordered } from "../../ui/order";
import page from "../../ui/Page.module.css";
import { Refusal } from "../../ui/Refusal";
import { saveAs } from "../../ui/save";
import { Table } from "../../ui/Table";
import { columns } from "./columns";
import { csv } from "./csv";
import { FinaliseMany } from "./FinaliseMany";
import { useIsHeld } from "./held";
import { type InvoiceRow, rows as rowsOf } from "./rows";
import { asked } from "./standing";
import type { Tab } from "./tabs";

const titles: readonly (readonly [Tab, string])[] = [
  ["draft", "Drafts"],
  ["due", "Unpaid"],
  ["paid", "Paid"],
  ["over", "Voided"],
];
const { listInvoices } = BillingService.method;
const to = ({ invoice: { tenant, invoice } }: InvoiceRow) =>
  ({ to: "/invoices/$tenant/$invoice", params: { tenant, invoice } }) as const;

export function Invoices() {
  const { tab = "draft", month = "", q = "", order = "tenant" } = route.useSearch();
  const navigate = useNavigate({ from: "/invoices" });
  const look = (change: InvoicesSearch) => {
    const search = Object.entries({ tab, month, q, order, ...change }).filter(([, value]) => value !== "");
    return navigate({ search: Object.fromEntries(search), replace: true });
  };
  const scroller = useRef<HTMLDivElement>(null);
  const names = useNames();
  const { pages, more, error } = useWhole(listInvoices, { period: month, standings: asked[tab] });
  const all = useMemo(() => pages?.flatMap((one) => one.invoices), [pages]);
  // If all invoices are for one month, compare each with that of the previous month.
  const period = month || (all && new Set(all.map((one) => one.period)).size === 1 ? all[0]?.period : undefined);
  const bills = useBills(period && before(period));
  const last = useMemo(() => new Map(bills?.map((one) => [`${one.tenant} ${one.currency}`, one])), [bills]);
  const shown = useMemo(
    () => all && ordered(rowsOf(all, q, names, last), columns[tab], order),
    [all, q, names, last, tab, order],
  );
  const isHeld = useIsHeld();
  const final = shown?.filter(({ invoice }) => !isHeld(invoice)) ?? [];
  const held = shown?.filter(({ invoice }) => isHeld(invoice)) ?? [];
  // The server's count includes the pages that are not loaded yet.
  const counted = more && !q ? pages?.[0] : undefined;
  const lacks = (rows = 0) => (more ? "The list is still loading" : rows ? undefined : "No invoices to include");
  const save = () =>
    saveAs(
      `invoices-${month || "all"}-${tab}.csv`,
      "text/csv",
      csv(
        (shown ?? []).map((row) => row.invoice),
        names,
      ),
    );
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>Invoices</h1>
        <span className={page.acts}>
          <Button onClick={save} disabled={!shown?.length || more} title={lacks(shown?.length)}>
            Download CSV
          </Button>
          {tab === "draft" && (
            <Act
              main
              disabled={more || final.length === 0}
              title={lacks(final.length)}
              form={(close) => <FinaliseMany rows={final} held={held} onClose={close} />}
            >
              Finalise {final.length > 0 ? several(final.length, "invoice") : "invoices"}
            </Act>
          )}
        </span>
      </header>
      <div className={page.bar}>
        <Choice label="State" of={titles} value={tab} onChoose={(tab) => look({ tab })} />
        <Select
          label="Month"
          value={month}
          of={[["", "All months"], ...lastMonths(25).map((one) => [one, named(one)] as const)]}
          onChoose={(month) => look({ month })}
        />
        <Search label="Tenant or number" width={200} value={q} onChange={(event) => look({ q: event.target.value })} />
        <span className={page.faint} role="status">
          {counted
            ? `${several(counted.total, "invoice")}, ${totals(Object.entries(counted.sums))}`
            : shown &&
              shown.length > 0 &&
              `${more ? `${count(shown.length)}+ invoices` : several(shown.length, "invoice")}, ${totals(shown.map(amount))}`}
        </span>
      </div>
      <div ref={scroller} className={page.body} onKeyDown={leaveOut}>
        {error && <Refusal error={error} />}
        {shown && (
          <Table
            label="Invoices"
            columns={columns[tab]}
            rows={shown}
            order={order}
            onOrder={(order) => look({ order })}
            id={(row) => row.invoice.invoice}
            to={to}
            scroller={scroller}
            empty={q || month ? <Fits q={q} month={month} names={names} /> : empty[tab]}
          />
        )}
      </div>
    </div>
  );
}

const amount = ({ invoice }: InvoiceRow) => [invoice.currency, invoice.total] as const;

/** Handles Space and `x` on a row, which exclude the draft from finalising or include it again. */
function leaveOut(event: KeyboardEvent) {
  const box = (event.target as HTMLElement).closest("[role=row]")?.querySelector<HTMLElement>("[role=checkbox]");
  if (!box || (event.key !== "x" && event.key !== " ")) return;
  box.click();
  event.preventDefault();
}

/** Links to the other tabs that have matches. A user who searches for an invoice number may not know its state. */
function Fits({ q, month, names }: { q: string; month: string; names: ReadonlyMap<string, string> }) {
  const { pages = [] } = useWhole(listInvoices, { period: month });
  const found = rowsOf(
    pages.flatMap(({ invoices }) => invoices),
    q,
    names,
    new Map(),
  );
  const elsewhere = titles.flatMap(([tab, title]) => {
    const { length } = found.filter(({ invoice }) => asked[tab].includes(invoice.standing));
    if (length === 0) return [];
    return (
      <Link key={tab} from="/invoices" search={(was) => ({ ...was, tab })}>
        {count(length)} under {title}
      </Link>
    );
  });
  return (
    <>
      <b>No invoices match in this tab.</b>{" "}
      {elsewhere.length > 0 ? elsewhere : "Choose another month or clear the filter."}
    </>
  );
}
const empty: Record<Tab, React.ReactNode> = {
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
