import { useMutation, useQueryClient } from "@tanstack/react-query";
import { Link, useNavigate } from "@tanstack/react-router";
import { QueryApiError } from "../../api/queryApi";
import { decisionQueryKey, restoreTrace, type SamplingDecision, useSamplingDecision } from "../../api/sampling";
import { useTraceTenant } from "../../api/traceTenant";
import { formatCount } from "../../format/quantity";
import { formatMillis } from "../../format/time";
import { formatMomentInZone } from "../../format/timeZone";
import { explain as route } from "../../routes";
import { fullTraceId } from "../../trace/traceId";
import { Breadcrumb } from "../../ui/Breadcrumb";
import { Button, CopyableId, StatusBadge } from "../../ui/controls";
import { Loading } from "../../ui/EmptyState";
import { ErrorMessage } from "../../ui/ErrorMessage";
import page from "../../ui/Page.module.css";
import { KeyValueList, Section, SectionList } from "../../ui/Section";
import { TextWithCode } from "../../ui/TextWithCode";
import { useTimeZone } from "../../ui/useTimeZone";
import { TraceTokenPrompt } from "../access/TraceAccess";
import { TenantPicker, TenantSwitcher } from "../traces/TenantPicker";
import { describeMissingSpans, describeOutcome, describeRejection, describeSampleRate } from "./describeDecision";
import css from "./Explain.module.css";
import { PolicyEffectTable } from "./PolicyEffects";
import { TraceNotFound } from "./TraceNotFound";

/** Explains the sampling decision for a trace: its outcome, the deciding policy and the available actions. */
export function ExplainDecisionPage() {
  const id = fullTraceId(route.useParams().trace);
  const { tenant } = route.useSearch();
  const navigate = useNavigate({ from: "/explain/$trace" });
  const setTenant = (tenant?: string) => navigate({ search: (was) => ({ ...was, tenant }) });
  const { data: decision, failureReason: error, refetch } = useSamplingDecision(id, tenant);
  if (error instanceof QueryApiError && error.needsTenant) return <TenantPicker onChoose={setTenant} />;
  if (decision?.outcome === "unknown")
    return <TraceNotFound id={id} tenant={tenant} onRetry={refetch} onSwitchTenant={setTenant} />;
  const { rootServiceName, rootTraceName } = decision?.trace ?? {};
  const name = [rootServiceName, rootTraceName].filter(Boolean).join(" ");
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>
          <Breadcrumb to="/traces" search={{ tenant }}>
            Traces
          </Breadcrumb>
          {name || id}
        </h1>
        {name && <CopyableId>{id}</CopyableId>}
        <TenantSwitcher tenant={tenant} onSwitchTenant={setTenant} />
        {(decision?.outcome === "kept" || decision?.outcome === "dropped") && (
          <Link to="/traces/$trace" params={{ trace: id }} search={{ tenant }} className={css.open}>
            Open trace
          </Link>
        )}
      </header>
      {error ? <ErrorMessage error={error} /> : !decision && <Loading />}
      {decision && (
        <SectionList>
          <DecisionSummary decision={decision} id={id} tenant={tenant} />
          {decision.trace && <TraceSummary trace={decision.trace} />}
          {decision.policies.length > 0 && (
            <Section title="How the current policies treat similar traces">
              <PolicyEffectTable of={decision.policies} by={decision.policy?.id} tenant={tenant} />
            </Section>
          )}
        </SectionList>
      )}
    </div>
  );
}

type Props = { decision: SamplingDecision; id: string; tenant: string | undefined };

function DecisionSummary({ decision, id, tenant }: Props) {
  const { outcome, decidedAt, keptUntil, version } = decision;
  const traceTenant = useTraceTenant(tenant);
  const zone = useTimeZone();
  const missing = describeMissingSpans(decision.trace);
  return (
    <section className={css.answer} aria-label="Sampling decision">
      <div role="status">
        <h2>{describeOutcome(decision)}</h2>
      </div>
      {outcome === "waiting" ? (
        <p>
          The spans are stored. Takt waits for the rest of the trace before it decides. This page updates automatically.
        </p>
      ) : (
        outcome !== "refused" && (
          <p>
            {outcome === "kept" && decidedAt === undefined && "No sampling policy applied. "}
            {describeSampleRate(decision)}{" "}
            {decidedAt !== undefined && (
              <>
                The decision was made on {formatMomentInZone(decidedAt, zone)}
                {!!version && traceTenant && (
                  <>
                    , using{" "}
                    <Link to="/tenants/$tenant/sampling" params={{ tenant: traceTenant }} search={{ at: version }}>
                      the policies of revision {formatCount(version)}
                    </Link>
                  </>
                )}
                .
              </>
            )}
          </p>
        )
      )}
      {decision.refused && (
        <p>
          {describeRejection(decision, zone)}{" "}
          {traceTenant && (
            <Link to="/tenants/$tenant" params={{ tenant: traceTenant }}>
              See all rejections for this tenant
            </Link>
          )}
        </p>
      )}
      {missing && <p>{missing}</p>}
      {keptUntil !== undefined && (
        <p>You can view or restore this trace until {formatMomentInZone(keptUntil, zone)}. After that it is deleted.</p>
      )}
      {outcome === "dropped" && <RestoreTraceButton id={id} tenant={tenant} />}
    </section>
  );
}

function RestoreTraceButton({ id, tenant }: Omit<Props, "decision">) {
  const queries = useQueryClient();
  const { mutate, reset, data, error, isPending } = useMutation({
    mutationFn: () => restoreTrace(id, tenant),
    onSuccess: () =>
      Promise.all([decisionQueryKey(id), ["search"]].map((queryKey) => queries.invalidateQueries({ queryKey }))),
  });
  if (error instanceof QueryApiError && error.status === 403 && error.message.includes("traces:write"))
    return <TraceTokenPrompt purpose="restore" onDone={reset} />;
  return (
    <>
      <Button main disabled={isPending} onClick={() => mutate()}>
        Restore trace
      </Button>
      {error && (
        <p role="alert">
          <TextWithCode>{error.message}</TextWithCode>
        </p>
      )}
      {data?.traces === 0 && <p role="alert">This trace has been deleted and cannot be restored.</p>}
    </>
  );
}

function TraceSummary({ trace }: { trace: NonNullable<SamplingDecision["trace"]> }) {
  const { startTimeUnixNano, durationMs, spanCount, errorCount } = trace;
  const zone = useTimeZone();
  return (
    <KeyValueList
      of={[
        ["Start", formatMomentInZone(Number(startTimeUnixNano) / 1e9, zone)],
        ["Duration", formatMillis(durationMs)],
        ["Spans", formatCount(spanCount)],
        ["Errors", errorCount ? <StatusBadge tone="bad">{formatCount(errorCount)}</StatusBadge> : 0],
      ]}
    />
  );
}
