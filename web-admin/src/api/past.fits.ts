/** A protobuf message of any type. */
export type Row = Record<string, unknown>;

const said = (request: Row) =>
  Object.entries(request).filter(([key]) => !key.startsWith("$") && !key.startsWith("page"));
const empty = (value: unknown) =>
  value === undefined ||
  value === "" ||
  value === 0 ||
  value === 0n ||
  (typeof value === "object" && !Object.keys(value ?? {}).length);

/** Returns a predicate that matches the row that a get request identifies. */
export const strictly = (request: Row) => (row: Row) => said(request).every(([key, wanted]) => row[key] === wanted);

/** Returns a predicate that applies the filters of a list request. Empty filters are ignored. */
export function fits(request: Row) {
  const asked = said(request).filter(([, wanted]) => !empty(wanted));
  return (row: Row) => asked.every(([key, wanted]) => holds(key, wanted, row));
}

function holds(key: string, wanted: unknown, row: Row): boolean {
  const text = String(wanted);
  switch (key) {
    case "search":
      return [row.tenant, row.displayName].some((value) => String(value).toLowerCase().includes(text.toLowerCase()));
    case "prefix":
      return String(row.tenant).startsWith(text);
    case "labels":
      return Object.entries(wanted as Row).every(([label, value]) => (row.labels as Row)[label] === value);
    case "role":
      return (row.roles as string[]).includes(text);
  }
  if (Array.isArray(wanted)) return wanted.includes(row[key.replace(/s$/, "")]);
  if (key === "node" && row.seats)
    return (row.seats as Seat[]).some(({ owner, heir }) => [owner?.node, heir?.node].includes(text));
  if (key === "tenant" && row.spec) {
    const { realms = [] } = row.spec as { realms?: { tenant: string }[] };
    return realms.some(({ tenant }) => tenant === text || tenant === "*");
  }
  return row[key] === wanted;
}

type Seat = { owner?: { node: string }; heir?: { node: string } };
