import { useQuery } from "@connectrpc/connect-query";
import { Link } from "@tanstack/react-router";
import { TokenService } from "takt-admin/gen/takt/admin/v1/access_pb";
import { SessionService } from "takt-admin/gen/takt/admin/v1/session_pb";
import { useTenantTraffic } from "../../api/tenantTraffic";
import { formatBytes, pluralize } from "../../format/quantity";
import { CopyableId } from "../../ui/controls";
import { ErrorMessage } from "../../ui/ErrorMessage";
import page from "../../ui/Page.module.css";
import { RejectionList } from "../tenants/RejectedSpans";
import { ExporterSnippets, MisdirectedSpansNotice, useRequiresToken } from "../traces/ExporterSnippets";
import type { TeamToken } from "./apply";
import css from "./Onboard.module.css";

const POLL_MS = 2_000;

/** Shows a new token in exporter settings, and waits for the first span. It needs no access to traces. */
export function FirstSpan({ token: { tenant, name, secret, mayRead, lead } }: { token: TeamToken }) {
  const isMultiTenant = !useQuery(SessionService.method.whoAmI, {}).data?.onlyTenant;
  const requiresToken = useRequiresToken();
  const { traffic, error } = useTenantTraffic(tenant, POLL_MS);
  const { data } = useQuery(TokenService.method.getToken, { name });

  // An existing tenant can have other senders, whose spans do not show that this token works.
  const isTokenWorking = requiresToken === false || data?.token?.lastUsedAt !== undefined;
  const hasSpans = traffic !== undefined && traffic.receivedSpans > 0n && isTokenWorking;
  return (
    <div className={css.result}>
      <div role="status" className={hasSpans ? css.arrived : css.waiting}>
        <h2>{hasSpans ? `Spans of ${tenant} are arriving.` : `Waiting for the first span of ${tenant}`}</h2>
        <p>
          {hasSpans
            ? `Takt has accepted ${pluralize(traffic.receivedSpans, "span")} (${formatBytes(Number(traffic.receivedBytes))}) in the last hour.`
            : "Give the team one of the settings below. This page updates when a span arrives."}
        </p>
        {traffic && traffic.rejections.length > 0 && <RejectionList of={traffic.rejections} />}
      </div>
      {error && <ErrorMessage error={error} />}
      {!hasSpans && <MisdirectedSpansNotice />}
      <section aria-label="New token">
        <h2>Token {name}</h2>
        <p>
          It can {mayRead ? "send and read" : "only send"} this tenant's spans. Copy it now, because it will not be
          shown again.
          {requiresToken === false && " Takt checks it only after you set auth: required."}
        </p>
        <CopyableId>{secret}</CopyableId>
      </section>
      {lead && (
        <section aria-label="Token for the lead">
          <h2>Token {lead.name}</h2>
          <p>
            With it, the team's lead signs in to read traces and to manage tokens, the budget and attribute rules. Copy
            it now too.
          </p>
          <CopyableId>{lead.secret}</CopyableId>
        </section>
      )}
      <ExporterSnippets tenant={isMultiTenant ? tenant : undefined} token={secret} />
      <p className={page.links}>
        <Link to="/tenants/$tenant" params={{ tenant }}>
          Open tenant
        </Link>
      </p>
    </div>
  );
}
