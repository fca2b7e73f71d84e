import { useQuery } from "@connectrpc/connect-query";
import { useState } from "react";
import { SessionService } from "takt-admin/gen/takt/admin/v1/session_pb";
import { onboard as route } from "../../routes";
import { Breadcrumb } from "../../ui/Breadcrumb";
import page from "../../ui/Page.module.css";
import type { TeamToken } from "./apply";
import { FirstSpan } from "./FirstSpan";
import { TeamForm } from "./TeamForm";

/** The page that takes a new team from a form to exporter settings and its first span. */
export function OnboardTeamPage() {
  const { tenant } = route.useSearch();
  const { data: who } = useQuery(SessionService.method.whoAmI, {});
  const [token, setToken] = useState<TeamToken>();
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>
          <Breadcrumb to="/tenants">Tenants</Breadcrumb>
          Onboard a team
        </h1>
      </header>
      <div className={page.body}>
        {token ? (
          <FirstSpan token={token} />
        ) : (
          who && <TeamForm initialTenant={tenant ?? ""} onlyTenant={who.onlyTenant} onDone={setToken} />
        )}
      </div>
    </div>
  );
}
