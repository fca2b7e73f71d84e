import { useQuery } from "@connectrpc/connect-query";
import { Link } from "@tanstack/react-router";
import { PolicyService } from "takt-admin/gen/takt/admin/v1/policies_pb";
import type { Says } from "../../api/sampling";
import { useWhose } from "../../api/whose";
import { Plain } from "../../ui/Plain";
import type { Column } from "../../ui/Table";
import { sentence } from "../sampling/sentence";
import css from "./Explain.module.css";
import { does } from "./fate";

type Props = {
  of: Says[];
  /** The ID of the policy that decided. */
  by: number | undefined;
  tenant: string | undefined;
};

/** Shows how each policy treats similar traces. Users who may not read policies see their names but not their rules. */
export function Policies({ of, by, tenant }: Props) {
  const whose = useWhose(tenant);
  const { data } = useQuery(PolicyService.method.getPolicySet, { tenant: whose }, { enabled: !!whose, retry: false });
  const known = new Map(data?.set?.policies.map(({ id, spec }) => [id, spec]));
  const columns: Column<Says>[] = [
    {
      name: "Policy",
      width: "24%",
      cell: ({ id, name }) => (
        <>
          {known.has(id) ? (
            <Link to="/tenants/$tenant/sampling" params={{ tenant: whose }} className={css.policy}>
              {name}
            </Link>
          ) : (
            <b className={css.name}>{name}</b>
          )}
          {id === by && <small>Decided this trace</small>}
        </>
      ),
    },
    { name: "Rule", width: "auto", cell: ({ id }) => known.has(id) && sentence(known.get(id)?.rule) },
    {
      name: "Similar traces",
      width: "28%",
      cell: (says) => <span className={says.effect === "pass" ? css.faint : undefined}>{does(says)}</span>,
    },
  ];
  return <Plain label="Current policies" columns={columns} rows={of} id={({ id }) => String(id)} empty="" />;
}
