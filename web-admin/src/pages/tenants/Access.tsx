import { AccessPolicyService } from "takt-admin/gen/takt/admin/v1/access_pb";
import { useAllPages } from "../../api/useAllPages";
import { tenantAccess as route } from "../../routes";
import { Section, SectionList } from "../../ui/Section";
import { AccessPolicyTable } from "../access/Policies";
import { TokenList } from "../access/Tokens";

/** Lists the access policies that apply to a tenant, and their tokens. */
export function TenantAccessTab() {
  const { tenant } = route.useParams();
  const { pages } = useAllPages(AccessPolicyService.method.listAccessPolicies, { tenant });
  const names = new Set(pages?.flatMap((one) => one.accessPolicies).map(({ name }) => name));
  return (
    <SectionList>
      <Section title="Policies">
        <AccessPolicyTable tenant={tenant} />
      </Section>
      {names.size > 0 && (
        <Section title="Tokens">
          <TokenList key={tenant} of={names} tenant={tenant} />
        </Section>
      )}
    </SectionList>
  );
}
