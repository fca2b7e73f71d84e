import { expect, test } from "vitest";
import { readDifferencesSearch } from "./search";
import { dominantOperation, searchWithCondition, selectErrors, selectionSearchWithCondition } from "./selections";

test("a period of the selection needs both of its ends, in order", () => {
  const period = (selectionFrom?: string, selectionTo?: string) =>
    readDifferencesSearch({ selectionFrom, selectionTo }).selectionFrom;
  expect([period("5", "9"), period("5"), period("9", "5")]).toEqual([5, undefined, undefined]);
});

test("errors are compared with spans of any status", () => {
  expect(selectErrors({ q: '{ status = error && name = "a" } | rate()' }).q).toBe('{ name = "a" }');
  for (const status of ["status != error", "span:status = error", "(status = ok || status = unset)"]) {
    expect(selectErrors({ q: `{ ${status} && span.status = 1 }` }).q).toBe("{ span.status = 1 }");
  }
});

test("links keep the query and the tenant, and examples add the selection and its period", () => {
  const selected = { selection: "{ duration > 1s }", selectionFrom: 5, selectionTo: 9 };
  const search = { q: "{ .a = 1 || .b = 1 }", tenant: "shop", since: "900", ...selected };
  expect(searchWithCondition(search, "span.c = 2")).toEqual({
    q: "{ (.a = 1 || .b = 1) && span.c = 2 }",
    tenant: "shop",
    since: "900",
  });
  expect(selectionSearchWithCondition(search, "span.c = 2")).toEqual({
    q: "{ (.a = 1 || .b = 1) && duration > 1s && span.c = 2 }",
    tenant: "shop",
    from: 5,
    to: 9,
  });
});

test("the links of a root span's attribute keep the page's filter", () => {
  const search = { q: "{ .a = 1 }", selection: "{ status = error }" };
  const root = "{ nestedSetParent < 0 && span.c = 2 } && { }";
  expect(searchWithCondition(search, "true", root).q).toBe(`(${root}) | { .a = 1 }`);
  expect(selectionSearchWithCondition(search, "true", root).q).toBe(`(${root}) | { .a = 1 && status = error }`);
});

test("a narrower comparison is offered if the top difference is the name or kind of nearly all selected spans", () => {
  const property = (attribute: string) => ({ attribute, match: "value" as const, condition: attribute });
  const fraction = (fraction: number) => ({ fraction, low: fraction, high: fraction });
  const offered = ([first = "", ...others]: string[], selected = 1, baseline = 0.1) =>
    dominantOperation([
      {
        ...property(first),
        equivalent: others.map(property),
        selection: fraction(selected),
        baseline: fraction(baseline),
      },
    ])?.attribute;
  expect([offered(["kind"]), offered(["span.rpc.method", "kind", "name"])]).toEqual(["kind", "name"]);
  expect([offered(["span.version"]), offered(["name"], 0.6), offered(["name"], 1, 0)]).toEqual([
    undefined,
    undefined,
    undefined,
  ]);
});
