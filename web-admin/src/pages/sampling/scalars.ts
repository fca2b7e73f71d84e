import type { JsonValue } from "@bufbuild/protobuf";
import { capitalize } from "../../format/text";
import type { Unit } from "../../format/units";

/** Converts typed text to a field's wire value. An invalid quantity makes the policy invalid, so it cannot be saved. */
export const toWireValue = (unit: Unit, text: string) => String(unit.parse(text) ?? "unreadable");

/** Returns whether a rule contains a latency rule without limits. The server would read 0 and keep every trace. */
export const hasUnlimitedLatencyRule = (rule: JsonValue | undefined): boolean =>
  typeof rule === "object" &&
  rule !== null &&
  Object.entries(rule).some(
    ([name, value]) =>
      (name === "latency" && Object.keys(value as object).length === 0) || hasUnlimitedLatencyRule(value),
  );

/** Removes the API's units from a field's description, because people type durations and percentages. */
export const withoutWireUnits = (description: string) =>
  description
    .replace(/\s*\bNanoseconds[,.]\s*/, " ")
    .replace(/\b1000000000\b/, "100")
    .replace(/(thousandths of the average; typically) 2000/, "$1 200")
    .replace(/\bBillionths\b/, "Percent")
    .replace(/\b(billionths|thousandths)\b/, "percent")
    .trim();

/** Turns a field name such as `max_spans_per_second` into a label. */
export function fieldNameToLabel(name: string): string {
  return capitalize(
    name
      .replace(/_(ns|thousandths)$/, "")
      .replaceAll("_", " ")
      .toLowerCase(),
  );
}

/** Turns an enum value such as `SPAN_STATUS_ERROR` into a label, without the prefix that `all` values share. */
export function enumValueLabel(name: string, all: readonly string[]): string {
  const parts = all.map((one) => one.split("_"));
  let same = 0;
  while (
    parts[0]?.[same + 1] !== undefined &&
    parts.every((part) => part[same] === parts[0]?.[same] && part.length > same + 1)
  )
    same++;
  return fieldNameToLabel(name.split("_").slice(same).join("_"));
}
