import { ConnectError, createClient } from "@connectrpc/connect";
import { useTransport } from "@connectrpc/connect-query";
import { useQuery, useQueryClient } from "@tanstack/react-query";
import { useRouter } from "@tanstack/react-router";
import { SessionService } from "takt-admin/gen/takt/admin/v1/session_pb";
import { readSignInCallback, redirectUri } from "../api/oidc";
import { session } from "../api/session";
import { Loading } from "../ui/EmptyState";
import { SignInPage } from "./SignIn";

/** The OIDC callback page. Exchanges the authorisation code for a token, then returns to the original page. */
export function OidcCallbackPage() {
  const transport = useTransport();
  const router = useRouter();
  const queries = useQueryClient();
  const { error } = useQuery({
    queryKey: ["signed in", location.search],
    retry: false,
    staleTime: Number.POSITIVE_INFINITY,
    queryFn: async () => {
      const { begun, code } = readSignInCallback(new URLSearchParams(location.search));
      const { token } = await createClient(SessionService, transport).exchangeCode({
        issuer: begun.issuer,
        code,
        codeVerifier: begun.verifier,
        redirectUri: redirectUri(),
      });
      session.signIn(token);
      void queries.invalidateQueries();
      router.history.replace(begun.back);
      return true;
    },
  });
  if (!error) return <Loading />;
  const why = error instanceof ConnectError ? error.rawMessage : error.message;
  return <SignInPage reason="unknown" why={why} onDone={() => router.navigate({ to: "/", replace: true })} />;
}
