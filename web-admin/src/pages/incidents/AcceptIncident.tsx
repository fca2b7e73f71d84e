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
import { acceptIncident, reloadIncidents } from "./useRecord";

const TITLE = "Accept this incident as normal";

type Props = { id: string; tenant: string | undefined };

/** Ends an ongoing incident after a confirmation. */
export function AcceptIncidentButton({ id, tenant }: Props) {
  const { data: who } = useQuery(SessionService.method.whoAmI, {});
  const traceTenant = useTraceTenant(tenant);
  // `who` describes the sign-in token. If the query API gets another token or none, only its response can tell.
  const isSameToken = session.token() !== null && session.token() === session.traceToken();
  const disabledReason = who && isSameToken ? missingAcceptPermission(who, traceTenant) : undefined;
  return (
    <DisabledReasonContext value={() => disabledReason}>
      <ActionButton form={(close) => <AcceptDialog id={id} tenant={tenant} onClose={close} />}>
        Accept as normal
      </ActionButton>
    </DisabledReasonContext>
  );
}

function AcceptDialog({ id, tenant, onClose }: Props & { onClose: () => void }) {
  const queries = useQueryClient();
  const { mutate, error, isPending } = useMutation({
    mutationFn: () => acceptIncident(id, tenant),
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
    <Dialog label={TITLE} onClose={close} onSubmit={() => mutate()}>
      <h2>{TITLE}</h2>
      <p>
        Takt will treat the current symptoms as the new normal. This ends the incident and resolves its alert, although
        the symptoms continue. You cannot undo this.
      </p>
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
          Accept as normal
        </Button>
      </footer>
    </Dialog>
  );
}
