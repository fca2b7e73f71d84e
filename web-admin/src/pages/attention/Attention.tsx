import { useQuery } from "@connectrpc/connect-query";
import { Link, useNavigate } from "@tanstack/react-router";
import { AttentionService, type Need } from "takt-admin/gen/takt/admin/v1/attention_pb";
import { useLacksTraces } from "../../api/session";
import { capital } from "../../format/text";
import { asMoment } from "../../format/time";
import page from "../../ui/Page.module.css";
import { Prose } from "../../ui/Prose";
import { Refusal } from "../../ui/Refusal";
import { TraceAccess } from "../access/TraceAccess";
import css from "./Attention.module.css";
import { Next } from "./Next";

// Polling interval in milliseconds. Most changes arrive live, but an unresponsive voter causes no event.
const AGAIN = 10_000;

/** The Attention page, which lists only the items that need an operator's action. */
export function Attention() {
  const { data, error } = useQuery(AttentionService.method.getAttention, {}, { refetchInterval: AGAIN });
  const lacksTraces = useLacksTraces();
  const navigate = useNavigate();
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>Attention</h1>
      </header>
      {lacksTraces && <TraceAccess onDone={() => navigate({ to: "/services" })} />}
      {error && <Refusal error={error} />}
      {data && data.needs.length > 0 && (
        <ul className={css.needs} aria-label="Items that need attention">
          {data.needs.map((need) => (
            <Row key={`${need.what} ${need.subject?.name} ${need.why}`} need={need} />
          ))}
        </ul>
      )}
      {data?.needs.length === 0 && (
        <p className={css.good}>
          <b>Nothing needs attention.</b>
          <Link to="/services" className={css.go}>
            View services
          </Link>
        </p>
      )}
    </div>
  );
}

const Row = ({ need }: { need: Need }) => (
  <li>
    <div className={need.grave ? css.grave : css.due}>
      <b>
        <Prose>{need.what}</Prose>
      </b>
      <p>
        <Prose>{capital(need.why)}</Prose>
        {need.since > 0n && <small>Since {asMoment(need.since)}</small>}
      </p>
    </div>
    <Next need={need} />
  </li>
);
