import { createClient } from "@connectrpc/connect";
import { TransportProvider, useTransport } from "@connectrpc/connect-query";
import { useQuery } from "@tanstack/react-query";
import { useLocation, useRouter } from "@tanstack/react-router";
import { type ReactNode, useMemo, useState } from "react";
import { LogService } from "takt-admin/gen/takt/admin/v1/log_pb";
import { Resource } from "takt-admin/gen/takt/admin/v1/subjects_pb";
import { createPastTransport } from "../api/past";
import { RevisionTimeContext } from "../api/revisionTime";
import { formatCount } from "../format/quantity";
import { formatDateTime } from "../format/time";
import { DisabledReasonContext } from "../ui/ActionButton";
import { Loading } from "../ui/EmptyState";
import { ErrorMessage } from "../ui/ErrorMessage";
import { RevisionBanner } from "./RevisionBanner";

/** Renders pages read-only at a past revision, with a link back to the current state. */
export function PastRevisionProvider({
  at,
  only = "",
  children,
}: {
  at: number;
  only: string | undefined;
  children: ReactNode;
}) {
  const present = useTransport();
  const router = useRouter();
  const { pathname } = useLocation();
  const [missing, setMissing] = useState("");
  const transport = useMemo(
    () =>
      createPastTransport(present, BigInt(at), { only, onNotStored: () => setMissing(router.state.location.pathname) }),
    [present, at, only, router],
  );
  const { data, error } = useQuery({
    queryKey: ["revision", at, only],
    queryFn: async ({ signal }) => {
      const request = { revision: BigInt(at), resources: [Resource.CLUSTER], tenant: only };
      for await (const { revision, decidedAt } of createClient(LogService, present).at(request, { signal }))
        return { revision, decidedAt };
      return null;
    },
    retry: false,
  });
  return (
    <>
      <RevisionBanner>
        Viewing revision <b>{formatCount(at)}</b>
        {data && `, ${formatDateTime(data.decidedAt)}`}
        {missing === pathname && ". Some data on this page is not stored for past revisions."}
      </RevisionBanner>
      {error ? (
        <ErrorMessage error={error} />
      ) : data === undefined ? (
        <Loading />
      ) : (
        data && (
          <TransportProvider transport={transport}>
            <DisabledReasonContext
              value={() => "Past revisions are read-only. Return to the current state to make changes"}
            >
              <RevisionTimeContext value={data?.decidedAt}>{children}</RevisionTimeContext>
            </DisabledReasonContext>
          </TransportProvider>
        )
      )}
    </>
  );
}
