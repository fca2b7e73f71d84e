import { spanId, type Trace } from "./columns";

/** Returns the rows whose service or name contains `text`, whose ID is `text`, or whose ID is in `others`. */
export function matchingRows(trace: Trace, text: string, others?: ReadonlySet<string>): number[] {
  const wanted = text.toLowerCase();
  if (!wanted) return [];
  const contains = (name: string) => name.toLowerCase().includes(wanted);
  const [services, names] = [trace.services.map(contains), trace.names.map(contains)];
  const rows = [];
  for (let row = 0; row < trace.length; row++) {
    const id = spanId(trace, row);
    if (services[trace.service[row]!] || names[trace.name[row]!] || id === wanted || others?.has(id)) rows.push(row);
  }
  return rows;
}

/** Returns the match after the row `from`, or the one before it. It wraps around at both ends. */
export const nextMatch = (matches: readonly number[], from: number, backwards: boolean) =>
  backwards
    ? (matches.findLast((row) => row < from) ?? matches.at(-1))
    : (matches.find((row) => row > from) ?? matches[0]);
