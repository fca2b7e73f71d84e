import { AccessPolicyService } from "takt-admin/gen/takt/admin/v1/access_pb";
import { useWhole } from "../../api/useWhole";
import { tenantAccess as route } from "../../routes";
import { Section, Sections } from "../../ui/Section";
import { Policies } from "../access/Policies";
import { Tokens } from "../access/Tokens";

/** Lists the access policies that apply to a tenant, and their tokens. */
export function Access() {
  const { tenant } = route.useParams();
  const { pages } = useWhole(AccessPolicyService.method.listAccessPolicies, { tenant });
  const names = new Set(pages?.flatMap((one) => one.accessPolicies).map(({ name }) => name));
  return (
    <Sections>
      <Section title="Policies">
        <Policies tenant={tenant} />
      </Section>
      {names.size > 0 && (
        <Section title="Tokens">
          <Tokens of={names} />
        </Section>
      )}
    </Sections>
  );
}
