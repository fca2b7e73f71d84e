import { expect, test } from "vitest";
import { splitCodeSpans } from "./codeSpans";

test("text between backticks is code, and a single backtick is text", () => {
  expect(splitCodeSpans("set `a.b` or `c`, not `d")).toEqual(["set ", "a.b", " or ", "c", ", not `d"]);
});

test("a statement with quoted identifiers stays in one piece", () => {
  const statement = "SELECT `id`,`name` FROM `shop`.`users`";
  expect(splitCodeSpans(`runs \`${statement}\` twice`)).toEqual(["runs ", statement, " twice"]);
});
