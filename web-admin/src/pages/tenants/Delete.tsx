import { useState } from "react";
import { type Tenant, TenantService } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { ChangeForm } from "../../ui/ChangeForm";
import { TextField } from "../../ui/Dialog";

type Props = { tenant: Tenant; onClose: () => void };

export function DeleteTenantForm({ tenant: { tenant, version }, onClose }: Props) {
  const [typed, setTyped] = useState("");
  return (
    <ChangeForm
      title={`Delete ${tenant}`}
      warning="The tenant's spans, limits and sampling policies will be deleted. Its ID cannot be reused."
      method={TenantService.method.deleteTenant}
      request={typed === tenant ? { tenant } : undefined}
      ifMatch={version}
      action="Delete tenant"
      onClose={onClose}
    >
      <TextField
        label={`Type ${tenant} to confirm`}
        autoFocus
        value={typed}
        spellCheck={false}
        onValueChange={setTyped}
      />
    </ChangeForm>
  );
}

export const RestoreTenantForm = ({ tenant: { tenant, version }, onClose }: Props) => (
  <ChangeForm
    title={`Restore tenant ${tenant}`}
    warning="The tenant keeps its limits and sampling policies. Any suspension is lifted."
    method={TenantService.method.undeleteTenant}
    request={{ tenant }}
    ifMatch={version}
    action="Restore tenant"
    onClose={onClose}
  />
);
