/** The purposes of rings, as they appear in URLs. */
const all = ["ingest", "build", "generate", "sample"] as const;
export type Purpose = (typeof all)[number];
export const isPurpose = (text: string): text is Purpose => all.some((one) => one === text);
