import {
  type AdaptiveRule,
  type PolicyRule,
  type PolicySpec,
  SpanStatus,
  type WeekWindow,
} from "takt-admin/gen/takt/control/log/v1/policies_pb";
import { formatExactDuration } from "../../format/duration";
import { formatUnitPrice } from "../../format/money";
import { formatBytes, formatCount, pluralize } from "../../format/quantity";
import { capitalize } from "../../format/text";
import { formatDate } from "../../format/time";

/** Describes a rule in a sentence: `Keep 50 % of traces longer than 2 s`. */
export function describeRule(rule: PolicyRule | undefined): string {
  if (rule?.rule.case === "drop") return `Drop ${describeMatchingTraces(rule.rule.value.policies)}`;
  return rule ? `Keep ${describeMatchingTraces([rule])}` : "No rule";
}

/** Describes a policy's shadow mode, limits and schedule. */
export function describePolicyOptions(spec: PolicySpec, currency?: string): string {
  const { shadow, maxAmountPerMonth, maxSpansPerSecond, maxBytesPerSecond, startsAt, expiresAt, windows } = spec;
  const all = [
    ...(shadow ? ["shadow mode (counted, not applied)"] : []),
    ...(maxSpansPerSecond !== undefined ? [`at most ${formatCount(maxSpansPerSecond)} spans per second`] : []),
    ...(maxAmountPerMonth !== undefined
      ? [`costs at most ${currency ? `${currency} ` : ""}${formatUnitPrice(maxAmountPerMonth, currency)} per month`]
      : []),
    ...(maxBytesPerSecond !== undefined
      ? [
          `${maxAmountPerMonth === undefined ? "at most" : "which allows"} ${formatBytes(Number(maxBytesPerSecond))} per second`,
        ]
      : []),
    ...(startsAt !== undefined ? [`from ${formatDate(startsAt)}`] : []),
    ...(expiresAt !== undefined ? [`until ${formatDate(expiresAt)}`] : []),
    ...(windows.length ? [`${describeWeekWindows(windows)} UTC`] : []),
  ].join(", ");
  return capitalize(all);
}

/** Describes the traces that match all of `rules`, with the amount first and then the conditions. */
function describeMatchingTraces(rules: PolicyRule[]): string {
  const all = rules.flatMap((rule) => (rule.rule.case === "and" ? rule.rule.value.policies : [rule]));
  const parts = all.map(rulePhrases);
  const amounts = parts.flatMap(({ amount }) => (amount === undefined ? [] : [amount]));
  const which = parts.flatMap((part) => (part.which === undefined ? [] : [part.which]));
  if (amounts.length + which.length === 0) return "every trace";
  if (which.length === 0 && parts.at(-1)?.isWhole) return amounts.join(" of ");
  const kept = which.length ? `traces ${which.join(" and ")}` : "all traces";
  return [...amounts, kept].join(" of ");
}

/** The phrases for one rule. `isWhole` means that `amount` is complete without “of all traces”. */
type RulePhrases = { amount?: string; which?: string; isWhole?: boolean };

