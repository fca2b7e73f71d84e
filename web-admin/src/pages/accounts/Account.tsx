import { useQuery } from "@connectrpc/connect-query";
import { LedgerService } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { TenantService } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { LedgerAccount } from "takt-admin/gen/takt/control/log/v1/ledger_pb";
import { money, month } from "../../format/money";
import { account as route } from "../../routes";
import { Crumb } from "../../ui/Crumb";
import { Id } from "../../ui/controls";
import page from "../../ui/Page.module.css";
import { Refusal } from "../../ui/Refusal";
import { Facts, Sections } from "../../ui/Section";
import { Commitments } from "./Commitments";
import { Credits } from "./Credits";
import { Invoices } from "./Invoices";
import { Postings } from "./Postings";
import { Terms } from "./Terms";
import { Used } from "./Used";

export function Account() {
  const { tenant } = route.useParams();
  const { data, error } = useQuery(LedgerService.method.getAccount, { tenant });
  const name = useQuery(TenantService.method.getTenant, { tenant }).data?.tenant?.displayName || tenant;
  const it = data?.account;
  const balance = (of: LedgerAccount, sign: bigint) =>
    it?.balances
      .filter(({ account, amount }) => account === of && sign * amount > 0n)
      .map(({ amount, currency }) => money(sign * amount, currency))
      .join(" · ");
  const ahead = balance(LedgerAccount.RECEIVABLE, -1n);
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>
          <Crumb to="/usage">Usage</Crumb>
          {name}
        </h1>
        <Id>{tenant}</Id>
      </header>
      {error && <Refusal error={error} />}
      {it && (
        <Sections>
          <Facts
            of={[
              ["Balance due", balance(LedgerAccount.RECEIVABLE, 1n) || "None"],
              ...(ahead ? [["Owed to tenant", ahead] as const] : []),
              ["Remaining credits", balance(LedgerAccount.CREDITS, -1n) || "None"],
              ["Remaining commitments", balance(LedgerAccount.COMMITMENTS, -1n) || "None"],
              ["Last closed month", it.closedThrough ? month(it.closedThrough) : "None"],
            ]}
          />
          <Invoices tenant={tenant} />
          <Used tenant={tenant} />
          <Terms account={it} />
          <Credits account={it} />
          <Commitments account={it} />
          <Postings account={it} />
        </Sections>
      )}
    </div>
  );
}
