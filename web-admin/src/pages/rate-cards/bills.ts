import { type Invoice, InvoiceLineKind } from "takt-admin/gen/takt/admin/v1/ledger_pb";

/** What usage came to, the minimum included. Credits and tax are left out: those of then are used up by now. */
export const charges = ({ lines }: Invoice): bigint =>
  lines
    .filter(({ kind }) => kind === InvoiceLineKind.USAGE || kind === InvoiceLineKind.MINIMUM)
    .reduce((sum, { amount }) => sum + amount, 0n);
