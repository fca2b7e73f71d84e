import { Link } from "@tanstack/react-router";
import page from "../../ui/Page.module.css";
import css from "../services/Services.module.css";
import type { TracesSearch } from "../traces/range";
import { type ErrorGroupKey, errorGroupLink } from "./report";

/** The type, message and innermost frame of an error group, as a link to its page. */
export const ErrorLink = ({ group, search }: { group: ErrorGroupKey; search: TracesSearch }) => (
  <Link {...errorGroupLink(group, search)} className={css.error} title={group.message}>
    <b>{group.type}</b> {group.message || (!group.type && "(no message)")}
    {group.frames && <span className={page.faint}> at {group.frames[0]}</span>}
  </Link>
);
