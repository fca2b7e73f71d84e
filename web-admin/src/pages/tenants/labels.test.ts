import { expect, test } from "vitest";
import { formatLabels, parseLabelField, parseLabels } from "./labels";

test("labels are told from words", () => {
  expect(parseLabels('cobalt env="load test" team=core pay')).toEqual({
    labels: { env: "load test", team: "core" },
    rest: "cobalt pay",
  });
  expect(parseLabels("a <b>=c").rest).toBe("a <b>=c");
});

test("labels are read as they are written", () => {
  const labels = {
    env: "load test",
    "kubernetes.io/name": "a-b",
    empty: "",
    note: 'a" admin=true "b\\',
    path: "c:\\d",
  };
  expect(parseLabels(formatLabels(labels))).toEqual({ labels, rest: "" });
});

test("a form field reports the text that it would lose", () => {
  expect(parseLabelField("team=core unit: retail").error).toContain("“unit: retail”");
  expect(parseLabelField("env=load test").error).toContain("“test”");
  expect(parseLabelField("team=a team=b").error).toContain("only one value");
  expect(parseLabelField(" https://example.com/role=ops ")).toEqual({ labels: { "https://example.com/role": "ops" } });
});
