// Generated from the crate `traceql` by `make fix`. Do not edit.

export const ATTRIBUTE_SCOPES: readonly string[] = ["span", "resource", "event", "link", "instrumentation", "parent"];
export const INTRINSIC_SCOPES: readonly string[] = ["span", "trace", "event", "link", "instrumentation"];
export const DURATION_INTRINSICS: readonly string[] = ["duration", "parent.duration", "traceDuration", "span:duration", "trace:duration", "event:timeSinceStart"];
export const ENUM_INTRINSICS: readonly string[] = ["status", "parent.status", "kind", "parent.kind", "span:status", "span:kind"];
export const NUMBER_INTRINSICS: readonly string[] = ["nestedSetLeft", "parent.nestedSetLeft", "nestedSetRight", "parent.nestedSetRight", "nestedSetParent", "parent.nestedSetParent", "span:childCount"];
export const STRING_INTRINSICS: readonly string[] = ["name", "parent.name", "statusMessage", "parent.statusMessage", "rootName", "rootServiceName", "span:name", "span:statusMessage", "span:id", "span:parentID", "span:errorGroup", "trace:rootName", "trace:rootService", "trace:id", "event:name", "link:traceID", "link:spanID", "instrumentation:name", "instrumentation:version"];
export const CONSTANTS: readonly string[] = ["true", "false", "nil", "minInt", "maxInt", "error", "ok", "unset", "unspecified", "internal", "server", "client", "producer", "consumer"];
export const STAGES: readonly string[] = ["by", "coalesce", "select"];
export const AGGREGATES: readonly string[] = ["count", "avg", "max", "min", "sum"];
export const METRICS_FUNCTIONS: readonly string[] = ["rate", "count_over_time", "min_over_time", "max_over_time", "avg_over_time", "sum_over_time", "quantile_over_time", "histogram_over_time", "compare"];
export const SECOND_STAGES: readonly string[] = ["topk", "bottomk"];
export const CLAUSES: readonly string[] = ["order", "with"];
export const DURATION_UNITS: readonly string[] = ["ns", "us", "µs", "μs", "ms", "s", "m", "h", "d", "w", "y"];
export const OPERATORS: readonly string[] = ["~", "||", "|", "^", ">>", ">=", ">", "=~", "=", "<=", "<<", "<", "/", "-", "+", "*", "&~", "&>>", "&>", "&<<", "&<", "&&", "%", "!~", "!>>", "!>", "!=", "!<<", "!<", "!"];
export const ARITHMETIC_OPERATORS: readonly string[] = ["+", "-", "*", "/", "%", "^"];
export const COMPARISON_OPERATORS: readonly string[] = ["=", "!=", "<", "<=", ">", ">=", "=~", "!~"];
export type Intrinsic = "duration" | "name" | "status" | "statusMessage" | "kind" | "span:childCount" | "span:errorGroup" | "span:id" | "span:parentID" | "nestedSetLeft" | "nestedSetRight" | "nestedSetParent" | "trace:id" | "rootName" | "rootServiceName" | "traceDuration" | "event:name" | "event:timeSinceStart" | "link:traceID" | "link:spanID" | "instrumentation:name" | "instrumentation:version" | "anyAttribute";
export type Stage = "by" | "coalesce" | "select";
export type Aggregate = "count" | "avg" | "max" | "min" | "sum";
export type MetricsFunction = "rate" | "count_over_time" | "min_over_time" | "max_over_time" | "avg_over_time" | "sum_over_time" | "quantile_over_time" | "histogram_over_time" | "compare";
export type SecondStage = "topk" | "bottomk";
export type OrderKey = "start" | "duration";
export type HintName = "bound" | "dropped" | "exemplars" | "extrapolate" | "precise" | "sample" | "scoped_keys" | "span_time";
