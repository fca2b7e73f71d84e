/** The month before, as in `2026-11`. */
export const before = (period: string) => shifted(period, -1);

/** This month and those before it, newest first. */
export function lastMonths(count: number, now = new Date()): string[] {
  const current = now.toISOString().slice(0, 7);
  return Array.from({ length: count }, (_, ago) => shifted(current, -ago));
}

export function shifted(period: string, months: number): string {
  const [year = 0, number = 1] = period.split("-").map(Number);
  return new Date(Date.UTC(year, number - 1 + months)).toISOString().slice(0, 7);
}

/** The year before a month and the year from it on, earliest first. */
export const around = (period: string) => Array.from({ length: 24 }, (_, at) => shifted(period, at - 12));

/** Of what is dated, earliest first, that which holds as a month begins; before all of them, the first. */
export const holding = <T extends { from: string }>(dated: readonly T[], period: string): T | undefined =>
  dated.findLast(({ from }) => from <= period) ?? dated[0];
