import { useState } from "react";
import { type Tenant, TenantService } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { ChangeForm } from "../../ui/ChangeForm";
import { useInitialValue } from "../../ui/useInitialValue";
import { formatLabels, parseLabelField } from "./labels";
import { type TenantDraft, TenantFields } from "./TenantForm";

export function EditTenantForm({ tenant, onClose }: { tenant: Tenant; onClose: () => void }) {
  const { displayName, blockFormat, cell } = tenant;
  const opened = useInitialValue(tenant.version);
  const [draft, setDraft] = useState<TenantDraft>({
    displayName,
    blockFormat,
    cell,
    labels: formatLabels(tenant.labels),
  });
  const { labels, error } = parseLabelField(draft.labels);
  const request = {
    tenant: tenant.tenant,
    displayName: draft.displayName,
    blockFormat: draft.blockFormat,
    cell: draft.cell,
    setLabels: labels,
    clearLabels: Object.keys(tenant.labels).filter((key) => !Object.hasOwn(labels, key)),
  };
  return (
    <ChangeForm
      title={`Edit ${tenant.tenant}`}
      method={TenantService.method.updateTenant}
      request={error ? undefined : request}
      ifMatch={opened}
      action="Save"
      onClose={onClose}
    >
      <TenantFields draft={draft} onChange={setDraft} />
    </ChangeForm>
  );
}
