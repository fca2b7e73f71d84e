import { createClient } from "@connectrpc/connect";
import { useTransport } from "@connectrpc/connect-query";
import { useQuery, useQueryClient } from "@tanstack/react-query";
import { PolicyService, type PolicySet } from "takt-admin/gen/takt/admin/v1/policies_pb";

const MINUTE = 60_000;

/** Loads policy recommendations. The server reads traces for them, so only a change of the policies refetches them. */
export function useRecommendations({ tenant, policies }: PolicySet) {
  const client = createClient(PolicyService, useTransport());
  const queries = useQueryClient();
  const queryKey = ["recommendations", tenant, policies.map(({ id, version }) => `${id} ${version}`)];
  const { data, error } = useQuery({
    queryKey,
    queryFn: ({ signal }) => client.listRecommendations({ tenant, dismissed: true }, { signal, timeoutMs: MINUTE }),
    staleTime: "static",
    gcTime: MINUTE,
    retry: false,
  });
  const onDismissed = (id: string) => {
    const recommendations = data?.recommendations.map((one) => (one.id === id ? { ...one, dismissed: true } : one));
    queries.setQueryData(queryKey, data && { ...data, recommendations });
  };
  return { data, error, onDismissed };
}
