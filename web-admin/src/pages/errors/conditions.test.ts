import { expect, test } from "vitest";
import { failureConditions, frameRegexes, messageRegex, operationConditions } from "./conditions";

const matches = (pattern: string, message: string) => new RegExp(`^${messageRegex(pattern)}$`, "s").test(message);

test("a pattern matches the messages that it stands for, and no longer ones", () => {
  expect(matches("user ? ? not found", "user 17 (a@example.com)  not found\n  at main")).toBe(true);
  expect(matches("no product ? in (cart)", "no product 'blue suede shoes' in (cart)")).toBe(true);
  expect(matches("用户?不存在", "用户123不存在")).toBe(true);
  expect(matches("timeout", "timeout while connecting")).toBe(false);
  expect(matches("x".repeat(200), "x".repeat(300))).toBe(true);
});

test("a failure without a type or a message can also be a proxy's", () => {
  expect(failureConditions({ type: "", message: "" })).toEqual([expect.stringContaining('span.error = "true"')]);
});

test("a frame matches its line in every build", () => {
  for (const [frame, line] of [
    ["shop.Cart.add", "at shop.Cart$2.lambda$add$0(Cart.java:1)"],
    ["add (main.js)", "at add$1 (https://shop.example/main.3f2a9c1b.js:1:2)"],
    ["get (cart/views.py)", 'File "/srv/cart/views.py", line 1, in get'],
  ] as const) {
    const isIn = (text: string) => frameRegexes(frame).every((regex) => new RegExp(regex).test(text));
    expect([isIn(line), isIn("at shop.Mail.add(Mail.java:1)")]).toEqual([true, false]);
  }
});

test("a wrapped cause is looked for in the stack trace", () => {
  const [, type, message] = failureConditions({ type: "Full", message: "disk", wrappers: ["Failed"] });
  expect(type).toContain('event.exception.stacktrace =~ "(?s).*Full.*"');
  expect(message).toContain('event.exception.stacktrace =~ "(?s).*disk.*"');
});

test("an operation matches with any ID", () => {
  expect(operationConditions([{ name: "GET /a.b/{id}" }])).toEqual([String.raw`name =~ "(?:GET /a\\.b/.+)"`]);
});
