//! Converts a rule literally to a Collector policy's type and settings.

use serde_json::{Value, json};
use takt_stored::policy_rule::Rule;
use takt_stored::{CompositeRule, PolicyRule, Volume};

use super::usual_diversity;
use crate::fields::{MILLISECOND, PERCENT, in_units, tidy};
use crate::remarks::Result;
use crate::set::{kind, no_counterpart, said};

pub(super) fn policy(name: &str, rule: &Rule) -> Result<Value> {
    let body = Some(body(rule)?).filter(|body| *body != json!({}));
    Ok(tidy(
        json!({ "name": name, "type": kind(rule), kind(rule): body }),
    ))
}

pub(crate) fn body(rule: &Rule) -> Result<Value> {
    Ok(tidy(match rule {
        Rule::AlwaysSample(_) | Rule::TraceFlags(_) => json!({}),
        Rule::Probabilistic(rule) => json!({
            "sampling_percentage": in_units(rule.share, PERCENT),
            "hash_salt": rule.hash_salt,
        }),
        Rule::Latency(rule) => json!({
            "threshold_ms": in_units(rule.above_ns, MILLISECOND),
            "upper_threshold_ms": rule.up_to_ns.map(|most| in_units(most, MILLISECOND)),
        }),
        Rule::StatusCode(rule) => {
            let codes = rule.status_codes().map(|code| code.as_str_name());
            let codes = codes.map(|code| code.trim_start_matches("SPAN_STATUS_"));
            json!({ "status_codes": Value::from_iter(codes) })
        }
        Rule::StringAttribute(rule) => json!({
            "key": rule.key,
            "values": rule.values,
            "enabled_regex_matching": unusual(rule.enabled_regex_matching),
            "cache_max_size": unusual(rule.cache_max_size),
            "invert_match": unusual(rule.invert_match),
        }),
        Rule::NumericAttribute(rule) => json!({
            "key": rule.key,
            "min_value": rule.min_value,
            "max_value": rule.max_value,
            "invert_match": unusual(rule.invert_match),
        }),
        Rule::BooleanAttribute(rule) => {
            json!({ "key": rule.key, "value": rule.value, "invert_match": unusual(rule.invert_match) })
        }
        Rule::TraceState(rule) => json!({ "key": rule.key, "values": rule.values }),
        Rule::SpanCount(rule) => {
            json!({ "min_spans": rule.min_spans, "max_spans": rule.max_spans })
        }
        Rule::RateLimiting(rule) => {
            json!({ "spans_per_second": rule.spans_per_second, "burst_capacity": rule.burst_capacity })
        }
        Rule::BytesLimiting(rule) => {
            json!({ "bytes_per_second": rule.bytes_per_second, "burst_capacity": rule.burst_capacity })
        }
        Rule::OttlCondition(rule) => json!({
            "error_mode": unusual(rule.error_mode()).map(|mode| word(mode.as_str_name(), "OTTL_ERROR_MODE_")),
            "span": rule.span,
            "spanevent": rule.span_event,
        }),
        Rule::And(rule) => json!({ "and_sub_policy": several(&rule.policies)? }),
        Rule::Drop(rule) => json!({ "drop_sub_policy": several(&rule.policies)? }),
        Rule::Not(rule) => json!({ "not_sub_policy": inner(1, rule.policy.as_deref())? }),
        Rule::Composite(rule) => composite(rule)?,
        Rule::Diversity(rule) if *rule == usual_diversity() => json!({}),
        Rule::Diversity(rule) => json!({
            "fingerprint": word(rule.fingerprint().as_str_name(), "FINGERPRINT_"),
            "window_ms": in_units(rule.window_ns, MILLISECOND),
            "per_window": rule.per_window,
            "attributes": rule.attributes,
        }),
        Rule::Volumetric(rule) => json!({
            "sampling_percentage": in_units(rule.share, PERCENT),
            "volume": unusual(rule.volume())
                .filter(|volume| *volume != Volume::Spans)
                .map(|volume| word(volume.as_str_name(), "VOLUME_")),
            "group_by": rule.group_by,
        }),
        Rule::Traceql(_)
        | Rule::FirstMatch(_)
        | Rule::Adaptive(_)
        | Rule::Anomaly(_)
        | Rule::Extension(_) => return Err(no_counterpart(kind(rule))),
    }))
}

fn inner(number: usize, rule: Option<&PolicyRule>) -> Result<Value> {
    let rule = said(rule)?;
    policy(&format!("{}-{number}", kind(rule)), rule)
}

fn several(rules: &[PolicyRule]) -> Result<Value> {
    let numbered = (1..).zip(rules);
    numbered
        .map(|(number, rule)| inner(number, Some(rule)))
        .collect()
}

fn composite(rule: &CompositeRule) -> Result<Value> {
    let parts = || rule.parts.iter();
    let policies = parts().map(|part| policy(&part.name, said(part.rule.as_ref())?));
    let shares = parts().filter_map(|part| {
        Some(json!({ "policy": part.name, "percent": in_units(part.share?, PERCENT) }))
    });
    Ok(json!({
        "max_total_spans_per_second": rule.spans_per_second,
        "policy_order": Value::from_iter(parts().map(|part| part.name.as_str())),
        "composite_sub_policy": policies.collect::<Result<Value>>()?,
        "rate_allocation": Value::from_iter(shares),
    }))
}

fn unusual<T: Default + PartialEq>(value: T) -> Option<T> {
    (value != T::default()).then_some(value)
}

fn word(name: &str, prefix: &str) -> String {
    name.trim_start_matches(prefix).to_lowercase()
}
