import { create } from "@bufbuild/protobuf";
import { AccessPolicySchema } from "takt-admin/gen/takt/admin/v1/access_pb";
import { expect, test } from "vitest";
import { choosePolicy, TRACE_READERS, toPolicySpec } from "./choosePolicy";

const policy = (changes = {}) =>
  create(AccessPolicySchema, { name: "trace-readers", spec: { ...toPolicySpec(TRACE_READERS), ...changes } });

test("the policy for trace readers is created once and then reused", () => {
  expect(choosePolicy([], TRACE_READERS)).toEqual({ name: "trace-readers", exists: false });
  expect(choosePolicy([policy()], TRACE_READERS)).toEqual({ name: "trace-readers", exists: true });
});

test.each([
  { scopes: ["admin", "traces:read"] },
  { realms: [{ tenant: "shop" }] },
  { realms: [{ tenant: "*", deny: ["{ span.a = 1 }"] }] },
  { networks: ["10.0.0.0/8"] },
  { inactive: true },
  { stamps: [{ key: "team", values: ["a"] }] },
])("a policy of that name is not reused if it has %j", (changes) => {
  expect(choosePolicy([policy(changes)], TRACE_READERS)).toEqual({ name: "trace-readers-2", exists: false });
});
