import { expect, test } from "vitest";
import { collectorSnippet, demoSnippet, type SnippetTarget, sdkSnippet } from "./snippets";

const open: SnippetTarget = {
  grpcPort: 4317,
  httpPort: 4318,
  tls: false,
  console: { origin: "http://127.0.0.1:3200", hostname: "127.0.0.1" },
  tenant: undefined,
  token: undefined,
};

test("snippets have no headers if the server needs none", () => {
  expect(`${sdkSnippet(open)}${collectorSnippet(open)}`).not.toMatch(/headers/i);
  expect(demoSnippet(open)).toBe("make demo");
});

test("every snippet carries the token and the tenant", () => {
  const target = { ...open, tenant: "007", token: "secret" };
  expect(sdkSnippet(target)).toContain("HEADERS=authorization=Bearer%20secret,x-scope-orgid=007");
  expect(collectorSnippet(target)).toContain('authorization: "Bearer secret"\n      x-scope-orgid: "007"');
  expect(demoSnippet(target)).toBe("make demo TENANT=007 TOKEN=secret");
});

test("a tenant ID with punctuation is quoted for the shell", () => {
  expect(sdkSnippet({ ...open, tenant: "o'hare(eu)" })).toContain("HEADERS='x-scope-orgid=o'\\''hare(eu)'");
});
