import { SearchField } from "../../ui/controls";

/** The field that filters the history by who made a change. */
export const PersonFilter = ({ value, onChange }: { value: string; onChange: (by: string | undefined) => void }) => (
  <SearchField
    label="Changed by"
    width={200}
    value={value}
    onChange={(event) => onChange(event.target.value || undefined)}
  />
);
