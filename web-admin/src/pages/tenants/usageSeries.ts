import { fromBinary } from "@bufbuild/protobuf";
import { BinaryReader } from "@bufbuild/protobuf/wire";
import type { AuditEntry } from "takt-admin/gen/takt/admin/v1/resources_pb";
import { LedgerEventSchema } from "takt-admin/gen/takt/control/log/v1/ledger_pb";

/** A node's report of a tenant's usage. `at` is in Unix seconds. */
export type UsageReport = { at: number; quantities: Record<string, number> };

/** The number of the field `ledger` in a control log event. The console's events have no schema: see opaqueEvent.ts. */
const LEDGER_FIELD = 15;

/** Returns the usage that an entry of the history posted, or undefined if it posted none. */
export function readUsageReport({ at, events }: AuditEntry): UsageReport | undefined {
  const ledgerFields = events.flatMap(({ $unknown = [] }) => $unknown.filter(({ no }) => no === LEDGER_FIELD));
  const lines = ledgerFields.flatMap(({ data }) => {
    const { event } = fromBinary(LedgerEventSchema, new BinaryReader(data).bytes());
    const posted = event.case === "posted" ? event.value.posting?.what : undefined;
    return posted?.case === "usage" ? posted.value.lines : [];
  });
  if (lines.length === 0) return undefined;

  const quantities: Record<string, number> = {};
  for (const { dimension, quantity } of lines) quantities[dimension] = (quantities[dimension] ?? 0) + Number(quantity);
  return { at: Number(at / 1_000_000_000n), quantities };
}

type Steps = { seconds: number; count: number; now: number };

/** Sums a dimension in steps that end with the current one. Steps before the first known report have no value. */
export function sumBySteps(reports: readonly UsageReport[], dimension: string, { seconds, count, now }: Steps) {
  const first = Math.floor(now / seconds) - count + 1;
  const stepOf = (at: number) => Math.floor(at / seconds) - first;
  const firstKnown = reports.reduce((earliest, { at }) => Math.min(earliest, stepOf(at)), count);

  const values = Array.from({ length: count }, (_, step) => (step < firstKnown ? null : 0) as number | null);
  for (const { at, quantities } of reports) {
    // The server's clock can be ahead of the browser's.
    const step = Math.min(stepOf(at), count - 1);
    if (step >= 0) values[step] = (values[step] ?? 0) + (quantities[dimension] ?? 0);
  }
  return { times: values.map((_, step) => (first + step) * seconds), values };
}
