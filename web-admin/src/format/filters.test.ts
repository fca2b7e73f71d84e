import { expect, test } from "vitest";
import { choiceLabel, describeFilters } from "./filters";

test("only the filters in use are described", () => {
  const state = choiceLabel([["lost", "Lost"]], "lost");
  expect(describeFilters({ text: "shop", day: undefined, state })).toBe(
    "Filtered by the text “shop” and the state “Lost”.",
  );
  expect(describeFilters({ text: "", state: false })).toBe("");
});
