// Decides from the tokens before the cursor what may come next in a query.

import { isField, type Token } from "./tokens";
import {
  AGGREGATES,
  type Aggregate,
  ARITHMETIC_OPERATORS,
  COMPARISON_OPERATORS,
  DURATION_INTRINSICS,
  type Intrinsic,
  METRICS_FUNCTIONS,
  type MetricsFunction,
  NUMBER_INTRINSICS,
  type OrderKey,
  type SecondStage,
  type Stage,
} from "./vocabulary.gen";

export type Expectation =
  | { kind: "stage"; stages: string[] }
  /** An attribute, or one of `intrinsics`. `isAtStart` is false in the middle of a condition. */
  | { kind: "field"; intrinsics: string[]; isAtStart: boolean }
  | { kind: "value"; field: string; operator: string };

/** The words that completion does not offer. Any other word fails the type check until a table below has it. */
type Omitted =
  | "span:id"
  | "span:parentID"
  | "span:errorGroup"
  | "trace:id"
  | "event:name"
  | "event:timeSinceStart"
  | "link:traceID"
  | "link:spanID"
  | "instrumentation:name"
  | "instrumentation:version"
  | "nestedSetLeft"
  | "nestedSetRight"
  | "nestedSetParent"
  | "anyAttribute"
  | "coalesce"
  | "min"
  | "max"
  | "avg"
  | "sum"
  | "min_over_time"
  | "max_over_time"
  | "avg_over_time"
  | "sum_over_time";

/** Returns the completions for `Word`. The table has the text that follows each word. */
const completions = <Word extends string>(table: Record<Exclude<Word, Omitted>, string>) =>
  Object.entries(table).map(([word, rest]) => word + rest);

const isNumeric = (field: string) => DURATION_INTRINSICS.includes(field) || NUMBER_INTRINSICS.includes(field);

export const INTRINSICS = completions<Intrinsic>({
  duration: "",
  traceDuration: "",
  "span:childCount": "",
  name: "",
  status: "",
  statusMessage: "",
  kind: "",
  rootName: "",
  rootServiceName: "",
});
const NUMERIC_INTRINSICS = INTRINSICS.filter(isNumeric);

const METRICS = completions<Exclude<MetricsFunction, "compare">>({
  rate: "()",
  count_over_time: "()",
  quantile_over_time: "(duration, .5, .9, .99)",
  histogram_over_time: "(duration)",
});
const COMPARE = "compare({ status = error })";
const SPANSET_STAGES = completions<Stage | Aggregate>({ select: "(", by: "(", count: "()" });
const SERIES_FILTERS = completions<SecondStage>({ topk: "(10)", bottomk: "(10)" });
const ORDERS = completions<`order by ${OrderKey}`>({ "order by duration": "", "order by start": "" });

const BEFORE_CONDITION = ["{", "&&", "||"];

/** The functions whose first argument is a numeric field. */
const NUMERIC_FUNCTIONS = [...AGGREGATES, ...METRICS_FUNCTIONS].filter((name) => !/^(?:count|rate|compare)/.test(name));

/** A bracket that is still open, with the token before it and the position of its first inner token. */
type OpenBracket = { bracket: string; before: string; start: number };

function openBrackets(texts: string[]): OpenBracket[] {
  const open: OpenBracket[] = [];
  for (const [at, text] of texts.entries()) {
    if (text === "{" || text === "(") open.push({ bracket: text, before: texts[at - 1] ?? "", start: at + 1 });
    if (text === "}" || text === ")") open.pop();
  }
  return open;
}

/** Returns what completion may offer after `tokens`, which must not include comments. */
export function expectationAfter(tokens: Token[]): Expectation | undefined {
  const texts = tokens.map(({ text }) => text);
  const open = openBrackets(texts);
  if (open.some(({ bracket }) => bracket === "{")) return expectationInFilter(tokens);

  const previous = texts.at(-1);
  if (previous === "|") return { kind: "stage", stages: stagesAfter(texts.slice(open.at(-1)?.start), open) };

  const call = open.at(-1)?.before ?? "";
  if ((call === "select" || call === "by") && (previous === "(" || previous === ","))
    return { kind: "field", intrinsics: INTRINSICS, isAtStart: true };
  if (NUMERIC_FUNCTIONS.includes(call) && previous === "(")
    return { kind: "field", intrinsics: NUMERIC_INTRINSICS, isAtStart: true };
  return undefined;
}

function expectationInFilter(tokens: Token[]): Expectation | undefined {
  const [left, previous = ""] = [tokens.at(-2), tokens.at(-1)?.text];
  if (COMPARISON_OPERATORS.includes(previous))
    return left && isField(left) ? { kind: "value", field: left.text, operator: previous } : undefined;
  if (!startsOperand(previous, left)) return undefined;

  // Each intrinsic has a fixed type, which an operator before it may not allow. An attribute can have any type.
  const outer = tokens.findLast(({ text }) => text !== "(" && text !== "!")?.text ?? "";
  const isAtStart = previous !== "!" && BEFORE_CONDITION.includes(outer);
  return { kind: "field", intrinsics: isAtStart ? INTRINSICS : [], isAtStart };
}

/** Whether an operand can follow the token `previous`, which follows `left`. */
function startsOperand(previous: string, left: Token | undefined): boolean {
  const leftText = left?.text ?? "";
  // After an operand, `!` is the first half of `!=`.
  if (previous === "!") return leftText === "(" || BEFORE_CONDITION.includes(leftText);
  if (ARITHMETIC_OPERATORS.includes(previous))
    return left?.kind === "number" || left?.kind === "attribute" || isNumeric(leftText);
  return previous === "(" || BEFORE_CONDITION.includes(previous);
}

/** Returns the stages that can follow `pipeline`, which is inside the parentheses `open`. */
function stagesAfter(pipeline: string[], open: OpenBracket[]): string[] {
  if (pipeline.includes("compare") || pipeline.includes("order")) return [];
  if (pipeline.some((text) => METRICS_FUNCTIONS.includes(text))) return SERIES_FILTERS;
  if (open.length === 0) return [...METRICS, COMPARE, ...SPANSET_STAGES, ...ORDERS];
  const mayBeSeries = open.every(
    ({ before }) => before === "" || before === "(" || ARITHMETIC_OPERATORS.includes(before),
  );
  return mayBeSeries ? [...METRICS, ...SPANSET_STAGES] : SPANSET_STAGES;
}
