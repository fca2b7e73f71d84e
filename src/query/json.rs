//! Reads values from Tempo's JSON, which omits zeros and encodes 64-bit integers and non-finite floats as strings.

use serde_json::Value;

use crate::terminal::escape_for_terminal;

/// Escapes control characters in all strings, because span data could otherwise control the
/// terminal. That includes the keys of objects, some of which are service names.
pub(crate) fn without_control_characters(body: Value) -> Value {
    let escape = |text: &str| escape_for_terminal(text, "").into_owned();
    match body {
        Value::String(text) => Value::String(escape(&text)),
        Value::Array(values) => values.into_iter().map(without_control_characters).collect(),
        Value::Object(fields) => {
            let escaped = fields
                .into_iter()
                .map(|(key, value)| (escape(&key), without_control_characters(value)));
            Value::Object(escaped.collect())
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => body,
    }
}

pub(crate) fn array_field<'a>(value: &'a Value, key: &str) -> &'a [Value] {
    value[key].as_array().map_or(&[], Vec::as_slice)
}

pub(crate) fn str_field<'a>(value: &'a Value, key: &str) -> &'a str {
    value[key].as_str().unwrap_or_default()
}

/// Reads an unsigned integer, which may be encoded as a string. Returns 0 if it is missing or invalid.
pub(crate) fn u64_field(value: &Value, key: &str) -> u64 {
    match &value[key] {
        Value::String(digits) => digits.parse().unwrap_or(0),
        other => other.as_u64().unwrap_or(0),
    }
}

/// Reads a floating-point number. NaN and the infinities are encoded as strings.
pub(crate) fn f64_field(value: &Value, key: &str) -> f64 {
    match &value[key] {
        Value::String(name) => name.parse().unwrap_or(f64::NAN),
        other => other.as_f64().unwrap_or(0.0),
    }
}

/// Returns the keys and formatted values of the attribute list under `key`.
pub(super) fn attributes<'a>(
    value: &'a Value,
    key: &str,
) -> impl Iterator<Item = (&'a str, String)> {
    array_field(value, key).iter().map(|attribute| {
        (
            str_field(attribute, "key"),
            format_any_value(&attribute["value"]),
        )
    })
}

pub(super) fn format_any_value(value: &Value) -> String {
    let inner = value.as_object().and_then(|object| object.iter().next());
    match inner {
        None => String::new(),
        Some((_, Value::String(text))) => text.clone(),
        Some((kind, list)) if kind == "arrayValue" => {
            let parts: Vec<String> = array_field(list, "values")
                .iter()
                .map(format_any_value)
                .collect();
            format!("[{}]", parts.join(", "))
        }
        Some((_, other)) => other.to_string(),
    }
}

/// Returns the service name in the field `key` of `object`, as `namespace/name` if `object` has a `namespace`.
pub(crate) fn service_label(object: &Value, key: &str) -> String {
    match str_field(object, "namespace") {
        "" => str_field(object, key).to_owned(),
        namespace => format!("{namespace}/{}", str_field(object, key)),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn floats_come_in_three_ways() {
        let body = json!({"a": 1.5, "b": "-Infinity", "c": "NaN"});
        assert!((f64_field(&body, "a") - 1.5).abs() < f64::EPSILON);
        assert!(f64_field(&body, "b").is_infinite());
        assert!(f64_field(&body, "c").is_nan());
        assert!(f64_field(&body, "left out") == 0.0);
    }

    #[test]
    fn control_characters_are_escaped_in_values_and_keys() {
        let body = json!({"a": [{"\u{1b}[35mcart": "\u{9b}2J\u{202e}\n"}]});
        let expected = json!({"a": [{r"\u{1b}[35mcart": r"\u{9b}2J\u{202e}\n"}]});
        assert_eq!(without_control_characters(body), expected);
    }
}
