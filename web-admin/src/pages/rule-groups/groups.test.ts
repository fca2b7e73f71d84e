import { expect, test } from "vitest";
import { formatDefinition, isRenamed, ruleNames } from "./groups";

const rules = [
  { alert: "Errors", expr: "{ status = error } | rate() > 1" },
  { record: "spans:rate", expr: "{ } | rate()" },
];
const group = JSON.stringify({ name: "checkout", namespace: "shop", rules });

test("a group is summarised by the names of its rules", () => {
  expect(ruleNames(group)).toEqual(["Errors", "spans:rate"]);
  expect(ruleNames("[]")).toEqual([]);
});

test("opening a group for editing keeps its definition", () => {
  expect(JSON.stringify(JSON.parse(formatDefinition(group)))).toBe(group);
  expect(formatDefinition("not JSON")).toBe("not JSON");
});

test("an edit must keep the name and the namespace", () => {
  expect(isRenamed(group, "shop/checkout")).toBe(false);
  expect(isRenamed(group, "checkout")).toBe(true);
  expect(isRenamed('{"name": "payments"}', "checkout")).toBe(true);
});

test("an incomplete definition is left for the server to explain", () => {
  for (const text of ['{"name": "pay', "{}", "null"]) expect(isRenamed(text, "checkout")).toBe(false);
});
