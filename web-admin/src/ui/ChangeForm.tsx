import {
  create,
  type DescMessage,
  type DescMethodUnary,
  equals,
  type MessageInitShape,
  type MessageShape,
} from "@bufbuild/protobuf";
import { Code, ConnectError } from "@connectrpc/connect";
import { createConnectQueryKey, skipToken, useMutation, useQuery } from "@connectrpc/connect-query";
import { keepPreviousData, useQueryClient } from "@tanstack/react-query";
import { type ReactNode, useDeferredValue, useState } from "react";
import type { ChangeSchema, Outcome } from "takt-admin/gen/takt/admin/v1/common_pb";
import { newCommandId } from "../api/command";
import css from "./ChangeForm.module.css";
import { changeOptions } from "./changeOptions";
import { Button } from "./controls";
import { Dialog } from "./Dialog";
import { TextWithCode } from "./TextWithCode";

type Props<I extends DescMessage, O extends DescMessage> = {
  title: string;
  /** A warning about irreversible or unexpected effects. */
  warning?: ReactNode;
  method: DescMethodUnary<I, O>;
  /** The request without its `change` field, or undefined while the form is incomplete. */
  request: MessageInitShape<I> | undefined;
  /** The expected version of the resource, which prevents overwriting a concurrent change. */
  ifMatch?: bigint | undefined;
  /** The label of the submit button, which names the action. */
  action: string;
  children?: ReactNode;
  /** Renders further details of the dry run's response. */
  renderDetails?: (plan: MessageShape<O>) => ReactNode;
  /** Explains a dry run that has no changes. */
  renderNoChanges?: (plan: MessageShape<O>) => ReactNode;
  /** Called with the server's response after the change succeeds. */
  onDone?: (response: MessageShape<O>) => void;
  onClose: () => void;
};

/** A form for a change. It sends dry runs while the user types, so the server previews and validates the change. */
export function ChangeForm<I extends DescMessage, O extends DescMessage>(props: Props<I, O>) {
  const { title, warning, method, request, ifMatch, action, children } = props;
  const { renderDetails, renderNoChanges = () => "No changes.", onDone, onClose } = props;
  const queries = useQueryClient();
  const [id] = useState(newCommandId);
  const deferredRequest = useDeferredValue(request);
  // Every mutating request has a `change` field, but the generic type does not declare it.
  const withChangeOptions = (request: MessageInitShape<I>, how: MessageInitShape<typeof ChangeSchema>) =>
    ({ ...(request as object), change: changeOptions(how, ifMatch) }) as unknown as MessageInitShape<I>;
  const plan = useQuery(method, deferredRequest ? withChangeOptions(deferredRequest, { dryRun: true }) : skipToken, {
    placeholderData: keepPreviousData,
    retry: false,
    staleTime: 0,
  });
  const mutation = useMutation(method, {
    onSuccess: async (response) => {
      await queries.invalidateQueries({
        queryKey: createConnectQueryKey({ schema: method.parent, cardinality: undefined }),
      });
      onDone?.(response);
      onClose();
    },
  });
  const { sentences = [], warnings = [] } = (plan.data as { outcome?: Outcome } | undefined)?.outcome ?? {};
  const hasNoResponse = [Code.Unavailable, Code.DeadlineExceeded].some((code) => code === mutation.error?.code);
  // Show the more recent error. While the change is being saved, ignore the errors of dry runs.
  const last = (!hasNoResponse && mutation.submittedAt > plan.dataUpdatedAt && mutation.error) || plan.error;
  // Allow submitting only if the preview is for the current input. Requests are compared by value, because each render
  // of the parent page creates a new object, and a button that is briefly disabled loses clicks.
  const { input } = method;
  const isPreviewCurrent =
    deferredRequest === request ||
    (!!deferredRequest && !!request && equals(input, create(input, deferredRequest), create(input, request)));
  const isShown = isPreviewCurrent && !plan.isPlaceholderData && !plan.error && sentences.length > 0;
  const shownError = request && !mutation.isPending && last && ConnectError.from(last).rawMessage;
  const ready = request !== undefined && isShown && !mutation.isPending;
  const submit = () => {
    if (ready) mutation.mutate(withChangeOptions(request, { commandId: id }));
  };
  return (
    <Dialog label={title} onClose={onClose} onSubmit={submit}>
      <h2>{title}</h2>
      {warning && <p className={css.warning}>{warning}</p>}
      {children}
      <div className={css.writes} aria-live="polite">
        {hasNoResponse && (
          <p role="alert">
            The server did not respond, so the change may already be saved. You can retry safely: it is applied only
            once.
          </p>
        )}
        {shownError ? (
          <p role="alert">
            <TextWithCode>{shownError}</TextWithCode>
          </p>
        ) : request === undefined ? (
          "Complete the form to preview the change."
        ) : sentences.length ? (
          <>
            {warnings.length > 0 && <Warnings texts={warnings} />}
            Planned changes:
            <ul>
              {sentences.map((sentence) => (
                <li key={sentence}>
                  <TextWithCode>{sentence}</TextWithCode>
                </li>
              ))}
            </ul>
          </>
        ) : (
          plan.data && renderNoChanges(plan.data)
        )}
        {request && !shownError && plan.data && renderDetails?.(plan.data)}
      </div>
      <footer>
        <Button onClick={onClose}>Cancel</Button>
        <Button main type="submit" disabled={!ready}>
          {action}
        </Button>
      </footer>
    </Dialog>
  );
}

/** Shows the consequences that a dry run reports, such as the data that a shorter retention deletes. */
const Warnings = ({ texts }: { texts: string[] }) => (
  <section className={css.warning} aria-label="Warnings">
    <b>Before you apply this change</b>
    {texts.map((text) => (
      <p key={text}>
        <TextWithCode>{text}</TextWithCode>
      </p>
    ))}
  </section>
);
