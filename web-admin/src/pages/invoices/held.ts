import { useSyncExternalStore } from "react";
import type { Invoice } from "takt-admin/gen/takt/admin/v1/ledger_pb";

// Drafts that are left out when many are made final. Who holds one back opens it and corrects it, so the tab remembers them, and by
// tenant and month: a draft that is made anew has another id.
const KEY = "takt.held-back";
const heard = new Set<() => void>();
let held: ReadonlySet<string> = new Set(sessionStorage.getItem(KEY)?.split(" "));

const nameOf = ({ tenant, period }: Invoice) => `${tenant}/${period}`;

/** Leaves a draft out, or takes it in again. */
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
