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
  const { data: fate } = useFate(id, tenant);
  const isKnown = fate !== undefined && fate.outcome !== "unknown";
  return (
    <div className={css.missing}>
      <h1>There is no trace {id}</h1>
      {isKnown ? (
        <p>
          <Link to="/explain/$trace" params={{ trace: id }} search={{ tenant }}>
            {became(fate)}
          </Link>
        </p>
      ) : (
        <>
          <p>One of these may be why.</p>
          <Reasons tenant={tenant} onLeave={onLeave} />
        </>
      )}
      {remarks.map((remark) => (
        <p key={remark}>{capital(remark)}</p>
      ))}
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
