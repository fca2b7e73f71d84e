import type { AccessPolicy, Token } from "takt-admin/gen/takt/admin/v1/access_pb";

/** Describes the policies that name a tenant, and their valid tokens. Policies only for `*` are not the tenant's own. */
export function findLeftoverAccess(tenant: string, policies: AccessPolicy[], tokens: Token[], now = Date.now()) {
  const naming = policies.filter(({ spec }) => spec?.realms.some((realm) => realm.tenant === tenant));
  const isShared = new Map(
    naming.map(({ name, spec }) => [name, spec?.realms.some((realm) => realm.tenant !== tenant)]),
  );
  const describe = (name: string, policy: string) =>
    `${name}${isShared.get(policy) ? " (also for other tenants)" : ""}`;

  const isValid = ({ revokedAt, expiresAt }: Token) => !revokedAt && !(expiresAt && expiresAt / 1_000_000n < now);
  return {
    policies: naming.map(({ name }) => describe(name, name)),
    tokens: tokens
      .filter((token) => isShared.has(token.policy) && isValid(token))
      .map(({ name, policy }) => describe(name, policy)),
  };
}
