import { expect, test } from "vitest";
import { readDifferencesSearch } from "./search";
import { errors, selectedTracesWith, tracesWith } from "./selections";

test("a period of the selection needs both of its ends, in order", () => {
  const period = (selectionFrom?: string, selectionTo?: string) =>
    readDifferencesSearch({ selectionFrom, selectionTo }).selectionFrom;
  expect([period("5", "9"), period("5"), period("9", "5")]).toEqual([5, undefined, undefined]);
});

test("errors are compared with spans of any status", () => {
  expect(errors({ q: '{ status = error && name = "a" } | rate()' }).q).toBe('{ name = "a" }');
  for (const status of ["status != error", "span:status = error", "(status = ok || status = unset)"]) {
    expect(errors({ q: `{ ${status} && span.status = 1 }` }).q).toBe("{ span.status = 1 }");
  }
});

test("links keep the query and the tenant, and examples add the selection and its period", () => {
  const selected = { selection: "{ duration > 1s }", selectionFrom: 5, selectionTo: 9 };
  const search = { q: "{ .a = 1 || .b = 1 }", tenant: "shop", since: "900", ...selected };
  expect(tracesWith(search, "span.c = 2")).toEqual({
    q: "{ (.a = 1 || .b = 1) && span.c = 2 }",
    tenant: "shop",
    since: "900",
  });
  expect(selectedTracesWith(search, "span.c = 2")).toEqual({
    q: "{ (.a = 1 || .b = 1) && duration > 1s && span.c = 2 }",
    tenant: "shop",
    from: 5,
    to: 9,
  });
});
