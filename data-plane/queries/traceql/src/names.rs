//! The words of TraceQL, and suggestions for misspelt ones.
//!
//! An enum of the syntax tree, such as [`Intrinsic`] or [`Scope`], names its own variants. This module has the other
//! words. The test `tests::vocabulary` writes both kinds to a file for the console.

use std::ops::RangeInclusive;

use takt_model::named;

use crate::tree::{Intrinsic, Kind, Scope, Static, Status};

named! {
    /// A pipeline stage that is written as a call, without its arguments.
    #[derive(Debug, Clone, Copy)]
    pub(crate) enum StageName {
        By => "by",
        Coalesce => "coalesce",
        Select => "select",
    }
}

named! {
    /// An aggregate without its argument.
    #[derive(Debug, Clone, Copy)]
    pub(crate) enum AggregateName {
        Count => "count",
        Avg => "avg",
        Max => "max",
        Min => "min",
        Sum => "sum",
    }
}

named! {
    /// A metrics function without its arguments.
    #[derive(Debug, Clone, Copy)]
    pub(crate) enum MetricsFunctionName {
        Rate => "rate",
        Count => "count_over_time",
        Min => "min_over_time",
        Max => "max_over_time",
        Avg => "avg_over_time",
        Sum => "sum_over_time",
        Quantile => "quantile_over_time",
        Histogram => "histogram_over_time",
        Compare => "compare",
    }
}

named! {
    /// A function on finished series, without its argument.
    #[derive(Debug, Clone, Copy)]
    pub(crate) enum SecondStageName {
        TopK => "topk",
        BottomK => "bottomk",
    }
}

named! {
    /// A hint that users can set. The parser also accepts other names, which have no effect or are internal.
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    pub enum HintName {
        Bound => "bound",
        Dropped => "dropped",
        Exemplars => "exemplars",
        Extrapolate => "extrapolate",
        Precise => "precise",
        Sample => "sample",
        ScopedKeys => "scoped_keys",
        SpanTime => "span_time",
    }
}

/// The prefix that selects a field of the parent span.
pub(crate) const PARENT: &str = "parent";
/// The word that starts the hints.
pub(crate) const WITH: &str = "with";
/// The word that starts `order by`.
pub(crate) const ORDER: &str = "order";

/// The literals that are words, except for statuses and kinds.
const CONSTANTS: [(&str, Static); 5] = [
    ("true", Static::Bool(true)),
    ("false", Static::Bool(false)),
    ("nil", Static::Nil),
    ("minInt", Static::Int(i64::MIN)),
    ("maxInt", Static::Int(i64::MAX)),
];

/// The intrinsics of one scope, in the order in which error messages list them.
type ScopedIntrinsics = &'static [(&'static str, Intrinsic)];

/// The scopes that a colon follows, as in `span:name`.
pub(crate) const INTRINSIC_SCOPES: [(&str, ScopedIntrinsics); 5] = [
    (
        "span",
        &[
            ("duration", Intrinsic::Duration),
            ("name", Intrinsic::Name),
            ("status", Intrinsic::Status),
            ("statusMessage", Intrinsic::StatusMessage),
            ("kind", Intrinsic::Kind),
            ("id", Intrinsic::SpanId),
            ("parentID", Intrinsic::ParentId),
            ("childCount", Intrinsic::ChildCount),
            ("errorGroup", Intrinsic::ErrorGroup),
        ],
    ),
    (
        "trace",
        &[
            ("duration", Intrinsic::TraceDuration),
            ("rootName", Intrinsic::TraceRootName),
            ("rootService", Intrinsic::TraceRootService),
            ("id", Intrinsic::TraceId),
        ],
    ),
    (
        "event",
        &[
            ("name", Intrinsic::EventName),
            ("timeSinceStart", Intrinsic::EventTimeSinceStart),
        ],
    ),
    (
        "link",
        &[
            ("traceID", Intrinsic::LinkTraceId),
            ("spanID", Intrinsic::LinkSpanId),
        ],
    ),
    (
        "instrumentation",
        &[
            ("name", Intrinsic::InstrumentationName),
            ("version", Intrinsic::InstrumentationVersion),
        ],
    ),
];

