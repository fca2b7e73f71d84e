import { useState } from "react";
import { type Tenant, TenantService } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { Change } from "../../ui/Change";
import { TextField } from "../../ui/Dialog";

type Props = { tenant: Tenant; onClose: () => void };

export function Suspend({ tenant: { tenant, version }, onClose }: Props) {
  const [reason, say] = useState("");
  return (
    <Change
      title={`Suspend ${tenant}`}
      warning="Takt will reject new spans from this tenant. Queries still work."
      method={TenantService.method.suspendTenant}
      request={{ tenant, reason: reason.trim() }}
      ifMatch={version}
      action="Suspend tenant"
      onClose={onClose}
    >
      <TextField
        label="Reason"
        help="Shown with the tenant's state and in the history."
        autoFocus
        value={reason}
        onWrite={say}
      />
    </Change>
  );
}

export const Resume = ({ tenant: { tenant, version }, onClose }: Props) => (
  <Change
    title={`Resume ${tenant}`}
    method={TenantService.method.resumeTenant}
    request={{ tenant }}
    ifMatch={version}
    action="Resume tenant"
    onClose={onClose}
  />
);
