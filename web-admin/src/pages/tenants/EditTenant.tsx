import { useState } from "react";
import { type Tenant, TenantService } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { Change } from "../../ui/Change";
import { useFirst } from "../../ui/useFirst";
import { readLabels, writeLabels } from "./labels";
import { type Said, TenantFields } from "./TenantForm";

export function EditTenant({ tenant, onClose }: { tenant: Tenant; onClose: () => void }) {
  const { displayName, blockFormat, cell } = tenant;
  const opened = useFirst(tenant.version);
  const [said, say] = useState<Said>({ displayName, blockFormat, cell, labels: writeLabels(tenant.labels) });
  const { labels } = readLabels(said.labels);
  return (
    <Change
      title={`Edit ${tenant.tenant}`}
      method={TenantService.method.updateTenant}
      request={{
        tenant: tenant.tenant,
        displayName: said.displayName,
        blockFormat: said.blockFormat,
        cell: said.cell,
        setLabels: labels,
        clearLabels: Object.keys(tenant.labels).filter((key) => !(key in labels)),
      }}
      ifMatch={opened}
      action="Save"
      onClose={onClose}
    >
      <TenantFields said={said} onSay={say} />
    </Change>
  );
}