/// Returns the one of `all` whose name is `word`.
pub(crate) fn find_named<T: Copy>(
    all: impl IntoIterator<Item = T>,
    name: fn(T) -> &'static str,
    word: &str,
) -> Option<T> {
    all.into_iter().find(|it| name(*it) == word)
}

/// Returns the words with which an attribute can start.
pub(crate) fn attribute_scopes() -> impl Iterator<Item = &'static str> {
    let named = Scope::ALL.into_iter().filter(|scope| *scope != Scope::Any);
    named.map(Scope::name).chain([PARENT])
}

/// Returns the intrinsics that need no scope, such as `duration`, except for `anyAttribute`.
pub(crate) fn unscoped_intrinsics() -> impl Iterator<Item = Intrinsic> {
    Intrinsic::ALL
        .into_iter()
        .filter(|it| *it != Intrinsic::AnyAttribute && !it.name().contains(':'))
}

/// Returns the intrinsic with the unscoped name `word`.
pub(crate) fn unscoped_intrinsic(word: &str) -> Option<Intrinsic> {
    find_named(unscoped_intrinsics(), Intrinsic::name, word)
}

/// Returns the intrinsics of a scope such as `span:`.
pub(crate) fn scoped_intrinsics(scope: &str) -> ScopedIntrinsics {
    INTRINSIC_SCOPES
        .into_iter()
        .find(|(name, _)| scope.strip_suffix(':') == Some(*name))
        .map(|(_, intrinsics)| intrinsics)
        .unwrap_or_default()
}

/// Returns the literals that are words, such as `true`, `nil`, `error` and `server`.
pub(crate) fn constants() -> impl Iterator<Item = (&'static str, Static)> {
    CONSTANTS
        .into_iter()
        .chain(Status::ALL.map(|status| (status.name(), Static::Status(status))))
        .chain(Kind::ALL.map(|kind| (kind.name(), Static::Kind(kind))))
}

/// Returns the literal that `word` names.
pub(crate) fn keyword_literal(word: &str) -> Option<Static> {
    constants().find_map(|(name, literal)| (name == word).then_some(literal))
}

/// Returns the keywords of Tempo's lexer.
fn keywords() -> impl Iterator<Item = &'static str> {
    let scoped = INTRINSIC_SCOPES
        .into_iter()
        .flat_map(|(_, intrinsics)| intrinsics)
        .map(|(name, _)| *name);
    // To Tempo's lexer, `minInt` and `maxInt` are identifiers.
    let literals = constants()
        .filter(|(_, literal)| !matches!(literal, Static::Int(_)))
        .map(|(name, _)| name);

    unscoped_intrinsics()
        .map(Intrinsic::name)
        .chain(MetricsFunctionName::ALL.map(MetricsFunctionName::name))
        .chain(AggregateName::ALL.map(AggregateName::name))
        .chain(SecondStageName::ALL.map(SecondStageName::name))
        .chain(scoped)
        .chain([PARENT, WITH])
        .chain(StageName::ALL.map(StageName::name))
        .chain(literals)
}

/// Whether `word` is a keyword in Tempo's lexer. Tempo's error messages call any other word `IDENTIFIER`.
pub(crate) fn is_keyword(word: &str) -> bool {
    keywords().any(|keyword| keyword == word)
}

/// Returns the TraceQL keyword that the misspelt `word` most likely stands for.
pub(crate) fn suggest_keyword(word: &str) -> Option<&'static str> {
    let known = keywords()
        .chain(attribute_scopes())
        .chain(INTRINSIC_SCOPES.map(|(scope, _)| scope))
        .chain([ORDER, Intrinsic::AnyAttribute.name()])
        .chain(constants().map(|(name, _)| name));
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
