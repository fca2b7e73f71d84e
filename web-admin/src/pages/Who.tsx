import { useQueryClient } from "@tanstack/react-query";
import type { WhoAmIResponse } from "takt-admin/gen/takt/admin/v1/session_pb";
import { session } from "../api/session";
import css from "./Shell.module.css";

/** Who one is, and the way out. Where everybody may do everything there is nothing to say. */
export function Who({ who }: { who: WhoAmIResponse | undefined }) {
  const queries = useQueryClient();
  const anonymous = !who || who.principal === "anonymous";
  if (anonymous && who?.may.includes("access:write")) return null;
  const leave = () => {
    session.end();
    // Whoever comes next sees nothing of it.
    queries.clear();
  };
  return (
    <p className={css.who}>
      <span title={who?.principal}>{anonymous ? "Not signed in" : who.principal}</span>
      <button type="button" onClick={leave}>
        {anonymous ? "Sign in" : "Sign out"}
      </button>
    </p>
  );
}
