import { useQueryClient } from "@tanstack/react-query";
import { useState } from "react";
import { type GetVolumeResponse, type VolumeCause, VolumeCauseKind } from "takt-admin/gen/takt/admin/v1/volume_pb";
import { useVolume } from "../../api/volume";
import { utcOffsetSeconds } from "../../format/timeZone";
import { Button } from "../../ui/controls";
import { ErrorMessage } from "../../ui/ErrorMessage";
import page from "../../ui/Page.module.css";
import { TextWithCode } from "../../ui/TextWithCode";
import { useTimeZone } from "../../ui/useTimeZone";
import { TraceTokenPrompt } from "../access/TraceAccess";
import { BreakdownSection, type BreakdownTable } from "./Breakdown";
import { ReduceButton } from "./Remedies";
import css from "./Volume.module.css";
import { VolumeChartSection } from "./VolumeChart";

const tablesByCause: Partial<Record<VolumeCauseKind, BreakdownTable>> = {
  [VolumeCauseKind.ATTRIBUTE]: "attributes",
  [VolumeCauseKind.SPAN]: "spans",
};

/** Explains a tenant's volume: its largest change, a chart, and the sources of its bytes. */
export function VolumeSections({ tenant }: { tenant: string }) {
  const zone = useTimeZone();
  const offset = zone === "utc" ? undefined : utcOffsetSeconds(Date.now() / 1000, zone) / 60;
  const { data: volume, error, dataUpdatedAt } = useVolume(tenant, offset);
  if (error) return <ErrorMessage error={error} />;
  if (!volume) return <p className={page.faint}>Loading the volume…</p>;
  if (volume.hours.length === 0) return <Summary tenant={tenant} volume={volume} />;

  const kind = volume.change?.causes[0]?.kind ?? VolumeCauseKind.UNSPECIFIED;
  return (
    <>
      <Summary tenant={tenant} volume={volume} />
      <VolumeChartSection volume={volume} now={dataUpdatedAt / 1000} />
      {volume.breakdown && (
        <BreakdownSection
          tenant={tenant}
          breakdown={volume.breakdown}
          defaultTable={tablesByCause[kind] ?? "services"}
        />
      )}
      {volume.namesHidden && <HiddenNames />}
    </>
  );
}

const kindNames: Partial<Record<VolumeCauseKind, string>> = {
  [VolumeCauseKind.SERVICE]: "a service",
  [VolumeCauseKind.SPAN]: "spans",
  [VolumeCauseKind.ATTRIBUTE]: "an attribute",
  [VolumeCauseKind.REQUESTS]: "requests",
};

function describeCause({ kind, service, spanName, attribute, shareOfChange }: VolumeCause): string {
  const name = attribute || spanName || (kind === VolumeCauseKind.SERVICE ? service : "");
  const subject = name ? `\`${name.replaceAll("`", "'")}\`` : (kindNames[kind] ?? "other differences");
  return `${subject} (${Math.round(100 * shareOfChange)} % of the change)`;
}

function Summary({ tenant, volume }: { tenant: string; volume: GetVolumeResponse }) {
  const { summary, change, missing } = volume;
  const isGrowing = change !== undefined && change.ratio > 1 && change.until === undefined;
  const [cause, ...smallerCauses] = change?.causes ?? [];
  return (
    <section className={css.summary} data-growing={isGrowing} aria-label="Largest change">
      <div>
        <h2>
          <TextWithCode>{summary}</TextWithCode>
        </h2>
        {smallerCauses.length > 0 && (
          <p>
            <TextWithCode>{`Smaller causes: ${smallerCauses.map(describeCause).join(", ")}.`}</TextWithCode>
          </p>
        )}
        {change && <p>Estimated from a sample of the received bytes. Invoices use exact counts.</p>}
        {missing.map((reason) => (
          <p key={reason}>These figures may be too low: {reason}.</p>
        ))}
      </div>
      {isGrowing && cause && (
        <ReduceButton main tenant={tenant} target={{ ...cause, service: cause.attribute ? "" : cause.service }} />
      )}
    </section>
  );
}

function HiddenNames() {
  const queries = useQueryClient();
  const [isOpen, setIsOpen] = useState(false);
  if (isOpen) return <TraceTokenPrompt onDone={() => queries.invalidateQueries({ queryKey: ["volume"] })} />;
  return (
    <p className={css.footnote}>
      The services, span names and attributes are hidden, because your token may not read all of this tenant's traces.
      <Button onClick={() => setIsOpen(true)}>Add a token</Button>
    </p>
  );
}
