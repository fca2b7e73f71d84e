import { expect, test } from "vitest";
import { failingRules } from "./firing";
import { ruleGroups } from "./testRules";

test("lists only the rules that have an error, whether or not they fire", () => {
  const error = "cannot deliver to `webhook/chat`: it did not respond";
  const groups = ruleGroups({ name: "Slow" }, { name: "Errors", lastError: error });
  expect(failingRules(groups)).toEqual([{ group: "shop", rule: "Errors", error }]);
});
