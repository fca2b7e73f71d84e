//! Validates the fields and the nesting of each type of rule.

use takt_control_stored::{
    AndRule, AnomalyRule, CompositeRule, DiversityRule, DropRule, Fingerprint, LatencyRule,
    NumericAttributeRule, OttlConditionRule, PolicyRule, StringAttributeRule,
};

use super::adaptive::check_adaptive;
use super::cases::check_first_match;
use super::fields::{
    DAY, MAX_DURATION, MAX_KEYS, MAX_PER_SECOND, SECOND, check_bounds_ordered, check_distinct,
    check_expression, check_keys, check_list_length, check_name, check_non_empty, check_range,
    check_regex, check_text_length, check_values,
};
use super::{FieldError, MAX_DEPTH, PolicyValidationError, PrefixErrorPath as _};
use crate::policies::rule::{child_rules, depends_only_on_trace, rule_type_name};
use crate::policies::{Rule, WHOLE};

/// The position of a rule in a policy: the kind of its parent rule, and its nesting depth.
#[derive(Clone, Copy)]
pub(super) struct RuleNesting {
    parent: &'static str,
    depth: usize,
}

impl RuleNesting {
    pub(super) const TOP: Self = Self {
        parent: "",
        depth: 1,
    };

    fn nested_in(self, parent: &'static str) -> Self {
        Self {
            parent,
            depth: self.depth + 1,
        }
    }
}

pub(super) fn check_rule(
    message: Option<&PolicyRule>,
    rule_position: RuleNesting,
) -> Result<(), PolicyValidationError> {
    let rule = message.and_then(|message| message.rule.as_ref());
    let rule = rule.ok_or_else(|| FieldError::Empty.at_path("rule"))?;
    check_nesting(rule, rule_position)?;
    let here = rule_position.nested_in(rule_type_name(rule));
    let checked = match rule {
        Rule::AlwaysSample(_) | Rule::TraceFlags(_) => Ok(()),
        Rule::Probabilistic(rule) => {
            check_text_length("hash_salt", rule.hash_salt.as_deref().unwrap_or(""))
        }
        Rule::Latency(rule) => check_latency(rule),
        Rule::StatusCode(rule) => check_non_empty("status_codes", rule.status_codes.len()),
        Rule::StringAttribute(rule) => check_string_attribute(rule),
        Rule::NumericAttribute(rule) => check_numeric_attribute(rule),
        Rule::BooleanAttribute(rule) => check_name("key", &rule.key),
        Rule::TraceState(rule) => {
            check_name("key", &rule.key)?;
            check_values("values", &rule.values)
        }
        Rule::SpanCount(rule) => match rule.max_spans {
            Some(max) => check_bounds_ordered("max_spans", rule.min_spans, max),
            None => check_range("min_spans", rule.min_spans, 1, u64::MAX),
        },
        Rule::RateLimiting(rule) => check_rate_limit(rule.spans_per_second, rule.burst_capacity),
        Rule::BytesLimiting(rule) => check_rate_limit(rule.bytes_per_second, rule.burst_capacity),
        Rule::OttlCondition(rule) => check_ottl(rule),
        Rule::Traceql(rule) => check_expression("query", &rule.query),
        Rule::And(AndRule { policies }) | Rule::Drop(DropRule { policies }) => {
            check_sub_rules(policies, here)
        }
        Rule::Not(rule) => check_rule(rule.policy.as_deref(), here).prefix_path("policy"),
        Rule::Composite(rule) => check_composite(rule, here),
        Rule::FirstMatch(rule) => check_first_match(rule),
        Rule::Diversity(rule) => check_diversity(rule),
        Rule::Volumetric(rule) => check_keys("group_by", &rule.group_by),
        Rule::Adaptive(rule) => check_adaptive(rule),
        Rule::Anomaly(rule) => check_anomaly(rule),
        Rule::Extension(rule) => {
            check_name("name", &rule.name)?;
            check_list_length("settings", rule.settings.len())?;
            for (key, value) in &rule.settings {
                check_name("settings", key)?;
                check_text_length("settings", value)?;
            }
            Ok(())
        }
    };
    checked.prefix_path(rule_type_name(rule))
}

/// Checks that a rule is allowed at this depth and inside this parent.
fn check_nesting(rule: &Rule, rule_position: RuleNesting) -> Result<(), PolicyValidationError> {
    let kind = rule_type_name(rule);
    if rule_position.depth > MAX_DEPTH {
        return Err(FieldError::TooDeep.at_path(kind));
    }
    let why = match (rule_position.parent, rule) {
        ("", _) => return Ok(()),
        (_, Rule::Drop(_)) => "a drop rule must be a separate policy",
        (_, Rule::Composite(_) | Rule::FirstMatch(_)) => "this rule must be a separate policy",
        ("not" | "drop", _) if !depends_only_on_trace(rule) => {
            "`not` and `drop` accept only conditions on the trace's own content, not sample rates or budgets; to keep fewer traces, lower the sample rate"
        }
        _ => return Ok(()),
    };
    let inside = rule_position.parent;
    Err(FieldError::Misplaced { kind, inside, why }.at_path(kind))
}

