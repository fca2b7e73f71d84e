import type { WhoAmIResponse } from "takt-admin/gen/takt/admin/v1/session_pb";

/** The permission that each page needs. With `each`, having it for a single tenant is enough. */
const needs: Record<string, { right: string; each?: true }> = {
  "/tenants": { right: "tenant:read", each: true },
  "/defaults": { right: "overrides:read" },
  "/sampling": { right: "resource:read" },
  "/ring": { right: "ring:read" },
  "/nodes": { right: "node:read" },
  "/lanes": { right: "node:read" },
  "/jobs": { right: "job:read" },
  "/members": { right: "cluster:read" },
  "/history": { right: "audit:read" },
  "/access": { right: "access:read" },
  "/usage": { right: "ledger:read" },
  "/accounts": { right: "ledger:read" },
  "/invoices": { right: "ledger:read" },
  "/rate-cards": { right: "ledger:read" },
  "/licences": { right: "licence:read" },
};

type Who = Pick<WhoAmIResponse, "may" | "tenants">;

/** Returns whether the user may open a page. Pages that need no permission are open to all. */
export function offered(page: string, who: Who): boolean {
  const need = needs[page];
  return !need || (need.each ? maySomewhere(need.right, who) : who.may.includes(need.right));
}

/** Returns whether the user has a permission, either globally or for at least one tenant. */
export const maySomewhere = (right: string, { may, tenants }: Who) =>
  may.includes(right) || tenants.some((one) => one.may.includes(right));

/** Returns the write permission for the page at `path`. The default is for the Attention page, which retries jobs. */
export function toChange(path: string): string {
  const page = `/${path.split("/")[1]}`;
  return needs[page]?.right.replace(":read", ":write") ?? "job:write";
}

/** Returns a message if the user lacks a permission. Only `sampling:write` also counts if granted for the tenant. */
export function closed(right: string, { may, tenants }: Who, tenant?: string): string | undefined {
  const own = tenants.filter((one) => right === "sampling:write" && (!one.tenant || one.tenant === tenant));
  return maySomewhere(right, { may, tenants: own }) ? undefined : `You need the ${right} permission to do this`;
}
