//! Imports and exports Refinery's samplers, except for `RulesBasedSampler`.

use serde_json::{Value, json};
use takt_stored::adaptive_rule::Algorithm;
use takt_stored::{self as stored, AdaptiveRule, MovingAverage};

use super::{DIFFERENT_TRACES_REMARK, condition};
use crate::fields::{BILLION, JsonFieldReader, MILLISECOND, SECOND, quotient_as_json};
use crate::policy_set::no_equivalent_error;
use crate::remarks::{Error, Result, TranslationWarnings};

const ADAPTIVE_REMARK: &str = "Takt and Refinery use the same sampling target and keys, but per-key rates differ: Takt adapts within a second and \
    meets the target, while Refinery keeps at least one trace per key and interval, and all traces of keys beyond `MaxKeys`";

pub(super) fn read_sampler(
    sampler: &Value,
    remarks: &mut TranslationWarnings,
) -> Result<AdaptiveRule> {
    let entries = Vec::from_iter(sampler.as_object().into_iter().flatten());
    let [(kind, settings)] = entries[..] else {
        return Err(Error::new("specify exactly one Refinery sampler here"));
    };
    let rule = JsonFieldReader::read(settings, |fields| {
        if fields.read_or_default("UseClusterSize")? {
            remarks.add("`UseClusterSize` is ignored: the throughput target applies to each Takt installation separately");
        }
        Ok(AdaptiveRule {
            algorithm: Some(read_algorithm(kind, fields)?),
            keys: fields.read_or_default("FieldList")?,
            max_keys: fields.read_scaled_number("MaxKeys", 1)?.unwrap_or(500),
            use_trace_length: fields.read_or_default("UseTraceLength")?,
        })
    });
    let rule = rule.map_err(|error| error.with_context(kind).with_object(sampler))?;
    warn_about_differences(&rule, remarks);
    Ok(rule)
}

fn read_algorithm(kind: &str, fields: &mut JsonFieldReader) -> Result<Algorithm> {
    Ok(match kind {
        "DeterministicSampler" => Algorithm::Deterministic(stored::DeterministicRate {
            one_in: fields.read_scaled_number("SampleRate", 1)?.unwrap_or(1),
        }),
        "DynamicSampler" => Algorithm::Dynamic(stored::DynamicRate {
            one_in: fields.read_required("SampleRate")?,
            interval_ns: read_duration(fields, "ClearFrequency", 30 * SECOND)?,
        }),
        "EMADynamicSampler" => Algorithm::EmaDynamic(stored::EmaDynamicRate {
            one_in: fields.read_required("GoalSampleRate")?,
            average: Some(read_moving_average(fields)?),
        }),
        "EMAThroughputSampler" => Algorithm::EmaThroughput(stored::EmaThroughputRate {
            spans_per_second: fields.read_required("GoalThroughputPerSec")?,
            initial_one_in: fields
                .read_scaled_number("InitialSampleRate", 1)?
                .unwrap_or(10),
            average: Some(read_moving_average(fields)?),
        }),
        "WindowedThroughputSampler" => {
            let update_ns = read_duration(fields, "UpdateFrequency", SECOND)?;
            Algorithm::WindowedThroughput(stored::WindowedThroughputRate {
                spans_per_second: fields.read_required("GoalThroughputPerSec")?,
                update_ns,
                lookback_ns: read_duration(
                    fields,
                    "LookbackFrequency",
                    update_ns.saturating_mul(30),
                )?,
            })
        }
        "TotalThroughputSampler" => Algorithm::TotalThroughput(stored::TotalThroughputRate {
            spans_per_second: fields.read_required("GoalThroughputPerSec")?,
            interval_ns: read_duration(fields, "ClearFrequency", 30 * SECOND)?,
        }),
        _ => {
            return Err(Error::new(
                "this sampler type is unknown or not allowed here",
            ));
        }
    })
}

fn read_moving_average(fields: &mut JsonFieldReader) -> Result<MovingAverage> {
    let weight = fields
        .read_scaled_number("Weight", BILLION)?
        .unwrap_or(BILLION / 2);
    Ok(MovingAverage {
        interval_ns: read_duration(fields, "AdjustmentInterval", 15 * SECOND)?,
        weight,
        age_out: fields
            .read_scaled_number("AgeOutValue", BILLION)?
            .unwrap_or(weight),
        burst_thousandths: fields
            .read_scaled_number("BurstMultiple", 1000)?
            .unwrap_or(2000),
        burst_delay: fields
            .read_scaled_number("BurstDetectionDelay", 1)?
            .unwrap_or(3),
    })
}