/// Checks that a rule works in head sampling. There the SDK decides when a trace's first span starts, so the rule can
/// use only data that is known at that time.
pub(super) fn check_head_sampling_rule(rule: &Rule) -> Result<(), PolicyValidationError> {
    match rule {
        Rule::AlwaysSample(_)
        | Rule::Probabilistic(_)
        | Rule::RateLimiting(_)
        | Rule::StringAttribute(_)
        | Rule::NumericAttribute(_)
        | Rule::BooleanAttribute(_)
        | Rule::TraceState(_) => Ok(()),
        Rule::And(_) | Rule::Drop(_) | Rule::Not(_) => child_rules(rule)
            .into_iter()
            .try_for_each(check_head_sampling_rule),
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
            let kind = rule_type_name(rule);
            let why = "a head policy decides when a trace starts, and this information is not available yet at that time; use the tail stage";
            let inside = "head";
            Err(FieldError::Misplaced { kind, inside, why }.at_path(kind))
        }
    }
}

fn check_latency(rule: &LatencyRule) -> Result<(), PolicyValidationError> {
    check_range("above_ns", rule.above_ns, 0, MAX_DURATION)?;
    match rule.up_to_ns {
        None => Ok(()),
        Some(up_to) => {
            check_range("up_to_ns", up_to, 1, MAX_DURATION)?;
            // The lower limit is exclusive.
            check_bounds_ordered("up_to_ns", rule.above_ns.saturating_add(1), up_to)
        }
    }
}

fn check_string_attribute(rule: &StringAttributeRule) -> Result<(), PolicyValidationError> {
    check_name("key", &rule.key)?;
    check_values("values", &rule.values)?;
    if !rule.enabled_regex_matching {
        return Ok(());
    }
    let cached = u64::from(rule.cache_max_size);
    check_range("cache_max_size", cached, 0, MAX_KEYS)?;
    let mut patterns = rule.values.iter();
    patterns.try_for_each(|value| check_regex("values", value))
}

fn check_numeric_attribute(rule: &NumericAttributeRule) -> Result<(), PolicyValidationError> {
    check_name("key", &rule.key)?;
    match (rule.min_value, rule.max_value) {
        (None, None) => Err(FieldError::RangeMissing.at_path("min_value")),
        (Some(min), Some(max)) if min > max => {
            let (min, max) = (min.to_string(), max.to_string());
            Err(FieldError::RangeEmpty { min, max }.at_path("max_value"))
        }
        _ => Ok(()),
    }
}

fn check_rate_limit(per_second: u64, burst: Option<u64>) -> Result<(), PolicyValidationError> {
    check_range("per_second", per_second, 1, MAX_PER_SECOND)?;
    match burst {
        None => Ok(()),
        Some(burst) => check_range("burst", burst, 1, MAX_PER_SECOND),
    }
}

fn check_ottl(rule: &OttlConditionRule) -> Result<(), PolicyValidationError> {
    check_non_empty("span", rule.span.len() + rule.span_event.len())?;
    for (field, conditions) in [("span", &rule.span), ("span_event", &rule.span_event)] {
        for condition in conditions {
            check_expression(field, condition)?;
        }
    }
    Ok(())
}

fn check_sub_rules(
    parts: &[PolicyRule],
    rule_position: RuleNesting,
) -> Result<(), PolicyValidationError> {
    check_non_empty("policies", parts.len())?;
    for (number, part) in parts.iter().enumerate() {
        check_rule(Some(part), rule_position).prefix_path(&format!("policies[{number}]"))?;
    }
    Ok(())
}

fn check_composite(
    rule: &CompositeRule,
    rule_position: RuleNesting,
) -> Result<(), PolicyValidationError> {
    check_range("spans_per_second", rule.spans_per_second, 1, MAX_PER_SECOND)?;
    check_non_empty("parts", rule.parts.len())?;
    check_distinct("parts.name", rule.parts.iter().map(|part| &part.name))?;
    let mut sum = 0;
    let whole = u64::from(WHOLE);
    for (number, part) in rule.parts.iter().enumerate() {
        let outer = format!("parts[{number}]");
        check_name("name", &part.name).prefix_path(&outer)?;
        if let Some(share) = part.share.map(u64::from) {
            check_range("share", share, 1, whole).prefix_path(&outer)?;
            sum += share;
        }
        let checked = check_rule(part.rule.as_ref(), rule_position);
        checked.prefix_path("rule").prefix_path(&outer)?;
    }
    let open = rule.parts.iter().any(|part| part.share.is_none());
    // Parts without an explicit percentage need a remainder to divide.
    if sum > whole || (open && sum == whole) {
        return Err(FieldError::SharesTooLarge.at_path("parts.share"));
    }
    Ok(())
}

fn check_diversity(rule: &DiversityRule) -> Result<(), PolicyValidationError> {
    check_range("window_ns", rule.window_ns, SECOND, MAX_DURATION)?;
    check_range("per_window", u64::from(rule.per_window), 1, MAX_KEYS)?;
    check_keys("attributes", &rule.attributes)?;
    match rule.fingerprint() {
        Fingerprint::Attributes => check_non_empty("attributes", rule.attributes.len()),
        _ => Ok(()),
    }
}

fn check_anomaly(rule: &AnomalyRule) -> Result<(), PolicyValidationError> {
    check_non_empty("detectors", rule.detectors.len())?;
    check_range("min_latency_ns", rule.min_latency_ns, 0, MAX_DURATION)?;
    let false_discovery = u64::from(rule.false_discovery);
    check_range("false_discovery", false_discovery, 1, u64::from(WHOLE))?;
    check_range("confirm_ns", rule.confirm_ns, 0, DAY)?;
    check_range("hold_ns", rule.hold_ns, SECOND, MAX_DURATION)?;
    check_range("cooldown_ns", rule.cooldown_ns, 0, MAX_DURATION)?;
    let extra = rule.extra_spans_per_second;
    check_range("extra_spans_per_second", extra, 1, MAX_PER_SECOND)?;
    check_keys("group_by", &rule.group_by)
}
