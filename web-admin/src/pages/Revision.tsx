import { Link } from "@tanstack/react-router";
import type { ReactNode } from "react";
import css from "./Revision.module.css";

/** Stands above a page while a revision is looked at, with the way back to now. */
export const Revision = ({ children }: { children: ReactNode }) => (
  <aside className={css.past} aria-label="Revision">
    <p>{children}</p>
    <Link to="." search={(was) => ({ ...was, at: undefined })}>
      Return to current state
    </Link>
  </aside>
);
