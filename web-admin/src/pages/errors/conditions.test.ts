import { expect, test } from "vitest";
import { failureCondition, operationConditions } from "./conditions";

test("the condition of a group has its type, its message and its frames", () => {
  expect(failureCondition({ type: "", message: "" })).toBe(String.raw`span:errorGroup = "\n"`);
  expect(failureCondition({ type: "Full", message: "no ?", frames: ["save", "add"] })).toBe(
    String.raw`span:errorGroup = "Full\nno ?\nsave\tadd"`,
  );
});

test("an operation matches with any ID", () => {
  expect(operationConditions([{ name: "GET /a.b/{id}" }])).toEqual([String.raw`name =~ "(?:GET /a\\.b/.+)"`]);
});
