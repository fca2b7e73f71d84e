import { useNavigate, useRouterState } from "@tanstack/react-router";
import { useEffect, useRef } from "react";
import { staying } from "./places";

/** The page that each shortcut of `g` and a letter opens. */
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

/**
 * Installs the keyboard shortcuts. `Ctrl K` works everywhere. The others work outside text inputs: `g t` for tenants,
 * `/` for the filter, `j` to enter the list or tree, and `?` for help.
 */
export function useKeys(tenant: string | undefined, onGoTo: () => void, onHelp: () => void) {
  const navigate = useNavigate();
  // The resolved location changes only when a navigation has finished.
  const path = useRouterState({ select: ({ resolvedLocation }) => resolvedLocation?.pathname });
  const first = useRef(path);
  // After a navigation, move the focus from the menu to the page, unless the page has already taken it.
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

/** Moves the focus to the next or previous row that has a link or a button. */
function step(event: KeyboardEvent) {
  const way = STEPS[event.key];
  if (!way) return;
  const rows = [...(main()?.querySelectorAll(ROW) ?? [])].filter((row) => row.querySelector(ACTS));
  const at = rows.findIndex((row) => row.contains(event.target as Element));
  rows[at + way]?.querySelector<HTMLElement>(ACTS)?.focus();
  event.preventDefault();
}

/** Forwards a key to the trace's span tree, which has its own shortcuts. Focuses the tree if it handles the key. */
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
