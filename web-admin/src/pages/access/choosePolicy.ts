import type { AccessPolicy } from "takt-admin/gen/takt/admin/v1/access_pb";

/** An access policy that the console proposes: some scopes on all spans of one tenant, or of `*`. */
export type ProposedPolicy = { name: string; displayName: string; scopes: string[]; tenant: string };

export const TRACE_READERS: ProposedPolicy = {
  name: "trace-readers",
  displayName: "Trace readers",
  scopes: ["traces:read", "rules:read"],
  tenant: "*",
};

export const TRACE_RESTORERS: ProposedPolicy = {
  name: "trace-restorers",
  displayName: "Trace restorers",
  scopes: ["traces:read", "traces:write"],
  tenant: "*",
};

export const toPolicySpec = ({ displayName, scopes, tenant }: ProposedPolicy) => ({
  displayName,
  scopes,
  realms: [{ tenant }],
});

/** True if the policy grants exactly what is proposed. A token must not get more or less than the console promises. */
function grantsExactly({ spec }: AccessPolicy, proposed: ProposedPolicy): boolean {
  if (!spec || spec.inactive || spec.expiresAt || spec.networks.length + spec.stamps.length > 0) return false;

  const hasSameRealm = spec.realms.every(
    ({ tenant, allow, deny }) => tenant === proposed.tenant && allow.length + deny.length === 0,
  );
  const hasSameScopes = spec.scopes.toSorted().join() === proposed.scopes.toSorted().join();
  return hasSameScopes && spec.realms.length > 0 && hasSameRealm;
}

/** Returns the first of `name`, `name-2`, `name-3`… that `isUsable` accepts. */
export function firstUsableName(name: string, isUsable: (name: string) => boolean): string {
  for (let number = 1; ; number++) {
    const candidate = number === 1 ? name : `${name}-${number}`;
    if (isUsable(candidate)) return candidate;
  }
}

/** Returns the policy to use for a new token: an equal one that was created earlier, or an unused name for a new one. */
export function choosePolicy(policies: readonly AccessPolicy[], proposed: ProposedPolicy) {
  const name = firstUsableName(proposed.name, (name) =>
    policies.every((policy) => policy.name !== name || grantsExactly(policy, proposed)),
  );
  return { name, exists: policies.some((policy) => policy.name === name) };
}
