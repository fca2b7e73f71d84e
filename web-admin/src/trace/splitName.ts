const MAX_END = 24;
const END_WITHOUT_SEPARATOR = 10;
/** Matches names that end in "service". Their start tells them apart, so their end need not stay visible. */
const COMMON_END = /^[\w-]+service$/i;

/** Splits a name into its start and the end that must stay visible. It splits at a separator if there is one. */
export function splitName(name: string): [start: string, end: string] {
  if (name.length <= MAX_END / 2 || COMMON_END.test(name)) return [name, ""];
  const last = Array.from(name.slice(-Math.min(MAX_END, Math.floor((name.length * 2) / 3))));
  const separator = last.findIndex((character) => /[\s/.:_-]/.test(character));
  const end = last.slice(separator >= 0 ? separator : -END_WITHOUT_SEPARATOR).join("");
  return [name.slice(0, -end.length), end];
}
