import { type Invoice, type InvoiceLine, InvoiceLineKind } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { InvoiceStanding } from "takt-admin/gen/takt/control/log/v1/ledger_pb";
import { formatAmount, formatMoney, formatMonth, formatTaxRate, formatUnitPrice } from "../../format/money";
import { dimensionLabel, formatBilledQuantity, pluralize } from "../../format/quantity";
import { formatDate } from "../../format/time";
import { invoiceLineKey } from "./compare";
import css from "./Invoice.module.css";
import { invoiceLineTitle } from "./lines";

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
  return (
    <article className={css.paper} aria-label="Invoice">
      <header>
        <div>
          <h2>{invoice.recipient.split("\n")[0] || name}</h2>
          <p>
            {invoice.number ? `Invoice No. ${invoice.number}` : "Draft invoice"} for {formatMonth(invoice.period)}
            {invoice.standing === InvoiceStanding.VOID && ", voided"}
          </p>
        </div>
        {invoice.finalisedAt > 0n && <p>{formatDate(invoice.finalisedAt)}</p>}
      </header>
      <InvoiceDetails invoice={invoice} />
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
        <tbody>
          {invoice.lines.map((line) => (
            <InvoiceLineRow
              key={`${line.kind} ${line.name} ${line.tier}`}
              line={line}
              currency={invoice.currency}
              reason={
                line.kind === InvoiceLineKind.TAX
                  ? `${formatTaxRate(line.taxPpm)} of ${formatMoney(line.taxBase, invoice.currency)}`
                  : reasons.get(line.name)
              }
              before={before && (last.get(invoiceLineKey(line)) ?? null)}
            />
          ))}
        </tbody>
        <tfoot>
          {invoice.tax !== 0n && (
            <tr className={css.net}>
              <td>Total without tax</td>
              <td colSpan={3}>{formatMoney(invoice.net, invoice.currency)}</td>
              {before && <td className={css.last}>{formatAmount(before.net, invoice.currency)}</td>}
            </tr>
          )}
          <tr>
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

/** Lists the parties and the due date, as far as the rate card and the terms set them. */
function InvoiceDetails({ invoice: { issuer, recipient, costCentre, dueAt, paymentDays } }: { invoice: Invoice }) {
  const term = paymentDays === undefined ? "" : `${pluralize(paymentDays, "day")} after the invoice date`;
  const details = [
    ["From", issuer],
    ["To", recipient],
    ["Cost centre", costCentre],
    ["Due", dueAt ? formatDate(dueAt) : term],
  ].filter(([, text]) => text);
  if (details.length === 0) return null;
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
          {line.tier > 0 && `, tier ${line.tier + 1}`}
          {line.from && `, from ${formatMonth(line.from)}`}
        </small>
      </td>
      <td>{usage && formatBilledQuantity(line.quantity, line.unit, line.dimension)}</td>
      <td>
        {usage && (
          <>
            {formatUnitPrice(line.unitPrice)}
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
