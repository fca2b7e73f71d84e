import { useQuery } from "@connectrpc/connect-query";
import { Link } from "@tanstack/react-router";
import { useState } from "react";
import { OverridesService } from "takt-admin/gen/takt/admin/v1/overrides_pb";
import { scopeOf } from "../../api/scope";
import { formatCount } from "../../format/quantity";
import { ChangeForm } from "../../ui/ChangeForm";
import { FormField } from "../../ui/Dialog";
import css from "./Limits.module.css";

type Props = {
  /** The tenant whose limits to roll back, or undefined for the defaults. */
  tenant?: string;
  /** The revision to roll back to. If it is undefined, the form asks for it. */
  revision?: bigint;
  onClose: () => void;
};

/** The form that restores one layer of limits to an earlier revision. */
export function RollBackLimitsForm({ tenant, revision, onClose }: Props) {
  const scope = scopeOf(tenant);
  const { data } = useQuery(OverridesService.method.getOverrides, { scope });
  const [typed, setTyped] = useState("");
  const targetRevision = revision ?? (/^\d{1,18}$/.test(typed.trim()) ? BigInt(typed) : undefined);
  return (
    <ChangeForm
      title={`Roll back the limits of ${tenant ?? "all tenants"} to ${revision ? `revision ${formatCount(revision)}` : "a revision"}`}
      method={OverridesService.method.rollbackOverrides}
      request={data && targetRevision !== undefined ? { scope, toRevision: targetRevision } : undefined}
      ifMatch={data?.overrides?.version}
      action="Roll back limits"
      onClose={onClose}
    >
      {revision === undefined && (
        <FormField
          label="Revision"
          help={
            <span className={css.link}>
              Find revision numbers in the <Link to="/history">history</Link>.
            </span>
          }
        >
          <input autoFocus inputMode="numeric" value={typed} onChange={(event) => setTyped(event.target.value)} />
        </FormField>
      )}
    </ChangeForm>
  );
}
