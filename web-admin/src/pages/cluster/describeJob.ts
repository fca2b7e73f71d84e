import type { JobPayload, RedactionJob } from "takt-admin/gen/takt/control/log/v1/jobs_pb";
import { formatBytes, pluralize } from "../../format/quantity";

/** Describes a job's task in one sentence. */
export function describeJob({ kind }: JobPayload): string {
  const { case: name, value: it } = kind;
  switch (name) {
    case undefined:
      return "Unknown job type";
    case "compaction":
      return `Compact ${pluralize(it.blocks.length, "block")}${it.bytes ? ` of ${formatBytes(Number(it.bytes))}` : ""}`;
    case "retention":
      return "Delete data past retention";
    case "redaction":
      return describeRedaction(it);
    case "tenantPurge":
      return "Delete all of the tenant's data";
    case "conversion":
      return `Convert ${pluralize(it.blocks.length, "block")} to ${it.format}`;
    case "index":
      return "Write the tenant's block index";
    case "decisionRetention":
      return "Delete sampling decisions past retention";
  }
}

/** The server replaces the query and rules of a redaction with a reference, because they may contain personal data. */
function describeRedaction({ query, traceIds, dryRun }: RedactionJob): string {
  if (query.startsWith("@rules/"))
    return dryRun ? "Count the traces that attribute rules would change" : "Apply attribute rules to stored spans";

  const condition = query.startsWith("@query/") ? "a query" : query;
  const which = query ? `traces that match ${condition}` : pluralize(traceIds.length, "trace");
  return dryRun ? `Count ${which}` : `Remove ${which}`;
}
