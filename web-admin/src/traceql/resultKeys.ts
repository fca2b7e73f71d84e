// A search result has the keys of attributes without their scopes, unless the query has the hint `scoped_keys`.

import { anyOf, codeTokens, isField } from "./tokens";
import { ATTRIBUTE_SCOPES } from "./vocabulary.gen";

const KEY_SCOPES = ATTRIBUTE_SCOPES.filter((scope) => scope !== "parent");
const SCOPE = new RegExp(String.raw`^(parent\.)?(?:span:|${anyOf(KEY_SCOPES)}?\.)`);

const unquote = (name: string) =>
  name.replace(/"((?:[^"\\]|\\.)*)"/g, (_, quoted: string) => quoted.replace(/\\(["\\])/g, "$1"));

/** Whether two spellings name the same field, as `status` and `span:status` do. */
export const isSameField = (a: string, b: string) =>
  unquote(a.replace(/^span:/, "")) === unquote(b.replace(/^span:/, ""));

/** Returns the key of a field in a result without scopes. */
export const unscopedKey = (field: string) => unquote(field.replace(SCOPE, "$1"));

/** Returns those of `fields` that share their key with another field of the query `q`. */
export function ambiguousFields(q: string, fields: string[]): string[] {
  const tokens = codeTokens(q);
  // A match of `anyAttribute` can have any key.
  if (tokens.some(({ text }) => text === "anyAttribute")) return fields;
  const others = tokens.filter(isField).map(({ text }) => text);
  return fields.filter((field) =>
    others.some((other) => unscopedKey(other) === unscopedKey(field) && !isSameField(other, field)),
  );
}
