import { create, equals } from "@bufbuild/protobuf";
import { AccessPolicySpecSchema } from "takt-admin/gen/takt/admin/v1/access_pb";
import { expect, test } from "vitest";
import { fromPolicyDraft, type PolicyDraft, toPolicyDraft } from "../pages/access/policyDraft";
import { keepUnedited } from "./keepUnedited";

const stored = create(AccessPolicySpecSchema, {
  scopes: ["traces:write"],
  realms: [{ tenant: "shop", allow: ['{ resource.team = "a",\n  span.level = 3 }'] }],
  expiresAt: 1_900_000_017_123_456_789n,
  stamps: [{ key: "team", values: ["Sales, Europe"] }],
});

function save(edits: Partial<PolicyDraft>) {
  const draft = toPolicyDraft(stored);
  const spec = keepUnedited(stored, fromPolicyDraft(draft), fromPolicyDraft({ ...draft, ...edits }));
  return create(AccessPolicySpecSchema, spec);
}

test("saving a form without edits changes nothing", () => {
  expect(equals(AccessPolicySpecSchema, save({}), stored)).toBe(true);
});

test("an edit changes only its own field, and can clear it", () => {
  expect(save({ displayName: "Shop" })).toEqual({ ...stored, displayName: "Shop" });
  expect(save({ ends: "" }).expiresAt).toBeUndefined();
});
