import page from "../../ui/Page.module.css";
import { SectionList } from "../../ui/Section";
import { AttributeRuleSections } from "../attribute-rules/AttributeRules";
import { RuleGroupsSection } from "../rule-groups/RuleGroups";

/** The page of the attribute rules and rule groups that every tenant inherits. */
export const DefaultRulesPage = () => (
  <div className={page.page}>
    <header className={page.head}>
      <h1>Default rules</h1>
    </header>
    <SectionList>
      <AttributeRuleSections tenant={undefined} />
      <RuleGroupsSection tenant={undefined} />
    </SectionList>
  </div>
);
