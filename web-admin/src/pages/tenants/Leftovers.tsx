import type { ReactNode } from "react";
import { AccessPolicyService, TokenService } from "takt-admin/gen/takt/admin/v1/access_pb";
import { BillingService, type Invoice } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { InvoiceStanding } from "takt-admin/gen/takt/control/log/v1/ledger_pb";
import { useAllPages } from "../../api/useAllPages";
import { formatMoney, formatMonth } from "../../format/money";
import { findLeftoverAccess } from "./leftoverAccess";
import css from "./Overview.module.css";

const UNPAID = [InvoiceStanding.DRAFT, InvoiceStanding.FINAL];

const describeInvoice = ({ number, period, total, currency }: Invoice) =>
  `${number ? `No. ${number}` : "Draft"} for ${formatMonth(period)}: ${formatMoney(total, currency)}`;

/** Lists what deleting a tenant leaves behind: unpaid invoices, and the access policies and tokens that name it. */
export function Leftovers({ tenant }: { tenant: string }) {
  const invoices = useAllPages(BillingService.method.listInvoices, { tenant, standings: UNPAID });
  const policies = useAllPages(AccessPolicyService.method.listAccessPolicies, { tenant });
  const tokens = useAllPages(TokenService.method.listTokens, {});

  const unpaid = invoices.pages?.flatMap((one) => one.invoices).toSorted((a, b) => a.period.localeCompare(b.period));
  const access = findLeftoverAccess(
    tenant,
    policies.pages?.flatMap((one) => one.accessPolicies) ?? [],
    tokens.pages?.flatMap((one) => one.tokens) ?? [],
  );
  return (
    <section className={css.leftovers} aria-label="Not deleted">
      <h3>These are not deleted</h3>
      <dl className={css.facts}>
        <LeftoverList name="Unpaid invoices" sources={[invoices]} items={unpaid?.map(describeInvoice) ?? []} />
        <LeftoverList name="Access policies" sources={[policies]} items={access.policies} />
        <LeftoverList name="Tokens" sources={[policies, tokens]} items={access.tokens} />
      </dl>
    </section>
  );
}

type ListProps = {
  name: string;
  /** The requests that `items` depend on. */
  sources: { pages: unknown; more: boolean; error: { rawMessage: string } | null }[];
  items: string[];
};

function LeftoverList({ name, sources, items }: ListProps) {
  const error = sources.find((source) => source.error)?.error;
  let content: ReactNode = items.length === 0 ? "None" : items.map((item) => <div key={item}>{item}</div>);
  if (error) content = `Not known: ${error.rawMessage}`;
  else if (sources.some(({ pages, more }) => !pages || more)) content = "Checking…";
  return (
    <>
      <dt>{name}</dt>
      <dd>{content}</dd>
    </>
  );
}
