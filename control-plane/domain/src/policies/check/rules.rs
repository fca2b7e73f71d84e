//! Validates the fields and the nesting of each type of rule.

use takt_stored::{
    AndRule, AnomalyRule, CompositeRule, DiversityRule, DropRule, Fingerprint, LatencyRule,
    NumericAttributeRule, OttlConditionRule, PolicyRule, StringAttributeRule,
};

use super::adaptive::adaptive;
use super::cases::first_match;
use super::fields::{
    DAY, MAX_DURATION, MAX_KEYS, MAX_PER_SECOND, SECOND, count, distinct, expression, keys, name,
    ordered, pattern, some, text, values, within,
};
use super::{Fault, MAX_DEPTH, Within as _, Wrong};
use crate::policies::rule::{inner, is_condition, kind};
use crate::policies::{Rule, WHOLE};

/// The position of a rule in a policy: the kind of its parent rule, and its nesting depth.
#[derive(Clone, Copy)]
pub(super) struct Place {
    inside: &'static str,
    depth: usize,
}

impl Place {
    pub(super) const TOP: Self = Self {
        inside: "",
        depth: 1,
    };

    fn inside(self, inside: &'static str) -> Self {
        Self {
            inside,
            depth: self.depth + 1,
        }
    }
}

pub(super) fn check_rule(message: Option<&PolicyRule>, place: Place) -> Result<(), Wrong> {
    let rule = message.and_then(|message| message.rule.as_ref());
    let rule = rule.ok_or_else(|| Fault::Empty.at("rule"))?;
    belongs(rule, place)?;
    let here = place.inside(kind(rule));
    let checked = match rule {
        Rule::AlwaysSample(_) | Rule::TraceFlags(_) => Ok(()),
        Rule::Probabilistic(rule) => text("hash_salt", rule.hash_salt.as_deref().unwrap_or("")),
        Rule::Latency(rule) => latency(rule),
        Rule::StatusCode(rule) => some("status_codes", rule.status_codes.len()),
        Rule::StringAttribute(rule) => string_attribute(rule),
        Rule::NumericAttribute(rule) => numeric_attribute(rule),
        Rule::BooleanAttribute(rule) => name("key", &rule.key),
        Rule::TraceState(rule) => {
            name("key", &rule.key)?;
            values("values", &rule.values)
        }
        Rule::SpanCount(rule) => match rule.max_spans {
            Some(max) => ordered("max_spans", rule.min_spans, max),
            None => within("min_spans", rule.min_spans, 1, u64::MAX),
        },
        Rule::RateLimiting(rule) => budget(rule.spans_per_second, rule.burst_capacity),
        Rule::BytesLimiting(rule) => budget(rule.bytes_per_second, rule.burst_capacity),
        Rule::OttlCondition(rule) => ottl(rule),
        Rule::Traceql(rule) => expression("query", &rule.query),
        Rule::And(AndRule { policies }) | Rule::Drop(DropRule { policies }) => all(policies, here),
        Rule::Not(rule) => check_rule(rule.policy.as_deref(), here).within("policy"),
        Rule::Composite(rule) => composite(rule, here),
        Rule::FirstMatch(rule) => first_match(rule),
        Rule::Diversity(rule) => diversity(rule),
        Rule::Volumetric(rule) => keys("group_by", &rule.group_by),
        Rule::Adaptive(rule) => adaptive(rule),
        Rule::Anomaly(rule) => anomaly(rule),
        Rule::Extension(rule) => {
            name("name", &rule.name)?;
            count("settings", rule.settings.len())?;
            for (key, value) in &rule.settings {
                name("settings", key)?;
                text("settings", value)?;
            }
            Ok(())
        }
    };
    checked.within(kind(rule))
}

/// Checks that a rule is allowed at this depth and inside this parent.
fn belongs(rule: &Rule, place: Place) -> Result<(), Wrong> {
    let kind = kind(rule);
    if place.depth > MAX_DEPTH {
        return Err(Fault::TooDeep.at(kind));
    }
    let why = match (place.inside, rule) {
        ("", _) => return Ok(()),
        (_, Rule::Drop(_)) => "a drop rule must be a separate policy",
        (_, Rule::Composite(_) | Rule::FirstMatch(_)) => "this rule must be a separate policy",
        ("not" | "drop", _) if !is_condition(rule) => {
            "`not` and `drop` accept only conditions on the trace's own content, not sample rates or budgets; to keep fewer traces, lower the sample rate"
        }
        _ => return Ok(()),
    };
    let inside = place.inside;
    Err(Fault::Misplaced { kind, inside, why }.at(kind))
}

