import { useQuery } from "@connectrpc/connect-query";
import { useContext } from "react";
import { SessionService, type WhoAmIResponse } from "takt-admin/gen/takt/admin/v1/session_pb";
import { TenantService } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { RevisionTimeContext } from "../../api/revisionTime";
import { useAllPages } from "../../api/useAllPages";
import { queries as route } from "../../routes";
import { SearchField } from "../../ui/controls";
import { EmptyState, Loading } from "../../ui/EmptyState";
import page from "../../ui/Page.module.css";
import { Section, SectionList } from "../../ui/Section";
import { NoHistoryNotice } from "../NoHistoryNotice";
import { canOpenPage } from "../permissions";
import css from "./Queries.module.css";
import { QueryLog } from "./QueryLog";
import { RunningQueries } from "./RunningQueries";

/** The Queries page, which shows the running queries of one tenant or all tenants, and a tenant's query log. */
export function QueriesPage() {
  const search = route.useSearch();
  const navigate = route.useNavigate();
  const isPast = useContext(RevisionTimeContext) !== undefined;
  const { data: who } = useQuery(SessionService.method.whoAmI, {});
  const { tenants, auditsAll } = useAuditedTenants(who);
  if (!who) return <Loading />;

  const onlyAudited = !auditsAll && tenants.length === 1 ? tenants[0] : undefined;
  const tenant = who.onlyTenant || search.tenant || onlyAudited;
  const choose = (text: string) =>
    navigate({ search: (was) => ({ ...was, tenant: text.trim() || undefined }), replace: true });
  const mayAudit = canOpenPage("/queries", who);
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>Queries</h1>
        {mayAudit && !who.onlyTenant && (
          <span>
            <SearchField
              key={tenant}
              label="Tenant ID"
              width={220}
              list="audited-tenants"
              defaultValue={tenant}
              onKeyDown={(event) => event.key === "Enter" && choose(event.currentTarget.value)}
              onBlur={(event) => choose(event.target.value)}
            />
            <datalist id="audited-tenants">
              {tenants.map((one) => (
                <option key={one} value={one} />
              ))}
            </datalist>
          </span>
        )}
      </header>
      {!mayAudit ? (
        <EmptyState>
          <b>You may not read queries.</b> Sign in with a token that has the scope <code>queries:audit</code>.
        </EmptyState>
      ) : (
        <SectionList key={tenant}>
          {isPast ? (
            <NoHistoryNotice what="queries" />
          ) : (
            <>
              <RunningQueries tenant={tenant} />
              {tenant ? (
                <QueryLog tenant={tenant} />
              ) : (
                <Section title="Log">
                  <p className={css.hint}>Enter a tenant's ID above to see who has read its traces.</p>
                </Section>
              )}
            </>
          )}
        </SectionList>
      )}
    </div>
  );
}

/** Returns the tenants to suggest. An auditor of all tenants needs another scope to list them. */
function useAuditedTenants(who: WhoAmIResponse | undefined): { tenants: string[]; auditsAll: boolean } {
  const audited = who?.tenants.filter(({ may }) => may.includes("queries:read")).map(({ tenant }) => tenant) ?? [];
  const auditsAll = audited.includes("") || who?.may.includes("queries:read") === true;
  const mayList = who !== undefined && canOpenPage("/tenants", who);
  const { pages } = useAllPages(TenantService.method.listTenants, {}, auditsAll && mayList);
  const listed = pages?.flatMap((one) => one.tenants.map(({ tenant }) => tenant)) ?? [];
  return { tenants: [...new Set([...audited.filter(Boolean), ...listed])], auditsAll };
}
