import { useNavigate, useRouterState } from "@tanstack/react-router";
import { useEffect, useRef } from "react";

/** Where `g` and a letter lead. */
export const letters: Record<string, readonly [to: string, name: string]> = {
  s: ["/traces", "Search"],
  t: ["/tenants", "Tenants"],
  p: ["/sampling", "Sampling"],
  n: ["/nodes", "Nodes"],
  h: ["/history", "History"],
  u: ["/usage", "Usage"],
  i: ["/invoices", "Invoices"],
};

const main = () => document.getElementById("main");

/** `Ctrl K` anywhere; the others where nothing is written: `g t` for tenants, `/` for the filter, `j` into the list or tree, `?` for all keys. */
export function useKeys(onGoTo: () => void, onHelp: () => void) {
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
      if (key === "ArrowDown" && !held && target.matches("input[type=search]:not(dialog *)"))
        return into("[role=row] a", event);
      if (held || target.closest("input, textarea, select, [contenteditable=true], dialog")) return;
      const to = before.current === "g" ? letters[key]?.[0] : undefined;
      before.current = key;
      if (to) void navigate({ to: to as "/" });
      else if (key === "?") onHelp();
      else if (key === "/") into("input[type=search]", event);
      else if (target === document.body || target === main()) {
        if (key === "j" || key === "ArrowDown") into("[role=row] a", event);
        pass(event);
      }
    };
    addEventListener("keydown", press);
    return () => removeEventListener("keydown", press);
  });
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
