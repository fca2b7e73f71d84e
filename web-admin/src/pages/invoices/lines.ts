import {
  type Commitment,
  type Credit,
  type InvoiceLine,
  InvoiceLineKind,
} from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { capitalize } from "../../format/text";

const kindLabels: Record<InvoiceLineKind, string> = {
  [InvoiceLineKind.UNSPECIFIED]: "Other",
  [InvoiceLineKind.USAGE]: "Usage",
  [InvoiceLineKind.MINIMUM]: "Minimum charge top-up",
  [InvoiceLineKind.CREDIT]: "Credit",
  [InvoiceLineKind.COMMITMENT]: "Prepaid commitment",
  [InvoiceLineKind.TAX]: "Tax",
  [InvoiceLineKind.PURCHASE]: "Commitment",
};

/** Returns the title of an invoice line: the SKU for usage, and otherwise a label for its kind instead of an ID. */
export const invoiceLineTitle = ({ kind, name }: Pick<InvoiceLine, "kind" | "name">) =>
  kind === InvoiceLineKind.USAGE ? capitalize(name) : kindLabels[kind];

/** Returns whether a line is the usage that costs nothing, before the first tier with a price. */
export const isFreeUsage = ({ kind, tier, unitPrice }: InvoiceLine) =>
  kind === InvoiceLineKind.USAGE && tier === 0 && unitPrice === 0n;

/** Returns the reason for each credit and commitment, by ID. */
export const reasonsById = (credits: Credit[] = [], commitments: Commitment[] = []): ReadonlyMap<string, string> =>
  new Map([
    ...credits.map(({ credit, grant }) => [credit, grant?.reason ?? ""] as const),
    ...commitments.map(({ commitment, reason }) => [commitment, reason] as const),
  ]);
