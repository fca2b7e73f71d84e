import { type DescField, type JsonValue, ScalarType } from "@bufbuild/protobuf";
import { asSpan, readSpan } from "../../format/span";
import { capital } from "../../format/text";

/** What a field is counted in. Its name and its description say so; on the wire all are whole numbers. */
export type Unit = "text" | "number" | "duration" | "percent";

export function unitOf(field: DescField, description: string): Unit {
  if (field.scalar === ScalarType.STRING) return "text";
  if (field.name.endsWith("_ns")) return "duration";
  return /\bbillionths\b/i.test(description) ? "percent" : "number";
}

/** What is kept of what somebody typed. What cannot be read stays as it is, for whoever refuses it. */
export function keep(unit: Unit, text: string): string {
  if (unit === "duration") return String(readSpan(text) ?? text);
  if (unit === "percent" && /^\s*\d+(\.\d{1,7})?\s*%?\s*$/.test(text))
    return String(Math.round(Number.parseFloat(text) * 1e7));
  return unit === "text" ? text : text.trim();
}

/** The other way round. */
export function show(unit: Unit, kept: string): string {
  if (!/^\d+$/.test(kept)) return kept;
  if (unit === "duration") return asSpan(BigInt(kept));
  return unit === "percent" ? `${Number(kept) / 1e7} %` : kept;
}

/** Whether a rule, or one within it, is about durations and says none. The server reads that as `0`, and would keep everything. */
export const isBoundless = (rule: JsonValue | undefined): boolean =>
  typeof rule === "object" &&
  rule !== null &&
  Object.entries(rule).some(
    ([name, value]) => (name === "latency" && Object.keys(value as object).length === 0) || isBoundless(value),
  );

/** A description in the unit in which people write. */
export function explain(unit: Unit, description: string): string {
  if (unit === "duration") return description.replace(/\s*\bNanoseconds[,.]\s*/, " ").trim();
  if (unit === "percent")
    return description.replace("Billionths", "Percent").replace("billionths", "percent").replace("1000000000", "100");
  return description;
}

/** `max_spans_per_second` as words. */
export function words(name: string): string {
  return capital(name.replace(/_ns$/, "").replaceAll("_", " ").toLowerCase());
}

/** `SPAN_STATUS_ERROR` without what all values of its kind begin with. */
export function choice(name: string, all: readonly string[]): string {
  const parts = all.map((one) => one.split("_"));
  let same = 0;
  while (
    parts[0]?.[same + 1] !== undefined &&
    parts.every((part) => part[same] === parts[0]?.[same] && part.length > same + 1)
  )
    same++;
  return words(name.split("_").slice(same).join("_"));
}
