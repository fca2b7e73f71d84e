/** Matches a string (which may be unfinished), an empty object or array, punctuation, or a literal. */
const TOKEN = /"[^"\\]*(?:\\.?[^"\\]*)*"?|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:"]+/gs;
/** Deeper levels are not indented further, so that the result stays proportional to the input. */
const MAX_INDENT = 16;

const startsLikeJson = (text: string) => /^\s*[{[]/.test(text);

/** Parses a JSON object or array. Returns nothing for any other text. */
export function parseJson(text: string): unknown {
  try {
    return startsLikeJson(text) ? JSON.parse(text) : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Indents a JSON object or array, and returns nothing for any other text. Only white space changes, so large numbers
 * keep their digits. A value that Takt truncated is indented although it is no longer valid JSON.
 */
export function indentJson(text: string, isTruncated = false): string | undefined {
  if (isTruncated ? !/^\s*(\{\s*"|\[\s*[{["])/.test(text) : parseJson(text) === undefined) return undefined;
  let depth = 0;
  const newLine = (change: number) => {
    depth = Math.max(0, depth + change);
    return `\n${"  ".repeat(Math.min(depth, MAX_INDENT))}`;
  };
  const indent = (token: string) => {
    if (token === "{" || token === "[") return token + newLine(1);
    if (token === "}" || token === "]") return newLine(-1) + token;
    if (token === ",") return token + newLine(0);
    return token === ":" ? ": " : token;
  };
  return (text.match(TOKEN) ?? []).map(indent).join("");
}
