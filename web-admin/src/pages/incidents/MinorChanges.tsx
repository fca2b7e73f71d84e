import { Link } from "@tanstack/react-router";
import page from "../../ui/Page.module.css";
import { Section } from "../../ui/Section";
import type { TracesSearch } from "../traces/range";
import { IncidentSummary } from "./IncidentList";
import css from "./Incidents.module.css";
import type { Incident } from "./report";
import { minorChangeLink } from "./selection";

export const MinorChangesSection = ({ changes, search }: { changes: readonly Incident[]; search: TracesSearch }) => (
  <Section title="Minor changes">
    <p className={page.faint}>These changes harm too few requests to be incidents.</p>
    <ul className={`${css.incidents} ${css.minor}`} aria-label="Minor changes">
      {changes.map((change) => (
        <li key={`${change.start} ${change.summary}`}>
          <Link {...minorChangeLink(change, search)}>
            <IncidentSummary incident={change} />
          </Link>
        </li>
      ))}
    </ul>
  </Section>
);
