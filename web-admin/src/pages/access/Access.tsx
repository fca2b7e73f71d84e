import { useNavigate } from "@tanstack/react-router";
import { type AccessTab, access as route } from "../../routes";
import { ActionButton } from "../../ui/ActionButton";
import { SegmentedControl } from "../../ui/controls";
import page from "../../ui/Page.module.css";
import { SectionList } from "../../ui/Section";
import { IssuerForm } from "./IssuerForm";
import { IssuerTable } from "./Issuers";
import { AccessPolicyTable } from "./Policies";
import { AccessPolicyForm } from "./PolicyForm";
import { RejectedRequests } from "./RejectedRequests";
import { TokenList } from "./Tokens";

const tabs: readonly (readonly [AccessTab, string])[] = [
  ["policies", "Policies"],
  ["tokens", "Tokens"],
  ["issuers", "Issuers"],
  ["refused", "Rejected requests"],
];

/** The Access page: access policies, tokens, OIDC issuers and rejected requests. */
export function AccessPage() {
  const { tab = "policies" } = route.useSearch();
  const navigate = useNavigate({ from: "/access" });
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>Access</h1>
        {tab === "policies" && (
          <ActionButton main form={(close) => <AccessPolicyForm onClose={close} />}>
            Create policy
          </ActionButton>
        )}
        {tab === "issuers" && (
          <ActionButton main form={(close) => <IssuerForm onClose={close} />}>
            Create issuer
          </ActionButton>
        )}
      </header>
      <div className={page.bar}>
        <SegmentedControl
          label="Section"
          of={tabs}
          value={tab}
          onChoose={(tab) => navigate({ search: { tab }, replace: true })}
        />
      </div>
      <SectionList>
        <div>
          {tab === "policies" && <AccessPolicyTable />}
          {tab === "tokens" && <TokenList />}
          {tab === "issuers" && <IssuerTable />}
          {tab === "refused" && <RejectedRequests />}
        </div>
      </SectionList>
    </div>
  );
}
