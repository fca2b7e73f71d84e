import { useQuery } from "@connectrpc/connect-query";
import { type Policy, PolicyService } from "takt-admin/gen/takt/admin/v1/policies_pb";
import type { PolicySpec } from "takt-admin/gen/takt/control/log/v1/policies_pb";

/** What a policy would say if it were not only counted. */
export const inEffect = ({ spec }: Pick<Policy, "spec">): PolicySpec[] => (spec ? [{ ...spec, shadow: false }] : []);

/** The policies of a tenant that have an effect, without one of them. */
export function useOthers(tenant: string, than: number | undefined): PolicySpec[] | undefined {
  const { data } = useQuery(PolicyService.method.getPolicySet, { tenant });
  return data?.set?.policies.flatMap(({ id, spec }) => (spec && !spec.shadow && id !== than ? [spec] : []));
}
