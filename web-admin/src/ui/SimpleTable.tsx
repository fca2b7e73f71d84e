import type { ReactNode } from "react";
import { EmptyState } from "./EmptyState";
import css from "./SimpleTable.module.css";
import type { Column } from "./Table";

type Props<T> = {
  label: string;
  columns: readonly Column<T>[];
  rows: readonly T[];
  id: (row: T) => string;
  empty: ReactNode;
  /** Shows `empty` as a plain paragraph instead of a page-wide `EmptyState`. This is the default for a string. */
  isMinor?: boolean;
};

/** A simple table for short lists of items that have no page of their own. Rows grow to fit their content. */
export function SimpleTable<T>({ label, columns, rows, id, empty, isMinor = typeof empty === "string" }: Props<T>) {
  if (rows.length === 0) return isMinor ? <p className={css.empty}>{empty}</p> : <EmptyState>{empty}</EmptyState>;
  return (
    <table className={css.table} aria-label={label}>
      <thead>
        <tr>
          {columns.map(({ name, width, number }) => (
            <th key={name} scope="col" style={{ width }} className={number ? css.number : undefined}>
              {name.startsWith("(") ? <span className="unseen">{name.slice(1, -1)}</span> : name}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>
        {rows.map((row) => (
          <tr key={id(row)}>
            {columns.map(({ name, number, cell }) => (
              <td
                key={name}
                data-name={name.startsWith("(") ? undefined : name}
                className={number ? css.number : undefined}
              >
                {cell(row)}
              </td>
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  );
}
