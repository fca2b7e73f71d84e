/** An amount of money. Amounts in different currencies cannot be compared. */
type Amount = readonly [currency: string, micro: bigint];

/** A column's sort key in the URL, and the function that returns a row's sort value. */
export type ColumnSort<T> = readonly [key: string, of: (row: T) => string | number | bigint | Amount | undefined];

let collator: Intl.Collator | undefined;

/**
 * Sorts rows by the column that `order` names: strings ascending and numbers descending, or the reverse if `order`
 * starts with `-`. Amounts are grouped by currency. Rows without a value always come last. The sort is stable.
 */
export function sortRows<T>(
  rows: readonly T[],
  columns: readonly { order?: ColumnSort<T> }[],
  order = "",
): readonly T[] {
  const of = columns.find((column) => column.order?.[0] === order.replace(/^-/, ""))?.order?.[1];
  if (!of) return rows;
  collator ??= new Intl.Collator("en", { numeric: true });
  const { compare } = collator;
  const sign = order.startsWith("-") ? -1 : 1;
  return rows
    .map((row) => ({ row, value: of(row) }))
    .sort(({ value: a }, { value: b }) => {
      if (a === undefined || b === undefined) return Number(a === undefined) - Number(b === undefined);
      if (typeof a === "object" && typeof b === "object") return compare(a[0], b[0]) || sign * Number(b[1] - a[1]);
      return sign * (typeof a === "string" ? compare(a, String(b)) : Number(b) - Number(a));
    })
    .map(({ row }) => row);
}

/** Returns a column's sort direction, or undefined if the rows are not sorted by it. */
export function sortDirection(key: string, isNumber: boolean, order: string | undefined) {
  if (order !== key && order !== `-${key}`) return undefined;
  return (order === key) === isNumber ? "descending" : "ascending";
}
