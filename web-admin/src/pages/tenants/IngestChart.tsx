import { useQuery as useAnswer } from "@connectrpc/connect-query";
import { useQuery } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { useContext, useMemo } from "react";
import { SessionService } from "takt-admin/gen/takt/admin/v1/session_pb";
import { QueryApiError, queryApi } from "../../api/queryApi";
import { RevisionTimeContext } from "../../api/revisionTime";
import { useDailySamplingStats } from "../../api/sampling";
import { formatCount, pluralize } from "../../format/quantity";
import { LineChart } from "../../ui/Chart";
import { hideIncompleteSteps } from "../../ui/incompleteSteps";
import css from "./Overview.module.css";

const DAY = 86_400;
const HOUR = 3600;
const STEP = 60;

/** Charts a tenant's span rate over the last hour, or over the hour before the revision shown. */
export function IngestChart({ tenant }: { tenant: string }) {
  const { data: who } = useAnswer(SessionService.method.whoAmI, {});
  const isOthers = who && who.onlyTenant !== "" && who.onlyTenant !== tenant;
  const revisionTime = useContext(RevisionTimeContext);
  const { data, error, dataUpdatedAt } = useQuery({
    enabled: isOthers === false,
    queryKey: ["taken", tenant, String(revisionTime)],
    queryFn: () => {
      const until = revisionTime === undefined ? Date.now() / 1000 : Number(revisionTime / 1_000_000_000n);
      const end = Math.ceil(until / STEP) * STEP;
      return queryApi("metrics/query_range", { q: "{} | rate()", start: end - HOUR, end, step: `${STEP}s` }, tenant);
    },
    refetchInterval: revisionTime === undefined && 30_000,
    retry: false,
  });
  const today = useDailySamplingStats(tenant).data?.days.find(({ start }) => start + DAY > Date.now() / 1000);
  const { times, lines, sum } = useMemo(() => {
    const samples = data?.series?.[0]?.samples ?? [];
    const values = samples.map(({ value }) => Number(value ?? 0));
    const times = samples.map(({ timestampMs }) => Number(timestampMs) / 1000);
    const shown = hideIncompleteSteps(values, times, dataUpdatedAt / 1000);
    return {
      times,
      lines: [{ name: "spans per second", colour: "--service-1", values: shown }],
      sum: Math.round(values.reduce((sum, value) => sum + value * STEP, 0)),
    };
  }, [data, dataUpdatedAt]);
  if (isOthers)
    return (
      <p className={css.none}>
        <b>Multi-tenancy is disabled.</b> All spans belong to {who.onlyTenant} until <code>multitenancy.enabled</code>{" "}
        is set.
      </p>
    );
  if (error instanceof QueryApiError && error.needsToken)
    return (
      <p className={css.none}>
        The chart of spans needs access to traces.{" "}
        <Link to="/traces" search={{ tenant }}>
          Add a token for traces
        </Link>
      </p>
    );
  if (error) return <p role="alert">{error.message}</p>;
  if (data && sum === 0 && today && today.traces > 0 && revisionTime === undefined)
    return (
      <p className={css.none}>
        <b>No spans were kept in the last hour.</b> Of {pluralize(today.traces, "trace")} today, sampling kept{" "}
        {formatCount(today.kept)}.{" "}
        <Link to="/tenants/$tenant/sampling" params={{ tenant }}>
          View sampling policies
        </Link>
      </p>
    );
  if (data && sum === 0)
    return (
      <p className={css.none}>
        <b>No spans in the last hour.</b> To send spans to this tenant, set the header{" "}
        <code>X-Scope-OrgID: {tenant}</code>.{" "}
        {who?.may.includes("access:write") && (
          <Link to="/onboard" search={{ tenant }}>
            Get exporter settings with a token
          </Link>
        )}
      </p>
    );
  return (
    <LineChart
      title={
        data ? `About ${pluralize(Number(sum.toPrecision(3)), "span")} in the last hour` : "Spans in the last hour"
      }
      note={data?.message && "Estimated from the traces that sampling kept. The Usage tab shows the total received."}
      times={times}
      lines={lines}
      format={formatRate}
    />
  );
}

const formatRate = (value: number) => formatCount(Number(value.toPrecision(3)));
