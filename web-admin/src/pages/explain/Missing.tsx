import { Link } from "@tanstack/react-router";
import type { ReactNode } from "react";
import { useFate } from "../../api/sampling";
import { useWhose } from "../../api/whose";
import { capital } from "../../format/text";
import { Button } from "../../ui/controls";
import { Kept } from "../traces/Kept";
import { OfTenant } from "../traces/Whose";
import css from "./Explain.module.css";
import { became } from "./fate";

type Props = {
  id: string;
  tenant: string | undefined;
  /** The reasons why the lookup was incomplete. */
  remarks?: string[];
  onLook: () => void;
  onLeave: () => void;
};

/** The page for a trace that was not found, with possible reasons and next steps. */
export function Missing({ id, tenant, remarks = [], onLook, onLeave }: Props) {
  const { data: fate, error } = useFate(id, tenant);
  const doubts = [...new Set([...remarks, ...(fate?.remarks ?? []), ...(error ? [error.message] : [])])];
  const isKnown = fate !== undefined && fate.outcome !== "unknown";
  return (
    <div className={css.missing}>
      <h1>
        {doubts.length ? `Trace ${id} was not found, but the search was incomplete` : `Trace ${id} was not found`}
      </h1>
      {doubts.map((doubt) => (
        <p key={doubt} role="alert">
          {capital(doubt)}
        </p>
      ))}
      {isKnown ? (
        <p>
          <Link to="/explain/$trace" params={{ trace: id }} search={{ tenant }}>
            {became(fate)}
          </Link>
        </p>
      ) : (
        <>
          <p>{doubts.length ? "Other possible causes:" : "Possible causes:"}</p>
          <Reasons tenant={tenant} onLeave={onLeave} />
        </>
      )}
      <Button onClick={onLook}>Search again</Button>
    </div>
  );
}

const RETENTION = "sampling.dropped_retention";

function Reasons({ tenant, onLeave }: Pick<Props, "tenant" | "onLeave">) {
  const whose = useWhose(tenant);
  const page = (tab: "" | "/limits" | "/sampling", text: string, q?: string) =>
    whose ? (
      <Link to={`/tenants/$tenant${tab}`} params={{ tenant: whose }} search={{ q }}>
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
    ["The trace is older than the retention period", <Kept key="kept" tenant={tenant} />],
  ];
  if (tenant)
    reasons.push([
      "The trace belongs to another tenant",
      <OfTenant key="of" says="Searched in tenant" tenant={tenant} onLeave={onLeave} />,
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
