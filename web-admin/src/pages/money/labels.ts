/** Under this value of a label stands what has none, as the server writes it. */
export const NOBODY = "__missing__";
/** And under this one, what is of too many to tell them apart. */
export const OTHERS = "__overflow__";

/** A value of a label, as people read it. */
export const nameOf = (value: string) =>
  value === NOBODY ? "Unattributed" : value === OTHERS ? "Other (too many label values)" : value;

/** Several labels as one name; those that say nothing are left out. */
export function namesOf(labels: Record<string, string>): string {
  const said = [...new Set(Object.values(labels))].filter((value) => value !== NOBODY);
  return said.map(nameOf).join(", ") || nameOf(NOBODY);
}
