import { type Invoice, type InvoiceLine, InvoiceLineKind } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { InvoiceStanding } from "takt-admin/gen/takt/control/log/v1/ledger_pb";
import { formatAmount, formatMoney, formatMonth, formatTaxRate, formatUnitPrice } from "../../format/money";
import { dimensionLabel, formatBilledQuantity, pluralize } from "../../format/quantity";
import { formatDate } from "../../format/time";
import { invoiceLineKey } from "./compare";
import css from "./Invoice.module.css";
import { invoiceLineTitle, isFreeUsage } from "./lines";

type Props = {
  invoice: Invoice;
  name: string;
  /** The previous month's invoice. Its amounts are shown for comparison, but not printed. */
  before: Invoice | undefined;
  /** The reason for each credit and commitment, by ID. */
  reasons: ReadonlyMap<string, string>;
};

/** An invoice as the customer reads it. */
export function InvoiceDocument({ invoice, name, before, reasons }: Props) {
  const last = new Map(before?.lines.map((line) => [invoiceLineKey(line), line]));
  const charges = invoice.lines.filter(({ kind }) => kind !== InvoiceLineKind.TAX);
  const taxes = invoice.lines.filter(({ kind }) => kind === InvoiceLineKind.TAX);
  const row = (line: InvoiceLine, at: number) => (
    <InvoiceLineRow
      key={at}
      line={line}
      currency={invoice.currency}
      reason={
        line.kind === InvoiceLineKind.TAX
          ? `${formatTaxRate(line.taxPpm)} of ${formatMoney(line.taxBase, invoice.currency)}`
          : reasons.get(line.name)
      }
      before={before && (last.get(invoiceLineKey(line)) ?? null)}
    />
  );
  return (
    <article className={css.paper} aria-label="Invoice">
      <header>
        <h2>
          {invoice.number ? `Invoice No. ${invoice.number}` : "Draft invoice"}
          {invoice.standing === InvoiceStanding.VOID && ", voided"}
        </h2>
        <p>For {formatMonth(invoice.period)}</p>
      </header>
      <InvoiceDetails invoice={invoice} name={name} />
      <table>
        <thead>
          <tr>
            <th scope="col">Item</th>
            <th scope="col">Quantity</th>
            <th scope="col">Price</th>
            <th scope="col">{invoice.currency}</th>
            {before && (
              <th scope="col" className={css.last}>
                {formatMonth(before.period).split(" ")[0]}
              </th>
            )}
          </tr>
        </thead>
        <tbody>{charges.map(row)}</tbody>
        <tfoot>
          {taxes.length > 0 && (
            <tr>
              <td>Total without tax</td>
              <td colSpan={3}>{formatAmount(invoice.net, invoice.currency)}</td>
              {before && <td className={css.last}>{formatAmount(before.net, invoice.currency)}</td>}
            </tr>
          )}
          {taxes.map(row)}
          <tr className={css.total}>
            <td>Total</td>
            <td colSpan={3}>{formatMoney(invoice.total, invoice.currency)}</td>
            {before && <td className={css.last}>{formatAmount(before.total, invoice.currency)}</td>}
          </tr>
        </tfoot>
      </table>
      {invoice.lines.length === 0 && <p>No usage and no charges in this period.</p>}
    </article>
  );
}

/** Lists the parties and the dates, as far as the rate card and the terms set them. */
function InvoiceDetails({ invoice, name }: { invoice: Invoice; name: string }) {
  const { issuer, recipient, costCentre, finalisedAt, dueAt, paymentDays } = invoice;
  const term = paymentDays === undefined ? "" : `${pluralize(paymentDays, "day")} after the invoice date`;
  const details = [
    ["From", issuer],
    ["To", recipient || name],
    ["Cost centre", costCentre],
    ["Date", finalisedAt ? formatDate(finalisedAt) : ""],
    ["Due", dueAt ? formatDate(dueAt) : term],
  ].filter(([, text]) => text);
  return (
    <dl className={css.details}>
      {details.map(([label, text]) => (
        <div key={label}>
          <dt>{label}</dt>
          <dd>{text}</dd>
        </div>
      ))}
    </dl>
  );
}

function InvoiceLineRow(props: {
  line: InvoiceLine;
  currency: string;
  reason: string | undefined;
  before: InvoiceLine | null | undefined;
}) {
  const { line, currency, reason, before } = props;
  const usage = line.kind === InvoiceLineKind.USAGE;
  return (
    <tr className={line.amount < 0n ? css.off : undefined}>
      <td>
        {invoiceLineTitle(line)}
        <small>
          {usage ? dimensionLabel(line.dimension) : reason}
          {isFreeUsage(line) && ", free"}
          {line.tier > 0 && `, tier ${line.tier + 1}`}
          {line.from && `, from ${formatMonth(line.from)}`}
        </small>
      </td>
      <td>{usage && formatBilledQuantity(line.quantity, line.unit, line.dimension)}</td>
      <td>
        {usage && (
          <>
            {formatUnitPrice(line.unitPrice, currency)}
            <small>per {formatBilledQuantity(line.unit, line.unit, line.dimension)}</small>
          </>
        )}
      </td>
      <td>{formatAmount(line.amount, currency)}</td>
      {before !== undefined && (
        <td className={css.last}>
          {before && formatAmount(before.amount, currency)}
          {before && usage && <small>{formatBilledQuantity(before.quantity, before.unit, before.dimension)}</small>}
        </td>
      )}
    </tr>
  );
}
