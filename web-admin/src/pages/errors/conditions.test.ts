import { expect, test } from "vitest";
import { failureConditions, messageRegex, operationConditions } from "./conditions";

const matches = (pattern: string, message: string) => new RegExp(`^${messageRegex(pattern)}$`, "s").test(message);

test("a pattern matches the messages that it stands for, and no longer ones", () => {
  expect(matches("user ? ? not found", "user 17 (a@example.com)  not found\n  at main")).toBe(true);
  expect(matches("no product ? in (cart)", "no product 'blue suede shoes' in (cart)")).toBe(true);
  expect(matches("用户?不存在", "用户123不存在")).toBe(true);
  expect(matches("timeout", "timeout while connecting")).toBe(false);
  expect(matches("x".repeat(200), "x".repeat(300))).toBe(true);
});

test("an empty type or message adds no condition", () => {
  expect(failureConditions({ type: "", message: "" })).toEqual(["status = error"]);
});

test("a top frame is looked for in the stack trace", () => {
  const [, condition] = failureConditions({ type: "", message: "at Card.charge" });
  expect(condition).toContain(String.raw`event.exception.stacktrace =~ "(?s).*Card\\.charge.*"`);
});

test("an operation matches with any ID", () => {
  expect(operationConditions([{ name: "GET /a.b/{id}", count: 1 }])).toEqual([String.raw`name =~ "(?:GET /a\\.b/.+)"`]);
});
