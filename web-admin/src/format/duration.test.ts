import { expect, test } from "vitest";
import { formatExactDuration, formatRetention, parseDuration } from "./duration";

test("a duration is read as it is written", () => {
  for (const text of [
    "2 s",
    "1.5 s",
    "15 m",
    "500 ms",
    "1.25 h",
    "15 ns",
    "0 s",
    "14 days",
    "1,000 days",
    "9007199254740993 ns",
  ])
    expect(formatExactDuration(parseDuration(text) ?? -1n)).toBe(text);
  expect(parseDuration("1h30m")).toBe(5_400_000_000_000n);
  expect(parseDuration("1h 30m")).toBe(5_400_000_000_000n);
  expect(["2 weeks", "1 day 12 hours", "5 min"].map(parseDuration)).toEqual(["336h", "36h", "300s"].map(parseDuration));
  expect(parseDuration("2d")).toBe(172_800_000_000_000n);
});

test("what is no duration is not taken for one", () => {
  for (const text of ["", "2", "s", "2 months", "0.5 ns", "2s and more", "1,5 s"])
    expect(parseDuration(text)).toBeUndefined();
});

test("what is kept is kept for days, where it is whole ones", () => {
  expect(["336h", "1d", "36h", "0s"].map(formatRetention)).toEqual(["for 14 days", "for 1 day", "for 36 h", "forever"]);
});
