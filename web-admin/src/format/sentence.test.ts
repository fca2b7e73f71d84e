import { expect, test } from "vitest";
import { readableSentence } from "./sentence";

test.each([
  [
    'ingestion.attribute_rules is [{"name":"a","action":"drop","keys":["b"]}] for shop',
    "Attribute rules for shop: Drop `b`.",
  ],
  ["ingestion.attribute_rules is [] for all tenants", "Attribute rules for all tenants: none"],
  [
    "ingestion.rate_limit_bytes is 80,000,000 bytes per second for a",
    "ingestion.rate_limit_bytes is 80 MB per second for a",
  ],
  ["compaction.block_retention is 336h for all tenants", "compaction.block_retention is 14 days for all tenants"],
])("%s is made readable", (sentence, expected) => {
  expect(readableSentence(sentence)).toBe(expected);
});

test.each([
  "budget.amount is 200.00 per month for shop",
  "budget.amount is unlimited for shop",
  "ingestion.rate_limit_spans is 10,000 per second for shop",
  "cost_attribution.max_cardinality is 0 for shop",
  "compaction.keep is 90d { status = error } for shop",
  "shop is suspended: 336h for nothing",
])("%s stays as it is", (sentence) => {
  expect(readableSentence(sentence)).toBe(sentence);
});