/// Checks that a rule works in head sampling, which knows only the data that a trace's first span starts with.
pub(super) fn at_the_head(rule: &Rule) -> Result<(), Wrong> {
    match rule {
        Rule::AlwaysSample(_)
        | Rule::Probabilistic(_)
        | Rule::RateLimiting(_)
        | Rule::StringAttribute(_)
        | Rule::NumericAttribute(_)
        | Rule::BooleanAttribute(_)
        | Rule::TraceState(_) => Ok(()),
        Rule::And(_) | Rule::Drop(_) | Rule::Not(_) => {
            inner(rule).into_iter().try_for_each(at_the_head)
        }
        Rule::Latency(_)
        | Rule::StatusCode(_)
        | Rule::TraceFlags(_)
        | Rule::SpanCount(_)
        | Rule::BytesLimiting(_)
        | Rule::OttlCondition(_)
        | Rule::Traceql(_)
        | Rule::Composite(_)
        | Rule::FirstMatch(_)
        | Rule::Diversity(_)
        | Rule::Volumetric(_)
        | Rule::Adaptive(_)
        | Rule::Anomaly(_)
        | Rule::Extension(_) => {
            let kind = kind(rule);
            let why = "a head policy decides when a trace starts, and this information is not available yet at that time; use the tail stage";
            let inside = "head";
            Err(Fault::Misplaced { kind, inside, why }.at(kind))
        }
    }
}

fn latency(rule: &LatencyRule) -> Result<(), Wrong> {
    within("above_ns", rule.above_ns, 0, MAX_DURATION)?;
    match rule.up_to_ns {
        None => Ok(()),
        Some(up_to) => {
            within("up_to_ns", up_to, 1, MAX_DURATION)?;
            // The lower limit is exclusive.
            ordered("up_to_ns", rule.above_ns.saturating_add(1), up_to)
        }
    }
}

fn string_attribute(rule: &StringAttributeRule) -> Result<(), Wrong> {
    name("key", &rule.key)?;
    values("values", &rule.values)?;
    if !rule.enabled_regex_matching {
        return Ok(());
    }
    let cached = u64::from(rule.cache_max_size);
    within("cache_max_size", cached, 0, MAX_KEYS)?;
    let mut patterns = rule.values.iter();
    patterns.try_for_each(|value| pattern("values", value))
}

fn numeric_attribute(rule: &NumericAttributeRule) -> Result<(), Wrong> {
    name("key", &rule.key)?;
    match (rule.min_value, rule.max_value) {
        (None, None) => Err(Fault::RangeMissing.at("min_value")),
        (Some(min), Some(max)) if min > max => {
            let (min, max) = (min.to_string(), max.to_string());
            Err(Fault::RangeEmpty { min, max }.at("max_value"))
        }
        _ => Ok(()),
    }
}

fn budget(per_second: u64, burst: Option<u64>) -> Result<(), Wrong> {
    within("per_second", per_second, 1, MAX_PER_SECOND)?;
    match burst {
        None => Ok(()),
        Some(burst) => within("burst", burst, 1, MAX_PER_SECOND),
    }
}

fn ottl(rule: &OttlConditionRule) -> Result<(), Wrong> {
    some("span", rule.span.len() + rule.span_event.len())?;
    for (field, conditions) in [("span", &rule.span), ("span_event", &rule.span_event)] {
        for condition in conditions {
            expression(field, condition)?;
        }
    }
    Ok(())
}

fn all(parts: &[PolicyRule], place: Place) -> Result<(), Wrong> {
    some("policies", parts.len())?;
    for (number, part) in parts.iter().enumerate() {
        check_rule(Some(part), place).within(&format!("policies[{number}]"))?;
    }
    Ok(())
}

fn composite(rule: &CompositeRule, place: Place) -> Result<(), Wrong> {
    within("spans_per_second", rule.spans_per_second, 1, MAX_PER_SECOND)?;
    some("parts", rule.parts.len())?;
    distinct("parts.name", rule.parts.iter().map(|part| &part.name))?;
    let mut sum = 0;
    let whole = u64::from(WHOLE);
    for (number, part) in rule.parts.iter().enumerate() {
        let outer = format!("parts[{number}]");
        name("name", &part.name).within(&outer)?;
        if let Some(share) = part.share.map(u64::from) {
            within("share", share, 1, whole).within(&outer)?;
            sum += share;
        }
        let checked = check_rule(part.rule.as_ref(), place);
        checked.within("rule").within(&outer)?;
    }
    let open = rule.parts.iter().any(|part| part.share.is_none());
    // Parts without an explicit percentage need a remainder to divide.
    if sum > whole || (open && sum == whole) {
        return Err(Fault::SharesTooLarge.at("parts.share"));
    }
    Ok(())
}

fn diversity(rule: &DiversityRule) -> Result<(), Wrong> {
    within("window_ns", rule.window_ns, SECOND, MAX_DURATION)?;
    within("per_window", u64::from(rule.per_window), 1, MAX_KEYS)?;
    keys("attributes", &rule.attributes)?;
    match rule.fingerprint() {
        Fingerprint::Attributes => some("attributes", rule.attributes.len()),
        _ => Ok(()),
    }
}

fn anomaly(rule: &AnomalyRule) -> Result<(), Wrong> {
    some("detectors", rule.detectors.len())?;
    within("min_latency_ns", rule.min_latency_ns, 0, MAX_DURATION)?;
    let false_discovery = u64::from(rule.false_discovery);
    within("false_discovery", false_discovery, 1, u64::from(WHOLE))?;
    within("confirm_ns", rule.confirm_ns, 0, DAY)?;
    within("hold_ns", rule.hold_ns, SECOND, MAX_DURATION)?;
    within("cooldown_ns", rule.cooldown_ns, 0, MAX_DURATION)?;
    let extra = rule.extra_spans_per_second;
    within("extra_spans_per_second", extra, 1, MAX_PER_SECOND)?;
    keys("group_by", &rule.group_by)
}
