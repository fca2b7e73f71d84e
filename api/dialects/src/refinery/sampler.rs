//! Imports and exports Refinery's samplers, except for `RulesBasedSampler`.

use serde_json::{Value, json};
use takt_stored::adaptive_rule::Algorithm;
use takt_stored::{self as stored, AdaptiveRule, MovingAverage};

use super::{OTHER_TRACES, condition};
use crate::fields::{Fields, MILLISECOND, SECOND, WHOLE, in_units, rounded};
use crate::remarks::{Error, Remarks, Result};
use crate::set::no_counterpart;

const FOLLOWS: &str = "Takt and Refinery use the same sampling target and keys, but per-key rates differ: Takt adapts within a second and \
    meets the target, while Refinery keeps at least one trace per key and interval, and all traces of keys beyond `MaxKeys`";

pub(super) fn read(sampler: &Value, remarks: &mut Remarks) -> Result<AdaptiveRule> {
    let entries = Vec::from_iter(sampler.as_object().into_iter().flatten());
    let [(kind, settings)] = entries[..] else {
        return Err(Error::new("specify exactly one Refinery sampler here"));
    };
    let rule = Fields::read(settings, |of| {
        if of.or_default("UseClusterSize")? {
            remarks.say("`UseClusterSize` is ignored: the throughput target applies to each Takt installation separately");
        }
        Ok(AdaptiveRule {
            algorithm: Some(algorithm(kind, of)?),
            keys: of.or_default("FieldList")?,
            max_keys: of.positive("MaxKeys", 1)?.unwrap_or(500),
            use_trace_length: of.or_default("UseTraceLength")?,
        })
    });
    let rule = rule.map_err(|error| error.within(kind).in_object(sampler))?;
    remark(&rule, remarks);
    Ok(rule)
}

fn algorithm(kind: &str, of: &mut Fields) -> Result<Algorithm> {
    Ok(match kind {
        "DeterministicSampler" => Algorithm::Deterministic(stored::DeterministicRate {
            one_in: of.positive("SampleRate", 1)?.unwrap_or(1),
        }),
        "DynamicSampler" => Algorithm::Dynamic(stored::DynamicRate {
            one_in: of.required("SampleRate")?,
            interval_ns: duration(of, "ClearFrequency", 30 * SECOND)?,
        }),
        "EMADynamicSampler" => Algorithm::EmaDynamic(stored::EmaDynamicRate {
            one_in: of.required("GoalSampleRate")?,
            average: Some(average(of)?),
        }),
        "EMAThroughputSampler" => Algorithm::EmaThroughput(stored::EmaThroughputRate {
            spans_per_second: of.required("GoalThroughputPerSec")?,
            initial_one_in: of.positive("InitialSampleRate", 1)?.unwrap_or(10),
            average: Some(average(of)?),
        }),
        "WindowedThroughputSampler" => {
            let update_ns = duration(of, "UpdateFrequency", SECOND)?;
            Algorithm::WindowedThroughput(stored::WindowedThroughputRate {
                spans_per_second: of.required("GoalThroughputPerSec")?,
                update_ns,
                lookback_ns: duration(of, "LookbackFrequency", update_ns.saturating_mul(30))?,
            })
        }
        "TotalThroughputSampler" => Algorithm::TotalThroughput(stored::TotalThroughputRate {
            spans_per_second: of.required("GoalThroughputPerSec")?,
            interval_ns: duration(of, "ClearFrequency", 30 * SECOND)?,
        }),
        _ => {
            return Err(Error::new(
                "this sampler type is unknown or not allowed here",
            ));
        }
    })
}

fn average(of: &mut Fields) -> Result<MovingAverage> {
    let weight = of.positive("Weight", WHOLE)?.unwrap_or(WHOLE / 2);
    Ok(MovingAverage {
        interval_ns: duration(of, "AdjustmentInterval", 15 * SECOND)?,
        weight,
        age_out: of.positive("AgeOutValue", WHOLE)?.unwrap_or(weight),
        burst_thousandths: of.positive("BurstMultiple", 1000)?.unwrap_or(2000),
        burst_delay: of.positive("BurstDetectionDelay", 1)?.unwrap_or(3),
    })
}

