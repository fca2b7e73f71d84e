//! Exports sampling policies as a `tail_sampling` processor.

use serde_json::{Value, json};
use takt_stored::policy_rule::Rule;
use takt_stored::{self as stored, CompositeRule, NumericAttributeRule, PolicyRule, PolicySpec};

use super::{remark, write};
use crate::fields::{MILLISECOND, PERCENT, WHOLE, at_most_whole};
use crate::remarks::{Remarks, Result, Translated};
use crate::set::{self, flattened, kind, no_counterpart, said, wrapped};

/// Translates policies to the `processors` section of a Collector configuration.
///
/// # Errors
/// Fails if a policy keeps traces in a way that the Collector cannot express.
pub fn to_collector(specs: &[PolicySpec]) -> Result<Translated<Value>> {
    let mut remarks = Remarks::default();
    let policies = set::export(specs, &mut remarks, |spec, rule, remarks| {
        let rule = with_budgets(spec, rule, remarks);
        write::policy(&spec.name, &fitted(&rule, remarks)?)
    })?;
    Ok(remarks.on(json!({ "processors": { "tail_sampling": { "policies": policies } } })))
}

fn with_budgets(spec: &PolicySpec, rule: &Rule, remarks: &mut Remarks) -> Rule {
    let spans = spec.max_spans_per_second.map(|spans_per_second| {
        Rule::RateLimiting(stored::RateLimitingRule {
            spans_per_second,
            burst_capacity: None,
        })
    });
    let bytes = spec.max_bytes_per_second.map(|bytes_per_second| {
        Rule::BytesLimiting(stored::BytesLimitingRule {
            bytes_per_second,
            burst_capacity: None,
        })
    });
    match (rule, &spans, &bytes) {
        (_, None, None) | (Rule::Drop(_), ..) => rule.clone(),
        (Rule::Composite(_), ..) => {
            remarks.say("the policy and its `composite` rule both have a budget: only the budget of the `composite` rule is exported; the policy's own budget is omitted");
            rule.clone()
        }
        _ => and([rule.clone()].into_iter().chain(spans).chain(bytes)),
    }
}

/// Rewrites `rule` to fit the Collector, which accepts only whole numbers and limited nesting.
fn fitted(rule: &Rule, remarks: &mut Remarks) -> Result<Rule> {
    let mut rule = rule.clone();
    match &mut rule {
        Rule::Latency(rule) => {
            let unit = u64::from(MILLISECOND);
            rule.above_ns -= rule.above_ns % unit;
            rule.up_to_ns = rule
                .up_to_ns
                .and_then(|most| most.checked_next_multiple_of(unit));
        }
        Rule::NumericAttribute(rule) if [rule.min_value, rule.max_value].contains(&Some(0)) => {
            return Ok(in_ottl(rule));
        }
        // Conditions never fail in Takt. By default, the Collector stops evaluating a trace on an error.
        Rule::OttlCondition(rule) if rule.error_mode == 0 => {
            rule.set_error_mode(stored::OttlErrorMode::Ignore)
        }
        Rule::And(stored::AndRule { policies }) | Rule::Drop(stored::DropRule { policies }) => {
            *policies = all(policies, remarks)?
        }
        Rule::Not(rule) => return not(fitted(said(rule.policy.as_deref())?, remarks)?),
        Rule::Composite(rule) => composite(rule, remarks)?,
        Rule::Diversity(_) | Rule::Volumetric(_) => return Err(no_counterpart(kind(&rule))),
        _ => {}
    }
    remark(&rule, remarks);
    Ok(rule)
}

fn all(rules: &[PolicyRule], remarks: &mut Remarks) -> Result<Vec<PolicyRule>> {
    let mut rules = flattened(rules)?;
    // Put rate limits last: the Collector charges a limit for every trace that the earlier rules let through.
    rules.sort_by_key(|rule| matches!(rule, Rule::RateLimiting(_) | Rule::BytesLimiting(_)));
    rules
        .iter()
        .map(|rule| fitted(rule, remarks).map(wrapped))
        .collect()
}

fn and(rules: impl IntoIterator<Item = Rule>) -> Rule {
    let policies = rules.into_iter().map(wrapped).collect();
    Rule::And(stored::AndRule { policies })
}

fn not(rule: Rule) -> Result<Rule> {
    match rule {
        Rule::And(_) => Err(no_counterpart("not: and")),
        Rule::Not(inner) => said(inner.policy.as_deref()).cloned(),
        _ => Ok(inverted(rule)),
    }
}

fn inverted(rule: Rule) -> Rule {
    let policy = Some(Box::new(wrapped(rule)));
    Rule::Not(Box::new(stored::NotRule { policy }))
}

/// Expresses `rule` in OTTL, because the Collector's `numeric_attribute` treats a threshold of 0 as unset.
fn in_ottl(rule: &NumericAttributeRule) -> Rule {
    let conditions = ["span", "resource"].map(|owner| {
        let attribute = format!("{owner}.attributes[{}]", json!(rule.key));
        let least = rule.min_value.map(|min| format!("{attribute} >= {min}"));
        let most = rule.max_value.map(|max| format!("{attribute} <= {max}"));
        Vec::from_iter(least.into_iter().chain(most)).join(" and ")
    });
    let ottl = Rule::OttlCondition(stored::OttlConditionRule {
        error_mode: stored::OttlErrorMode::Ignore.into(),
        span: conditions.into(),
        span_event: Vec::new(),
    });
    if rule.invert_match {
        inverted(ottl)
    } else {
        ottl
    }
}

fn composite(rule: &mut CompositeRule, remarks: &mut Remarks) -> Result<()> {
    let shares = rule.parts.iter().filter_map(|part| part.share);
    let open = (rule.parts.len() - shares.clone().count()) as u64;
    let left = u64::from(shares.fold(WHOLE, u32::saturating_sub));
    for part in &mut rule.parts {
        let share = at_most_whole(part.share.map_or_else(|| left / open, u64::from));
        if !share.is_multiple_of(PERCENT) {
            remarks.say("budget allocations are rounded up to whole percentages");
        }
        part.share = Some(share.next_multiple_of(PERCENT));
        part.rule = Some(wrapped(match fitted(said(part.rule.as_ref())?, remarks)? {
            not @ Rule::Not(_) => and([not]),
            other => other,
        }));
    }
    Ok(())
}
