import { createClient } from "@connectrpc/connect";
import { TransportProvider, useTransport } from "@connectrpc/connect-query";
import { useQuery } from "@tanstack/react-query";
import { useLocation, useRouter } from "@tanstack/react-router";
import { type ReactNode, useMemo, useState } from "react";
import { LogService } from "takt-admin/gen/takt/admin/v1/log_pb";
import { Resource } from "takt-admin/gen/takt/admin/v1/subjects_pb";
import { past } from "../api/past";
import { Then } from "../api/then";
import { count } from "../format/quantity";
import { asMoment } from "../format/time";
import { Closed } from "../ui/Act";
import { Refusal } from "../ui/Refusal";
import { Revision } from "./Revision";

/** Renders pages read-only at a past revision, with a link back to the current state. */
export function Past({ at, only = "", children }: { at: number; only: string | undefined; children: ReactNode }) {
  const present = useTransport();
  const router = useRouter();
  const { pathname } = useLocation();
  const [missing, miss] = useState("");
  const transport = useMemo(
    () => past(present, BigInt(at), { only, onUnkept: () => miss(router.state.location.pathname) }),
    [present, at, only, router],
  );
  const { data, error } = useQuery({
    queryKey: ["revision", at, only],
    queryFn: async ({ signal }) => {
      const asked = { revision: BigInt(at), resources: [Resource.CLUSTER], tenant: only };
      for await (const { revision, decidedAt } of createClient(LogService, present).at(asked, { signal }))
        return { revision, decidedAt };
      return null;
    },
    retry: false,
  });
  return (
    <>
      <Revision>
        Viewing revision <b>{count(at)}</b>
        {data && `, ${asMoment(data.decidedAt)}`}
        {missing === pathname && ". Some data on this page is not stored for past revisions."}
      </Revision>
      {error ? (
        <Refusal error={error} />
      ) : (
        data && (
          <TransportProvider transport={transport}>
            <Closed value={() => "Past revisions are read-only. Return to the current state to make changes"}>
              <Then value={data?.decidedAt}>{children}</Then>
            </Closed>
          </TransportProvider>
        )
      )}
    </>
  );
}
