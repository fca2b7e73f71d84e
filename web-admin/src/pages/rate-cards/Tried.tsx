import { useQuery } from "@connectrpc/connect-query";
import { useContext, useMemo, useRef } from "react";
import { BillingService, type Invoice } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { useBills } from "../../api/bills";
import { useNames } from "../../api/names";
import { Then, useShownDate } from "../../api/then";
import { money, month } from "../../format/money";
import { lastMonths } from "../../format/period";
import { count } from "../../format/quantity";
import { rateCard as route } from "../../routes";
import { Crumb } from "../../ui/Crumb";
import page from "../../ui/Page.module.css";
import { Refusal } from "../../ui/Refusal";
import { type Column, Table } from "../../ui/Table";
import { percent } from "../invoices/compare";
import { TenantName } from "../money/TenantName";
import { OnlyNow } from "../OnlyNow";
import { charges } from "./bills";
import { type Tried as Answer, useTried } from "./useTried";

type Row = { invoice: Invoice; name: string; was: bigint; tried: Answer | undefined };

const columns: readonly Column<Row>[] = [
  {
    name: "Tenant",
    width: "minmax(180px, 3fr)",
    cell: ({ name, invoice }) => <TenantName id={invoice.tenant} name={name} />,
  },
  { name: "Rate card", width: "140px", cell: ({ invoice }) => invoice.card },
  { name: "Billed", width: "136px", number: true, cell: ({ invoice, was }) => money(was, invoice.currency) },
  {
    name: "With this card",
    width: "136px",
    number: true,
    cell: ({ invoice, tried }) => tried && ("why" in tried ? tried.why : money(tried.amount, invoice.currency)),
  },
  {
    name: "Change",
    width: "80px",
    number: true,
    cell: ({ was, tried }) => tried && "amount" in tried && percent(tried.amount, was),
  },
];
const untried = columns.slice(0, -2);
const to = ({ invoice: { tenant, invoice } }: Row) =>
  ({ to: "/invoices/$tenant/$invoice", params: { tenant, invoice } }) as const;

/** Simulates last month's invoices as if every tenant with the card's currency had used it. Changes nothing. */
export function Tried() {
  const { card } = route.useParams();
  const scroller = useRef<HTMLDivElement>(null);
  const isPast = useContext(Then) !== undefined;
  const names = useNames();
  const [, last = ""] = lastMonths(2, useShownDate());
  const { data, error } = useQuery(BillingService.method.getRateCard, { card });
  const currency = data?.card?.currency;
  const bills = useBills(last);
  const invoices = useMemo(() => bills?.filter((one) => one.currency === currency), [bills, currency]);
  const tried = useTried(card, isPast ? undefined : invoices);
  const rows = useMemo(
    () =>
      invoices
        ?.map(
          (one): Row => ({
            invoice: one,
            name: names.get(one.tenant) ?? one.tenant,
            was: charges(one),
            tried: tried.get(one.tenant),
          }),
        )
        .sort((a, b) => Number(b.was - a.was)),
    [invoices, names, tried],
  );
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>
          <Crumb to="/rate-cards">Rate cards</Crumb>
          {month(last)} priced with {card}
        </h1>
      </header>
      <div className={page.bar}>
        <span className={page.faint}>
          The amounts are usage charges and ignore credits, tax and custom prices. This preview changes nothing.
        </span>
        {isPast ? (
          <OnlyNow what="the price preview" />
        ) : (
          <span role="status">{!!rows?.length && currency && <Sum rows={rows} currency={currency} />}</span>
        )}
      </div>
      <div ref={scroller} className={page.body}>
        {error && <Refusal error={error} />}
        {rows && (
          <Table
            label="Invoices"
            columns={isPast ? untried : columns}
            rows={rows}
            id={({ invoice }) => invoice.invoice}
            to={to}
            scroller={scroller}
            empty={
              <>
                <b>
                  No invoices in {currency} for {month(last)}.
                </b>{" "}
                The preview uses only invoices in the rate card's currency.
              </>
            }
          />
        )}
      </div>
    </div>
  );
}

function Sum({ rows, currency }: { rows: Row[]; currency: string }) {
  const done = rows.filter(({ tried }) => tried !== undefined);
  if (done.length < rows.length) return `${count(done.length)} of ${count(rows.length)} calculated`;
  const known = done.flatMap(({ was, tried }) => (tried && "amount" in tried ? [[was, tried.amount] as const] : []));
  if (known.length === 0) return "No invoice could be calculated";
  const [was, now] = known.reduce(([was, now], one) => [was + one[0], now + one[1]] as const, [0n, 0n] as const);
  return `${money(was, currency)} would be ${money(now, currency)}${known.length < rows.length ? `, ${count(rows.length - known.length)} could not be calculated` : ""}`;
}
