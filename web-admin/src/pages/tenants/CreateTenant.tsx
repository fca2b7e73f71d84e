import { useNavigate } from "@tanstack/react-router";
import { useState } from "react";
import { BlockFormat, TenantService } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { ChangeForm } from "../../ui/ChangeForm";
import { TextField } from "../../ui/Dialog";
import { parseLabelField } from "./labels";
import { type TenantDraft, TenantFields } from "./TenantForm";

const emptyDraft: TenantDraft = { displayName: "", labels: "", blockFormat: BlockFormat.UNSPECIFIED, cell: "" };

/** The form that creates a tenant. `id` is the initial value of the ID field. */
export function CreateTenantForm({ id = "", onClose }: { id?: string | undefined; onClose: () => void }) {
  const navigate = useNavigate();
  const [tenant, setTenant] = useState(id);
  const [draft, setDraft] = useState(emptyDraft);
  const { labels, error } = parseLabelField(draft.labels);
  return (
    <ChangeForm
      title="Create a tenant"
      method={TenantService.method.createTenant}
      request={tenant && !error ? { ...draft, tenant, labels } : undefined}
      action="Create tenant"
      onDone={() => navigate({ to: "/tenants/$tenant", params: { tenant } })}
      onClose={onClose}
    >
      <TextField
        label="ID"
        help="The value that clients send in the X-Scope-OrgID header. It cannot be changed or reused."
        autoFocus
        value={tenant}
        spellCheck={false}
        onValueChange={(text) => setTenant(text.trim())}
      />
      <TenantFields draft={draft} onChange={setDraft} isNew />
    </ChangeForm>
  );
}
