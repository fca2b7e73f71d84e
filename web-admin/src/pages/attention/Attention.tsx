import { useQuery } from "@connectrpc/connect-query";
import { Link, useNavigate } from "@tanstack/react-router";
import { AttentionService, type Need } from "takt-admin/gen/takt/admin/v1/attention_pb";
import { useLacksTraceAccess } from "../../api/session";
import { capitalize } from "../../format/text";
import { formatDateTime } from "../../format/time";
import { Loading } from "../../ui/EmptyState";
import { ErrorMessage } from "../../ui/ErrorMessage";
import page from "../../ui/Page.module.css";
import { TextWithCode } from "../../ui/TextWithCode";
import { TraceTokenPrompt } from "../access/TraceAccess";
import { TopAlerts } from "../alerts/AlertList";
import { useFiringAlerts } from "../alerts/useAlerts";
import css from "./Attention.module.css";
import { AttentionAction } from "./AttentionAction";

// Polling interval in milliseconds. Most changes arrive live, but an unresponsive voter causes no event.
const POLL_MS = 10_000;

/** The Attention page, which lists only the items that need an operator's action. */
export function AttentionPage() {
  const { data, error } = useQuery(AttentionService.method.getAttention, {}, { refetchInterval: POLL_MS });
  const lacksTraces = useLacksTraceAccess();
  const navigate = useNavigate();
  const alerts = useFiringAlerts(undefined);
  const { unavailable } = alerts.data ?? {};
  const areAlertsUnknown = alerts.isError || unavailable === "tenant" || unavailable === "forbidden";
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>Attention</h1>
      </header>
      {lacksTraces && <TraceTokenPrompt onDone={() => navigate({ to: "/services" })} />}
      {error ? <ErrorMessage error={error} /> : !data && <Loading />}
      <div className={css.alerts}>
        <TopAlerts tenant={undefined} />
      </div>
      {data && data.needs.length > 0 && (
        <ul className={css.needs} aria-label="Items that need attention">
          {data.needs.map((need) => (
            <AttentionItem key={`${need.what} ${need.subject?.name} ${need.why}`} need={need} />
          ))}
        </ul>
      )}
      {data?.needs.length === 0 && !alerts.isPending && !alerts.data?.alerts.length && (
        <p className={css.good}>
          <b>{areAlertsUnknown ? "Takt itself needs no attention." : "Nothing needs attention."}</b>
          {areAlertsUnknown && (
            <Link to="/alerts" className={css.go}>
              Check for firing alerts
            </Link>
          )}
          <Link to="/services" className={css.go}>
            View services
          </Link>
        </p>
      )}
    </div>
  );
}

const AttentionItem = ({ need }: { need: Need }) => (
  <li>
    <div className={need.grave ? css.grave : css.due}>
      <b>
        <TextWithCode>{need.what}</TextWithCode>
      </b>
      <p>
        <TextWithCode>{capitalize(need.why)}</TextWithCode>
        {need.since > 0n && <small>Since {formatDateTime(need.since)}</small>}
      </p>
    </div>
    <AttentionAction need={need} />
  </li>
);
