//! Reads values from Tempo's JSON, which omits zeros and encodes 64-bit integers and non-finite floats as strings.

use serde_json::Value;

/// Replaces control characters in all string values, because span data could otherwise control the terminal.
pub(crate) fn without_control_characters(mut body: Value) -> Value {
    clean(&mut body);
    body
}

fn clean(value: &mut Value) {
    match value {
        Value::String(text) if text.contains(char::is_control) => {
            *text = text.replace(char::is_control, "\u{fffd}");
        }
        Value::Array(values) => values.iter_mut().for_each(clean),
        Value::Object(fields) => fields.values_mut().for_each(clean),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

pub(crate) fn items<'a>(value: &'a Value, key: &str) -> &'a [Value] {
    value[key].as_array().map_or(&[], Vec::as_slice)
}

pub(crate) fn text<'a>(value: &'a Value, key: &str) -> &'a str {
    value[key].as_str().unwrap_or_default()
}

/// Reads an unsigned integer, which may be encoded as a string. Returns 0 if it is missing or invalid.
pub(crate) fn number(value: &Value, key: &str) -> u64 {
    match &value[key] {
        Value::String(digits) => digits.parse().unwrap_or(0),
        other => other.as_u64().unwrap_or(0),
    }
}

/// Reads a floating-point number. NaN and the infinities are encoded as strings.
pub(crate) fn float(value: &Value, key: &str) -> f64 {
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
    items(value, key)
        .iter()
        .map(|attribute| (text(attribute, "key"), any_value(&attribute["value"])))
}

pub(super) fn any_value(value: &Value) -> String {
    let inner = value.as_object().and_then(|object| object.iter().next());
    match inner {
        None => String::new(),
        Some((_, Value::String(text))) => text.clone(),
        Some((kind, list)) if kind == "arrayValue" => {
            let parts: Vec<String> = items(list, "values").iter().map(any_value).collect();
            format!("[{}]", parts.join(", "))
        }
        Some((_, other)) => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn floats_come_in_three_ways() {
        let body = json!({"a": 1.5, "b": "-Infinity", "c": "NaN"});
        assert!((float(&body, "a") - 1.5).abs() < f64::EPSILON);
        assert!(float(&body, "b").is_infinite());
        assert!(float(&body, "c").is_nan());
        assert!(float(&body, "left out") == 0.0);
    }

    #[test]
    fn a_span_cannot_command_the_terminal() {
        let body = without_control_characters(json!({"a": [{"b": "\u{1b}[2Jclear"}]}));
        assert_eq!(text(&body["a"][0], "b"), "\u{fffd}[2Jclear");
    }
}
