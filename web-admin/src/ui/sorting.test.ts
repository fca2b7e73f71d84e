import { expect, test } from "vitest";
import { type ColumnSort, sortDirection, sortRows } from "./sorting";

type Row = { name: string; sum?: bigint };
const rows: Row[] = [{ name: "b10", sum: 5n }, { name: "C" }, { name: "b9", sum: 5n }, { name: "a", sum: 70n }];
const columns: { order?: ColumnSort<Row> }[] = [
  {},
  { order: ["name", ({ name }) => name] },
  { order: ["sum", ({ sum }) => sum] },
];
const sortedBy = (order?: string) =>
  sortRows(rows, columns, order)
    .map(({ name }) => name)
    .join(" ");

test("texts begin with A and numbers with the largest; what has no value is last", () => {
  expect(["name", "-name", "sum", "-sum"].map(sortedBy)).toEqual([
    "a b9 b10 C",
    "C b10 b9 a",
    "a b10 b9 C",
    "b10 b9 a C",
  ]);
  expect(["sum", "-sum", "name"].map((order) => sortDirection("sum", true, order))).toEqual([
    "descending",
    "ascending",
    undefined,
  ]);
  expect(sortDirection("name", false, "name")).toBe("ascending");
});

test("an order that no column has changes nothing", () => {
  for (const order of [undefined, "-", "colour"]) expect(sortRows(rows, columns, order)).toBe(rows);
});

test("amounts are compared only within their currency", () => {
  const amounts = [
    ["JPY", 900n],
    ["EUR", 5n],
    ["USD", 7n],
    ["EUR", 8n],
  ] as const;
  const sorted = (order: string) => sortRows(amounts, [{ order: ["cost", (amount) => amount] }], order).join(" ");
  expect(sorted("cost")).toBe("EUR,8 EUR,5 JPY,900 USD,7");
  expect(sorted("-cost")).toBe("EUR,5 EUR,8 JPY,900 USD,7");
});
