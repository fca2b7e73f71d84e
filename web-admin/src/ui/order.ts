/** What a column is called in the address, and what its rows are compared by. */
export type Order<T> = readonly [key: string, of: (row: T) => string | number | bigint | undefined];

let collator: Intl.Collator | undefined;

/**
 * Rows by the column that `order` names: texts from A, numbers from the largest, and the other way round after a `-`.
 * Those without a value come last either way; those that are alike stay as they were.
 */
export function ordered<T>(rows: readonly T[], columns: readonly { order?: Order<T> }[], order = ""): readonly T[] {
  const of = columns.find((column) => column.order?.[0] === order.replace(/^-/, ""))?.order?.[1];
  if (!of) return rows;
  collator ??= new Intl.Collator("en", { numeric: true });
  const { compare } = collator;
  const sign = order.startsWith("-") ? -1 : 1;
  return rows
    .map((row) => ({ row, value: of(row) }))
    .sort(({ value: a }, { value: b }) => {
      if (a === undefined || b === undefined) return Number(a === undefined) - Number(b === undefined);
      return sign * (typeof a === "string" ? compare(a, String(b)) : Number(b) - Number(a));
    })
    .map(({ row }) => row);
}

/** Which way a column runs, if it is the one that `order` names. */
export function way(key: string, isNumber: boolean, order: string | undefined) {
  if (order !== key && order !== `-${key}`) return undefined;
  return (order === key) === isNumber ? "descending" : "ascending";
}
