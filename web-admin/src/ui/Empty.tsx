import type { ReactNode } from "react";
import page from "./Page.module.css";

/** Instead of all that a page would show: in bold that there is nothing, then why, or the next step. */
export const Empty = ({ children }: { children: ReactNode }) => <p className={page.empty}>{children}</p>;
