import { useQuery } from "@connectrpc/connect-query";
import { Link } from "@tanstack/react-router";
import { OverridesService } from "takt-admin/gen/takt/admin/v1/overrides_pb";
import { useWhose } from "../../api/whose";
import { keptFor } from "../../format/span";

const { getOverrides } = OverridesService.method;
const name = "compaction.block_retention";

/** Shows a tenant's retention, with a link to its setting. Renders nothing if the user may not read limits. */
export function Kept({ tenant }: { tenant: string | undefined }) {
  const whose = useWhose(tenant);
  const enabled = whose !== "";
  const own = useQuery(getOverrides, { scope: { scope: { case: "tenant", value: whose } } }, { enabled, retry: false });
  // A tenant that was never created has the default limits.
  const all = useQuery(
    getOverrides,
    { scope: { scope: { case: "defaults", value: true } } },
    { enabled: own.isError, retry: false },
  );
  const value = (own.data ?? all.data)?.effective.find((one) => one.name === name)?.value;
  if (value === undefined) return null;
  return (
    <p>
      Traces are kept {keptFor(value)}, as set in the{" "}
      {own.data ? (
        <Link to="/tenants/$tenant/limits" params={{ tenant: whose }} search={{ q: name }}>
          limits of {whose}
        </Link>
      ) : (
        <Link to="/defaults" search={{ q: name }}>
          default limits
        </Link>
      )}
      .
    </p>
  );
}
