/** The categories of the History page. They are separate from `resourceKinds.ts`, so that the first page need not load it. */
export const HISTORY_CATEGORIES = ["all", "tenants", "access", "money", "cluster", "jobs", "reports"] as const;
export type HistoryCategory = (typeof HISTORY_CATEGORIES)[number];
