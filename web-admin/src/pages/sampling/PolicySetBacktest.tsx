import { useState } from "react";
import type { Policy } from "takt-admin/gen/takt/admin/v1/policies_pb";
import { formatCount } from "../../format/quantity";
import { SimpleTable } from "../../ui/SimpleTable";
import { Backtest } from "./Backtest";
import css from "./Backtest.module.css";
import { withoutShadowMode } from "./otherPolicies";

/** Backtests a tenant's policies with results for each policy. The user can include or exclude each one. */
export function PolicySetBacktest({ tenant, policies }: { tenant: string; policies: Policy[] }) {
  const [toggled, setToggled] = useState<readonly number[]>([]);
  const isIncluded = ({ id, spec }: Policy) => toggled.includes(id) === Boolean(spec?.shadow);
  const chosen = policies.filter(isIncluded);
  return (
    <Backtest
      label="Backtest on the last"
      tenant={tenant}
      specs={chosen.flatMap(withoutShadowMode)}
      isChange={toggled.length > 0}
    >
      {({ policies: each = [] }) => {
        const kept = new Map(each.map((one) => [one.name, one]));
        const number = (policy: Policy, of: "kept" | "alone" | "dropped") =>
          isIncluded(policy) && formatCount(kept.get(policy.spec?.name ?? "")?.[of] ?? 0);
        const droppedColumn = {
          name: "Traces dropped",
          width: "120px",
          number: true,
          cell: (policy: Policy) => number(policy, "dropped"),
        };
        return (
          <SimpleTable
            label="Results per policy"
            columns={[
              {
                name: "Included policies",
                width: "auto",
                cell: (policy) => (
                  <label className={css.tick}>
                    <input
                      type="checkbox"
                      checked={isIncluded(policy)}
                      onChange={() =>
                        setToggled(
                          toggled.includes(policy.id)
                            ? toggled.filter((one) => one !== policy.id)
                            : [...toggled, policy.id],
                        )
                      }
                    />
                    {policy.spec?.name}
                    {policy.spec?.shadow && (isIncluded(policy) ? " (as if it were active)" : " (shadow)")}
                  </label>
                ),
              },
              { name: "Traces kept", width: "120px", number: true, cell: (policy) => number(policy, "kept") },
              { name: "Only by this policy", width: "120px", number: true, cell: (policy) => number(policy, "alone") },
              ...(each.some(({ dropped }) => dropped > 0) ? [droppedColumn] : []),
            ]}
            rows={policies}
            id={({ id }) => String(id)}
            empty=""
          />
        );
      }}
    </Backtest>
  );
}
