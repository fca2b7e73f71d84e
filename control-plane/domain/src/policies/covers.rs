//! Static analysis of whether one rule keeps every trace that another rule keeps.
//!
//! The analysis is conservative: `true` is certain, and `false` means unknown. A condition on an attribute, a status or
//! a flag matches if any span satisfies it, so two such conditions are mutually exclusive only if one negates the
//! other. For example, a trace can have one span with `a = 1` and another with `a = 2`. Latency and span count apply to
//! the whole trace, so disjoint ranges of those are mutually exclusive.

use std::mem::take;

use takt_control_stored::adaptive_rule::Algorithm;
use takt_control_stored::{
    AndRule, DropRule, LatencyRule, NumericAttributeRule, SpanCountRule, SpanStatus,
};

use super::rule::{depends_only_on_trace, unwrap_rules};
use super::{Rule, WHOLE};

/// A sampling rule, simplified for comparison: `invert_match` becomes `Not`, nested `and` rules are flattened, and
/// double negations are removed.
#[derive(Debug)]
pub(super) enum NormalisedRule {
    All(Vec<NormalisedRule>),
    Not(Box<NormalisedRule>),
    One(Rule),
}

/// Returns the simplified rule that matches a trace if all of `rules` do. A drop rule is treated as the `and` of its
/// sub-rules.
pub(super) fn normalise_rules<'a>(rules: impl Iterator<Item = &'a Rule>) -> NormalisedRule {
    let mut flat = Vec::new();
    for rule in rules {
        match normalise_rule(rule) {
            NormalisedRule::All(inner) => flat.extend(inner),
            other => flat.push(other),
        }
    }
    match <[NormalisedRule; 1]>::try_from(flat) {
        Ok([one]) => one,
        Err(flat) => NormalisedRule::All(flat),
    }
}

fn normalise_rule(rule: &Rule) -> NormalisedRule {
    match rule {
        Rule::And(AndRule { policies }) | Rule::Drop(DropRule { policies }) => {
            return normalise_rules(unwrap_rules(policies));
        }
        Rule::Not(rule) => return negate(normalise_rules(unwrap_rules(rule.policy.as_deref()))),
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
        negate(NormalisedRule::One(rule))
    } else {
        NormalisedRule::One(rule)
    }
}

fn negate(plain: NormalisedRule) -> NormalisedRule {
    match plain {
        NormalisedRule::Not(inner) => *inner,
        other => NormalisedRule::Not(Box::new(other)),
    }
}

/// Returns whether `a` certainly keeps every trace that `b` keeps.
pub(super) fn matches_superset_of(a: &NormalisedRule, b: &NormalisedRule) -> bool {
    if matches_everything(a) || matches_nothing(b) {
        return true;
    }
    match (a, b) {
        (NormalisedRule::All(parts), _) => parts.iter().all(|part| matches_superset_of(part, b)),
        (NormalisedRule::Not(a), NormalisedRule::Not(b)) => matches_superset_of(b, a),
        (NormalisedRule::Not(a), _) => are_disjoint(a, b),
        (_, NormalisedRule::All(parts)) => parts.iter().any(|part| matches_superset_of(a, part)),
        (NormalisedRule::One(a), NormalisedRule::One(b)) => rule_matches_superset_of(a, b),
        (NormalisedRule::One(_), NormalisedRule::Not(_)) => false,
    }
}

fn rule_matches_superset_of(a: &Rule, b: &Rule) -> bool {
    match (a, b) {
        (Rule::Latency(a), Rule::Latency(b)) => {
            a.above_ns <= b.above_ns && max_latency(b) <= max_latency(a)
        }
        (Rule::StatusCode(a), Rule::StatusCode(b)) => is_subset(&b.status_codes, &a.status_codes),
        // Patterns are not compared with literal values, because that would mean running them on every pair.
        (Rule::StringAttribute(a), Rule::StringAttribute(b)) => {
            a.key == b.key
                && a.enabled_regex_matching == b.enabled_regex_matching
                && is_subset(&b.values, &a.values)
        }
        (Rule::NumericAttribute(a), Rule::NumericAttribute(b)) => {
            a.key == b.key && min_value(a) <= min_value(b) && max_value(b) <= max_value(a)
        }
        (Rule::TraceState(a), Rule::TraceState(b)) => {
            a.key == b.key && is_subset(&b.values, &a.values)
        }
        (Rule::SpanCount(a), Rule::SpanCount(b)) => {
            a.min_spans <= b.min_spans && max_spans(b) <= max_spans(a)
        }
        (Rule::Probabilistic(a), Rule::Probabilistic(b)) => {
            a.hash_salt == b.hash_salt && a.share >= b.share
        }
        _ => depends_only_on_trace(a) && a == b,
    }
}

