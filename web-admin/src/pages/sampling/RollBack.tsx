import { createClient } from "@connectrpc/connect";
import { useQuery as useAnswer, useTransport } from "@connectrpc/connect-query";
import { useQuery } from "@tanstack/react-query";
import { PolicyService } from "takt-admin/gen/takt/admin/v1/policies_pb";
import { past } from "../../api/past";
import { count } from "../../format/quantity";
import { Change } from "../../ui/Change";
import { Refusal } from "../../ui/Refusal";

/** The form that restores a tenant's sampling policies to their state at `revision`. */
export function RollBack({ tenant, revision, onClose }: { tenant: string; revision: bigint; onClose: () => void }) {
  const present = useTransport();
  const now = useAnswer(PolicyService.method.getPolicySet, { tenant }).data?.set;
  const { data, error } = useQuery({
    queryKey: ["policies", tenant, String(revision)],
    queryFn: () => createClient(PolicyService, past(present, revision, { only: tenant })).getPolicySet({ tenant }),
  });
  const policies = data?.set?.policies.map(({ spec }) => ({ ...(spec && { spec }) }));
  return (
    <Change
      title={`Roll back the policies of ${tenant} to revision ${count(revision)}`}
      method={PolicyService.method.replacePolicySet}
      request={now && policies && { tenant, policies }}
      ifMatch={now?.version}
      action="Roll back policies"
      onClose={onClose}
    >
      {error && <Refusal error={error} />}
    </Change>
  );
}
