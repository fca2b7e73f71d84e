import { useQuery as useAdminQuery } from "@connectrpc/connect-query";
import { useQuery, useQueryClient } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { type ReactNode, useEffect, useRef } from "react";
import { SessionService } from "takt-admin/gen/takt/admin/v1/session_pb";
import { queryApi } from "../../api/queryApi";
import { Loading } from "../../ui/EmptyState";
import { ExporterSnippets, MisdirectedSpansNotice, useRequiresToken } from "./ExporterSnippets";
import { NoResults } from "./NoResults";
import css from "./Onboarding.module.css";

const WEEK = 7 * 86_400;
const POLL_MS = 2_000;
const REFETCH_DELAYS_MS = [0, 2_000, 5_000, 10_000, 20_000];

/** After an empty result, checks whether the tenant has any spans, kept or dropped. Polls until the first one arrives. */
export function useEmptyTenantCheck(nothingFound: boolean, tenant: string | undefined) {
  const queries = useQueryClient();
  const { data } = useQuery({
    queryKey: ["any", tenant],
    queryFn: async () => {
      const end = Math.ceil(Date.now() / 1000) + 60;
      const any = async (q: string) =>
        Boolean((await queryApi("search", { q, start: end - WEEK, end, limit: 1 }, tenant)).traces?.length);
      const [hasKept, hasDropped] = await Promise.all([any("{ }"), any("{ } with (dropped=true)")]);
      return { isEmpty: !hasKept && !hasDropped, hasDropped };
    },
    enabled: nothingFound,
    refetchInterval: ({ state }) => state.data?.isEmpty === true && POLL_MS,
  });
  const isEmpty = data?.isEmpty;
  const wasEmpty = useRef(false);
  useEffect(() => {
    const hasFirstSpan = wasEmpty.current && isEmpty === false;
    wasEmpty.current = isEmpty === true;
    if (!hasFirstSpan) return;
    // The page's results are older than the first span, and more spans are likely to follow it.
    const refetch = () =>
      [["search"], ["over"], ["services"]].map((queryKey) => queries.invalidateQueries({ queryKey }));
    const timers = REFETCH_DELAYS_MS.map((ms) => setTimeout(refetch, ms));
    return () => timers.forEach(clearTimeout);
  }, [isEmpty, queries]);
  return { isEmpty: nothingFound && isEmpty === true, hasDropped: data?.hasDropped === true };
}

const TOKEN_PLACEHOLDER = "YOUR_TOKEN";

/** Shows three ways to send spans to an empty tenant. The normal page replaces it when the first span arrives. */
export function SendSpansGuide({ tenant, tenantSwitcher }: { tenant: string | undefined; tenantSwitcher: ReactNode }) {
  const requiresToken = useRequiresToken();
  if (requiresToken === undefined) return <Loading />;
  return (
    <div className={css.first}>
      <h1>No spans yet</h1>
      {tenantSwitcher}
      <p role="status">
        <NoResults
          isMinor
          title="This page updates when the first span arrives."
          searched={{ range: { since: String(WEEK) }, traces: "both" }}
        />
      </p>
      {requiresToken && <TokenNote tenant={tenant} />}
      <MisdirectedSpansNotice />
      <ExporterSnippets tenant={tenant} token={requiresToken ? TOKEN_PLACEHOLDER : undefined} withDemo />
    </div>
  );
}

/** Says where to get a token. The snippets never contain the user's own token, which may allow much more. */
function TokenNote({ tenant }: { tenant: string | undefined }) {
  const mayCreate = useAdminQuery(SessionService.method.whoAmI, {}).data?.may.includes("access:write");
  return (
    <p>
      Replace <code>{TOKEN_PLACEHOLDER}</code> with a token that has the scope <code>traces:write</code>.{" "}
      {mayCreate ? (
        <Link to="/onboard" search={{ tenant }} className={css.link}>
          Create one and get complete settings
        </Link>
      ) : (
        "An administrator can create one."
      )}
    </p>
  );
}
