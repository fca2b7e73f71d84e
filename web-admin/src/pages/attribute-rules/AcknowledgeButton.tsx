import { AttributeRuleService } from "takt-admin/gen/takt/admin/v1/rules_pb";
import { ActionButton } from "../../ui/ActionButton";
import { ChangeForm } from "../../ui/ChangeForm";

/** Removes the notice that a tenant has gained default rules in an upgrade. An empty `tenant` means all tenants. */
export const AcknowledgeButton = ({ tenant }: { tenant: string }) => (
  <ActionButton
    permission="overrides:write"
    form={(close) => (
      <ChangeForm
        title={`Acknowledge the rules that ${tenant ? `${tenant} has` : "tenants have"} gained`}
        method={AttributeRuleService.method.acknowledgeGainedRules}
        request={{ tenant }}
        action="Acknowledge"
        onClose={close}
      >
        <p>The rules stay in effect. To turn one off for a tenant, exempt the tenant on its Attribute rules tab.</p>
      </ChangeForm>
    )}
  >
    Acknowledge
  </ActionButton>
);
