/** With a capital, as a sentence begins. */
export const capital = (text: string) => text.charAt(0).toUpperCase() + text.slice(1);

/** `rate_limited` as words. */
export const spaced = (name: string) => name.replaceAll("_", " ");

/** A whole number with its thousands parted. The browser's own way loads a locale first, which holds up the first page. */
export const grouped = (whole: number | bigint) => String(whole).replace(/\B(?=(\d{3})+$)/g, ",");
