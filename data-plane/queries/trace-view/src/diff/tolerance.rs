//! Tolerances below which a difference between two traces counts as noise.

use crate::value::AttributeValue;

/// Returns whether the durations of two spans differ by more than 1 ms plus the smaller of 20 % of the longer one and
/// 2 % of `longest`, which is the longest span of the two traces.
///
/// The second limit reports a long span whose change is small for that span, but matters to the whole trace.
pub(super) fn duration_differs(a: i64, b: i64, longest: i64) -> bool {
    const FLOOR_NANOS: u64 = 1_000_000;
    let (a, b) = (a.unsigned_abs(), b.unsigned_abs());
    let noise = (a.max(b) / 5).min(longest.unsigned_abs() / 50);
    a.abs_diff(b) > FLOOR_NANOS + noise
}

/// Returns whether two attribute values differ. Numbers of the attributes in [`MAGNITUDES`] have a tolerance of 5 %.
pub(super) fn attribute_differs(key: &str, a: &AttributeValue, b: &AttributeValue) -> bool {
    if MAGNITUDES.contains(&key)
        && let (Some(a), Some(b)) = (a.as_f64(), b.as_f64())
    {
        return !is_within_tolerance(a, b);
    }
    a != b
}

fn is_within_tolerance(a: f64, b: f64) -> bool {
    if !a.is_finite() || !b.is_finite() {
        return a == b || (a.is_nan() && b.is_nan());
    }
    (a - b).abs() <= 0.05 * a.abs().max(b.abs())
}

/// Keys of OpenTelemetry's semantic conventions, including deprecated ones, for sizes, counts and times that vary
/// between runs. The diff format defines this list, so do not change it freely.
const MAGNITUDES: [&str; 24] = [
    "app.jank.period",
    "file.size",
    "gen_ai.response.time_to_first_chunk",
    "gen_ai.usage.cache_creation.input_tokens",
    "gen_ai.usage.cache_read.input_tokens",
    "gen_ai.usage.completion_tokens",
    "gen_ai.usage.input_tokens",
    "gen_ai.usage.output_tokens",
    "gen_ai.usage.prompt_tokens",
    "gen_ai.usage.reasoning.output_tokens",
    "http.request.body.size",
    "http.request.size",
    "http.request_content_length",
    "http.request_content_length_uncompressed",
    "http.response.body.size",
    "http.response.size",
    "http.response_content_length",
    "http.response_content_length_uncompressed",
    "message.compressed_size",
    "message.uncompressed_size",
    "messaging.message.body.size",
    "messaging.message.envelope.size",
    "rpc.message.compressed_size",
    "rpc.message.uncompressed_size",
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_has_a_floor_and_a_share() {
        const MS: i64 = 1_000_000;
        for (a, b, longest, differs) in [
            (0, MS, MS, false),
            (0, 2 * MS, 5000 * MS, true),
            (100 * MS, 120 * MS, 5000 * MS, false),
            (100 * MS, 126 * MS, 5000 * MS, false),
            (100 * MS, 127 * MS, 5000 * MS, true),
            (2000 * MS, 2040 * MS, 2040 * MS, false),
            (2000 * MS, 2050 * MS, 2050 * MS, true),
        ] {
            assert_eq!(duration_differs(a, b, longest), differs, "{a} {b}");
            assert_eq!(duration_differs(b, a, longest), differs, "{b} {a}");
        }
    }

    #[test]
    fn only_magnitudes_have_a_tolerance() {
        let differs = |key, a, b| attribute_differs(key, &a, &b);
        assert!(!differs(
            "file.size",
            AttributeValue::Int(100),
            AttributeValue::Float(105.0)
        ));
        assert!(differs(
            "file.size",
            AttributeValue::Int(100),
            AttributeValue::Int(106)
        ));
        assert!(differs(
            "retries",
            AttributeValue::Int(100),
            AttributeValue::Int(101)
        ));
        assert!(differs(
            "file.size",
            AttributeValue::Text("100".into()),
            AttributeValue::Int(100)
        ));
        assert!(!differs(
            "file.size",
            AttributeValue::Float(f64::NAN),
            AttributeValue::Float(f64::NAN)
        ));
        assert!(differs(
            "file.size",
            AttributeValue::Float(f64::INFINITY),
            AttributeValue::Int(1)
        ));
    }
}
