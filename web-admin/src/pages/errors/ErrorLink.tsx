import { Link } from "@tanstack/react-router";
import css from "../services/Services.module.css";
import type { TracesSearch } from "../traces/range";
import { type ErrorGroupKey, errorGroupLink } from "./report";

/** The type and message of an error group, as a link to its page. */
export const ErrorLink = ({ group, search }: { group: ErrorGroupKey; search: TracesSearch }) => (
  <Link {...errorGroupLink(group, search)} className={css.error} title={group.message}>
    <b>{group.type}</b> {group.message || (!group.type && "(no message)")}
  </Link>
);
