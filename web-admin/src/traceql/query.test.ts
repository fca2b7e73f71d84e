import { expect, test } from "vitest";
import {
  addConditions,
  excludeValue,
  filterConditions,
  filteredValues,
  withConditions,
  withFieldValues,
} from "./filter";
import {
  buildMetricsQuery,
  groupingFields,
  parseQuery,
  printQuery,
  selectedFields,
  withGrouping,
  withSelectedFields,
} from "./query";
import { fieldName, toTraceQlLiteral, valueText } from "./values";

test.each([
  "{ }",
  '{ name = "a | rate() }" || name = `with (b)` }',
  "{ } | count() > 1 | select(name) | order by duration desc with (dropped=true)",
  "{ } | rate() by (name) | topk(3)",
  "100 * ({ status = error } | rate()) / ({ } | rate())",
  "{ span.foo =",
])("`%s` is printed as it was typed", (q) => {
  expect(printQuery(parseQuery(q))).toBe(q);
});

test("a metrics function counts only outside strings and comments", () => {
  expect(parseQuery('{ name = "| rate()" } // | rate()').metric).toBeUndefined();
  expect(parseQuery('{ span.url = "http://a" } /* b */ | rate() > 1')).toEqual({
    stages: ['{ span.url = "http://a" }'],
    metric: "rate() > 1",
  });
  expect(parseQuery("({ } | rate()) * 2")).toEqual({ stages: [], metric: "({ } | rate()) * 2" });
});

test("slashes in a name start no comment, and slashes after a value do", () => {
  expect(parseQuery("{ span.a://b = 1 } | rate()")).toEqual({ stages: ["{ span.a://b = 1 }"], metric: "rate()" });
  expect(parseQuery("{ } | count() > 1// | rate()")).toEqual({ stages: ["{ }", "count() > 1"] });
  expect(printQuery(parseQuery("{ } /* unclosed"))).toBe("{ } /* unclosed");
});

test("hints of a query stay at its end, and a chart ignores its columns and order", () => {
  const rate = (q: string) => buildMetricsQuery(parseQuery(q), "rate()");
  expect(rate('{ name = "with (a)" }')).toBe('{ name = "with (a)" } | rate()');
  expect(rate("{ } with (dropped=true)")).toBe("{ } | rate() with (dropped=true)");
  expect(rate("{ } | rate() with (precise=true, dropped=true)")).toBe("{ } | rate() with (dropped=true)");
  expect(rate("{ } | select(name) | order by start asc")).toBe("{ } | rate()");
});

test("columns and grouping are replaced in place", () => {
  const query = parseQuery('{ } | select(name, span."a, b") | select(kind) | order by start');
  expect(selectedFields(query)).toEqual(["name", 'span."a, b"', "kind"]);
  expect(printQuery(withSelectedFields(query, ["kind"]))).toBe("{ } | select(kind) | order by start");
  expect(groupingFields("rate() by (name, kind) | topk(3)")).toEqual(["name", "kind"]);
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
  expect(printQuery(addConditions(parseQuery(q), "kind = server"))).toBe(expected);
});

test("removing the last condition after a structural query removes its stage", () => {
  const query = parseQuery("{ .a } > { .b } | { .c }");
  expect(filterConditions(query)).toEqual([".c"]);
  expect(printQuery(withConditions(query, []))).toBe("{ .a } > { .b }");
});

test("the values of one field are alternatives", () => {
  const query = withFieldValues(parseQuery('{ name="a" && name != "c" && name =~ "d" }'), "name", [
    '"a"',
    '"b = || c"',
  ]);
  expect(printQuery(query)).toBe('{ name != "c" && name =~ "d" && (name = "a" || name = "b = || c") }');
  expect(filteredValues(query, "name")).toEqual(['"a"', '"b = || c"']);
  expect(filteredValues(parseQuery('{ name = "a" || kind = server }'), "name")).toEqual([]);
});

test("excluding a value keeps the spans that lack the attribute", () => {
  expect(printQuery(excludeValue(parseQuery("{ span.a = 1 }"), "span.a", "1"))).toBe("{ !(span.a = 1) }");
  expect(printQuery(excludeValue(parseQuery("{ }"), "status", "ok"))).toBe("{ status != ok }");
});

test("names and values are quoted where TraceQL needs it", () => {
  expect([fieldName("span", "a.b-c"), fieldName("span", 'a "b"')]).toEqual(["span.a.b-c", 'span."a \\"b\\""']);
  expect(toTraceQlLiteral("status", { stringValue: "error" })).toBe("error");
  expect(toTraceQlLiteral("span.status", { stringValue: 'a"b' })).toBe('"a\\"b"');
  expect(toTraceQlLiteral("span.a", { intValue: "500" })).toBe("500");
  expect(toTraceQlLiteral("span.a", { boolValue: false })).toBe("false");
  expect(toTraceQlLiteral("span.a", { arrayValue: {} })).toBeUndefined();
  const map = { kvlistValue: { values: [{ key: "items", value: { intValue: "2" } }] } };
  expect([valueText(map), toTraceQlLiteral("span.a", map)]).toEqual(['{"items":2}', undefined]);
});
