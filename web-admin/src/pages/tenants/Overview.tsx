import { useQuery } from "@connectrpc/connect-query";
import { Link } from "@tanstack/react-router";
import { useContext } from "react";
import { OverridesService } from "takt-admin/gen/takt/admin/v1/overrides_pb";
import { type Tenant, TenantService, TenantState } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { Then } from "../../api/then";
import { useHasTraces } from "../../api/whose";
import { limit } from "../../format/quantity";
import { keptFor } from "../../format/span";
import { asMoment } from "../../format/time";
import { tenant as route } from "../../routes";
import { Act } from "../../ui/Act";
import { Label } from "../../ui/controls";
import page from "../../ui/Page.module.css";
import { Prose } from "../../ui/Prose";
import { Delete } from "./Delete";
import { Deletion } from "./Deletion";
import { writeLabels } from "./labels";
import css from "./Overview.module.css";
import { Refused } from "./Refused";
import { Taken } from "./Taken";
import { formats } from "./TenantForm";

export function Overview() {
  const { tenant } = route.useParams();
  const { data } = useQuery(TenantService.method.getTenant, { tenant });
  const it = data?.tenant;
  if (!it) return null;
  const gone = it.state === TenantState.DELETING || it.state === TenantState.DELETED;
  return (
    <div className={css.sheet}>
      <div className={css.column}>
        {gone ? <Deletion tenant={it} /> : <Taken tenant={tenant} />}
        {!gone && <Allowed tenant={tenant} />}
      </div>
      <aside className={css.column}>
        <Facts tenant={it} />
        {!gone && (
          <section className={css.end}>
            <p>Deleting a tenant blocks its reads and writes and deletes its spans.</p>
            <Act form={(close) => <Delete tenant={it} onClose={close} />}>Delete tenant</Act>
          </section>
        )}
      </aside>
    </div>
  );
}

const Facts = ({ tenant }: { tenant: Tenant }) => (
  <dl className={css.facts}>
    <dt>Created</dt>
    <dd>{asMoment(tenant.createdAt)}</dd>
    <dt>Block format</dt>
    <dd>{formats[tenant.blockFormat as keyof typeof formats]}</dd>
    <dt>Cell</dt>
    <dd>{tenant.cell || "Any"}</dd>
    <dt>Labels</dt>
    <dd className={css.labels}>
      {Object.entries(tenant.labels).map(([key, value]) => (
        <Link
          key={key}
          to="/tenants"
          search={{ q: writeLabels({ [key]: value }) }}
          title="Show tenants with this label"
        >
          <Label>
            {key}: {value}
          </Label>
        </Link>
      ))}
      {Object.keys(tenant.labels).length === 0 && "None"}
    </dd>
  </dl>
);

const RETENTION = "compaction.block_retention";
const shown = [
  ["ingestion.rate_limit_bytes", "Rate limit"],
  ["ingestion.burst_size_bytes", "Burst size"],
  ["ingestion.rate_limit_spans", "Span rate limit"],
  [RETENTION, "Traces are kept"],
] as const;

/** Shows a tenant's main limits and its rejected spans. */
function Allowed({ tenant }: { tenant: string }) {
  const then = useContext(Then);
  const hasTraces = useHasTraces(tenant);
  const { data, error } = useQuery(OverridesService.method.getOverrides, {
    scope: { scope: { case: "tenant", value: tenant } },
  });
  const known = useQuery(OverridesService.method.listOverrideFields, {}).data;
  if (error)
    return (
      <p className={page.faint}>
        Could not load the limits: <Prose>{error.rawMessage}</Prose>
      </p>
    );
  const holds = new Map(data?.effective.map((one) => [one.name, one.value]));
  const fields = new Map(known?.fields.map((one) => [one.name, one]));
  return (
    <dl className={css.figures}>
      {shown.map(([name, title]) => {
        const value = holds.get(name);
        const field = fields.get(name);
        return (
          <div key={name}>
            <dt>{title}</dt>
            <dd>{value !== undefined && field && (name === RETENTION ? keptFor(value) : limit(value, field))}</dd>
          </div>
        );
      })}
      {then === undefined && hasTraces && (
        <div>
          <dt>Rejected in the last hour</dt>
          <dd>
            <Refused tenant={tenant} />
          </dd>
        </div>
      )}
    </dl>
  );
}