fn duration(of: &mut Fields, name: &str, usual: u64) -> Result<u64> {
    match nanos(&of.or_default::<String>(name)?) {
        Some(0) => Ok(usual),
        Some(nanos) => Ok(nanos),
        None => Err(Error::new("expected a duration such as `1m30s`")
            .within(name)
            .in_field(name)),
    }
}

fn nanos(mut text: &str) -> Option<u64> {
    let units = [
        ("ns", 1.0),
        ("us", 1e3),
        ("ms", 1e6),
        ("s", 1e9),
        ("m", 60e9),
        ("h", 3600e9),
    ];
    let mut sum = 0.0;
    while !text.is_empty() {
        let (number, rest) = text.split_at(text.find(char::is_alphabetic)?);
        let (unit, nanos) = units.iter().find(|(unit, _)| rest.starts_with(unit))?;
        sum += number.parse::<f64>().ok()? * nanos;
        text = &rest[unit.len()..];
    }
    rounded(sum)
}

pub(super) fn write(rule: &AdaptiveRule, remarks: &mut Remarks) -> Result<Value> {
    remark(rule, remarks);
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
            json!({ "SampleRate": to.one_in, "ClearFrequency": time(to.interval_ns) }),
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
                "UpdateFrequency": time(to.update_ns),
                "LookbackFrequency": time(to.lookback_ns),
            }),
            None,
        ),
        Some(Algorithm::TotalThroughput(to)) => (
            "TotalThroughputSampler",
            json!({ "GoalThroughputPerSec": to.spans_per_second, "ClearFrequency": time(to.interval_ns) }),
            None,
        ),
        Some(Algorithm::Percentage(to)) => (
            "EMADynamicSampler",
            json!({ "GoalSampleRate": one_in(to.share, remarks) }),
            None,
        ),
        Some(Algorithm::Throughput(to)) => (
            "EMAThroughputSampler",
            json!({ "GoalThroughputPerSec": to.spans_per_second }),
            None,
        ),
        None => return Err(no_counterpart("adaptive: {}")),
    };
    settings["FieldList"] = json!(rule.keys);
    settings["MaxKeys"] = json!(rule.max_keys);
    settings["UseTraceLength"] = json!(rule.use_trace_length);
    if let Some(average) = average {
        settings["AdjustmentInterval"] = json!(time(average.interval_ns));
        settings["Weight"] = json!(f64::from(average.weight) / f64::from(WHOLE));
        settings["AgeOutValue"] = json!(f64::from(average.age_out) / f64::from(WHOLE));
        settings["BurstMultiple"] = json!(f64::from(average.burst_thousandths) / 1000.0);
        settings["BurstDetectionDelay"] = json!(average.burst_delay);
    }
    Ok(json!({ kind: settings }))
}

/// Converts a fraction in billionths to the nearest "1 in N" rate that keeps at least as many traces.
pub(super) fn one_in(share: u32, remarks: &mut Remarks) -> u64 {
    let one_in = WHOLE / share.clamp(1, WHOLE);
    if WHOLE / one_in != share {
        remarks.say(format!(
            "Refinery's sample rates are whole numbers: it will keep 1 in {one_in} traces, which is more than this policy keeps"
        ));
    }
    one_in.into()
}

fn time(nanos: u64) -> String {
    format!("{}s", in_units(nanos, 1000 * MILLISECOND))
}

fn remark(rule: &AdaptiveRule, remarks: &mut Remarks) {
    condition::remark_on_fields(&rule.keys, remarks);
    match rule.algorithm {
        Some(Algorithm::Deterministic(to)) if to.one_in == 1 => {}
        Some(Algorithm::Deterministic(_)) => remarks.say(OTHER_TRACES),
        _ => remarks.say(FOLLOWS),
    }
}
