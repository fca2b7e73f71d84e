import { type Tenant, TenantState } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { bytes, several } from "../../format/quantity";
import { asMoment } from "../../format/time";
import { Act } from "../../ui/Act";
import { Undelete } from "./Delete";
import css from "./Overview.module.css";

/** Shows the progress of a tenant's deletion. Offers to restore the tenant until its first block is deleted. */
export function Deletion({ tenant }: { tenant: Tenant }) {
  const { deletedAt = 0n, blocksPurged = 0n, bytesPurged = 0n, lastFailure = "" } = tenant.purge ?? {};
  const gone = tenant.state === TenantState.DELETED;
  return (
    <section className={css.next}>
      <h2>{gone ? "Deleted" : "Being deleted"}</h2>
      <p>
        {gone ? "All of the tenant's data is deleted. Its ID cannot be reused." : `Since ${asMoment(deletedAt)}.`}{" "}
        {blocksPurged > 0n
          ? `Deleted so far: ${several(blocksPurged, "block")} with ${bytes(Number(bytesPurged))}.`
          : !gone && "No blocks have been deleted yet."}
      </p>
      {lastFailure && <p role="alert">{lastFailure}</p>}
      {!gone && blocksPurged === 0n && (
        <Act form={(close) => <Undelete tenant={tenant} onClose={close} />}>Restore tenant</Act>
      )}
    </section>
  );
}
