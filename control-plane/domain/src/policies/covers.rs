//! Static analysis of whether one rule keeps every trace that another rule keeps.
//!
//! The analysis is conservative: `true` is certain, and `false` means unknown. A condition on an attribute, a status or
//! a flag matches if any span satisfies it, so two such conditions are mutually exclusive only if one negates the
//! other. For example, a trace can have one span with `a = 1` and another with `a = 2`. Latency and span count apply to
//! the whole trace, so disjoint ranges of those are mutually exclusive.

use std::mem::take;

use takt_stored::adaptive_rule::Algorithm;
use takt_stored::{
    AndRule, DropRule, LatencyRule, NumericAttributeRule, SpanCountRule, SpanStatus,
};

use super::rule::{is_condition, said};
use super::{Rule, WHOLE};

/// A rule in normal form: without `invert_match` flags, nested `and` or double `not`.
#[derive(Debug)]
pub(super) enum Plain {
    All(Vec<Plain>),
    Not(Box<Plain>),
    One(Rule),
}

/// Returns the normal form of the conjunction of `rules`. A drop rule becomes the conjunction of its own rules.
pub(super) fn plain<'a>(rules: impl Iterator<Item = &'a Rule>) -> Plain {
    let mut flat = Vec::new();
    for rule in rules {
        match plain_one(rule) {
            Plain::All(inner) => flat.extend(inner),
            other => flat.push(other),
        }
    }
    match <[Plain; 1]>::try_from(flat) {
        Ok([one]) => one,
        Err(flat) => Plain::All(flat),
    }
}

fn plain_one(rule: &Rule) -> Plain {
    match rule {
        Rule::And(AndRule { policies }) | Rule::Drop(DropRule { policies }) => {
            return plain(said(policies));
        }
        Rule::Not(rule) => return negated(plain(said(rule.policy.as_deref()))),
        _ => {}
    }
    let mut rule = rule.clone();
    let inverted = match &mut rule {
        Rule::StringAttribute(rule) => take(&mut rule.invert_match),
        Rule::NumericAttribute(rule) => take(&mut rule.invert_match),
        Rule::BooleanAttribute(rule) => take(&mut rule.invert_match),
        _ => false,
    };
    if inverted {
        negated(Plain::One(rule))
    } else {
        Plain::One(rule)
    }
}

fn negated(plain: Plain) -> Plain {
    match plain {
        Plain::Not(inner) => *inner,
        other => Plain::Not(Box::new(other)),
    }
}

/// Returns whether `a` certainly keeps every trace that `b` keeps.
pub(super) fn covers(a: &Plain, b: &Plain) -> bool {
    if everything(a) || nothing(b) {
        return true;
    }
    match (a, b) {
        (Plain::All(parts), _) => parts.iter().all(|part| covers(part, b)),
        (Plain::Not(a), Plain::Not(b)) => covers(b, a),
        (Plain::Not(a), _) => excludes(a, b),
        (_, Plain::All(parts)) => parts.iter().any(|part| covers(a, part)),
        (Plain::One(a), Plain::One(b)) => rule_covers(a, b),
        (Plain::One(_), Plain::Not(_)) => false,
    }
}

fn rule_covers(a: &Rule, b: &Rule) -> bool {
    match (a, b) {
        (Rule::Latency(a), Rule::Latency(b)) => {
            a.above_ns <= b.above_ns && longest(b) <= longest(a)
        }
        (Rule::StatusCode(a), Rule::StatusCode(b)) => is_subset(&b.status_codes, &a.status_codes),
        // Patterns are not compared with literal values, because that would mean running them on every pair.
        (Rule::StringAttribute(a), Rule::StringAttribute(b)) => {
            a.key == b.key
                && a.enabled_regex_matching == b.enabled_regex_matching
                && is_subset(&b.values, &a.values)
        }
        (Rule::NumericAttribute(a), Rule::NumericAttribute(b)) => {
            a.key == b.key && low(a) <= low(b) && high(b) <= high(a)
        }
        (Rule::TraceState(a), Rule::TraceState(b)) => {
            a.key == b.key && is_subset(&b.values, &a.values)
        }
        (Rule::SpanCount(a), Rule::SpanCount(b)) => {
            a.min_spans <= b.min_spans && most(b) <= most(a)
        }
        (Rule::Probabilistic(a), Rule::Probabilistic(b)) => {
            a.hash_salt == b.hash_salt && a.share >= b.share
        }
        _ => is_condition(a) && a == b,
    }
}