function rulePhrases({ rule }: PolicyRule): RulePhrases {
  const { case: kind, value: it } = rule;
  switch (kind) {
    case undefined:
    case "alwaysSample":
      return {};
    case "probabilistic":
      return { amount: formatBillionths(it.share) };
    case "latency":
      return {
        which: `longer than ${formatExactDuration(it.aboveNs)}${it.upToNs === undefined ? "" : `, up to ${formatExactDuration(it.upToNs)}`}`,
      };
    case "statusCode":
      return { which: `with ${joinWithOr(it.statusCodes.map((code) => statuses[code]))}` };
    case "stringAttribute": {
      const values = joinWithOr(it.values.map((value) => (it.enabledRegexMatching ? `/${value}/` : `“${value}”`)));
      return { which: `${it.invertMatch ? "without" : "with"} ${it.key} ${values}` };
    }
    case "numericAttribute": {
      const range = describeRange(it.minValue, it.maxValue);
      return { which: `${it.invertMatch ? "without" : "with"} ${it.key}${range && ` ${range}`}` };
    }
    case "booleanAttribute":
      return { which: `${it.invertMatch ? "without" : "with"} ${it.key} ${it.value}` };
    case "traceState":
      return { which: `with ${it.key} ${joinWithOr(it.values.map((value) => `“${value}”`))} in their trace state` };
    case "traceFlags":
      return { which: "with the sampled flag" };
    case "spanCount":
      return { which: `of ${describeRange(it.minSpans, it.maxSpans)} spans` };
    case "rateLimiting":
      return { amount: `up to ${formatCount(it.spansPerSecond)} spans per second` };
    case "bytesLimiting":
      return { amount: `up to ${formatBytes(Number(it.bytesPerSecond))} per second` };
    case "ottlCondition":
      return { which: `where ${joinWithOr([...it.span, ...it.spanEvent])}` };
    case "traceql":
      return { which: `that match ${it.query}` };
    case "and":
      return { which: `that are ${describeMatchingTraces(it.policies)}` };
    case "not":
      return { which: `other than ${it.policy ? describeMatchingTraces([it.policy]) : "none"}` };
    case "drop":
      return { which: `other than ${describeMatchingTraces(it.policies)}` };
    case "composite":
      return {
        amount: `up to ${formatCount(it.spansPerSecond)} spans per second, shared by ${it.parts.map(({ name }) => name).join(", ")},`,
      };
    case "firstMatch":
      return { which: `selected by the first matching case: ${it.cases.map(({ name }) => name).join(", ")}` };
    case "diversity":
      return {
        amount: `${pluralize(it.perWindow, "trace")} of each pattern every ${formatExactDuration(it.windowNs)}`,
        isWhole: true,
      };
    case "volumetric":
      return { amount: `${formatBillionths(it.share)} of the volume, favouring small groups,` };
    case "adaptive":
      return { amount: `${describeAdaptiveRate(it)}, more for rare values of ${it.keys.join(", ")},` };
    case "anomaly": {
      const limit = it.maxShare ? `, limited over time to ${formatBillionths(it.maxShare)} of all traces` : "";
      return {
        amount: `${formatCount(it.extraSpansPerSecond)} more spans per second during an anomaly${limit}`,
        isWhole: true,
      };
    }
    case "extension":
      return { which: `selected by the extension ${it.name}` };
  }
}

const statuses = {
  [SpanStatus.UNSPECIFIED]: "an unknown status",
  [SpanStatus.UNSET]: "no status",
  [SpanStatus.OK]: "status OK",
  [SpanStatus.ERROR]: "an error",
};

function describeAdaptiveRate({ algorithm: { case: kind, value: it } }: AdaptiveRule): string {
  switch (kind) {
    case undefined:
      return "some";
    case "deterministic":
    case "dynamic":
    case "emaDynamic":
      return `one in ${formatCount(it.oneIn)}`;
    case "percentage":
      return formatBillionths(it.share);
    default:
      return `${formatCount(it.spansPerSecond)} spans per second`;
  }
}

export const formatBillionths = (billionths: number) => `${billionths / 1e7} %`;

const joinWithOr = (words: string[]) => [words.slice(0, -1).join(", "), words.at(-1)].filter(Boolean).join(" or ");

function describeRange(min: bigint | undefined, max: bigint | undefined): string {
  if (max === undefined) return min === undefined ? "" : `${formatCount(min)} or more`;
  return min === undefined ? `up to ${formatCount(max)}` : `${formatCount(min)} to ${formatCount(max)}`;
}

const DAYS = ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"];
const padTwoDigits = (value: number) => String(value).padStart(2, "0");

/** Formats weekly time windows, which are given in minutes of the week: `Mon, Tue 22:00 to 24:00`. */
function describeWeekWindows(windows: WeekWindow[]): string {
  const days = new Map<string, string[]>();
  for (const { fromMinute, toMinute } of windows) {
    const [from, to] = [Math.floor(fromMinute / 1440), Math.floor((toMinute - 1) / 1440)];
    const end = `${from === to ? "" : `${DAYS[to % 7]} `}${formatMinuteOfDay(toMinute - to * 1440)}`;
    const hours = `${formatMinuteOfDay(fromMinute - from * 1440)} to ${end}`;
    days.set(hours, [...(days.get(hours) ?? []), DAYS[from % 7] ?? ""]);
  }
  return [...days].map(([hours, names]) => `${names.join(", ")} ${hours}`).join(", ");
}

const formatMinuteOfDay = (minute: number) => `${padTwoDigits(Math.floor(minute / 60))}:${padTwoDigits(minute % 60)}`;
