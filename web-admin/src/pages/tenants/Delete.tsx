import { useState } from "react";
import { type Tenant, TenantService } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { NANOSECONDS } from "../../format/units";
import { ChangeForm } from "../../ui/ChangeForm";
import { TextField } from "../../ui/Dialog";
import { QuantityField } from "../../ui/QuantityField";
import { Leftovers } from "./Leftovers";

type Props = { tenant: Tenant; onClose: () => void };

export function DeleteTenantForm({ tenant: { tenant, version }, onClose }: Props) {
  const [typed, setTyped] = useState("");
  const [grace, setGrace] = useState("7 days");
  const gracePeriodNs = NANOSECONDS.parse(grace);
  return (
    <ChangeForm
      title={`Delete ${tenant}`}
      warning="The tenant loses access at once. After the grace period, its spans, limits, rules and sampling policies are deleted, and its ID cannot be reused."
      method={TenantService.method.deleteTenant}
      request={typed === tenant && gracePeriodNs !== undefined ? { tenant, gracePeriodNs } : undefined}
      ifMatch={version}
      action="Delete tenant"
      onClose={onClose}
    >
      <Leftovers tenant={tenant} />
      <QuantityField
        label="Grace period"
        help="Until it ends, you can restore the tenant. Enter 0 to start deleting at once."
        unit={NANOSECONDS}
        value={grace}
        onValueChange={setGrace}
      />
      <TextField label={`Type ${tenant} to confirm`} value={typed} spellCheck={false} onValueChange={setTyped} />
    </ChangeForm>
  );
}

export const RestoreTenantForm = ({ tenant: { tenant, version }, onClose }: Props) => (
  <ChangeForm
    title={`Restore tenant ${tenant}`}
    method={TenantService.method.undeleteTenant}
    request={{ tenant }}
    ifMatch={version}
    action="Restore tenant"
    onClose={onClose}
  >
    <p>The tenant keeps its limits, rules and sampling policies. If it was suspended, it stays suspended.</p>
  </ChangeForm>
);
