/** The label value that the server reports for usage without the label. */
export const NOBODY = "__missing__";
/** The label value that the server reports for usage beyond the limit on distinct label values. */
export const OTHERS = "__overflow__";

/** Formats a label value for display. */
export const nameOf = (value: string) =>
  value === NOBODY ? "Unattributed" : value === OTHERS ? "Other (too many label values)" : value;

/** Joins the values of several labels into one name. Omits missing and repeated values. */
export function namesOf(labels: Record<string, string>): string {
  const said = [...new Set(Object.values(labels))].filter((value) => value !== NOBODY);
  return said.map(nameOf).join(", ") || nameOf(NOBODY);
}
