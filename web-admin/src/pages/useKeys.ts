import { useNavigate, useRouterState } from "@tanstack/react-router";
import { useEffect, useRef } from "react";
import { staying } from "./places";

/** Where `g` and a letter lead. */
export const letters: Record<string, readonly [to: string, name: string]> = {
  v: ["/services", "Services"],
  m: ["/map", "Service map"],
  a: ["/attention", "Attention"],
  s: ["/traces", "Search"],
  t: ["/tenants", "Tenants"],
  p: ["/sampling", "Sampling"],
  n: ["/nodes", "Nodes"],
  h: ["/history", "History"],
  u: ["/usage", "Usage"],
  i: ["/invoices", "Invoices"],
};

const ROW = "[role=table] [role=row]:has([role=cell]), tbody tr";
const ACTS = "a, button:enabled, summary";
const FIRST = `:is(${ROW}) :is(${ACTS})`;
const STEPS: Record<string, 1 | -1> = { j: 1, ArrowDown: 1, k: -1, ArrowUp: -1 };

const main = () => document.getElementById("main");

/** `Ctrl K` anywhere; the others where nothing is written: `g t` for tenants, `/` for the filter, `j` into the list or tree, `?` for all keys. */
export function useKeys(tenant: string | undefined, onGoTo: () => void, onHelp: () => void) {
  const navigate = useNavigate();
  // Where one has arrived, not where one is going.
  const path = useRouterState({ select: ({ resolvedLocation }) => resolvedLocation?.pathname });
  const first = useRef(path);
  // Who goes to a page goes on from there, and not from the navigation. A list that one comes back to has the focus already.
  useEffect(() => {
    if (first.current !== undefined && first.current !== path && !main()?.contains(document.activeElement))
      main()?.focus();
    first.current = path;
  }, [path]);
  const before = useRef("");
  useEffect(() => {
    const press = (event: KeyboardEvent) => {
      const { key } = event;
      const held = event.ctrlKey || event.metaKey || event.altKey;
      if (held && !event.altKey && key === "k") {
        event.preventDefault();
        return onGoTo();
      }
      const target = event.target as Element;
      if (key === "ArrowDown" && !held && target.matches("input[type=search]:not(dialog *)")) return into(FIRST, event);
      if (held || target.closest("input, textarea, select, [contenteditable=true], dialog")) return;
      const to = before.current === "g" ? letters[key]?.[0] : undefined;
      before.current = key;
      if (to) void navigate(staying(to, tenant));
      else if (key === "?") onHelp();
      else if (key === "/") into("input[type=search], [contenteditable=true]", event);
      else if (target.closest(ROW)) step(event);
      else if (!target.closest("[role=treegrid]")) {
        const isOnPage = target === document.body || target === main();
        if (key === "j" || (key === "ArrowDown" && isOnPage)) into(FIRST, event);
        if (isOnPage) pass(event);
      }
    };
    addEventListener("keydown", press);
    return () => removeEventListener("keydown", press);
  });
}

/** To the next row up or down in which there is something to open or to do. */
function step(event: KeyboardEvent) {
  const way = STEPS[event.key];
  if (!way) return;
  const rows = [...(main()?.querySelectorAll(ROW) ?? [])].filter((row) => row.querySelector(ACTS));
  const at = rows.findIndex((row) => row.contains(event.target as Element));
  rows[at + way]?.querySelector<HTMLElement>(ACTS)?.focus();
  event.preventDefault();
}

/** To the tree of a trace, which has keys of its own. It has the focus from the first that it takes. */
function pass(event: KeyboardEvent) {
  const tree = main()?.querySelector<HTMLElement>("[role=treegrid]");
  if (!tree || tree.dispatchEvent(new KeyboardEvent(event.type, event))) return;
  tree.focus();
  event.preventDefault();
}

function into(selector: string, event: KeyboardEvent) {
  const found = main()?.querySelector<HTMLElement>(selector);
  if (!found) return;
  found.focus();
  event.preventDefault();
}
