import { useNavigate } from "@tanstack/react-router";
import { useEffect } from "react";
import { session } from "../api/session";
import { readsTraces } from "../api/tempo";

/** Opens the first page: Services for a user who may read traces, and Attention for the others. */
export function Start() {
  const navigate = useNavigate();
  useEffect(() => {
    let isCurrent = true;
    const token = session.traceToken();
    void readsTraces(token).then((mayRead) => {
      if (!isCurrent) return;
      if (mayRead) return navigate({ to: "/services", replace: true });
      // This page runs again after the sign-in.
      if (!token) return session.demand();
      return navigate({ to: "/attention", replace: true }).then(() => session.denyTraces(token));
    });
    return () => {
      isCurrent = false;
    };
  }, [navigate]);
  return null;
}
