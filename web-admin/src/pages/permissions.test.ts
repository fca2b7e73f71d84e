import { expect, test } from "vitest";
import { ANY_CHANGE, canOpenPage, missingPermissionMessage, writePermissionFor } from "./permissions";

const tenants = (may: string[]) => [{ $typeName: "takt.admin.v1.TenantRights" as const, tenant: "shop", may }];

test("pages are offered to who may see something on them", () => {
  const clerk = { may: ["ledger:read", "ledger:write", "licence:read"], tenants: [] };
  expect(
    ["/traces", "/invoices", "/licences", "/access", "/tenants"].filter((page) => canOpenPage(page, clerk)),
  ).toEqual(["/traces", "/invoices", "/licences"]);
  const owner = { may: [], tenants: tenants(["tenant:read", "ledger:read"]) };
  expect(["/tenants", "/invoices"].filter((page) => canOpenPage(page, owner))).toEqual(["/tenants"]);
});

test("a right opens the changes that take it, and no others", () => {
  const clerk = { may: ["tenant:read", "ledger:write", "licence:write"], tenants: [] };
  const pages = ["/", "/tenants/$tenant", "/licences", "/accounts/$tenant", "/invoices"];
  expect(pages.filter((page) => !missingPermissionMessage(writePermissionFor(page), clerk))).toEqual([
    "/licences",
    "/accounts/$tenant",
    "/invoices",
  ]);
  const owner = { may: [], tenants: tenants(["sampling:write", "overrides:write"]) };
  expect(["shop", "bank"].filter((tenant) => !missingPermissionMessage("sampling:write", owner, tenant))).toEqual([
    "shop",
  ]);
  expect(missingPermissionMessage("overrides:write", owner, "shop")).toContain("overrides:write");
});

test("a team lead changes tokens and team limits, and only in their tenant", () => {
  const lead = { may: [], tenants: tenants(["team:write"]) };
  const rights = ["team-tokens", "team-limits", "access:write", "overrides:write"];
  const allowed = (who: typeof lead | { may: string[]; tenants: [] }, tenant: string) =>
    rights.filter((right) => !missingPermissionMessage(right, who, tenant));
  expect(allowed(lead, "shop")).toEqual(["team-tokens", "team-limits"]);
  expect(allowed(lead, "bank")).toEqual([]);
  expect(allowed({ may: ["overrides:write"], tenants: [] }, "bank")).toEqual(["team-limits", "overrides:write"]);
});

test("undo is offered to users who may change something on the page's tenant", () => {
  const lead = { may: [], tenants: tenants(["audit:read", "team:write"]) };
  expect(missingPermissionMessage(ANY_CHANGE, lead, "shop")).toBeUndefined();
  expect(missingPermissionMessage(ANY_CHANGE, lead, "bank")).toContain("no permission");
  expect(missingPermissionMessage(ANY_CHANGE, { may: ["ledger:write"], tenants: [] })).toBeUndefined();
  expect(missingPermissionMessage(ANY_CHANGE, { may: ["audit:read"], tenants: [] })).toContain("no permission");
});
