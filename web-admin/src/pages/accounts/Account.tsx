import { useQuery } from "@connectrpc/connect-query";
import { LedgerService } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { TenantService } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { LedgerAccount } from "takt-admin/gen/takt/control/log/v1/ledger_pb";
import { formatMoney, formatMonth } from "../../format/money";
import { account as route } from "../../routes";
import { Breadcrumb } from "../../ui/Breadcrumb";
import { CopyableId } from "../../ui/controls";
import { Loading } from "../../ui/EmptyState";
import { ErrorMessage } from "../../ui/ErrorMessage";
import page from "../../ui/Page.module.css";
import { KeyValueList, SectionList } from "../../ui/Section";
import { CommitmentsSection } from "./Commitments";
import { CreditsSection } from "./Credits";
import { InvoicesSection } from "./Invoices";
import { MonthlyUsageSection } from "./MonthlyUsage";
import { PostingsSection } from "./Postings";
import { BillingTermsSection } from "./Terms";

export function AccountPage() {
  const { tenant } = route.useParams();
  const { data, error } = useQuery(LedgerService.method.getAccount, { tenant });
  const name = useQuery(TenantService.method.getTenant, { tenant }).data?.tenant?.displayName || tenant;
  const it = data?.account;
  const balance = (of: LedgerAccount, sign: bigint) =>
    it?.balances
      .filter(({ account, amount }) => account === of && sign * amount > 0n)
      .map(({ amount, currency }) => formatMoney(sign * amount, currency))
      .join(" · ");
  const ahead = balance(LedgerAccount.RECEIVABLE, -1n);
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>
          <Breadcrumb to="/usage">Usage</Breadcrumb>
          {name}
        </h1>
        <CopyableId>{tenant}</CopyableId>
      </header>
      {error ? <ErrorMessage error={error} /> : !data && <Loading />}
      {it && (
        <SectionList>
          <KeyValueList
            of={[
              ["Balance due", balance(LedgerAccount.RECEIVABLE, 1n) || "None"],
              ...(ahead ? [["Owed to tenant", ahead] as const] : []),
              ["Remaining credits", balance(LedgerAccount.CREDITS, -1n) || "None"],
              ["Remaining commitments", balance(LedgerAccount.COMMITMENTS, -1n) || "None"],
              ["Last closed month", it.closedThrough ? formatMonth(it.closedThrough) : "None"],
            ]}
          />
          <InvoicesSection tenant={tenant} />
          <MonthlyUsageSection tenant={tenant} />
          <BillingTermsSection account={it} />
          <CreditsSection account={it} />
          <CommitmentsSection account={it} />
          <PostingsSection account={it} />
        </SectionList>
      )}
    </div>
  );
}
