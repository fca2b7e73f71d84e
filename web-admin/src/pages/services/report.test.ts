import { expect, test } from "vitest";
import { equalsCondition } from "../../trace/filters";
import { formatPointChange, formatRelativeChange, searchWithConditions } from "./report";

test("changes are relative, and small ones are left out", () => {
  expect([112, 50, 350, 103].map((now) => formatRelativeChange(now, 100))).toEqual([
    "+12 %",
    "−50 %",
    "3.5×",
    undefined,
  ]);
  expect(formatRelativeChange(1, undefined)).toBeUndefined();
  expect([0.12, 0, 0.0204].map((now) => formatPointChange(now, 0.02))).toEqual(["+10 pt", "−2 pt", undefined]);
});

test("a link keeps the filter of its page, without the hints that the report ignores", () => {
  const service = equalsCondition("resource.service.name", 'a"b');
  expect(searchWithConditions({ q: "{ }" }, service).q).toBe('{ resource.service.name = "a\\"b" }');
  expect(searchWithConditions({ q: "{ .a || .b } with (dropped=true)", since: "900" }, "kind = server")).toMatchObject({
    q: "{ (.a || .b) && kind = server }",
    since: "900",
  });
});
