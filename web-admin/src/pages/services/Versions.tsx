import { Link } from "@tanstack/react-router";
import { formatMinuteInZone, zoneName } from "../../format/timeZone";
import { equalsCondition } from "../../trace/filters";
import { Section } from "../../ui/Section";
import { SimpleTable } from "../../ui/SimpleTable";
import { useTimeZone } from "../../ui/useTimeZone";
import type { TracesSearch } from "../traces/range";
import { metricColumns } from "./metrics";
import { searchWithConditions, type VersionStats } from "./report";
import css from "./Services.module.css";

/** Compares the versions of a service. `spans` is the search for the service's spans. */
export function VersionsSection({ versions, spans }: { versions: readonly VersionStats[]; spans: TracesSearch }) {
  const zone = useTimeZone();
  const traces = ({ version }: VersionStats) =>
    version ? (
      <Link
        to="/traces"
        search={searchWithConditions(spans, equalsCondition("resource.service.version", version))}
        className={css.link}
      >
        {version}
      </Link>
    ) : (
      "(no version)"
    );
  const name = (row: VersionStats) => (
    <>
      {traces(row)}
      {row.firstSeen !== undefined && (
        <small>
          First seen {formatMinuteInZone(row.firstSeen, zone)} {zoneName(zone)}
        </small>
      )}
    </>
  );
  return (
    <Section title="Versions">
      <div className={css.measures}>
        <SimpleTable
          label="Versions"
          rows={versions}
          id={({ version }) => version}
          empty=""
          columns={[{ name: "Version", width: "auto", cell: name }, ...metricColumns<VersionStats>()]}
        />
      </div>
    </Section>
  );
}