/// Returns whether it is certain that no trace satisfies both `a` and `b`.
fn are_disjoint(a: &NormalisedRule, b: &NormalisedRule) -> bool {
    if matches_nothing(a) || matches_nothing(b) {
        return true;
    }
    match (a, b) {
        (NormalisedRule::All(parts), other) | (other, NormalisedRule::All(parts)) => {
            parts.iter().any(|part| are_disjoint(part, other))
        }
        (NormalisedRule::Not(inner), other) | (other, NormalisedRule::Not(inner)) => {
            matches_superset_of(inner, other)
        }
        (NormalisedRule::One(Rule::Latency(a)), NormalisedRule::One(Rule::Latency(b))) => {
            max_latency(a) <= b.above_ns || max_latency(b) <= a.above_ns
        }
        (NormalisedRule::One(Rule::SpanCount(a)), NormalisedRule::One(Rule::SpanCount(b))) => {
            max_spans(a) < b.min_spans || max_spans(b) < a.min_spans
        }
        _ => false,
    }
}

/// Returns whether the rule certainly keeps every trace.
pub(super) fn matches_everything(plain: &NormalisedRule) -> bool {
    match plain {
        NormalisedRule::All(parts) => !parts.is_empty() && parts.iter().all(matches_everything),
        NormalisedRule::Not(inner) => matches_nothing(inner),
        NormalisedRule::One(rule) => match rule {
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

/// Returns whether the rule certainly matches no trace, as a sample rate of 0 does. It does not notice parts of an
/// `and` rule that exclude each other; [`has_contradiction()`] does.
pub(super) fn matches_nothing(plain: &NormalisedRule) -> bool {
    match plain {
        NormalisedRule::All(parts) => parts.iter().any(matches_nothing),
        NormalisedRule::Not(inner) => matches_everything(inner),
        NormalisedRule::One(rule) => match rule {
            Rule::Probabilistic(rule) => rule.share == 0,
            Rule::Volumetric(rule) => rule.share == 0,
            Rule::Adaptive(rule) => {
                matches!(&rule.algorithm, Some(Algorithm::Percentage(rate)) if rate.share == 0)
            }
            _ => false,
        },
    }
}

/// Returns whether the rule is an `and` with two parts that can each match a trace, but never the same trace.
pub(super) fn has_contradiction(plain: &NormalisedRule) -> bool {
    let NormalisedRule::All(parts) = plain else {
        return false;
    };
    parts.iter().enumerate().any(|(number, one)| {
        // A part that keeps nothing on its own does not count as a contradiction.
        parts[number + 1..].iter().any(|other| {
            !matches_nothing(one) && !matches_nothing(other) && are_disjoint(one, other)
        })
    })
}

fn is_subset<T: PartialEq>(some: &[T], all: &[T]) -> bool {
    some.iter().all(|one| all.contains(one))
}

fn max_latency(rule: &LatencyRule) -> u64 {
    rule.up_to_ns.unwrap_or(u64::MAX)
}

fn min_value(rule: &NumericAttributeRule) -> i64 {
    rule.min_value.unwrap_or(i64::MIN)
}

fn max_value(rule: &NumericAttributeRule) -> i64 {
    rule.max_value.unwrap_or(i64::MAX)
}

fn max_spans(rule: &SpanCountRule) -> u64 {
    rule.max_spans.unwrap_or(u64::MAX)
}
