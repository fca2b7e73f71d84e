import { useState } from "react";
import { type Token, TokenService } from "takt-admin/gen/takt/admin/v1/access_pb";
import { ChangeForm } from "../../ui/ChangeForm";
import { TextField } from "../../ui/Dialog";

const { deleteToken, revokeToken } = TokenService.method;

export function RevokeTokenForm({ token: { name, version }, onClose }: { token: Token; onClose: () => void }) {
  const [reason, setReason] = useState("");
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
