import type { Schemas } from "../../api/types";

type Rule = Extract<Schemas["RuleReport"], { type: "alerting" }>;

const EVALUATION = { evaluationTime: 0, lastEvaluation: "" };
const RULE = {
  ...EVALUATION,
  type: "alerting",
  name: "",
  query: "",
  state: "inactive",
  health: "ok",
  duration: 0,
  keepFiringFor: 0,
  labels: {},
  annotations: {},
  alerts: [],
} satisfies Rule;

/** Returns the ruler's response for tests: the group `shop` with these alerting rules. */
export const ruleGroups = (...rules: Partial<Rule>[]): Schemas["RuleGroups"] => ({
  groups: [
    {
      ...EVALUATION,
      name: "shop",
      file: "",
      interval: 60,
      limit: 0,
      rules: rules.map((rule) => ({ ...RULE, ...rule })),
    },
  ],
});
