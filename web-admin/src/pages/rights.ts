import type { WhoAmIResponse } from "takt-admin/gen/takt/admin/v1/session_pb";

/** What a page asks the control plane for, as it names rights. Those that show a tenant's part to who may see only that are `each`. */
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

/** Whether a page has anything to show to somebody. What asks nobody for a right is there for everybody. */
export function offered(page: string, who: Who): boolean {
  const need = needs[page];
  return !need || (need.each ? maySomewhere(need.right, who) : who.may.includes(need.right));
}

/** Whether somebody may do it, be it to a tenant alone. */
export const maySomewhere = (right: string, { may, tenants }: Who) =>
  may.includes(right) || tenants.some((one) => one.may.includes(right));

/** What it takes to change what a page is about, by its path. The Attention page retries jobs. */
export function toChange(path: string): string {
  const page = `/${path.split("/")[1]}`;
  return needs[page]?.right.replace(":read", ":write") ?? "job:write";
}

/** Why somebody may not do what takes a right, if so. Of what is changed here, only sampling is left to a tenant's own people. */
export function closed(right: string, { may, tenants }: Who, tenant?: string): string | undefined {
  const own = tenants.filter((one) => right === "sampling:write" && (!one.tenant || one.tenant === tenant));
  return maySomewhere(right, { may, tenants: own }) ? undefined : `You need the ${right} permission to do this`;
}
