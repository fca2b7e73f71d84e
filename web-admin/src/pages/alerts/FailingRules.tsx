import { pluralize } from "../../format/quantity";
import { StatusBadge } from "../../ui/controls";
import page from "../../ui/Page.module.css";
import { Section } from "../../ui/Section";
import { TextWithCode } from "../../ui/TextWithCode";
import css from "./Alerts.module.css";
import type { FailingRule } from "./firing";

const MAX_RULES = 20;

/** Lists the alerting rules that have an error. Shows nothing if all rules are healthy. */
export function FailingRules({ rules }: { rules: readonly FailingRule[] }) {
  if (rules.length === 0) return null;
  // A group can have several rules with one name, so the rows are numbered.
  const rows = rules.slice(0, MAX_RULES).map((rule, id) => ({ ...rule, id }));
  return (
    <Section title="Failing rules">
      <ul className={css.alerts} aria-label="Failing rules">
        {rows.map(({ id, group, rule, error }) => (
          <li key={id}>
            <StatusBadge tone="bad">Error</StatusBadge>
            <div className={css.text}>
              <b>{rule}</b>{" "}
              <span>
                <TextWithCode>{error}</TextWithCode>
              </span>
            </div>
            <span className={page.faint}>{group}</span>
          </li>
        ))}
      </ul>
      {rules.length > MAX_RULES && (
        <p className={page.faint}>Not shown: {pluralize(rules.length - MAX_RULES, "more rule")}.</p>
      )}
    </Section>
  );
}
