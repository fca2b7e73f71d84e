/** Capitalises the first letter. */
export const capitalize = (text: string) => text.charAt(0).toUpperCase() + text.slice(1);

/** Replaces underscores with spaces: `rate_limited` becomes `rate limited`. */
export const underscoresToSpaces = (name: string) => name.replaceAll("_", " ");

/** Adds thousands separators to an integer. Avoids `toLocaleString`, whose locale loading delays the first page. */
export const groupThousands = (whole: number | bigint) => String(whole).replace(/\B(?=(\d{3})+$)/g, ",");

/** Invisible bidirectional controls (Unicode UAX 9). They can reverse the text after them, including amounts. */
const BIDI_CONTROLS = /[\u202a-\u202e\u2066-\u2069]/g;

/** Escapes the bidirectional controls in untrusted text, as in `<U+202E>`. */
export const escapeBidi = (text: string) =>
  text.replace(BIDI_CONTROLS, (one) => `<U+${one.charCodeAt(0).toString(16).toUpperCase()}>`);

/** Escapes the characters that have a meaning in a regular expression. */
export const escapeRegex = (text: string) => text.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&");
