//! Converts a Collector policy's type and settings literally to a rule.

use serde_json::Value;
use takt_stored::policy_rule::Rule;
use takt_stored::{self as stored, Fingerprint, OttlErrorMode, PolicyRule, SpanStatus, Volume};

use super::usual_diversity;
use crate::fields::{Fields, MILLISECOND, plain};
use crate::remarks::{Error, Result};
use crate::set::{ALWAYS, Names, wrapped};

/// Reads a policy's name and rule. The settings are in the field that is named after the policy's `type`.
pub(super) fn policy(policy: &Value) -> Result<(String, Rule)> {
    let name = plain(&policy["name"]).unwrap_or_default();
    let rule = Fields::read(policy, |of| {
        of.take("name");
        let kind: String = of.required("type")?;
        rule(&kind, &of.take(&kind))
    });
    let rule = rule.map_err(|error| error.within(&name))?;
    Ok((name, rule))
}

pub(crate) fn rule(kind: &str, body: &Value) -> Result<Rule> {
    Fields::read(body, |of| {
        Ok(match kind {
            "probabilistic" => Rule::Probabilistic(stored::ProbabilisticRule {
                share: of.share("sampling_percentage")?,
                hash_salt: of
                    .optional::<String>("hash_salt")?
                    .filter(|salt| !salt.is_empty()),
            }),
            "rate_limiting" => Rule::RateLimiting(stored::RateLimitingRule {
                spans_per_second: of.required("spans_per_second")?,
                burst_capacity: of.positive("burst_capacity", 1)?,
            }),
            "bytes_limiting" => Rule::BytesLimiting(stored::BytesLimitingRule {
                bytes_per_second: of.required("bytes_per_second")?,
                burst_capacity: of.positive("burst_capacity", 1)?,
            }),
            "and" => Rule::And(stored::AndRule {
                policies: several(of, "and_sub_policy")?,
            }),
            "drop" => Rule::Drop(stored::DropRule {
                policies: several(of, "drop_sub_policy")?,
            }),
            "not" => Rule::Not(Box::new(stored::NotRule {
                policy: Some(Box::new(inner(&of.required("not_sub_policy")?)?)),
            })),
            "composite" => Rule::Composite(composite(of)?),
            "diversity" => Rule::Diversity(diversity(of)?),
            "volumetric" => Rule::Volumetric(stored::VolumetricRule {
                share: of.share("sampling_percentage")?,
                volume: word(&of.take("volume"), "VOLUME", Volume::from_str_name)?,
                group_by: of.or_default("group_by")?,
            }),
            _ => condition(kind, of)?,
        })
    })
}

fn condition(kind: &str, of: &mut Fields) -> Result<Rule> {
    Ok(match kind {
        "always_sample" => ALWAYS,
        "trace_flags" => Rule::TraceFlags(stored::TraceFlagsRule {}),
        "latency" => Rule::Latency(stored::LatencyRule {
            above_ns: of.positive("threshold_ms", MILLISECOND)?.unwrap_or(0),
            up_to_ns: of.positive("upper_threshold_ms", MILLISECOND)?,
        }),
        "status_code" => Rule::StatusCode(stored::StatusCodeRule {
            status_codes: of.each("status_codes", |code| {
                word(code, "SPAN_STATUS", SpanStatus::from_str_name)
            })?,
        }),
        "string_attribute" => Rule::StringAttribute(stored::StringAttributeRule {
            key: of.required("key")?,
            values: of.each("values", plain)?,
            enabled_regex_matching: of.or_default("enabled_regex_matching")?,
            cache_max_size: of.or_default("cache_max_size")?,
            invert_match: of.or_default("invert_match")?,
        }),
        "numeric_attribute" => Rule::NumericAttribute(stored::NumericAttributeRule {
            key: of.required("key")?,
            min_value: of.optional("min_value")?,
            max_value: of.optional("max_value")?,
            invert_match: of.or_default("invert_match")?,
        }),
        "boolean_attribute" => Rule::BooleanAttribute(stored::BooleanAttributeRule {
            key: of.required("key")?,
            value: of.or_default("value")?,
            invert_match: of.or_default("invert_match")?,
        }),
        "trace_state" => Rule::TraceState(stored::TraceStateRule {
            key: of.required("key")?,
            values: of.each("values", plain)?,
        }),
        "span_count" => Rule::SpanCount(stored::SpanCountRule {
            min_spans: of.positive("min_spans", 1)?.unwrap_or(1),
            max_spans: of.positive("max_spans", 1)?,
        }),
        "ottl_condition" => Rule::OttlCondition(stored::OttlConditionRule {
            error_mode: word(
                &of.take("error_mode"),
                "OTTL_ERROR_MODE",
                OttlErrorMode::from_str_name,
            )?,
            span: of.or_default("span")?,
            span_event: of.or_default("spanevent")?,
        }),
        _ => {
            return Err(Error::new(format!(
                "unknown policy type `{kind}`; create policies of Takt's own types with `takt ctl policy`"
            )).in_field("type"));
        }
    })
}

fn inner(value: &Value) -> Result<PolicyRule> {
    policy(value).map(|(_, rule)| wrapped(rule))
}

fn several(of: &mut Fields, name: &str) -> Result<Vec<PolicyRule>> {
    of.required::<Vec<Value>>(name)?.iter().map(inner).collect()
}

fn composite(of: &mut Fields) -> Result<stored::CompositeRule> {
    // The Collector accepts this field but ignores it: it evaluates sub-policies in the order they are written.
    of.take("policy_order");
    let shares: Vec<(String, u32)> = of.each("rate_allocation", |allocation| {
        Fields::read(allocation, |of| {
            Ok((of.required("policy")?, of.share("percent")?))
        })
    })?;
    let mut names = Names::default();
    let parts = of.each("composite_sub_policy", |part| {
        let (name, rule) = policy(part)?;
        let share = shares.iter().rfind(|(policy, _)| *policy == name);
        Ok(stored::CompositePart {
            name: names.give(&name),
            share: share.map(|(_, share)| *share).filter(|share| *share > 0),
            rule: Some(wrapped(rule)),
        })
    })?;
    Ok(stored::CompositeRule {
        spans_per_second: of.required("max_total_spans_per_second")?,
        parts,
    })
}

/// Reads a `diversity` policy. Its settings are a Takt extension; without them it behaves like Grafana's.
fn diversity(of: &mut Fields) -> Result<stored::DiversityRule> {
    let Some(fingerprint) = of.optional("fingerprint")? else {
        return Ok(usual_diversity());
    };
    Ok(stored::DiversityRule {
        window_ns: of.positive("window_ms", MILLISECOND)?.unwrap_or(0),
        per_window: of.required("per_window")?,
        fingerprint: word(&fingerprint, "FINGERPRINT", Fingerprint::from_str_name)?,
        attributes: of.or_default("attributes")?,
    })
}

/// Converts the name of an enum value, given without `prefix`, to its protobuf number. Returns 0 for null.
fn word<T: Into<i32>>(word: &Value, prefix: &str, named: fn(&str) -> Option<T>) -> Result<i32> {
    if word.is_null() {
        return Ok(0);
    }
    let known = named(&format!("{prefix}_{}", plain(word)?.to_uppercase()));
    known
        .map(Into::into)
        .ok_or_else(|| Error::new(format!("{word} is not a valid `{}`", prefix.to_lowercase())))
}
