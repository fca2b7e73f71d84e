import { useQuery } from "@connectrpc/connect-query";
import { Link } from "@tanstack/react-router";
import { AttributeRuleService } from "takt-admin/gen/takt/admin/v1/rules_pb";
import { SessionService } from "takt-admin/gen/takt/admin/v1/session_pb";
import { scopeOf } from "../../api/scope";
import { tenantAttributeRules as route } from "../../routes";
import { Loading } from "../../ui/EmptyState";
import { ErrorMessage } from "../../ui/ErrorMessage";
import page from "../../ui/Page.module.css";
import { SectionList } from "../../ui/Section";
import { hasPermissionForAnyTenant } from "../permissions";
import css from "./AttributeRules.module.css";
import { InheritedRulesSection } from "./InheritedRules";
import { OwnRulesSections } from "./OwnRules";
import { effectiveRules, readRuleSet } from "./rules";
import { StoredSpansSection } from "./StoredSpans";

export function TenantAttributeRulesTab() {
  const { tenant } = route.useParams();
  return (
    <SectionList>
      <AttributeRuleSections tenant={tenant} />
      <p className={page.links}>
        <Link to="/tenants/$tenant/history" params={{ tenant }} search={{ about: "rules" }}>
          History and undo
        </Link>
      </p>
    </SectionList>
  );
}

/** Shows and edits the rules that drop, truncate, mask or hash the values of `tenant`, or the default rules. */
export function AttributeRuleSections({ tenant }: { tenant: string | undefined }) {
  const { data, error } = useQuery(AttributeRuleService.method.listAttributeRules, { scope: scopeOf(tenant) });
  const { data: who } = useQuery(SessionService.method.whoAmI, {});
  if (error) return <ErrorMessage error={error} />;
  if (!data) return <Loading />;

  const set = readRuleSet(tenant, data);
  return (
    <>
      <div className={css.intro}>
        <h2>Rules change new spans before Takt stores them.</h2>
        <p>
          Masking cannot be undone, because Takt never stores the original values. Stored spans change only in a
          redaction.{" "}
          {tenant
            ? "A team lead can add rules, but cannot change or turn off those that an operator has set."
            : "These rules apply to every tenant in addition to its own, unless you exempt the tenant from one."}
        </p>
      </div>
      <OwnRulesSections set={set} />
      <InheritedRulesSection set={set} />
      {tenant && who && hasPermissionForAnyTenant("job:read", who) && (
        <StoredSpansSection tenant={tenant} rules={effectiveRules(set).flatMap(({ parsed }) => parsed ?? [])} />
      )}
    </>
  );
}
