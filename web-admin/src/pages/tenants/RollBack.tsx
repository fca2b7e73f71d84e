import { useQuery } from "@connectrpc/connect-query";
import { Link } from "@tanstack/react-router";
import { useState } from "react";
import { OverridesService } from "takt-admin/gen/takt/admin/v1/overrides_pb";
import { count } from "../../format/quantity";
import { Change } from "../../ui/Change";
import { Field } from "../../ui/Dialog";
import css from "./Limits.module.css";

type Props = {
  /** The tenant whose limits to roll back, or undefined for the defaults. */
  tenant?: string;
  /** The revision to roll back to. If it is undefined, the form asks for it. */
  revision?: bigint;
  onClose: () => void;
};

/** The form that restores one layer of limits to an earlier revision. */
export function RollBack({ tenant, revision, onClose }: Props) {
  const scope = {
    scope: tenant ? { case: "tenant" as const, value: tenant } : { case: "defaults" as const, value: true },
  };
  const { data } = useQuery(OverridesService.method.getOverrides, { scope });
  const [typed, type] = useState("");
  const wanted = revision ?? (/^\d{1,18}$/.test(typed.trim()) ? BigInt(typed) : undefined);
  return (
    <Change
      title={`Roll back the limits of ${tenant ?? "all tenants"} to ${revision ? `revision ${count(revision)}` : "a revision"}`}
      method={OverridesService.method.rollbackOverrides}
      request={data && wanted !== undefined ? { scope, toRevision: wanted } : undefined}
      ifMatch={data?.overrides?.version}
      action="Roll back limits"
      onClose={onClose}
    >
      {revision === undefined && (
        <Field
          label="Revision"
          help={
            <span className={css.link}>
              Find revision numbers in the <Link to="/history">history</Link>.
            </span>
          }
        >
          <input autoFocus inputMode="numeric" value={typed} onChange={(event) => type(event.target.value)} />
        </Field>
      )}
    </Change>
  );
}
