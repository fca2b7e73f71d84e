/** The tabs of the invoice list. They are separate from `standing.tsx`, so that the first page need not load it. */
export const TABS = ["draft", "due", "paid", "over"] as const;
export type Tab = (typeof TABS)[number];
