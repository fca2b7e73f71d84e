import { useState } from "react";
import type { Policy } from "takt-admin/gen/takt/admin/v1/policies_pb";
import { count } from "../../format/quantity";
import { Plain } from "../../ui/Plain";
import { inEffect } from "./others";
import { Trial } from "./Trial";
import css from "./Trial.module.css";

/** Backtests a tenant's policies with results for each policy. The user can include or exclude each one. */
export function WhatIf({ tenant, policies }: { tenant: string; policies: Policy[] }) {
  const [turned, turn] = useState<readonly number[]>([]);
  const counts = ({ id, spec }: Policy) => turned.includes(id) === Boolean(spec?.shadow);
  const chosen = policies.filter(counts);
  return (
    <Trial label="Backtest on the last" tenant={tenant} specs={chosen.flatMap(inEffect)} isChange={turned.length > 0}>
      {({ policies: each = [] }) => {
        const kept = new Map(each.map((one) => [one.name, one]));
        const number = (policy: Policy, of: "kept" | "alone") =>
          counts(policy) && count(kept.get(policy.spec?.name ?? "")?.[of] ?? 0);
        return (
          <Plain
            label="Results per policy"
            columns={[
              {
                name: "Included policies",
                width: "auto",
                cell: (policy) => (
                  <label className={css.tick}>
                    <input
                      type="checkbox"
                      checked={counts(policy)}
                      onChange={() =>
                        turn(
                          turned.includes(policy.id)
                            ? turned.filter((one) => one !== policy.id)
                            : [...turned, policy.id],
                        )
                      }
                    />
                    {policy.spec?.name}
                  </label>
                ),
              },
              { name: "Traces kept", width: "120px", number: true, cell: (policy) => number(policy, "kept") },
              { name: "Only by this policy", width: "120px", number: true, cell: (policy) => number(policy, "alone") },
            ]}
            rows={policies}
            id={({ id }) => String(id)}
            empty=""
          />
        );
      }}
    </Trial>
  );
}
