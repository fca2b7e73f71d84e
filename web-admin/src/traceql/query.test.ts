import { expect, test } from "vitest";
import { addConditions, chosenValues, conditions, exclude, withConditions, withValues } from "./filter";
import { groupedBy, measured, parse, print, selected, withGrouping, withSelected } from "./query";
import { fieldName, literalOf } from "./values";

test.each([
  "{ }",
  '{ name = "a | rate() }" || name = `with (b)` }',
  "{ } | count() > 1 | select(name) | order by duration desc with (dropped=true)",
  "{ } | rate() by (name) | topk(3)",
  "100 * ({ status = error } | rate()) / ({ } | rate())",
  "{ span.foo =",
])("`%s` is printed as it was typed", (q) => {
  expect(print(parse(q))).toBe(q);
});

test("a metrics function counts only outside strings and comments", () => {
  expect(parse('{ name = "| rate()" } // | rate()').metric).toBeUndefined();
  expect(parse('{ span.url = "http://a" } /* b */ | rate() > 1')).toEqual({
    stages: ['{ span.url = "http://a" }'],
    metric: "rate() > 1",
  });
  expect(parse("({ } | rate()) * 2")).toEqual({ stages: [], metric: "({ } | rate()) * 2" });
});

test("hints of a query stay at its end, and a chart ignores its columns and order", () => {
  const rate = (q: string) => measured(parse(q), "rate()");
  expect(rate('{ name = "with (a)" }')).toBe('{ name = "with (a)" } | rate()');
  expect(rate("{ } with (dropped=true)")).toBe("{ } | rate() with (dropped=true)");
  expect(rate("{ } | rate() with (precise=true, dropped=true)")).toBe("{ } | rate() with (dropped=true)");
  expect(rate("{ } | select(name) | order by start asc")).toBe("{ } | rate()");
});

test("columns and grouping are replaced in place", () => {
  const query = parse('{ } | select(name, span."a, b") | select(kind) | order by start');
  expect(selected(query)).toEqual(["name", 'span."a, b"', "kind"]);
  expect(print(withSelected(query, ["kind"]))).toBe("{ } | select(kind) | order by start");
  expect(groupedBy("rate() by (name, kind) | topk(3)")).toEqual(["name", "kind"]);
  expect(withGrouping("rate() by (name) > 1 | topk(3)", ["kind"])).toBe("rate() by (kind) > 1 | topk(3)");
  expect(withGrouping("max_over_time(duration) by (name)", [])).toBe("max_over_time(duration)");
});

test.each([
  ["{ }", "{ kind = server }"],
  ["{ kind = server }", "{ kind = server }"],
  ["{ .a && .b || .c }", "{ (.a && .b || .c) && kind = server }"],
  ["{ .a } | rate() with (sample=0.1)", "{ .a && kind = server } | rate() with (sample=0.1)"],
  ["{ .a } >> { .b } | count() > 1", "{ .a } >> { .b } | { kind = server } | count() > 1"],
])("a condition turns `%s` into `%s`", (q, expected) => {
  expect(print(addConditions(parse(q), "kind = server"))).toBe(expected);
});

test("removing the last condition after a structural query removes its stage", () => {
  const query = parse("{ .a } > { .b } | { .c }");
  expect(conditions(query)).toEqual([".c"]);
  expect(print(withConditions(query, []))).toBe("{ .a } > { .b }");
});

test("the values of one field are alternatives", () => {
  const query = withValues(parse('{ name="a" && name != "c" && name =~ "d" }'), "name", ['"a"', '"b = || c"']);
  expect(print(query)).toBe('{ name != "c" && name =~ "d" && (name = "a" || name = "b = || c") }');
  expect(chosenValues(query, "name")).toEqual(['"a"', '"b = || c"']);
  expect(chosenValues(parse('{ name = "a" || kind = server }'), "name")).toEqual([]);
});

test("excluding a value keeps the spans that lack the attribute", () => {
  expect(print(exclude(parse("{ span.a = 1 }"), "span.a", "1"))).toBe("{ !(span.a = 1) }");
  expect(print(exclude(parse("{ }"), "status", "ok"))).toBe("{ status != ok }");
});

test("names and values are quoted where TraceQL needs it", () => {
  expect([fieldName("span", "a.b-c"), fieldName("span", 'a "b"')]).toEqual(["span.a.b-c", 'span."a \\"b\\""']);
  expect(literalOf("status", { stringValue: "error" })).toBe("error");
  expect(literalOf("span.status", { stringValue: 'a"b' })).toBe('"a\\"b"');
  expect(literalOf("span.a", { intValue: "500" })).toBe("500");
  expect(literalOf("span.a", { boolValue: false })).toBe("false");
  expect(literalOf("span.a", { arrayValue: {} })).toBeUndefined();
});
