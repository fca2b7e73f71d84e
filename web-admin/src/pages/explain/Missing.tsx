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
  /** Why there may be more than was found. */
  remarks?: string[];
  onLook: () => void;
  onLeave: () => void;
};

/** Instead of a trace that is not there: what that can mean, and what to do. */
export function Missing({ id, tenant, remarks = [], onLook, onLeave }: Props) {
  const { data: fate, error } = useFate(id, tenant);
  const doubts = [...new Set([...remarks, ...(fate?.remarks ?? []), ...(error ? [error.message] : [])])];
  const isKnown = fate !== undefined && fate.outcome !== "unknown";
  return (
    <div className={css.missing}>
      <h1>{doubts.length ? `Trace ${id} was not found, and the answer is not whole` : `There is no trace ${id}`}</h1>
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
          <p>{doubts.length ? "If that is not why, one of these may be." : "One of these may be why."}</p>
          <Reasons tenant={tenant} onLeave={onLeave} />
        </>
      )}
      <Button onClick={onLook}>Look again</Button>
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
      "It never came",
      <>
        Its SDK or Collector did not sample it, or sends elsewhere.{" "}
        <Link to="/traces" search={{ tenant }}>
          See what came
        </Link>
        .
      </>,
    ],
    [
      "It was refused",
      <>Spans above a limit are not taken. {page("", "The tenant's page")} counts them, with the reasons.</>,
    ],
    [
      "It was dropped some time ago",
      <>
        The {page("/sampling", "sampling policies")} did not keep it. What they drop stays for a day, unless{" "}
        {page("/limits", RETENTION, RETENTION)} says otherwise.
      </>,
    ],
    ["It is older than what is kept", <Kept key="kept" tenant={tenant} />],
  ];
  if (tenant)
    reasons.push([
      "It is another tenant's",
      <OfTenant key="of" says="Looked for among traces of" tenant={tenant} onLeave={onLeave} />,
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
