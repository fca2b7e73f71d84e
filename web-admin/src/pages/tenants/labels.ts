const pairWithName = (name: RegExp) =>
  new RegExp(String.raw`(?<=^|\s)(${name.source})=(?:"((?:\\.|[^"])*)"?|(\S*))`, "g");
const LABEL = pairWithName(/[A-Za-z][\w./-]*/);
/** In a form, the server validates the names. Those of claims can be URLs. */
const ANY_PAIR = pairWithName(/[^\s="]+/);

function extractPairs(text: string, pattern: RegExp) {
  const pairs: [name: string, value: string][] = [];
  const rest = text.replace(pattern, (_, name: string, quoted: string | undefined, bare = "") => {
    pairs.push([name, quoted?.replace(/\\(["\\])/g, "$1") ?? bare]);
    return "";
  });
  return { pairs, rest: rest.replace(/\s+/g, " ").trim() };
}

/** Parses labels such as `team=core env="load test"` from a search text. `rest` is the remaining text. */
export function parseLabels(text: string): { labels: Record<string, string>; rest: string } {
  const { pairs, rest } = extractPairs(text, LABEL);
  return { labels: Object.fromEntries(pairs), rest };
}

/** Parses a form field that has only labels. If there is an `error`, the form must not be submitted. */
export function parseLabelField(text: string): { labels: Record<string, string>; error: string | undefined } {
  const { pairs, rest } = extractPairs(text, ANY_PAIR);
  const labels = Object.fromEntries(pairs);
  if (rest) return { labels, error: `Write “${rest}” as name=value. Put a value with spaces in double quotes.` };

  const names = pairs.map(([name]) => name);
  const repeated = names.find((name, at) => names.indexOf(name) < at);
  return { labels, error: repeated && `“${repeated}” can have only one value.` };
}

export const formatLabels = (labels: Record<string, string>) =>
  Object.entries(labels)
    .map(([key, value]) => `${key}=${/[\s"]/.test(value) ? `"${value.replace(/["\\]/g, "\\$&")}"` : value}`)
    .join(" ");
