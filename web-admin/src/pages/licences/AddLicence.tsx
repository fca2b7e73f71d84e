import { useState } from "react";
import { type Licence, LicenceService } from "takt-admin/gen/takt/admin/v1/licences_pb";
import { Change } from "../../ui/Change";
import { Field, TextField } from "../../ui/Dialog";

const { addLicence, addRevocations, removeLicence } = LicenceService.method;

export function AddLicence({ licences, onClose }: { licences: Licence[]; onClose: () => void }) {
  const [envelope, paste] = useState("");
  const [replaces, replace] = useState("");
  return (
    <Change
      title="Add a licence"
      method={addLicence}
      request={envelope.trim() ? { envelope: envelope.trim(), replaces } : undefined}
      action="Add licence"
      onClose={onClose}
    >
      <Envelope help="Paste the complete licence text." value={envelope} onPaste={paste} />
      {licences.length > 0 && (
        <Field label="Replaces">
          <select value={replaces} onChange={(event) => replace(event.target.value)}>
            <option value="">None</option>
            {licences.map(({ licence, claims }) => (
              <option key={licence} value={licence}>
                {claims?.customer}, {licence}
              </option>
            ))}
          </select>
        </Field>
      )}
    </Change>
  );
}

export function AddRevocations({ onClose }: { onClose: () => void }) {
  const [envelope, paste] = useState("");
  return (
    <Change
      title="Add revocations"
      warning="The licences and keys on this list will no longer be valid."
      method={addRevocations}
      request={envelope.trim() ? { envelope: envelope.trim() } : undefined}
      action="Add revocations"
      onClose={onClose}
    >
      <Envelope help="Paste the signed revocation list from the licence issuer." value={envelope} onPaste={paste} />
    </Change>
  );
}

export function RemoveLicence({ licence: { licence, version }, onClose }: { licence: Licence; onClose: () => void }) {
  const [reason, type] = useState("");
  return (
    <Change
      title={`Remove ${licence}`}
      warning="You lose the features and limits of this licence, unless another licence also grants them."
      method={removeLicence}
      request={reason.trim() ? { licence, reason } : undefined}
      ifMatch={version}
      action="Remove licence"
      onClose={onClose}
    >
      <TextField label="Reason" help="Recorded in the history." autoFocus value={reason} onWrite={type} />
    </Change>
  );
}

const Envelope = (props: { help: string; value: string; onPaste: (text: string) => void }) => (
  <Field label="Text" help={props.help}>
    <textarea
      autoFocus
      rows={6}
      spellCheck={false}
      value={props.value}
      onChange={(event) => props.onPaste(event.target.value)}
    />
  </Field>
);
