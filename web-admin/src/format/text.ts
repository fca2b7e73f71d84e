/** With a capital, as a sentence begins. */
export const capital = (text: string) => text.charAt(0).toUpperCase() + text.slice(1);

/** `rate_limited` as words. */
export const spaced = (name: string) => name.replaceAll("_", " ");

/** A whole number with its thousands parted. The browser's own way loads a locale first, which holds up the first page. */
export const grouped = (whole: number | bigint) => String(whole).replace(/\B(?=(\d{3})+$)/g, ",");

/** Characters that nobody sees and that turn around all text behind them, our own words and amounts too (Unicode's UAX 9). */
const TURNING = /[\u202a-\u202e\u2066-\u2069]/g;

/** What others wrote, with such characters as `<U+202E>`. */
export const harmless = (text: string) =>
  text.replace(TURNING, (one) => `<U+${one.charCodeAt(0).toString(16).toUpperCase()}>`);
