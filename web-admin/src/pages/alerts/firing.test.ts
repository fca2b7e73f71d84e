import { expect, test } from "vitest";
import { failingRules } from "./firing";

test("lists only the rules that have an error, whether or not they fire", () => {
  const error = "cannot deliver to `webhook/chat`: it did not respond";
  const groups = [{ name: "shop", rules: [{ name: "Slow" }, { name: "Errors", lastError: error, alerts: [] }] }];
  expect(failingRules({ groups })).toEqual([{ group: "shop", rule: "Errors", error }]);
});
