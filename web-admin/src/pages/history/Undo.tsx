import {
  type AuditEntry,
  ResourceService,
  type Undoability,
  type UndoChangeResponse,
  UndoStatus,
} from "takt-admin/gen/takt/admin/v1/resources_pb";
import { formatCount } from "../../format/quantity";
import { formatDateTime } from "../../format/time";
import { ActionButton } from "../../ui/ActionButton";
import { ChangeForm } from "../../ui/ChangeForm";
import { TextWithCode } from "../../ui/TextWithCode";
import { ANY_CHANGE } from "../permissions";
import css from "./Undo.module.css";

type EntryProps = { entry: AuditEntry };

export const Sentences = ({ entry }: EntryProps) =>
  entry.sentences.map((sentence, at) => (
    <div key={at}>
      <TextWithCode>{sentence}</TextWithCode>
    </div>
  ));

/** Returns what prevents an undo and what to do instead, or undefined if nothing does. */
function describeObstacle(undo: Undoability | undefined): string | undefined {
  switch (undo?.status) {
    case UndoStatus.IMPOSSIBLE:
      return `Cannot be undone. ${undo.reason} ${undo.remedy}`;
    case UndoStatus.UNDONE:
      return "Already undone.";
    case UndoStatus.CONFLICT:
      return "Later changes conflict with undoing it.";
    default:
      return undefined;
  }
}

/** The note in a row of the history that says why its change cannot be undone now. */
export function UndoNote({ entry }: EntryProps) {
  const obstacle = describeObstacle(entry.undo);
  return (
    obstacle && (
      <small>
        <TextWithCode>{obstacle}</TextWithCode>
      </small>
    )
  );
}

/** The button that undoes one change. It stays enabled after a conflict, because its form lists the later changes. */
export const UndoButton = ({ entry }: EntryProps) => (
  <ActionButton
    // Only the server knows the reverse change, so the preview checks the permission for it.
    permission={ANY_CHANGE}
    disabled={entry.undo?.status === UndoStatus.IMPOSSIBLE || entry.undo?.status === UndoStatus.UNDONE}
    form={(close) => <UndoForm entry={entry} onClose={close} />}
  >
    Undo this change
  </ActionButton>
);

const UndoForm = ({ entry, onClose }: EntryProps & { onClose: () => void }) => (
  <ChangeForm
    title={`Undo the change of revision ${formatCount(entry.revision)}`}
    method={ResourceService.method.undoChange}
    request={{ revision: entry.revision }}
    action="Undo change"
    renderNoChanges={(plan) => <Obstacle plan={plan} />}
    onClose={onClose}
  >
    <Change entry={entry} />
  </ChangeForm>
);

const Change = ({ entry }: EntryProps) => (
  <div className={css.change}>
    <small>
      Revision {formatCount(entry.revision)}, by {entry.principal}, {formatDateTime(entry.at)}
    </small>
    <Sentences entry={entry} />
  </div>
);

/** Explains a preview that has no changes, and lists the later changes that conflict. */
const Obstacle = ({ plan: { undo, conflicts } }: { plan: UndoChangeResponse }) => (
  <div className={css.obstacle}>
    <p role="alert">
      <TextWithCode>{undo?.reason ? `${undo.reason} ${undo.remedy}`.trim() : "No changes."}</TextWithCode>
    </p>
    {conflicts.length > 0 && (
      <ul aria-label="Conflicting changes">
        {conflicts.map((entry) => (
          <li key={entry.revision}>
            <Change entry={entry} />
          </li>
        ))}
      </ul>
    )}
    {undo?.remedy && (
      <p>
        <TextWithCode>{undo.remedy}</TextWithCode>
      </p>
    )}
  </div>
);
