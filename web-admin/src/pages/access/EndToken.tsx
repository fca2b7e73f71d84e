import { useQueryClient } from "@tanstack/react-query";
import { useEffect, useState } from "react";
import { type CreateTokenResponse, type Token, TokenService } from "takt-admin/gen/takt/admin/v1/access_pb";
import { session } from "../../api/session";
import { ChangeForm } from "../../ui/ChangeForm";
import { TextField } from "../../ui/Dialog";
import { useInitialValue } from "../../ui/useInitialValue";

const { deleteToken, revokeToken } = TokenService.method;

type RevokeProps = {
  token: Token;
  /** The new token whose secret is on the page. Signing out would remove that secret. */
  created: CreateTokenResponse | undefined;
  onClose: () => void;
};

export function RevokeTokenForm({ token: { name, version, prefix, policy }, created, onClose }: RevokeProps) {
  const queries = useQueryClient();
  const [reason, setReason] = useState("");
  const isOwn = useInitialValue(session.isSignedInWith(prefix));
  const isSuccessor = created?.token?.policy === policy && created.token.name !== name;
  const successor = isOwn && isSuccessor ? created : undefined;
  // The session switches now and not at the creation, so that every process knows the new token by then.
  useEffect(() => {
    if (!successor) return;
    session.switchToken(successor.secret);
    void queries.invalidateQueries();
  }, [successor, queries]);

  return (
    <ChangeForm
      title={`Revoke ${name}`}
      warning="Requests that use this token will be rejected. This cannot be undone."
      method={revokeToken}
      request={{ name, reason }}
      ifMatch={version}
      action="Revoke token"
      onClose={onClose}
    >
      {successor ? (
        <p>You signed in with this token. This browser now uses {successor.token?.name}, so you stay signed in.</p>
      ) : (
        isOwn && (
          <p>You signed in with this token, so you will be signed out.{created && " Copy the new secret first."}</p>
        )
      )}
      <TextField
        label="Reason"
        help="Shown in the token list to explain why the token stopped working."
        autoFocus
        value={reason}
        onValueChange={setReason}
      />
    </ChangeForm>
  );
}

export const DeleteTokenForm = ({ token: { name, version }, onClose }: { token: Token; onClose: () => void }) => (
  <ChangeForm
    title={`Delete ${name}`}
    method={deleteToken}
    request={{ name }}
    ifMatch={version}
    action="Delete token"
    onClose={onClose}
  />
);
