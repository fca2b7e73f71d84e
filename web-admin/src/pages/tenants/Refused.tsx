import { useQuery } from "@tanstack/react-query";
import { ask } from "../../api/tempo";
import { bytes, several } from "../../format/quantity";
import { capital, spaced } from "../../format/text";
import { State } from "../../ui/controls";

type Refusals = { refusals?: { reason: string; spans: number; bytes: number }[] };

/** Shows the last hour's rejected spans by reason. For a request that was rejected unread, only the size is known. */
export function Refused({ tenant }: { tenant: string }) {
  const { data, error } = useQuery({
    queryKey: ["refusals", tenant],
    queryFn: () => ask<Refusals>("refusals", {}, tenant),
    refetchInterval: 10_000,
    retry: false,
  });
  if (error) return <span title={error.message}>Not known</span>;
  if (!data) return null;
  if (!data.refusals?.length) return "None";
  return data.refusals.map(({ reason, spans, bytes: size }) => (
    <State key={reason} tone="warn">
      {capital(spaced(reason))}: {[spans && several(spans, "span"), size && bytes(size)].filter(Boolean).join(", ")}
    </State>
  ));
}
