// Splits TraceQL into tokens, as the server's lexer does. The text may be incomplete or invalid.

import { escapeRegex } from "../format/text";
import {
  ATTRIBUTE_SCOPES,
  DURATION_INTRINSICS,
  DURATION_UNITS,
  ENUM_INTRINSICS,
  INTRINSIC_SCOPES,
  NUMBER_INTRINSICS,
  OPERATORS,
  STRING_INTRINSICS,
} from "./vocabulary.gen";

/** Returns a pattern that matches the first of `words` that fits. */
export const anyOf = (words: readonly string[]) => `(?:${words.map(escapeRegex).join("|")})`;

const QUOTED = String.raw`"(?:[^"\\\n]|\\.)*`;
const NAME_PART = String.raw`(?:[^\s{}()=~!<>&|^,"]|${QUOTED}(?:"|\\?$))`;
const DECIMAL = String.raw`(?:\d[\d_]*(?:\.\d*)?|\.\d+)`;

/** The first pattern that matches decides. An unclosed string or comment extends to the end of the text. */
const PATTERNS = {
  comment: String.raw`//.*|/\*[\s\S]*?(?:\*/|$)`,
  string: String.raw`${QUOTED}(?:"|\\?$)?|\x60[^\x60]*\x60?`,
  number: String.raw`0[xob][\da-fA-F_]+|(?:${DECIMAL}${anyOf(DURATION_UNITS)})+|${DECIMAL}(?:[eE][+-]?\d+)?`,
  attribute: String.raw`${anyOf(ATTRIBUTE_SCOPES)}?\.${NAME_PART}*`,
  word: String.raw`${anyOf(INTRINSIC_SCOPES)}:\w*|[A-Za-z_]\w*`,
  operator: anyOf(OPERATORS),
  punctuation: String.raw`\S`,
};
const TOKEN = new RegExp(
  Object.entries(PATTERNS)
    .map(([kind, pattern]) => `(?<${kind}>${pattern})`)
    .join("|"),
  "g",
);

export type TokenKind = keyof typeof PATTERNS;
export type Token = { kind: TokenKind; text: string; from: number; to: number };

/** Returns the tokens of a text, including its comments. */
export function* tokenize(query: string): Generator<Token> {
  for (const { 0: text, index: from, groups = {} } of query.matchAll(TOKEN)) {
    const kind = Object.keys(groups).find((name) => groups[name] !== undefined) as TokenKind;
    yield { kind, text, from, to: from + text.length };
  }
}

/** Returns the tokens of a text without its comments. */
export const codeTokens = (query: string) => [...tokenize(query)].filter(({ kind }) => kind !== "comment");

/** Every way to write an intrinsic. */
export const INTRINSIC_SPELLINGS = [
  ...DURATION_INTRINSICS,
  ...ENUM_INTRINSICS,
  ...NUMBER_INTRINSICS,
  ...STRING_INTRINSICS,
];

/** Whether a token names an attribute or an intrinsic. */
export const isField = ({ kind, text }: Token) => kind === "attribute" || INTRINSIC_SPELLINGS.includes(text);

const CLOSED_QUOTES = new RegExp(`^(?:[^"]|${QUOTED}")*$`);

/** Returns the delimiter that is missing if a token ends inside a string, a quoted name or a comment. */
export function missingDelimiter({ kind, text }: Token): string | undefined {
  if (kind === "comment") return text.startsWith("//") ? "\n" : /^\/\*.*\*\/$/s.test(text) ? undefined : "*/";
  if (kind === "string" && text.startsWith("`")) return /^`.*`$/s.test(text) ? undefined : "`";
  return CLOSED_QUOTES.test(text) ? undefined : '"';
}
