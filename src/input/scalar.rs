//! Parses the booleans and numbers in users' files.

use serde_json::{Number, Value};
use takt_model::{ByteSize, parse_whole_number};

/// Parses the value of a boolean field. It also accepts the words of YAML 1.1, in any case.
pub(crate) fn parse_boolean(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "yes" | "y" | "on" => Some(true),
        "false" | "no" | "n" | "off" => Some(false),
        _ => None,
    }
}

/// Converts an unquoted value to a JSON number if it is a number, and otherwise to a string.
pub(crate) fn number_or_text(text: &str) -> Value {
    let digits = text.strip_prefix('-');
    // `5.0` stays a float, because an amount of money needs the distinction.
    let integer = parse_whole_number(digits.unwrap_or(text)).filter(|_| !is_written_as_float(text));
    let number = match integer {
        Some(integer) if digits.is_some() => 0_i64.checked_sub_unsigned(integer).map(Number::from),
        Some(integer) => Some(Number::from(integer)),
        None => text.parse().ok().and_then(Number::from_f64),
    };
    number.map_or_else(|| text.into(), Value::Number)
}

/// Whether a whole number is written as a float, like `5.0` or `1.5e6`. The form `1.5e+06` does not count, because Go
/// programs such as Helm write large integers that way.
fn is_written_as_float(text: &str) -> bool {
    let Some((mantissa, exponent)) = text.split_once(['e', 'E']) else {
        return text.ends_with(".0");
    };
    let is_from_go = exponent.starts_with('+') && !mantissa.ends_with('0');
    mantissa.contains('.') && !is_from_go
}

/// Rewrites the value of the override (tenant limit) `name` in the form that the admin API accepts: sizes and counts in
/// plain digits, and booleans as `true` or `false`.
///
/// Other values, and text that does not parse, stay unchanged. The later validation reports invalid ones.
pub(crate) fn normalize_override(name: &str, text: &str) -> String {
    let known = takt_model::all_overrides().find(|known| known.field.name == name);
    let rewritten = match known.map(|known| known.field.unit) {
        // In an amount of money, `200.0` must not become 200 millionths.
        _ if name == super::amount::BUDGET_OVERRIDE => None,
        Some("bytes") => text.parse::<ByteSize>().ok().map(|size| size.0.to_string()),
        Some("count") => parse_whole_number(text).map(|count| count.to_string()),
        Some("true or false") => parse_boolean(text).map(|flag| flag.to_string()),
        _ => None,
    };
    rewritten.unwrap_or_else(|| text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_override_is_rewritten_by_its_unit() {
        for (name, text, rewritten) in [
            ("ingestion.rate_limit_bytes", "1Mi", "1048576"),
            ("ingestion.rate_limit_bytes", "fast", "fast"),
            ("ingestion.rate_limit_spans", "1e+06", "1000000"),
            ("read.left_pad_trace_ids", "True", "true"),
            ("routing.read_also", "no", "no"),
            ("budget.amount", "200.0", "200.0"),
        ] {
            assert_eq!(normalize_override(name, text), rewritten, "{name}");
        }
    }
}
