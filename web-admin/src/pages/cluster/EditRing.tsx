import { useState } from "react";
import { type Ring, RingService } from "takt-admin/gen/takt/admin/v1/ring_pb";
import { asSpan, readSpan } from "../../format/span";
import { Change } from "../../ui/Change";
import { TextField } from "../../ui/Dialog";
import { useFirst } from "../../ui/useFirst";
import type { Purpose } from "./purposes";
import { purposes } from "./words";

const numbers = [
  ["partitions", "Partitions", "If empty, Takt multiplies “Per node” by the number of nodes in the largest zone."],
  ["perNode", "Per node", "Partitions per node. Used only if the “Partitions” field is empty."],
  ["minOwners", "Minimum owners", "A partition accepts writes once it has this many owners, each in a different zone."],
] as const;
const spans = [
  ["minWaitMilliseconds", "Delay before new owners accept writes", "10 s"],
  ["lookbackMilliseconds", "Time that an inactive partition stays readable", "1 h"],
  ["reassignAfterMilliseconds", "Replace a lost owner after", "2 m"],
] as const;
type Name = (typeof numbers)[number][0] | (typeof spans)[number][0];

/** The form for a ring's target partition count and reassignment settings. The control plane then applies them. */
export function EditRing({
  purpose,
  ring,
  onClose,
}: {
  purpose: Purpose;
  ring: Ring | undefined;
  onClose: () => void;
}) {
  const opened = useFirst(ring?.version);
  const [said, say] = useState<Partial<Record<Name, string>>>(() => {
    const spec = ring?.spec;
    return {
      ...Object.fromEntries(numbers.map(([name]) => [name, spec?.[name] ? String(spec[name]) : ""])),
      ...Object.fromEntries(
        spans.map(([name]) => [name, spec?.[name] === undefined ? "" : asSpan(spec[name] * 1_000_000n)]),
      ),
    };
  });
  const read = { ...each(numbers, said, whole), ...each(spans, said, milliseconds) };
  const wrong = Object.values(read).some((value) => value === undefined);
  return (
    <Change
      title={`${purposes[purpose].name} ring`}
      method={RingService.method.updateRing}
      request={wrong ? undefined : { ring: purposes[purpose].ring, spec: read }}
      ifMatch={opened}
      action={ring ? "Save ring" : "Create ring"}
      onClose={onClose}
    >
      {[...numbers, ...spans.map(([name, label, usual]) => [name, label, `The default is ${usual}.`] as const)].map(
        ([name, label, help]) => (
          <TextField
            key={name}
            label={label}
            help={help}
            wrong={
              name in read && read[name] === undefined
                ? "Enter a whole number for a count, or a value such as 10s for a duration."
                : undefined
            }
            value={said[name]}
            onWrite={(text) => say({ ...said, [name]: text })}
          />
        ),
      )}
    </Change>
  );
}

const whole = (text: string) => (/^\d+$/.test(text.trim()) ? Number(text) : undefined);
const milliseconds = (text: string) => {
  const nanos = readSpan(text);
  return nanos === undefined ? undefined : nanos / 1_000_000n;
};

/** Parses the text of each field with `read`. Omits empty fields. */
function each<N extends Name, T>(
  fields: readonly (readonly [N, string, string])[],
  said: Partial<Record<Name, string>>,
  read: (text: string) => T | undefined,
): { [name in N]?: T } {
  return Object.fromEntries(fields.flatMap(([name]) => (said[name]?.trim() ? [[name, read(said[name])]] : []))) as {
    [name in N]?: T;
  };
}

export function AddPartitions({ ring: { ring }, onClose }: { ring: Ring; onClose: () => void }) {
  const [typed, type] = useState("1");
  const count = whole(typed);
  return (
    <Change
      title="Add partitions"
      warning="Takt removes partitions that exceed the number set for the ring. To keep the new partitions, edit the ring and raise that number."
      method={RingService.method.addPartitions}
      request={count ? { ring, which: { case: "count", value: count } } : undefined}
      action="Add partitions"
      onClose={onClose}
    >
      <TextField label="Number of partitions" autoFocus inputMode="numeric" value={typed} onWrite={type} />
    </Change>
  );
}
