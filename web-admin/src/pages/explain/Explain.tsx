import { useMutation, useQueryClient } from "@tanstack/react-query";
import { Link, useNavigate } from "@tanstack/react-router";
import { type Fate, fateKey, restore, useFate } from "../../api/sampling";
import { Refused } from "../../api/tempo";
import { useWhose } from "../../api/whose";
import { count } from "../../format/quantity";
import { asMoment, millis, seconds } from "../../format/time";
import { explain as route } from "../../routes";
import { Crumb } from "../../ui/Crumb";
import { Button, Id, State } from "../../ui/controls";
import page from "../../ui/Page.module.css";
import { Prose } from "../../ui/Prose";
import { Refusal } from "../../ui/Refusal";
import { Facts, Section, Sections } from "../../ui/Section";
import { OfTenant, Whose } from "../traces/Whose";
import css from "./Explain.module.css";
import { became, gaps, likely, refusal } from "./fate";
import { Missing } from "./Missing";
import { Policies } from "./Policies";

/** Explains the sampling decision for a trace: its outcome, the deciding policy and the available actions. */
export function Explain() {
  const { trace: id } = route.useParams();
  const { tenant } = route.useSearch();
  const navigate = useNavigate({ from: "/explain/$trace" });
  const look = (tenant?: string) => navigate({ search: (was) => ({ ...was, tenant }) });
  const { data: fate, failureReason: error, refetch } = useFate(id, tenant);
  if (error instanceof Refused && error.wantsTenant) return <Whose onChoose={look} />;
  if (fate?.outcome === "unknown") return <Missing id={id} tenant={tenant} onLook={refetch} onLeave={look} />;
  const { rootServiceName, rootTraceName } = fate?.trace ?? {};
  const name = [rootServiceName, rootTraceName].filter(Boolean).join(" ");
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>
          <Crumb to="/traces" search={{ tenant }}>
            Traces
          </Crumb>
          {name || id}
        </h1>
        {name && <Id>{id}</Id>}
        <OfTenant tenant={tenant} onLeave={look} />
        {(fate?.outcome === "kept" || fate?.outcome === "dropped") && (
          <Link to="/traces/$trace" params={{ trace: id }} search={{ tenant }} className={css.open}>
            Open trace
          </Link>
        )}
      </header>
      {error && <Refusal error={error} />}
      {fate && (
        <Sections>
          <Answer fate={fate} id={id} tenant={tenant} />
          {fate.trace && <What trace={fate.trace} />}
          {fate.policies && fate.policies.length > 0 && (
            <Section title="How the current policies treat similar traces">
              <Policies of={fate.policies} by={fate.policy?.id} tenant={tenant} />
            </Section>
          )}
        </Sections>
      )}
    </div>
  );
}

type Props = { fate: Fate; id: string; tenant: string | undefined };

function Answer({ fate, id, tenant }: Props) {
  const { outcome, decidedAt, keptUntil, version } = fate;
  const whose = useWhose(tenant);
  const missing = gaps(fate.trace);
  return (
    <section className={css.answer} aria-label="Sampling decision">
      <div role="status">
        <h2>{became(fate)}</h2>
      </div>
      {outcome === "waiting" ? (
        <p>
          The spans are stored. Takt waits for the rest of the trace before it decides. This page updates automatically.
        </p>
      ) : (
        outcome !== "refused" && (
          <p>
            {outcome === "kept" && decidedAt === undefined && "No sampling policy applied. "}
            {likely(fate)}{" "}
            {decidedAt !== undefined && (
              <>
                The decision was made on {asMoment(seconds(decidedAt))}
                {!!version && whose && (
                  <>
                    , using{" "}
                    <Link to="/tenants/$tenant/sampling" params={{ tenant: whose }} search={{ at: version }}>
                      the policies of revision {count(version)}
                    </Link>
                  </>
                )}
                .
              </>
            )}
          </p>
        )
      )}
      {fate.refused && (
        <p>
          {refusal(fate)}{" "}
          {whose && (
            <Link to="/tenants/$tenant" params={{ tenant: whose }}>
              See all rejections for this tenant
            </Link>
          )}
        </p>
      )}
      {missing && <p>{missing}</p>}
      {keptUntil !== undefined && (
        <p>You can view or restore this trace until {asMoment(seconds(keptUntil))}. After that it is deleted.</p>
      )}
      {outcome === "dropped" && <BringBack id={id} tenant={tenant} />}
    </section>
  );
}

function BringBack({ id, tenant }: Omit<Props, "fate">) {
  const queries = useQueryClient();
  const { mutate, data, error, isPending } = useMutation({
    mutationFn: () => restore(id, tenant),
    onSuccess: () => queries.invalidateQueries({ queryKey: fateKey(id) }),
  });
  return (
    <>
      <Button main disabled={isPending} onClick={() => mutate()}>
        Restore trace
      </Button>
      {error && (
        <p role="alert">
          <Prose>{error.message}</Prose>
        </p>
      )}
      {data?.traces === 0 && <p role="alert">This trace has been deleted and cannot be restored.</p>}
    </>
  );
}

function What({ trace }: { trace: NonNullable<Fate["trace"]> }) {
  const { startTimeUnixNano, durationMs, spanCount, errorCount = 0 } = trace;
  return (
    <Facts
      of={[
        ["Start", asMoment(BigInt(startTimeUnixNano ?? 0))],
        ["Duration", millis(durationMs)],
        ["Spans", count(spanCount)],
        ["Errors", errorCount ? <State tone="bad">{count(errorCount)}</State> : 0],
      ]}
    />
  );
}
