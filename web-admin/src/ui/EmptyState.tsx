import type { ReactNode } from "react";
import page from "./Page.module.css";

/** The empty state of a page. Its content is a bold statement, followed by the reason or the next step. */
export const EmptyState = ({ children }: { children: ReactNode }) => <p className={page.empty}>{children}</p>;

/** Takes the place of a page, or of its content, that has not arrived yet. */
export const Loading = () => <EmptyState>Loading…</EmptyState>;
