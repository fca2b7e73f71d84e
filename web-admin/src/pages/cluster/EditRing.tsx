import { useState } from "react";
import { type Ring, RingService } from "takt-admin/gen/takt/admin/v1/ring_pb";
import { MILLISECONDS } from "../../format/units";
import { ChangeForm } from "../../ui/ChangeForm";
import { TextField } from "../../ui/Dialog";
import { QuantityField } from "../../ui/QuantityField";
import { useInitialValue } from "../../ui/useInitialValue";
import { ringsBySlug } from "./labels";
import type { RingSlug } from "./purposes";

const countFields = [
  ["partitions", "Partitions", "If empty, Takt multiplies “Per node” by the number of nodes in the largest zone."],
  ["perNode", "Per node", "Partitions per node. Used only if the “Partitions” field is empty."],
  ["minOwners", "Minimum owners", "A partition accepts writes once it has this many owners, each in a different zone."],
] as const;
const durationFields = [
  ["minWaitMilliseconds", "Delay before new owners accept writes", "10 s"],
  ["lookbackMilliseconds", "Time that an inactive partition stays readable", "1 h"],
  ["reassignAfterMilliseconds", "Replace a lost owner after", "2 m"],
] as const;
type RingFieldName = (typeof countFields)[number][0] | (typeof durationFields)[number][0];

/** The form for a ring's target partition count and reassignment settings. The control plane then applies them. */
export function EditRingForm({
  purpose,
  ring,
  onClose,
}: {
  purpose: RingSlug;
  ring: Ring | undefined;
  onClose: () => void;
}) {
  const opened = useInitialValue(ring?.version);
  const [draft, setDraft] = useState<Partial<Record<RingFieldName, string>>>(() => {
    const spec = ring?.spec;
    return {
      ...Object.fromEntries(countFields.map(([name]) => [name, spec?.[name] ? String(spec[name]) : ""])),
      ...Object.fromEntries(
        durationFields.map(([name]) => [name, spec?.[name] === undefined ? "" : MILLISECONDS.format(spec[name])]),
      ),
    };
  });
  const read = {
    ...parseFields(countFields, draft, parseWholeNumber),
    ...parseFields(durationFields, draft, MILLISECONDS.parse),
  };
  const isInvalid = Object.values(read).some((value) => value === undefined);
  return (
    <ChangeForm
      title={`${ringsBySlug[purpose].name} ring`}
      method={RingService.method.updateRing}
      request={isInvalid ? undefined : { ring: ringsBySlug[purpose].ring, spec: read }}
      ifMatch={opened}
      action={ring ? "Save ring" : "Create ring"}
      onClose={onClose}
    >
      {countFields.map(([name, label, help]) => (
        <TextField
          key={name}
          label={label}
          help={help}
          errorMessage={name in read && read[name] === undefined ? "Enter a whole number." : undefined}
          value={draft[name]}
          onValueChange={(text) => setDraft({ ...draft, [name]: text })}
        />
      ))}
      {durationFields.map(([name, label, usual]) => (
        <QuantityField
          key={name}
          label={label}
          help={`The default is ${usual}.`}
          unit={MILLISECONDS}
          value={draft[name]}
          onValueChange={(text) => setDraft({ ...draft, [name]: text })}
        />
      ))}
    </ChangeForm>
  );
}

const parseWholeNumber = (text: string) => (/^\d+$/.test(text.trim()) ? Number(text) : undefined);

/** Parses the text of each field with `read`. Omits empty fields. */
function parseFields<N extends RingFieldName, T>(
  fields: readonly (readonly [N, string, string])[],
  draft: Partial<Record<RingFieldName, string>>,
  read: (text: string) => T | undefined,
): { [name in N]?: T } {
  return Object.fromEntries(fields.flatMap(([name]) => (draft[name]?.trim() ? [[name, read(draft[name])]] : []))) as {
    [name in N]?: T;
  };
}

export function AddPartitionsForm({ ring: { ring }, onClose }: { ring: Ring; onClose: () => void }) {
  const [typed, setTyped] = useState("1");
  const count = parseWholeNumber(typed);
  return (
    <ChangeForm
      title="Add partitions"
      warning="Takt removes partitions that exceed the number set for the ring. To keep the new partitions, edit the ring and raise that number."
      method={RingService.method.addPartitions}
      request={count ? { ring, which: { case: "count", value: count } } : undefined}
      action="Add partitions"
      onClose={onClose}
    >
      <TextField label="Number of partitions" autoFocus inputMode="numeric" value={typed} onValueChange={setTyped} />
    </ChangeForm>
  );
}
