import { useNavigate } from "@tanstack/react-router";
import { useState } from "react";
import { BlockFormat, TenantService } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { Change } from "../../ui/Change";
import { TextField } from "../../ui/Dialog";
import { readLabels } from "./labels";
import { type Said, TenantFields } from "./TenantForm";

const nothing: Said = { displayName: "", labels: "", blockFormat: BlockFormat.UNSPECIFIED, cell: "" };

/** The form that creates a tenant. `id` is the initial value of the ID field. */
export function CreateTenant({ id = "", onClose }: { id?: string | undefined; onClose: () => void }) {
  const navigate = useNavigate();
  const [tenant, name] = useState(id);
  const [said, say] = useState(nothing);
  return (
    <Change
      title="Create a tenant"
      method={TenantService.method.createTenant}
      request={tenant ? { ...said, tenant, labels: readLabels(said.labels).labels } : undefined}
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
        onWrite={(text) => name(text.trim())}
      />
      <TenantFields said={said} onSay={say} isNew />
    </Change>
  );
}
