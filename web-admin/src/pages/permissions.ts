import type { WhoAmIResponse } from "takt-admin/gen/takt/admin/v1/session_pb";

/** The permission that each page needs. With `each`, having it for a single tenant is enough. */
const pagePermissions: Record<string, { right: string; each?: true }> = {
  "/tenants": { right: "tenant:read", each: true },
  "/defaults": { right: "overrides:read" },
  "/default-rules": { right: "overrides:read" },
  "/sampling": { right: "resource:read" },
  "/ring": { right: "ring:read" },
  "/nodes": { right: "node:read" },
  "/lanes": { right: "node:read" },
  "/jobs": { right: "job:read" },
  "/members": { right: "cluster:read" },
  "/history": { right: "audit:read" },
  "/queries": { right: "queries:read", each: true },
  "/access": { right: "access:read" },
  "/usage": { right: "ledger:read" },
  "/accounts": { right: "ledger:read" },
  "/invoices": { right: "ledger:read" },
  "/rate-cards": { right: "ledger:read" },
  "/licences": { right: "licence:read" },
};

type UserPermissions = Pick<WhoAmIResponse, "may" | "tenants">;

/** Returns whether the user may open a page. Pages that need no permission are open to all. */
export function canOpenPage(page: string, who: UserPermissions): boolean {
  const need = pagePermissions[page];
  return !need || (need.each ? hasPermissionForAnyTenant(need.right, who) : who.may.includes(need.right));
}

/** Returns whether the user has a permission, either globally or for at least one tenant. */
export const hasPermissionForAnyTenant = (right: string, { may, tenants }: UserPermissions) =>
  may.includes(right) || tenants.some((one) => one.may.includes(right));

/** Returns the write permission for the page at `path`. The default is for the Attention page, which retries jobs. */
export function writePermissionFor(path: string): string {
  const page = `/${path.split("/")[1]}`;
  return pagePermissions[page]?.right.replace(":read", ":write") ?? "job:write";
}

/** Changes that a team lead may also make in their tenant, each with the permission that other users need. */
const teamChanges: Record<string, string> = { "team-tokens": "access:write", "team-limits": "overrides:write" };

/** Stands for a change whose permission only the server can determine, such as an undo. */
export const ANY_CHANGE = "any-change";

/**
 * Returns a message if the user lacks a permission, or may not make one of the `teamChanges`. Of the permissions for a
 * single tenant, only `sampling:write` and `team:write` count.
 */
export function missingPermissionMessage(
  right: string,
  { may, tenants }: UserPermissions,
  tenant?: string,
): string | undefined {
  const inTenant = tenants.filter((one) => !one.tenant || one.tenant === tenant).flatMap((one) => one.may);
  if (right === ANY_CHANGE) {
    const mayWrite = [...may, ...inTenant].some((one) => one.endsWith(":write"));
    return mayWrite ? undefined : "You have no permission to make changes";
  }
  if (right in teamChanges && inTenant.includes("team:write")) return undefined;
  if (right === "sampling:write" && inTenant.includes(right)) return undefined;

  const needed = teamChanges[right] ?? right;
  return may.includes(needed) ? undefined : `You need the ${needed} permission to do this`;
}
