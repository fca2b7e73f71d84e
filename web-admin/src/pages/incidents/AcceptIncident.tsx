import { useQuery } from "@connectrpc/connect-query";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { SessionService } from "takt-admin/gen/takt/admin/v1/session_pb";
import { QueryApiError } from "../../api/queryApi";
import { session } from "../../api/session";
import { useTraceTenant } from "../../api/traceTenant";
import { ActionButton, DisabledReasonContext } from "../../ui/ActionButton";
import { Button } from "../../ui/controls";
import { Dialog } from "../../ui/Dialog";
import { ErrorMessage } from "../../ui/ErrorMessage";
import { missingAcceptPermission } from "./records";
import { acceptIncident, reloadIncidents, undoAcceptance } from "./useRecord";

type Action = {
  label: string;
  title: string;
  effect: string;
  send: (id: string, tenant: string | undefined) => Promise<unknown>;
};

const ACCEPT: Action = {
  label: "Accept as normal",
  title: "Accept this incident as normal",
  effect:
    "Takt will treat the current symptoms as the new normal. This ends the incident and resolves its alert, although the symptoms continue. If they become much worse, Takt opens a new incident.",
  send: acceptIncident,
};

const UNDO: Action = {
  label: "Undo acceptance",
  title: "Undo the acceptance of this incident",
  effect: "The incident will be open again, and its alert will fire, until the symptoms recover.",
  send: undoAcceptance,
};

type Props = { id: string; tenant: string | undefined };

/** Accepts an ongoing incident, or undoes its acceptance, after a confirmation. */
export function AcceptanceButton({ id, tenant, isAccepted }: Props & { isAccepted: boolean }) {
  const action = isAccepted ? UNDO : ACCEPT;
  const { data: who } = useQuery(SessionService.method.whoAmI, {});
  const traceTenant = useTraceTenant(tenant);
  // `who` describes the sign-in token. If the query API gets another token or none, only its response can tell.
  const isSameToken = session.token() !== null && session.token() === session.traceToken();
  const disabledReason = who && isSameToken ? missingAcceptPermission(who, traceTenant) : undefined;
  return (
    <DisabledReasonContext value={() => disabledReason}>
      <ActionButton
        key={action.label}
        form={(close) => <AcceptanceDialog id={id} tenant={tenant} action={action} onClose={close} />}
      >
        {action.label}
      </ActionButton>
    </DisabledReasonContext>
  );
}

function AcceptanceDialog({ id, tenant, action, onClose }: Props & { action: Action; onClose: () => void }) {
  const queries = useQueryClient();
  const { mutate, error, isPending } = useMutation({
    mutationFn: () => action.send(id, tenant),
    onSuccess: async () => {
      await reloadIncidents(queries);
      onClose();
    },
  });
  const status = error instanceof QueryApiError ? error.status : undefined;
  const isOutdated = status === 404 || status === 409;
  // An earlier reload would remove the button, and with it this dialog and its error.
  const close = () => {
    if (isOutdated) void reloadIncidents(queries);
    onClose();
  };
  return (
    <Dialog label={action.title} onClose={close} onSubmit={() => mutate()}>
      <h2>{action.title}</h2>
      <p>{action.effect}</p>
      {error && <ErrorMessage error={error} />}
      {status === 403 && (
        <p>
          Sign in with a token that has the scopes <code>traces:read</code> and <code>rules:write</code> for this
          tenant.
        </p>
      )}
      <footer>
        <Button onClick={close}>Cancel</Button>
        <Button main type="submit" disabled={isPending || isOutdated}>
          {action.label}
        </Button>
      </footer>
    </Dialog>
  );
}
