import { useMemo } from "react";
import type { GetVolumeResponse } from "takt-admin/gen/takt/admin/v1/volume_pb";
import { formatBytes, formatCount } from "../../format/quantity";
import { tenantUsage as route } from "../../routes";
import { LineChart } from "../../ui/Chart";
import { SegmentedControl } from "../../ui/controls";
import page from "../../ui/Page.module.css";
import { Section } from "../../ui/Section";
import { sumBySteps, toSeconds } from "./volumeSeries";

const STEPS = { day: { seconds: 86_400, count: 31 }, hour: { seconds: 3_600, count: 72 } };
const stepChoices = [
  ["day", "By day"],
  ["hour", "By hour"],
] as const;
const measureChoices = [
  ["bytes", "Bytes"],
  ["spans", "Spans"],
] as const;

const formatSpans = (value: number) => formatCount(Math.round(value));

/** Charts a tenant's bytes or spans, and marks the largest change. `now` is in Unix seconds. */
export function VolumeChartSection({ volume, now }: { volume: GetVolumeResponse; now: number }) {
  const { hours, change } = volume;
  const search = route.useSearch();
  const navigate = route.useNavigate();

  // Days would hide a change of the last two days, or have only a few bars.
  const firstOfInterest = change?.since ?? hours[0]?.start ?? 0n;
  const by = search.by ?? (now - toSeconds(firstOfInterest) < 2 * STEPS.day.seconds ? "hour" : "day");
  const measure = search.of ?? "bytes";

  const { times, lines, annotations } = useMemo(() => {
    const { times, values } = sumBySteps(hours, measure, { ...STEPS[by], now });
    const marks = [
      { at: change?.since, label: "Change" },
      { at: change?.until, label: "End" },
    ];
    const annotations = marks.flatMap(({ at, label }) => (at ? [{ time: toSeconds(at), label }] : []));
    return {
      times,
      lines: [{ name: `${measure} received`, colour: "--service-1", values }],
      annotations: annotations.filter(({ time }) => time >= (times[0] ?? 0)),
    };
  }, [hours, change, measure, by, now]);

  const actions = (
    <span className={page.acts}>
      <SegmentedControl
        label="Measure"
        of={measureChoices}
        value={measure}
        onChoose={(of) => navigate({ search: (was) => ({ ...was, of }), replace: true })}
      />
      <SegmentedControl
        label="Step"
        of={stepChoices}
        value={by}
        onChoose={(by) => navigate({ search: (was) => ({ ...was, by }), replace: true })}
      />
    </span>
  );
  return (
    <Section title="Volume over time" actions={actions}>
      <LineChart
        title={`${measure === "bytes" ? "Bytes" : "Spans"} received per ${by === "day" ? "day (UTC)" : "hour"}`}
        note="Estimated from a sample of the received bytes. The last bar is incomplete."
        times={times}
        lines={lines}
        annotations={annotations}
        format={measure === "bytes" ? formatBytes : formatSpans}
        height={180}
        barSeconds={STEPS[by].seconds}
      />
    </Section>
  );
}
