/** The filters of a list by their names. A filter without a value is not in use. */
export type Filters = Record<string, string | false | undefined>;

const conjunction = new Intl.ListFormat("en-GB");

/** `Filtered by the text “shop” and the state “Lost”.`, or an empty string if no filter is in use. */
export function describeFilters(filters: Filters): string {
  const used = Object.entries(filters).flatMap(([name, value]) => (value ? [`the ${name} “${value}”`] : []));
  return used.length > 0 ? `Filtered by ${conjunction.format(used)}.` : "";
}

/** Returns the label of `value` among the choices of a control. */
export const choiceLabel = (choices: readonly (readonly [string, string])[], value: string | undefined) =>
  choices.find(([choice]) => choice === value)?.[1];
