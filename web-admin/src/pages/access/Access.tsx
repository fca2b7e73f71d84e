import { useNavigate } from "@tanstack/react-router";
import { useState } from "react";
import type { CreateTokenResponse } from "takt-admin/gen/takt/admin/v1/access_pb";
import { type AccessTab, access as route } from "../../routes";
import { Act } from "../../ui/Act";
import { Choice } from "../../ui/controls";
import page from "../../ui/Page.module.css";
import { Sections } from "../../ui/Section";
import { CreateToken, Secret } from "./CreateToken";
import { IssuerForm } from "./IssuerForm";
import { Issuers } from "./Issuers";
import { Policies } from "./Policies";
import { PolicyForm } from "./PolicyForm";
import { Refusals } from "./Refusals";
import { Tokens } from "./Tokens";

const tabs: readonly (readonly [AccessTab, string])[] = [
  ["policies", "Policies"],
  ["tokens", "Tokens"],
  ["issuers", "Issuers"],
  ["refused", "Rejected requests"],
];

/** The Access page: access policies, tokens, OIDC issuers and rejected requests. */
export function Access() {
  const { tab = "policies" } = route.useSearch();
  const navigate = useNavigate({ from: "/access" });
  const [made, show] = useState<CreateTokenResponse>();
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>Access</h1>
        {tab === "policies" && (
          <Act main form={(close) => <PolicyForm onClose={close} />}>
            Create policy
          </Act>
        )}
        {tab === "tokens" && (
          <Act main form={(close) => <CreateToken onMade={show} onClose={close} />}>
            Create token
          </Act>
        )}
        {tab === "issuers" && (
          <Act main form={(close) => <IssuerForm onClose={close} />}>
            Create issuer
          </Act>
        )}
      </header>
      <div className={page.bar}>
        <Choice
          label="Section"
          of={tabs}
          value={tab}
          onChoose={(tab) => navigate({ search: { tab }, replace: true })}
        />
      </div>
      <Sections>
        {made && <Secret made={made} onClose={() => show(undefined)} />}
        <div>
          {tab === "policies" && <Policies />}
          {tab === "tokens" && <Tokens />}
          {tab === "issuers" && <Issuers />}
          {tab === "refused" && <Refusals />}
        </div>
      </Sections>
    </div>
  );
}
