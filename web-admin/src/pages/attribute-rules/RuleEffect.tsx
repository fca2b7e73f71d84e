import { describeAttributeRule } from "../../format/attributeRule";
import { TextWithCode } from "../../ui/TextWithCode";
import type { ListedRule } from "./rules";

/** Says what a rule does. Shows the definition of a rule that this version cannot describe. */
export const RuleEffect = ({ rule: { parsed, definition } }: { rule: ListedRule }) =>
  parsed ? <TextWithCode>{describeAttributeRule(parsed)}</TextWithCode> : <code>{definition}</code>;
