//! The keywords and intrinsic names of TraceQL, and suggestions for misspelt ones.

use std::ops::RangeInclusive;

use crate::literal::keyword_literal;
use crate::tree::{Intrinsic, Kind, Status};

pub(crate) const AGGREGATES: [&str; 5] = ["count", "avg", "max", "min", "sum"];
const METRICS: [(&str, MetricsFunctionName); 9] = [
    ("rate", MetricsFunctionName::Rate),
    ("count_over_time", MetricsFunctionName::Count),
    ("min_over_time", MetricsFunctionName::Min),
    ("max_over_time", MetricsFunctionName::Max),
    ("avg_over_time", MetricsFunctionName::Avg),
    ("sum_over_time", MetricsFunctionName::Sum),
    ("quantile_over_time", MetricsFunctionName::Quantile),
    ("histogram_over_time", MetricsFunctionName::Histogram),
    ("compare", MetricsFunctionName::Compare),
];
/// Keywords that are valid only in certain positions.
const OTHER_KEYWORDS: [&str; 16] = [
    "true",
    "false",
    "nil",
    "rootService",
    "id",
    "traceID",
    "spanID",
    "parentID",
    "timeSinceStart",
    "version",
    "childCount",
    "parent",
    "by",
    "coalesce",
    "select",
    "with",
];
const SECOND_STAGES: [&str; 2] = ["topk", "bottomk"];
const UNSCOPED: [(&str, Intrinsic); 11] = [
    ("duration", Intrinsic::Duration),
    ("name", Intrinsic::Name),
    ("status", Intrinsic::Status),
    ("statusMessage", Intrinsic::StatusMessage),
    ("kind", Intrinsic::Kind),
    ("rootName", Intrinsic::TraceRootName),
    ("rootServiceName", Intrinsic::TraceRootService),
    ("traceDuration", Intrinsic::TraceDuration),
    ("nestedSetLeft", Intrinsic::NestedSetLeft),
    ("nestedSetRight", Intrinsic::NestedSetRight),
    ("nestedSetParent", Intrinsic::NestedSetParent),
];
const SCOPES: [&str; 6] = [
    "span",
    "resource",
    "event",
    "link",
    "instrumentation",
    "trace",
];

/// Returns the intrinsic with the unscoped name `word`, such as `duration`.
pub(crate) fn unscoped_intrinsic(word: &str) -> Option<Intrinsic> {
    UNSCOPED
        .iter()
        .find(|(name, _)| *name == word)
        .map(|(_, intrinsic)| *intrinsic)
}

/// Returns the intrinsics of a scope such as `span:`, in the order in which error messages list them.
pub(crate) fn scoped_intrinsics(scope: &str) -> &'static [(&'static str, Intrinsic)] {
    match scope {
        "span:" => &[
            ("duration", Intrinsic::Duration),
            ("name", Intrinsic::Name),
            ("status", Intrinsic::Status),
            ("statusMessage", Intrinsic::StatusMessage),
            ("kind", Intrinsic::Kind),
            ("id", Intrinsic::SpanId),
            ("parentID", Intrinsic::ParentId),
            ("childCount", Intrinsic::ChildCount),
        ],
        "trace:" => &[
            ("duration", Intrinsic::TraceDuration),
            ("rootName", Intrinsic::TraceRootName),
            ("rootService", Intrinsic::TraceRootService),
            ("id", Intrinsic::TraceId),
        ],
        "event:" => &[
            ("name", Intrinsic::EventName),
            ("timeSinceStart", Intrinsic::EventTimeSinceStart),
        ],
        "link:" => &[
            ("traceID", Intrinsic::LinkTraceId),
            ("spanID", Intrinsic::LinkSpanId),
        ],
        _ => &[
            ("name", Intrinsic::InstrumentationName),
            ("version", Intrinsic::InstrumentationVersion),
        ],
    }
}

/// Whether `word` is a keyword in Tempo's lexer. Tempo's error messages call any other word `IDENTIFIER`.
pub(crate) fn is_keyword(word: &str) -> bool {
    unscoped_intrinsic(word).is_some()
        || (keyword_literal(word).is_some() && !matches!(word, "minInt" | "maxInt"))
        || OTHER_KEYWORDS.contains(&word)
        || SECOND_STAGES.contains(&word)
        || AGGREGATES.contains(&word)
        || metrics_function(word).is_some()
}

/// A metrics function without its arguments.
#[derive(Debug, Clone, Copy)]
pub(crate) enum MetricsFunctionName {
    Rate,
    Count,
    Min,
    Max,
    Avg,
    Sum,
    Quantile,
    Histogram,
    Compare,
}

/// Returns the metrics function that `word` names.
pub(crate) fn metrics_function(word: &str) -> Option<MetricsFunctionName> {
    let named = METRICS.into_iter().find(|(name, _)| *name == word);
    named.map(|(_, function)| function)
}

/// Returns the TraceQL keyword that the misspelt `word` most likely stands for.
pub(crate) fn suggest_keyword(word: &str) -> Option<&'static str> {
    let statuses = Status::ALL.into_iter().map(Status::name);
    let kinds = Kind::ALL.into_iter().map(Kind::name);
    let known = UNSCOPED
        .into_iter()
        .map(|(name, _)| name)
        .chain(METRICS.map(|(name, _)| name))
        .chain(AGGREGATES)
        .chain(SECOND_STAGES)
        .chain(OTHER_KEYWORDS)
        .chain(SCOPES)
        .chain(["order", "minInt", "maxInt", Intrinsic::AnyAttribute.name()])
        .chain(statuses)
        .chain(kinds);
    closest_match(word, known)
}

/// Returns the name in `known` with the smallest edit distance from `word`, if at most a third of the letters differ.
pub(crate) fn closest_match(
    word: &str,
    known: impl Iterator<Item = &'static str>,
) -> Option<&'static str> {
    const LENGTHS: RangeInclusive<usize> = 3..=40;
    let lower = word.to_lowercase();
    let letters = lower.chars().count();
    if !LENGTHS.contains(&letters) {
        return None;
    }
    known
        .filter(|name| *name != word)
        .map(|name| (strsim::osa_distance(&lower, &name.to_lowercase()), name))
        .filter(|(distance, name)| distance * 3 <= name.len().max(letters))
        .min_by_key(|(distance, _)| *distance)
        .map(|(_, name)| name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn misspelt_words_find_their_neighbour() {
        for (word, meant) in [
            ("nme", Some("name")),
            ("Duration", Some("duration")),
            ("durati0n", Some("duration")),
            ("ratee", Some("rate")),
            ("quantile_overtime", Some("quantile_over_time")),
            ("resourcee", Some("resource")),
            ("sevrer", Some("server")),
            ("topK", Some("topk")),
            ("anyattribute", Some("anyAttribute")),
            ("x", None),
            ("in", None),
            ("and", None),
            ("http", None),
            ("wharblgarbl", None),
        ] {
            assert_eq!(suggest_keyword(word), meant, "{word}");
        }
        assert_eq!(suggest_keyword(&"a".repeat(100_000)), None);
    }
}
