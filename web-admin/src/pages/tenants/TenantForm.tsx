import { BlockFormat } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { Field, TextField } from "../../ui/Dialog";

/** The form state of a tenant's editable fields. */
export type Said = { displayName: string; labels: string; blockFormat: BlockFormat; cell: string };

export const formats = {
  [BlockFormat.NATIVE]: "Takt native",
  [BlockFormat.VPARQUET4]: "Tempo vParquet4",
  [BlockFormat.VPARQUET5]: "Tempo vParquet5",
} as const;

export function TenantFields({ said, onSay, isNew }: { said: Said; onSay: (said: Said) => void; isNew?: boolean }) {
  return (
    <>
      <TextField
        label="Display name"
        help="Optional. Shown in the console instead of the ID."
        value={said.displayName}
        onWrite={(text) => onSay({ ...said, displayName: text })}
      />
      <TextField
        label="Labels"
        help={'Used to filter tenants. For example team=core env="load test".'}
        value={said.labels}
        spellCheck={false}
        onWrite={(text) => onSay({ ...said, labels: text })}
      />
      <Field label="Block format" help="The storage format for new blocks.">
        <select
          value={said.blockFormat}
          onChange={(event) => onSay({ ...said, blockFormat: Number(event.target.value) as BlockFormat })}
        >
          {isNew && <option value={BlockFormat.UNSPECIFIED}>Server default</option>}
          {Object.entries(formats).map(([format, name]) => (
            <option key={format} value={format}>
              {name}
            </option>
          ))}
        </select>
      </Field>
      <TextField
        label="Cell"
        help="The cell (a separate deployment) that stores this tenant's spans. Leave empty to allow any cell."
        value={said.cell}
        spellCheck={false}
        onWrite={(text) => onSay({ ...said, cell: text.trim() })}
      />
    </>
  );
}
