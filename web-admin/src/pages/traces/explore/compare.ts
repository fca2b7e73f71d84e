// Turns the result of `compare()` into the fraction of spans that have each attribute value.

import type { AttributeValue, InstantQueryResponse } from "../../../api/queryApi";

export const GROUPS = ["selection", "baseline"] as const;
type ComparisonGroup = (typeof GROUPS)[number];

/** A fraction is missing if the server left the value out of that group's most frequent values. */
export type ComparedValue = { value: AttributeValue; gap: number } & Record<ComparisonGroup, number | undefined>;
export type ComparedField = { field: string; values: ComparedValue[] };

type ValueCounts = { total: number; byValue: Map<string, number> };
const emptyCounts = (): ValueCounts => ({ total: 0, byValue: new Map() });

/** Returns the size of each group, and the fields and their values with the largest difference first. */
export function compareFields(series: NonNullable<InstantQueryResponse["series"]>) {
  const byField = new Map<string, Record<ComparisonGroup, ValueCounts>>();
  const sizes = { selection: 0, baseline: 0 };
  for (const { labels = [], value = 0 } of series) {
    const spans = Number(value);
    const type = labels.find(({ key }) => key === "__meta_type")?.value?.stringValue;
    const label = labels.find(({ key }) => !key?.startsWith("__meta_"));
    if (!type || !label?.key) continue;
    const group = type.startsWith("selection") ? "selection" : "baseline";
    const counts = byField.get(label.key) ?? { selection: emptyCounts(), baseline: emptyCounts() };
    byField.set(label.key, counts);
    if (type === group) counts[group].byValue.set(JSON.stringify(label.value), spans);
    else counts[group].total = spans;
    // Every span has a name and a status, so the largest total is the size of the group.
    sizes[group] = Math.max(sizes[group], spans);
  }

  /** Returns lower and upper limits for the fraction of a group's spans that have the value `key`. */
  const fraction = ({ total, byValue }: ValueCounts, key: string, size: number) => {
    const listed = [...byValue.values()];
    const unlisted = Math.max(0, Math.round(total - listed.reduce((a, b) => a + b, 0)));
    const spans = byValue.get(key);
    return { min: (spans ?? 0) / (size || 1), max: (spans ?? Math.min(unlisted, ...listed)) / (size || 1) };
  };
  const fields = [...byField].map(([field, counts]): ComparedField => {
    const keys = new Set(GROUPS.flatMap((group) => [...counts[group].byValue.keys()]));
    const values = [...keys].map((key): ComparedValue => {
      const selection = fraction(counts.selection, key, sizes.selection);
      const baseline = fraction(counts.baseline, key, sizes.baseline);
      return {
        value: JSON.parse(key) as AttributeValue,
        selection: selection.min === selection.max ? selection.min : undefined,
        baseline: baseline.min === baseline.max ? baseline.min : undefined,
        gap: Math.max(0, selection.min - baseline.max, baseline.min - selection.max),
      };
    });
    return { field, values: values.sort((a, b) => b.gap - a.gap) };
  });
  return { sizes, fields: fields.sort((a, b) => (b.values[0]?.gap ?? 0) - (a.values[0]?.gap ?? 0)) };
}
