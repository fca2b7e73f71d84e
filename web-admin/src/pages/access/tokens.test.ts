import { create } from "@bufbuild/protobuf";
import { TokenSchema } from "takt-admin/gen/takt/admin/v1/access_pb";
import { expect, test } from "vitest";
import { findTokens, shortenSecret } from "./findTokens";
import { proposeReplacement } from "./replacement";

const app = create(TokenSchema, { name: "app", displayName: "Checkout", policy: "send", prefix: "takt_Ab-cd_e" });
const job = create(TokenSchema, { name: "job", policy: "read", prefix: "takt_ab-cd_e" });
const secret = `takt_Ab-cd_e${"x".repeat(42)}`;

test.each([
  ["", ["app", "job"]],
  ["CHECK", ["app"]],
  ["read", ["job"]],
  ["takt_A", ["app"]],
  [secret.slice(0, 20), ["app"]],
  [shortenSecret(`authorization=Bearer%20${secret},x=1`), ["app"]],
  ["takt_zzzzzzz", []],
])("searching for %j finds %j", (search, names) => {
  expect(findTokens([app, job], search).map(({ name }) => name)).toEqual(names);
});

test("only the stored prefix of a pasted secret stays on the page", () => {
  expect(shortenSecret(`Bearer ${secret}`)).toBe(app.prefix);
});

test("a replacement has a free name, and the same policy and lifetime", () => {
  const second = { ...app, name: "app-2", createdAt: 100n, expiresAt: 130n };
  expect(proposeReplacement(app, [app], 500n)).toMatchObject({ name: "app-2", policy: "send", expiresAt: undefined });
  expect(proposeReplacement(second, [second], 500n)).toMatchObject({ name: "app-3", expiresAt: 530n });
});
