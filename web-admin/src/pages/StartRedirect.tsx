import { useRouter } from "@tanstack/react-router";
import { useEffect } from "react";
import { canReadTraces } from "../api/queryApi";
import { session } from "../api/session";
import { Loading } from "../ui/EmptyState";

/** Opens the first page: Services for a user who may read traces, and Attention for the others. */
export function StartRedirect() {
  const router = useRouter();
  useEffect(() => {
    let isCurrent = true;
    const token = session.traceToken();
    void canReadTraces(token).then((mayRead) => {
      // If the user has opened another page, this one stays mounted until that page's code has loaded.
      if (!isCurrent || router.latestLocation.pathname !== "/") return;
      if (mayRead) return router.navigate({ to: "/services", replace: true });
      // This page runs again after the sign-in.
      if (!token) return session.requireSignIn();
      return router.navigate({ to: "/attention", replace: true }).then(() => session.denyTraces(token));
    });
    return () => {
      isCurrent = false;
    };
  }, [router]);
  return <Loading />;
}
