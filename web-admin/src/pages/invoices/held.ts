import { useSyncExternalStore } from "react";
import type { Invoice } from "takt-admin/gen/takt/admin/v1/ledger_pb";

// The drafts that are excluded from bulk finalising. Users leave the list to correct them, so session storage keeps
// them. They are keyed by tenant and month, because a recreated draft has a new ID.
const KEY = "takt.held-back";
const heard = new Set<() => void>();
let held: ReadonlySet<string> = new Set(sessionStorage.getItem(KEY)?.split(" "));

const nameOf = ({ tenant, period }: Invoice) => `${tenant}/${period}`;

/** Toggles whether a draft is excluded from bulk finalising. */
export function turn(invoice: Invoice) {
  const next = new Set(held);
  if (!next.delete(nameOf(invoice))) next.add(nameOf(invoice));
  held = next;
  sessionStorage.setItem(KEY, [...held].join(" "));
  for (const hear of heard) hear();
}

function listen(hear: () => void) {
  heard.add(hear);
  return () => heard.delete(hear);
}

export function useIsHeld(): (invoice: Invoice) => boolean {
  const all = useSyncExternalStore(listen, () => held);
  return (invoice) => all.has(nameOf(invoice));
}
