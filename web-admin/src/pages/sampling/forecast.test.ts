import { expect, test } from "vitest";
import { forecast } from "./forecast";

test("a forecast says what is now only where that changes", () => {
  expect(forecast(200n, 10n, 200n)).toEqual({ after: "100 %", now: "5 %" });
  expect(forecast(200n, 10n, 10n)).toEqual({ after: "5 %" });
  expect(forecast(0n, 0n, 0n)).toBeUndefined();
});
