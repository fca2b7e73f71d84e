import { expect, test } from "vitest";
import { defaultEnvironment, inEnvironment } from "./environment";
import { ALL_ENVIRONMENTS } from "./range";

test("the first visit shows production, if there are several environments", () => {
  expect(defaultEnvironment(["prod-eu", "Production", "staging"])).toBe("Production");
  expect(defaultEnvironment(["preprod", "PRD-1"])).toBe("PRD-1");
  expect(defaultEnvironment(["dev", "staging"])).toBeUndefined();
  expect(defaultEnvironment(["production"])).toBeUndefined();
});

test("every span filter of a query gets the environment", () => {
  const limit = (q: string) => inEnvironment(q, { environment: "live" }).replaceAll(/\(resource.*?\)\)\)/g, "LIVE");
  expect(limit('{ .a = "{}" || .b } >> {} | select(.c)')).toBe(
    '{ (.a = "{}" || .b) && LIVE } >> { LIVE } | select(.c)',
  );
  expect(limit("({ .a } | rate()) / ({ } | rate())")).toBe("({ (.a) && LIVE } | rate()) / ({ LIVE } | rate())");
  expect(inEnvironment("{ .a }", { environment: ALL_ENVIRONMENTS })).toBe("{ .a }");
});
