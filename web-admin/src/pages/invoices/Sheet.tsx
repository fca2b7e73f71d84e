import { type Invoice, type InvoiceLine, InvoiceLineKind } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { InvoiceStanding } from "takt-admin/gen/takt/control/log/v1/ledger_pb";
import { money, month, price, rate, sum } from "../../format/money";
import { billed, dimension } from "../../format/quantity";
import { asDay } from "../../format/time";
import { keyOf } from "./compare";
import css from "./Invoice.module.css";
import { title } from "./lines";

type Props = {
  invoice: Invoice;
  name: string;
  /** The previous month's invoice. Its amounts are shown for comparison, but not printed. */
  before: Invoice | undefined;
  /** The reason for each credit and commitment, by ID. */
  reasons: ReadonlyMap<string, string>;
};

/** An invoice as the customer reads it. */
export function Sheet({ invoice, name, before, reasons }: Props) {
  const last = new Map(before?.lines.map((line) => [keyOf(line), line]));
  return (
    <article className={css.paper} aria-label="Invoice">
      <header>
        <div>
          <h2>{name}</h2>
          <p>
            {invoice.number ? `Invoice No. ${invoice.number}` : "Draft invoice"} for {month(invoice.period)}
            {invoice.standing === InvoiceStanding.VOID && ", voided"}
          </p>
        </div>
        {invoice.finalisedAt > 0n && <p>{asDay(invoice.finalisedAt)}</p>}
      </header>
      <table>
        <thead>
          <tr>
            <th scope="col">Item</th>
            <th scope="col">Quantity</th>
            <th scope="col">Price</th>
            <th scope="col">{invoice.currency}</th>
            {before && (
              <th scope="col" className={css.last}>
                {month(before.period).split(" ")[0]}
              </th>
            )}
          </tr>
        </thead>
        <tbody>
          {invoice.lines.map((line) => (
            <Line
              key={`${line.kind} ${line.name} ${line.tier}`}
              line={line}
              currency={invoice.currency}
              reason={
                line.kind === InvoiceLineKind.TAX
                  ? `${rate(line.taxPpm)} of ${money(line.taxBase, invoice.currency)}`
                  : reasons.get(line.name)
              }
              before={before && (last.get(keyOf(line)) ?? null)}
            />
          ))}
        </tbody>
        <tfoot>
          <tr>
            <td>Total</td>
            <td colSpan={3}>{money(invoice.total, invoice.currency)}</td>
            {before && <td className={css.last}>{sum(before.total, invoice.currency)}</td>}
          </tr>
        </tfoot>
      </table>
      {invoice.lines.length === 0 && <p>No usage and no charges in this period.</p>}
    </article>
  );
}

function Line(props: {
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
        {title(line)}
        <small>
          {usage ? dimension(line.dimension) : reason}
          {line.tier > 0 && `, tier ${line.tier + 1}`}
          {line.from && `, from ${month(line.from)}`}
        </small>
      </td>
      <td>{usage && billed(line.quantity, line.unit, line.dimension)}</td>
      <td>
        {usage && (
          <>
            {price(line.unitPrice)}
            <small>per {billed(line.unit, line.unit, line.dimension)}</small>
          </>
        )}
      </td>
      <td>{sum(line.amount, currency)}</td>
      {before !== undefined && (
        <td className={css.last}>
          {before && sum(before.amount, currency)}
          {before && usage && <small>{billed(before.quantity, before.unit, before.dimension)}</small>}
        </td>
      )}
    </tr>
  );
}
