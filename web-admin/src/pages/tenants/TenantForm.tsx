import { BlockFormat } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { FormField, TextField } from "../../ui/Dialog";
import { parseLabelField } from "./labels";

/** The form state of a tenant's editable fields. */
export type TenantDraft = { displayName: string; labels: string; blockFormat: BlockFormat; cell: string };

export const blockFormatLabels = {
  [BlockFormat.NATIVE]: "Takt native",
  [BlockFormat.VPARQUET4]: "Tempo vParquet4",
  [BlockFormat.VPARQUET5]: "Tempo vParquet5",
} as const;

export function TenantFields({
  draft,
  onChange,
  isNew,
}: {
  draft: TenantDraft;
  onChange: (draft: TenantDraft) => void;
  isNew?: boolean;
}) {
  return (
    <>
      <TextField
        label="Display name"
        help="Optional. Shown in the console instead of the ID."
        value={draft.displayName}
        onValueChange={(text) => onChange({ ...draft, displayName: text })}
      />
      <TextField
        label="Labels"
        help={'Used to filter tenants. For example team=core env="load test".'}
        errorMessage={parseLabelField(draft.labels).error}
        value={draft.labels}
        spellCheck={false}
        onValueChange={(text) => onChange({ ...draft, labels: text })}
      />
      <FormField label="Block format" help="The storage format for new blocks.">
        <select
          value={draft.blockFormat}
          onChange={(event) => onChange({ ...draft, blockFormat: Number(event.target.value) as BlockFormat })}
        >
          {isNew && <option value={BlockFormat.UNSPECIFIED}>Server default</option>}
          {Object.entries(blockFormatLabels).map(([format, name]) => (
            <option key={format} value={format}>
              {name}
            </option>
          ))}
        </select>
      </FormField>
      <TextField
        label="Cell"
        help="The cell (a separate deployment) that stores this tenant's spans. Leave empty to allow any cell."
        value={draft.cell}
        spellCheck={false}
        onValueChange={(text) => onChange({ ...draft, cell: text.trim() })}
      />
    </>
  );
}