/// Returns whether it is certain that no trace satisfies both `a` and `b`.
fn excludes(a: &Plain, b: &Plain) -> bool {
    if nothing(a) || nothing(b) {
        return true;
    }
    match (a, b) {
        (Plain::All(parts), other) | (other, Plain::All(parts)) => {
            parts.iter().any(|part| excludes(part, other))
        }
        (Plain::Not(inner), other) | (other, Plain::Not(inner)) => covers(inner, other),
        (Plain::One(Rule::Latency(a)), Plain::One(Rule::Latency(b))) => {
            longest(a) <= b.above_ns || longest(b) <= a.above_ns
        }
        (Plain::One(Rule::SpanCount(a)), Plain::One(Rule::SpanCount(b))) => {
            most(a) < b.min_spans || most(b) < a.min_spans
        }
        _ => false,
    }
}

/// Returns whether the rule certainly keeps every trace.
pub(super) fn everything(plain: &Plain) -> bool {
    match plain {
        Plain::All(parts) => !parts.is_empty() && parts.iter().all(everything),
        Plain::Not(inner) => nothing(inner),
        Plain::One(rule) => match rule {
            Rule::AlwaysSample(_) => true,
            Rule::Probabilistic(rule) => rule.share == WHOLE,
            Rule::StatusCode(rule) => [SpanStatus::Unset, SpanStatus::Ok, SpanStatus::Error]
                .iter()
                .all(|code| rule.status_codes().any(|one| one == *code)),
            // Every trace has at least one span.
            Rule::SpanCount(rule) => rule.min_spans <= 1 && rule.max_spans.is_none(),
            Rule::Adaptive(rule) => {
                matches!(&rule.algorithm, Some(Algorithm::Deterministic(rate)) if rate.one_in == 1)
            }
            _ => false,
        },
    }
}

/// Returns whether the rule keeps no trace because of one of its parts. [`contradiction()`] finds conflicting pairs.
pub(super) fn nothing(plain: &Plain) -> bool {
    match plain {
        Plain::All(parts) => parts.iter().any(nothing),
        Plain::Not(inner) => everything(inner),
        Plain::One(rule) => match rule {
            Rule::Probabilistic(rule) => rule.share == 0,
            Rule::Volumetric(rule) => rule.share == 0,
            Rule::Adaptive(rule) => {
                matches!(&rule.algorithm, Some(Algorithm::Percentage(rate)) if rate.share == 0)
            }
            _ => false,
        },
    }
}

/// Returns whether a conjunction has two parts that no trace can satisfy together.
pub(super) fn contradiction(plain: &Plain) -> bool {
    let Plain::All(parts) = plain else {
        return false;
    };
    parts.iter().enumerate().any(|(number, one)| {
        // A part that keeps nothing on its own does not count as a contradiction.
        parts[number + 1..]
            .iter()
            .any(|other| !nothing(one) && !nothing(other) && excludes(one, other))
    })
}

fn is_subset<T: PartialEq>(some: &[T], all: &[T]) -> bool {
    some.iter().all(|one| all.contains(one))
}

fn longest(rule: &LatencyRule) -> u64 {
    rule.up_to_ns.unwrap_or(u64::MAX)
}

fn low(rule: &NumericAttributeRule) -> i64 {
    rule.min_value.unwrap_or(i64::MIN)
}

fn high(rule: &NumericAttributeRule) -> i64 {
    rule.max_value.unwrap_or(i64::MAX)
}

fn most(rule: &SpanCountRule) -> u64 {
    rule.max_spans.unwrap_or(u64::MAX)
}
