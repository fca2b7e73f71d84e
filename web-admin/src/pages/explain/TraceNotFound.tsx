import { Link } from "@tanstack/react-router";
import type { ReactNode } from "react";
import { useSamplingDecision } from "../../api/sampling";
import { useTraceTenant } from "../../api/traceTenant";
import { capitalize } from "../../format/text";
import { Button } from "../../ui/controls";
import { NoResults } from "../traces/NoResults";
import { RetentionNote } from "../traces/RetentionNote";
import { TenantSwitcher } from "../traces/TenantPicker";
import { describeOutcome } from "./describeDecision";
import css from "./Explain.module.css";

type Props = {
  id: string;
  tenant: string | undefined;
  /** The reasons why the lookup was incomplete. */
  remarks?: string[];
  onRetry: () => void;
  onSwitchTenant: () => void;
};

/** The page for a trace that was not found, with possible reasons and next steps. */
export function TraceNotFound({ id, tenant, remarks = [], onRetry, onSwitchTenant }: Props) {
  const { data: decision, error } = useSamplingDecision(id, tenant);
  const warnings = [...new Set([...remarks, ...(decision?.remarks ?? []), ...(error ? [error.message] : [])])];
  const isKnown = decision !== undefined && decision.outcome !== "unknown";
  return (
    <div className={css.missing}>
      <h1>
        {warnings.length ? `Trace ${id} was not found, but the search was incomplete` : `Trace ${id} was not found`}
      </h1>
      {warnings.map((doubt) => (
        <p key={doubt} role="alert">
          {capitalize(doubt)}
        </p>
      ))}
      {isKnown ? (
        <p>
          <Link to="/explain/$trace" params={{ trace: id }} search={{ tenant }}>
            {describeOutcome(decision)}
          </Link>
        </p>
      ) : (
        <>
          <p>
            <NoResults isMinor title="No trace has this ID." searched={{ traces: "both" }} />
          </p>
          <p>{warnings.length ? "Other possible causes:" : "Possible causes:"}</p>
          <NotFoundReasons tenant={tenant} onSwitchTenant={onSwitchTenant} />
        </>
      )}
      <Button onClick={onRetry}>Search again</Button>
    </div>
  );
}

const RETENTION = "sampling.dropped_retention";

function NotFoundReasons({ tenant, onSwitchTenant }: Pick<Props, "tenant" | "onSwitchTenant">) {
  const traceTenant = useTraceTenant(tenant);
  const page = (tab: "" | "/limits" | "/sampling", text: string, q?: string) =>
    traceTenant ? (
      <Link to={`/tenants/$tenant${tab}`} params={{ tenant: traceTenant }} search={{ q }}>
        {text}
      </Link>
    ) : (
      text
    );
  const reasons: [what: string, then: ReactNode][] = [
    [
      "The trace never arrived",
      <>
        The SDK or Collector did not sample it, or sent it elsewhere.{" "}
        <Link to="/traces" search={{ tenant }}>
          See received traces
        </Link>
        .
      </>,
    ],
    [
      "The trace was rejected",
      <>Takt rejects spans that exceed a limit. {page("", "The tenant's page")} shows the counts and reasons.</>,
    ],
    [
      "The trace was dropped and has expired",
      <>
        The {page("/sampling", "sampling policies")} did not keep it. Dropped traces are stored for one day, unless{" "}
        {page("/limits", RETENTION, RETENTION)} sets another period.
      </>,
    ],
    ["The trace is older than the retention period", <RetentionNote key="kept" tenant={tenant} />],
  ];
  if (tenant)
    reasons.push([
      "The trace belongs to another tenant",
      <TenantSwitcher key="of" label="Searched in tenant" tenant={tenant} onSwitchTenant={onSwitchTenant} />,
    ]);
  return (
    <dl>
      {reasons.map(([what, then]) => (
        <div key={what}>
          <dt>{what}</dt>
          <dd>{then}</dd>
        </div>
      ))}
    </dl>
  );
}
