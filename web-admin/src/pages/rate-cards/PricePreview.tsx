import { useQuery } from "@connectrpc/connect-query";
import { useContext, useMemo, useRef } from "react";
import { BillingService, type Invoice } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { useMonthInvoices } from "../../api/invoices";
import { RevisionTimeContext, useRevisionDate } from "../../api/revisionTime";
import { useTenantNames } from "../../api/tenantNames";
import { formatMoney, formatMonth } from "../../format/money";
import { lastMonths } from "../../format/period";
import { formatCount } from "../../format/quantity";
import { rateCard as route } from "../../routes";
import { Breadcrumb } from "../../ui/Breadcrumb";
import { Loading } from "../../ui/EmptyState";
import { ErrorMessage } from "../../ui/ErrorMessage";
import page from "../../ui/Page.module.css";
import { type Column, VirtualTable } from "../../ui/Table";
import { TenantName } from "../billing/TenantName";
import { formatPercentChange } from "../invoices/compare";
import { NoHistoryNotice } from "../NoHistoryNotice";
import { sumCharges } from "./charges";
import { type PricePreview, usePricePreviews } from "./usePricePreviews";

type PreviewRow = { invoice: Invoice; name: string; was: bigint; preview: PricePreview | undefined };

const columns: readonly Column<PreviewRow>[] = [
  {
    name: "Tenant",
    width: "minmax(180px, 3fr)",
    cell: ({ name, invoice }) => <TenantName id={invoice.tenant} name={name} />,
  },
  { name: "Rate card", width: "140px", cell: ({ invoice }) => invoice.card },
  { name: "Billed", width: "136px", number: true, cell: ({ invoice, was }) => formatMoney(was, invoice.currency) },
  {
    name: "With this card",
    width: "136px",
    number: true,
    cell: ({ invoice, preview }) =>
      preview && ("why" in preview ? preview.why : formatMoney(preview.amount, invoice.currency)),
  },
  {
    name: "Change",
    width: "80px",
    number: true,
    cell: ({ was, preview }) => preview && "amount" in preview && formatPercentChange(preview.amount, was),
  },
];
const billedColumns = columns.slice(0, -2);
const rowLink = ({ invoice: { tenant, invoice } }: PreviewRow) =>
  ({ to: "/invoices/$tenant/$invoice", params: { tenant, invoice } }) as const;

/** Simulates last month's invoices as if every tenant with the card's currency had used it. Changes nothing. */
export function PricePreviewPage() {
  const { card } = route.useParams();
  const scroller = useRef<HTMLDivElement>(null);
  const isPast = useContext(RevisionTimeContext) !== undefined;
  const names = useTenantNames();
  const [, last = ""] = lastMonths(2, useRevisionDate());
  const { data, error } = useQuery(BillingService.method.getRateCard, { card });
  const currency = data?.card?.currency;
  const bills = useMonthInvoices(last);
  const invoices = useMemo(() => bills?.filter((one) => one.currency === currency), [bills, currency]);
  const preview = usePricePreviews(card, isPast ? undefined : invoices);
  const rows = useMemo(
    () =>
      invoices
        ?.map(
          (one): PreviewRow => ({
            invoice: one,
            name: names.get(one.tenant) ?? one.tenant,
            was: sumCharges(one),
            preview: preview.get(one.tenant),
          }),
        )
        .sort((a, b) => Number(b.was - a.was)),
    [invoices, names, preview],
  );
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>
          <Breadcrumb to="/rate-cards">Rate cards</Breadcrumb>
          {formatMonth(last)} priced with {card}
        </h1>
      </header>
      <div className={page.bar}>
        <span className={page.faint}>
          The amounts are usage charges and ignore credits, tax and custom prices. This preview changes nothing.
        </span>
        {isPast ? (
          <NoHistoryNotice what="the price preview" />
        ) : (
          <span role="status">{!!rows?.length && currency && <PreviewTotal rows={rows} currency={currency} />}</span>
        )}
      </div>
      <div ref={scroller} className={page.body}>
        {error ? <ErrorMessage error={error} /> : !rows && <Loading />}
        {rows && (
          <VirtualTable
            label="Invoices"
            columns={isPast ? billedColumns : columns}
            rows={rows}
            id={({ invoice }) => invoice.invoice}
            to={rowLink}
            scroller={scroller}
            empty={
              <>
                <b>
                  No invoices in {currency} for {formatMonth(last)}.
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

function PreviewTotal({ rows, currency }: { rows: PreviewRow[]; currency: string }) {
  const done = rows.filter(({ preview }) => preview !== undefined);
  if (done.length < rows.length) return `${formatCount(done.length)} of ${formatCount(rows.length)} calculated`;
  const known = done.flatMap(({ was, preview }) =>
    preview && "amount" in preview ? [[was, preview.amount] as const] : [],
  );
  if (known.length === 0) return "No invoice could be calculated";
  const [was, now] = known.reduce(([was, now], one) => [was + one[0], now + one[1]] as const, [0n, 0n] as const);
  return `${formatMoney(was, currency)} would be ${formatMoney(now, currency)}${known.length < rows.length ? `, ${formatCount(rows.length - known.length)} could not be calculated` : ""}`;
}
