/** The categories of the History page. They are separate from `kinds.ts`, so that the first page need not load it. */
export const ABOUTS = ["all", "tenants", "access", "money", "cluster", "reports"] as const;
export type About = (typeof ABOUTS)[number];