fn read_duration(fields: &mut JsonFieldReader, name: &str, default: u64) -> Result<u64> {
    match parse_nanos(&fields.read_or_default::<String>(name)?) {
        Some(0) => Ok(default),
        Some(nanos) => Ok(nanos),
        None => Err(Error::new("expected a duration such as `1m30s`")
            .with_context(name)
            .with_field(name)),
    }
}

/// Parses a duration. An empty text, which stands for a missing field, is zero.
fn parse_nanos(text: &str) -> Option<u64> {
    if text.is_empty() {
        return Some(0);
    }
    let duration = takt_model::parse_duration(text).ok()?;
    u64::try_from(duration.as_nanos()).ok()
}

pub(super) fn write_sampler(
    rule: &AdaptiveRule,
    remarks: &mut TranslationWarnings,
) -> Result<Value> {
    warn_about_differences(rule, remarks);
    let (kind, mut settings, average) = match rule.algorithm {
        Some(Algorithm::Deterministic(to)) => {
            return Ok(json!({ "DeterministicSampler": { "SampleRate": to.one_in } }));
        }
        _ if rule.keys.is_empty() => {
            return Err(Error::new(
                "Refinery's samplers need keys: add at least one key to the policy",
            ));
        }
        Some(Algorithm::Dynamic(to)) => (
            "DynamicSampler",
            json!({ "SampleRate": to.one_in, "ClearFrequency": format_seconds(to.interval_ns) }),
            None,
        ),
        Some(Algorithm::EmaDynamic(to)) => (
            "EMADynamicSampler",
            json!({ "GoalSampleRate": to.one_in }),
            to.average,
        ),
        Some(Algorithm::EmaThroughput(to)) => (
            "EMAThroughputSampler",
            json!({ "GoalThroughputPerSec": to.spans_per_second, "InitialSampleRate": to.initial_one_in }),
            to.average,
        ),
        Some(Algorithm::WindowedThroughput(to)) => (
            "WindowedThroughputSampler",
            json!({
                "GoalThroughputPerSec": to.spans_per_second,
                "UpdateFrequency": format_seconds(to.update_ns),
                "LookbackFrequency": format_seconds(to.lookback_ns),
            }),
            None,
        ),
        Some(Algorithm::TotalThroughput(to)) => (
            "TotalThroughputSampler",
            json!({ "GoalThroughputPerSec": to.spans_per_second, "ClearFrequency": format_seconds(to.interval_ns) }),
            None,
        ),
        Some(Algorithm::Percentage(to)) => (
            "EMADynamicSampler",
            json!({ "GoalSampleRate": fraction_to_one_in_n(to.share, remarks) }),
            None,
        ),
        Some(Algorithm::Throughput(to)) => (
            "EMAThroughputSampler",
            json!({ "GoalThroughputPerSec": to.spans_per_second }),
            None,
        ),
        None => return Err(no_equivalent_error("adaptive: {}")),
    };
    settings["FieldList"] = json!(rule.keys);
    settings["MaxKeys"] = json!(rule.max_keys);
    settings["UseTraceLength"] = json!(rule.use_trace_length);
    if let Some(average) = average {
        settings["AdjustmentInterval"] = json!(format_seconds(average.interval_ns));
        settings["Weight"] = json!(f64::from(average.weight) / f64::from(BILLION));
        settings["AgeOutValue"] = json!(f64::from(average.age_out) / f64::from(BILLION));
        settings["BurstMultiple"] = json!(f64::from(average.burst_thousandths) / 1000.0);
        settings["BurstDetectionDelay"] = json!(average.burst_delay);
    }
    Ok(json!({ kind: settings }))
}

/// Converts `share`, a fraction of traces in billionths, to the N of Refinery's "keep 1 in N". Rounds N down, so that
/// Refinery keeps at least that fraction, and adds a warning if the result is not exact.
pub(super) fn fraction_to_one_in_n(share: u32, remarks: &mut TranslationWarnings) -> u64 {
    let one_in = BILLION / share.clamp(1, BILLION);
    if BILLION / one_in != share {
        remarks.add(format!(
            "Refinery's sample rates are whole numbers: it will keep 1 in {one_in} traces, which is more than this policy keeps"
        ));
    }
    one_in.into()
}

fn format_seconds(nanos: u64) -> String {
    format!("{}s", quotient_as_json(nanos, 1000 * MILLISECOND))
}

fn warn_about_differences(rule: &AdaptiveRule, remarks: &mut TranslationWarnings) {
    condition::warn_about_honeycomb_fields(&rule.keys, remarks);
    match rule.algorithm {
        Some(Algorithm::Deterministic(to)) if to.one_in == 1 => {}
        Some(Algorithm::Deterministic(_)) => remarks.add(DIFFERENT_TRACES_REMARK),
        _ => remarks.add(ADAPTIVE_REMARK),
    }
}
