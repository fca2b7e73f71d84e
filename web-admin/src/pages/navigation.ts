import type { TracesSearch } from "./traces/range";

/** The groups of the navigation menu, each with its pages as pairs of path and label. */
export const MENU_GROUPS = [
  [
    "Traces",
    [
      ["/services", "Services"],
      ["/incidents", "Incidents"],
      ["/alerts", "Alerts"],
      ["/errors", "Errors"],
      ["/map", "Service map"],
      ["/traces", "Search"],
      ["/differences", "What is different?"],
      ["/slower", "Why is it slower?"],
      ["/explain", "Dropped traces"],
    ],
  ],
  [
    "Tenants",
    [
      ["/tenants", "Tenants"],
      ["/defaults", "Default limits"],
      ["/default-rules", "Default rules"],
      ["/sampling", "Sampling"],
    ],
  ],
  [
    "Cluster",
    [
      ["/ring", "Partitions"],
      ["/nodes", "Nodes"],
      ["/lanes", "Lanes"],
      ["/jobs", "Jobs"],
      ["/members", "Control plane"],
    ],
  ],
  [
    "Security",
    [
      ["/history", "History"],
      ["/queries", "Queries"],
      ["/access", "Access"],
    ],
  ],
  [
    "Billing",
    [
      ["/usage", "Usage"],
      ["/invoices", "Invoices"],
      ["/rate-cards", "Rate cards"],
      ["/licences", "Licences"],
    ],
  ],
] as const;

/** The pages that show the traces of one tenant. */
export const TRACE_PAGES = [
  "/services",
  "/incidents",
  "/errors",
  "/alerts",
  "/map",
  "/traces",
  "/differences",
  "/slower",
  "/find",
  "/explain",
];

/** Returns a link to `to`. Links to trace pages keep the tenant, environment, filter and time range of `scope`. */
export const linkKeepingScope = (to: string, scope: TracesSearch) => ({
  to: to as "/traces",
  search: TRACE_PAGES.some((page) => to.startsWith(page)) ? scope : {},
});
