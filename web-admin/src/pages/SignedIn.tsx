import { ConnectError, createClient } from "@connectrpc/connect";
import { useTransport } from "@connectrpc/connect-query";
import { useQuery, useQueryClient } from "@tanstack/react-query";
import { useRouter } from "@tanstack/react-router";
import { SessionService } from "takt-admin/gen/takt/admin/v1/session_pb";
import { redirectUri, returned } from "../api/oidc";
import { session } from "../api/session";
import { SignIn } from "./SignIn";

/** The OIDC callback page. Exchanges the authorisation code for a token, then returns to the original page. */
export function SignedIn() {
  const transport = useTransport();
  const router = useRouter();
  const queries = useQueryClient();
  const { error } = useQuery({
    queryKey: ["signed in", location.search],
    retry: false,
    staleTime: Number.POSITIVE_INFINITY,
    queryFn: async () => {
      const { begun, code } = returned(new URLSearchParams(location.search));
      const { token } = await createClient(SessionService, transport).exchangeCode({
        issuer: begun.issuer,
        code,
        codeVerifier: begun.verifier,
        redirectUri: redirectUri(),
      });
      session.begin(token);
      void queries.invalidateQueries();
      router.history.replace(begun.back);
      return true;
    },
  });
  if (!error) return null;
  const why = error instanceof ConnectError ? error.rawMessage : error.message;
  return <SignIn asked="unknown" why={why} onDone={() => router.navigate({ to: "/", replace: true })} />;
}
