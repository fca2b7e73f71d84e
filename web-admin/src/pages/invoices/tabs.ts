/** The tabs of the list of invoices. Apart from what they ask for, so that the first page does not load that. */
export const TABS = ["draft", "due", "paid", "over"] as const;
export type Tab = (typeof TABS)[number];
