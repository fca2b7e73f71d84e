import {
  type AccessPolicySpec,
  type AccessScope,
  type Realm,
  RedactionMode,
  StampAction,
} from "takt-admin/gen/takt/admin/v1/access_pb";
import { formatDateTime } from "../../format/time";

const listFormat = new Intl.ListFormat("en-GB");

/** Describes a policy's permissions and restrictions in sentences. `scopes` has the server's text for each scope. */
export function describeAccessPolicy(spec: AccessPolicySpec, scopes: readonly AccessScope[]): string[] {
  const meanings = new Map(scopes.map(({ name, meaning }) => [name, meaning]));
  const tenantNames = describeTenants(spec.realms);
  const allowed = spec.scopes.map((scope) =>
    (meanings.get(scope) ?? scope)
      .replace(/^(?!to )/, "to do ")
      .replace("the realms' tenants", tenantNames)
      .slice(3),
  );
  return [
    ...(spec.inactive ? ["Disabled: this policy grants no access."] : []),
    `May ${allowed.length ? allowed.join("; and ") : "do nothing"}.`,
    ...spec.realms.flatMap(describeVisibleSpans),
    ...describeRedaction(spec),
    ...spec.stamps.map(
      ({ key, values, otherwise }) =>
        `Incoming spans must have ${key} = ${listFormat.format(values).replace(" and ", " or ")}; ${
          otherwise === StampAction.OVERWRITE ? "other values are overwritten" : "spans with another value are rejected"
        }.`,
    ),
    ...(spec.networks.length ? [`Only from ${listFormat.format(spec.networks)}.`] : []),
    ...(spec.expiresAt ? [`Until ${formatDateTime(spec.expiresAt)}.`] : []),
  ];
}

function describeTenants(realms: readonly Realm[]): string {
  if (realms.some(({ tenant }) => tenant === "*")) return "every tenant";
  const names = realms.map(({ tenant }) => tenant);
  if (names.length === 0) return "no tenant";
  return listFormat.format(names.length > 4 ? [...names.slice(0, 3), `${names.length - 3} more`] : names);
}

function describeVisibleSpans({ tenant, allow, deny }: Realm): string[] {
  const of = tenant === "*" ? "" : ` of ${tenant}`;
  return [
    ...(allow.length ? [`Sees only spans${of} that match ${allow.join(" or ")}.`] : []),
    ...(deny.length ? [`Never sees spans${of} that match ${deny.join(" or ")}.`] : []),
  ];
}

/** Describes how hidden spans appear in traces. Returns no sentences if the policy has no selectors. */
function describeRedaction({ realms, redaction }: AccessPolicySpec): string[] {
  if (!realms.some(({ allow, deny }) => allow.length + deny.length > 0)) return [];
  const { mode = RedactionMode.UNSPECIFIED, reveal = [] } = redaction ?? {};
  if (mode === RedactionMode.HIDE) return ["Traces that contain hidden spans are not returned."];
  if (mode === RedactionMode.SPANS) return ["Hidden spans are omitted from traces."];
  const exceptions = reveal.length ? `, except ${listFormat.format(reveal)}` : "";
  return [`Hidden spans appear in traces without names and attributes${exceptions}.`];
}
