import { type Tenant, TenantState } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { formatBytes, pluralize } from "../../format/quantity";
import { formatDateTime } from "../../format/time";
import { ActionButton } from "../../ui/ActionButton";
import { RestoreTenantForm } from "./Delete";
import css from "./Overview.module.css";

/** Shows the progress of a tenant's deletion. Offers to restore the tenant until its first block is deleted. */
export function DeletionProgress({ tenant }: { tenant: Tenant }) {
  const { deletedAt = 0n, startsAt = 0n, blocksPurged = 0n, bytesPurged = 0n, lastFailure = "" } = tenant.purge ?? {};
  const gone = tenant.state === TenantState.DELETED;
  const hasGracePeriod = !gone && startsAt > 0n && blocksPurged === 0n;

  let headline = "The tenant's data is being deleted.";
  if (gone) headline = "The tenant's data is deleted, and its ID cannot be reused.";
  if (hasGracePeriod) headline = `You can restore the tenant until ${formatDateTime(startsAt)}.`;

  return (
    <section className={css.next}>
      <h2>{headline}</h2>
      <p>
        {!gone && `It has had no access since ${formatDateTime(deletedAt)}. `}
        {blocksPurged > 0n
          ? `Takt has deleted ${pluralize(blocksPurged, "block")} with ${formatBytes(Number(bytesPurged))}.`
          : !gone && "None of its data has been deleted yet."}
      </p>
      {!gone && startsAt === 0n && blocksPurged === 0n && (
        <p>No grace period protects the data. To keep it, restore the tenant now.</p>
      )}
      {lastFailure && <p role="alert">{lastFailure}</p>}
      {!gone && blocksPurged === 0n && (
        <ActionButton form={(close) => <RestoreTenantForm tenant={tenant} onClose={close} />}>
          Restore tenant
        </ActionButton>
      )}
    </section>
  );
}
