import { useQuery } from "@connectrpc/connect-query";
import { Link } from "@tanstack/react-router";
import { OverridesService } from "takt-admin/gen/takt/admin/v1/overrides_pb";
import { type Tenant, TenantService, TenantState } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { formatRetention } from "../../format/duration";
import { formatLimit } from "../../format/limit";
import { formatDateTime } from "../../format/time";
import { tenant as route } from "../../routes";
import { ActionButton } from "../../ui/ActionButton";
import { LabelChip } from "../../ui/controls";
import { Loading } from "../../ui/EmptyState";
import page from "../../ui/Page.module.css";
import { TextWithCode } from "../../ui/TextWithCode";
import { DeleteTenantForm } from "./Delete";
import { DeletionProgress } from "./Deletion";
import { IngestChart } from "./IngestChart";
import { formatLabels } from "./labels";
import css from "./Overview.module.css";
import { blockFormatLabels } from "./TenantForm";
import { TrafficSummary } from "./TrafficSummary";

export function TenantOverviewTab() {
  const { tenant } = route.useParams();
  const { data } = useQuery(TenantService.method.getTenant, { tenant });
  const it = data?.tenant;
  if (!it) return <Loading />;
  const gone = it.state === TenantState.DELETING || it.state === TenantState.DELETED;
  return (
    <div className={css.sheet}>
      <div className={css.column}>
        {!gone && <TrafficSummary tenant={tenant} />}
        {gone ? <DeletionProgress tenant={it} /> : <IngestChart tenant={tenant} />}
        {!gone && <MainLimitsSummary tenant={tenant} />}
      </div>
      <aside className={css.column}>
        <TenantDetails tenant={it} />
        {!gone && (
          <section className={css.end}>
            <p>Deleting a tenant blocks its reads and writes and deletes its spans.</p>
            <ActionButton form={(close) => <DeleteTenantForm tenant={it} onClose={close} />}>
              Delete tenant
            </ActionButton>
          </section>
        )}
      </aside>
    </div>
  );
}

const TenantDetails = ({ tenant }: { tenant: Tenant }) => (
  <dl className={css.facts}>
    <dt>Created</dt>
    <dd>{formatDateTime(tenant.createdAt)}</dd>
    <dt>Block format</dt>
    <dd>{blockFormatLabels[tenant.blockFormat as keyof typeof blockFormatLabels]}</dd>
    <dt>Cell</dt>
    <dd>{tenant.cell || "Any"}</dd>
    <dt>Labels</dt>
    <dd className={css.labels}>
      {Object.entries(tenant.labels).map(([key, value]) => (
        <Link
          key={key}
          to="/tenants"
          search={{ q: formatLabels({ [key]: value }) }}
          title="Show tenants with this label"
        >
          <LabelChip>
            {key}: {value}
          </LabelChip>
        </Link>
      ))}
      {Object.keys(tenant.labels).length === 0 && "None"}
    </dd>
  </dl>
);

const RETENTION = "compaction.block_retention";
const mainLimits = [
  ["ingestion.rate_limit_bytes", "Rate limit"],
  ["ingestion.burst_size_bytes", "Burst size"],
  ["ingestion.rate_limit_spans", "Span rate limit"],
  [RETENTION, "Traces are kept"],
] as const;

/** Shows a tenant's main limits. */
function MainLimitsSummary({ tenant }: { tenant: string }) {
  const { data, error } = useQuery(OverridesService.method.getOverrides, {
    scope: { scope: { case: "tenant", value: tenant } },
  });
  const known = useQuery(OverridesService.method.listOverrideFields, {}).data;
  if (error)
    return (
      <p className={page.faint}>
        Could not load the limits: <TextWithCode>{error.rawMessage}</TextWithCode>
      </p>
    );
  const effectiveValues = new Map(data?.effective.map((one) => [one.name, one.value]));
  const fields = new Map(known?.fields.map((one) => [one.name, one]));
  return (
    <dl className={css.figures}>
      {mainLimits.map(([name, title]) => {
        const value = effectiveValues.get(name);
        const field = fields.get(name);
        return (
          <div key={name}>
            <dt>{title}</dt>
            <dd>
              {value !== undefined &&
                field &&
                (name === RETENTION ? formatRetention(value) : formatLimit(value, field))}
            </dd>
          </div>
        );
      })}
    </dl>
  );
}
