import { expect, test } from "vitest";
import { changeOptions } from "./changeOptions";

test("the first change of a setting also expects its version", () => {
  expect(changeOptions({ dryRun: true }, 0n)).toStrictEqual({ dryRun: true, ifMatch: 0n });
  expect(changeOptions({ dryRun: true }, undefined)).toStrictEqual({ dryRun: true });
});
