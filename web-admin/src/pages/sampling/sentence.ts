import {
  type AdaptiveRule,
  type PolicyRule,
  type PolicySpec,
  SpanStatus,
  type WeekWindow,
} from "takt-admin/gen/takt/control/log/v1/policies_pb";
import { price } from "../../format/money";
import { bytes, count, several } from "../../format/quantity";
import { asSpan } from "../../format/span";
import { capital } from "../../format/text";
import { asDay } from "../../format/time";

/** Describes a rule in a sentence: `Keep 50 % of traces longer than 2 s`. */
export function sentence(rule: PolicyRule | undefined): string {
  if (rule?.rule.case === "drop") return `Drop ${traces(rule.rule.value.policies)}`;
  return rule ? `Keep ${traces([rule])}` : "No rule";
}

/** Describes a policy's shadow mode, limits and schedule. */
export function notes(spec: PolicySpec, currency?: string): string {
  const { shadow, maxAmountPerMonth, maxSpansPerSecond, maxBytesPerSecond, startsAt, expiresAt, windows } = spec;
  const all = [
    ...(shadow ? ["shadow mode (counted, not applied)"] : []),
    ...(maxSpansPerSecond !== undefined ? [`at most ${count(maxSpansPerSecond)} spans per second`] : []),
    ...(maxAmountPerMonth !== undefined
      ? [`costs at most ${currency ? `${currency} ` : ""}${price(maxAmountPerMonth)} per month`]
      : []),
    ...(maxBytesPerSecond !== undefined
      ? [
          `${maxAmountPerMonth === undefined ? "at most" : "which allows"} ${bytes(Number(maxBytesPerSecond))} per second`,
        ]
      : []),
    ...(startsAt !== undefined ? [`from ${asDay(startsAt)}`] : []),
    ...(expiresAt !== undefined ? [`until ${asDay(expiresAt)}`] : []),
    ...(windows.length ? [`${within(windows)} UTC`] : []),
  ].join(", ");
  return capital(all);
}

/** Describes the traces that match all of `rules`, with the amount first and then the conditions. */
function traces(rules: PolicyRule[]): string {
  const all = rules.flatMap((rule) => (rule.rule.case === "and" ? rule.rule.value.policies : [rule]));
  const parts = all.map(said);
  const amounts = parts.flatMap(({ amount }) => (amount === undefined ? [] : [amount]));
  const which = parts.flatMap((part) => (part.which === undefined ? [] : [part.which]));
  if (amounts.length + which.length === 0) return "every trace";
  if (which.length === 0 && parts.at(-1)?.isWhole) return amounts.join(" of ");
  const kept = which.length ? `traces ${which.join(" and ")}` : "all traces";
  return [...amounts, kept].join(" of ");
}

/** The phrases for one rule. `isWhole` means that `amount` is complete without “of all traces”. */
type Said = { amount?: string; which?: string; isWhole?: boolean };

function said({ rule }: PolicyRule): Said {
  const { case: kind, value: it } = rule;
  switch (kind) {
    case undefined:
    case "alwaysSample":
      return {};
    case "probabilistic":
      return { amount: percent(it.share) };
    case "latency":
      return {
        which: `longer than ${asSpan(it.aboveNs)}${it.upToNs === undefined ? "" : `, up to ${asSpan(it.upToNs)}`}`,
      };
    case "statusCode":
      return { which: `with ${or(it.statusCodes.map((code) => statuses[code]))}` };
    case "stringAttribute": {
      const values = or(it.values.map((value) => (it.enabledRegexMatching ? `/${value}/` : `“${value}”`)));
      return { which: `${it.invertMatch ? "without" : "with"} ${it.key} ${values}` };
    }
    case "numericAttribute": {
      const range = between(it.minValue, it.maxValue);
      return { which: `${it.invertMatch ? "without" : "with"} ${it.key}${range && ` ${range}`}` };
    }
    case "booleanAttribute":
      return { which: `${it.invertMatch ? "without" : "with"} ${it.key} ${it.value}` };
    case "traceState":
      return { which: `with ${it.key} ${or(it.values.map((value) => `“${value}”`))} in their trace state` };
    case "traceFlags":
      return { which: "with the sampled flag" };
    case "spanCount":
      return { which: `of ${between(it.minSpans, it.maxSpans)} spans` };
    case "rateLimiting":
      return { amount: `up to ${count(it.spansPerSecond)} spans per second` };
    case "bytesLimiting":
      return { amount: `up to ${bytes(Number(it.bytesPerSecond))} per second` };
    case "ottlCondition":
      return { which: `where ${or([...it.span, ...it.spanEvent])}` };
    case "traceql":
      return { which: `that match ${it.query}` };
    case "and":
      return { which: `that are ${traces(it.policies)}` };
    case "not":
      return { which: `other than ${it.policy ? traces([it.policy]) : "none"}` };
    case "drop":
      return { which: `other than ${traces(it.policies)}` };
    case "composite":
      return {
        amount: `up to ${count(it.spansPerSecond)} spans per second, shared by ${it.parts.map(({ name }) => name).join(", ")},`,
      };
    case "firstMatch":
      return { which: `selected by the first matching case: ${it.cases.map(({ name }) => name).join(", ")}` };
    case "diversity":
      return {
        amount: `${several(it.perWindow, "trace")} of each pattern every ${asSpan(it.windowNs)}`,
        isWhole: true,
      };
    case "volumetric":
      return { amount: `${percent(it.share)} of the volume, favouring small groups,` };
    case "adaptive":
      return { amount: `${rate(it)}, more for rare values of ${it.keys.join(", ")},` };
    case "anomaly": {
      const bound = it.maxShare ? `, limited over time to ${percent(it.maxShare)} of all traces` : "";
      return {
        amount: `${count(it.extraSpansPerSecond)} more spans per second during an anomaly${bound}`,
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

function rate({ algorithm: { case: kind, value: it } }: AdaptiveRule): string {
  switch (kind) {
    case undefined:
      return "some";
    case "deterministic":
    case "dynamic":
    case "emaDynamic":
      return `one in ${count(it.oneIn)}`;
    case "percentage":
      return percent(it.share);
    default:
      return `${count(it.spansPerSecond)} spans per second`;
  }
}

export const percent = (billionths: number) => `${billionths / 1e7} %`;

const or = (words: string[]) => [words.slice(0, -1).join(", "), words.at(-1)].filter(Boolean).join(" or ");

function between(least: bigint | undefined, most: bigint | undefined): string {
  if (most === undefined) return least === undefined ? "" : `${count(least)} or more`;
  return least === undefined ? `up to ${count(most)}` : `${count(least)} to ${count(most)}`;
}

const DAYS = ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"];
const two = (value: number) => String(value).padStart(2, "0");

/** Formats weekly time windows, which are given in minutes of the week: `Mon, Tue 22:00 to 24:00`. */
function within(windows: WeekWindow[]): string {
  const days = new Map<string, string[]>();
  for (const { fromMinute, toMinute } of windows) {
    const [from, to] = [Math.floor(fromMinute / 1440), Math.floor((toMinute - 1) / 1440)];
    const end = `${from === to ? "" : `${DAYS[to % 7]} `}${clock(toMinute - to * 1440)}`;
    const hours = `${clock(fromMinute - from * 1440)} to ${end}`;
    days.set(hours, [...(days.get(hours) ?? []), DAYS[from % 7] ?? ""]);
  }
  return [...days].map(([hours, names]) => `${names.join(", ")} ${hours}`).join(", ");
}

const clock = (minute: number) => `${two(Math.floor(minute / 60))}:${two(minute % 60)}`;
