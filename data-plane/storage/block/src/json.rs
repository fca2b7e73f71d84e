//! Converts attribute values to and from JSON text without loss, so that any Parquet reader can display them.
//!
//! Arrays, key-value lists, bytes and empty values become OTLP/JSON (`{"arrayValue":…}`). A message that would not round-trip
//! exactly (unknown fields, NaN payloads) is stored as `{"protobuf":"<base64>"}`. Very long messages are stored that way too,
//! because their JSON tree can take hundreds of times their size in memory.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use prost::Message as _;
use serde_json::value::RawValue;
use serde_json::{Map, Number, Value as Json, json};
use takt_trace::{Value, ValueRef};

/// Maximum size of a protobuf message that is written as OTLP/JSON. Longer ones are written as Base64.
const MAX_JSON_MESSAGE_BYTES: usize = 16 << 10;

#[derive(Clone, PartialEq, prost::Message)]
struct AnyValue {
    #[prost(oneof = "AnyValueKind", tags = "1, 2, 3, 4, 5, 6, 7")]
    value: Option<AnyValueKind>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
enum AnyValueKind {
    #[prost(string, tag = "1")]
    String(String),
    #[prost(bool, tag = "2")]
    Bool(bool),
    #[prost(int64, tag = "3")]
    Int(i64),
    #[prost(double, tag = "4")]
    Double(f64),
    #[prost(message, tag = "5")]
    Array(ArrayValue),
    #[prost(message, tag = "6")]
    List(KeyValues),
    #[prost(bytes = "vec", tag = "7")]
    Bytes(Vec<u8>),
}

#[derive(Clone, PartialEq, prost::Message)]
struct ArrayValue {
    #[prost(message, repeated, tag = "1")]
    values: Vec<AnyValue>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct KeyValues {
    #[prost(message, repeated, tag = "1")]
    values: Vec<KeyValue>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct KeyValue {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(message, optional, tag = "2")]
    value: Option<AnyValue>,
}

/// Converts a protobuf-encoded `AnyValue` to JSON text.
pub(crate) fn any_value_to_text(message: &[u8]) -> String {
    let short = (message.len() <= MAX_JSON_MESSAGE_BYTES).then_some(message);
    let exact = short.and_then(|short| {
        let any = AnyValue::decode(short).ok()?;
        let text = any_to_json(&any).to_string();
        (text_to_any_value(&text).as_deref() == Some(message)).then_some(text)
    });
    exact.unwrap_or_else(|| json!({ "protobuf": STANDARD.encode(message) }).to_string())
}

/// Parses the output of [`any_value_to_text`] back into a protobuf-encoded `AnyValue`. Returns `None` if the text is invalid.
pub(crate) fn text_to_any_value(text: &str) -> Option<Vec<u8>> {
    json_to_message(&serde_json::from_str(text).ok()?)
}

fn json_to_message(json: &Json) -> Option<Vec<u8>> {
    if let Some(base64) = json.get("protobuf").and_then(Json::as_str) {
        return STANDARD.decode(base64).ok();
    }
    Some(json_to_any(json)?.encode_to_vec())
}

/// Encodes a value for the overflow column: as a JSON scalar if that is lossless, otherwise like [`any_value_to_text`].
pub(crate) fn attribute_to_json(value: ValueRef<'_>) -> String {
    let json = match value {
        ValueRef::String(text) => Json::from(text),
        ValueRef::Int(number) => Json::from(number),
        ValueRef::Bool(flag) => Json::from(flag),
        ValueRef::Float(number) => float_to_json(number).unwrap_or_else(|| {
            let any = AnyValue {
                value: Some(AnyValueKind::Double(number)),
            };
            json!({ "protobuf": STANDARD.encode(any.encode_to_vec()) })
        }),
        ValueRef::Other(message) => return any_value_to_text(message),
    };
    json.to_string()
}

/// Decodes a value of the overflow column that [`attribute_to_json`] encoded. Returns `None` if the text is invalid.
pub(crate) fn json_to_attribute(text: &RawValue) -> Option<Value> {
    let json: Json = serde_json::from_str(text.get()).ok()?;
    match &json {
        Json::String(text) => Some(Value::String(text.clone())),
        Json::Bool(flag) => Some(Value::Bool(*flag)),
        Json::Number(number) => match number.as_i64() {
            Some(number) => Some(Value::Int(number)),
            None => number.as_f64().map(Value::Float),
        },
        Json::Object(_) => {
            let message = json_to_message(&json)?;
            match AnyValue::decode(&*message).ok().and_then(|any| any.value) {
                Some(AnyValueKind::Double(number)) => Some(Value::Float(number)),
                _ => Some(Value::Other(message)),
            }
        }
        Json::Null | Json::Array(_) => None,
    }
}

/// Converts a float to a JSON number, or returns `None` if parsing that number would not restore the same bits.
fn float_to_json(number: f64) -> Option<Json> {
    let json = Number::from_f64(number)?;
    let back: f64 = serde_json::from_str(&json.to_string()).ok()?;
    (back.to_bits() == number.to_bits()).then_some(Json::Number(json))
}

fn any_to_json(any: &AnyValue) -> Json {
    match &any.value {
        None => Json::Object(Map::new()),
        Some(AnyValueKind::String(text)) => json!({ "stringValue": text }),
        Some(AnyValueKind::Bool(flag)) => json!({ "boolValue": flag }),
        Some(AnyValueKind::Int(number)) => json!({ "intValue": number.to_string() }),
        Some(AnyValueKind::Double(number)) => json!({ "doubleValue": number }),
        Some(AnyValueKind::Array(array)) => {
            json!({ "arrayValue": { "values": array.values.iter().map(any_to_json).collect::<Vec<_>>() } })
        }
        Some(AnyValueKind::List(list)) => {
            json!({ "kvlistValue": { "values": list.values.iter().map(key_value_to_json).collect::<Vec<_>>() } })
        }
        Some(AnyValueKind::Bytes(bytes)) => json!({ "bytesValue": STANDARD.encode(bytes) }),
    }
}

fn key_value_to_json(pair: &KeyValue) -> Json {
    match &pair.value {
        None => json!({ "key": pair.key }),
        Some(value) => json!({ "key": pair.key, "value": any_to_json(value) }),
    }
}

fn json_to_any(json: &Json) -> Option<AnyValue> {
    let object = json.as_object()?;
    let Some((name, value)) = object.iter().next() else {
        return Some(AnyValue { value: None });
    };
    let any = match name.as_str() {
        "stringValue" => AnyValueKind::String(value.as_str()?.to_owned()),
        "boolValue" => AnyValueKind::Bool(value.as_bool()?),
        "intValue" => AnyValueKind::Int(value.as_str()?.parse().ok()?),
        "doubleValue" => AnyValueKind::Double(value.as_f64()?),
        "arrayValue" => AnyValueKind::Array(ArrayValue {
            values: list_items(value)?.map(json_to_any).collect::<Option<_>>()?,
        }),
        "kvlistValue" => AnyValueKind::List(KeyValues {
            values: list_items(value)?
                .map(json_to_key_value)
                .collect::<Option<_>>()?,
        }),
        "bytesValue" => AnyValueKind::Bytes(STANDARD.decode(value.as_str()?).ok()?),
        _ => return None,
    };
    Some(AnyValue { value: Some(any) })
}

fn list_items(json: &Json) -> Option<impl Iterator<Item = &Json>> {
    Some(json.get("values")?.as_array()?.iter())
}

fn json_to_key_value(json: &Json) -> Option<KeyValue> {
    let value = match json.get("value") {
        None => None,
        Some(value) => Some(json_to_any(value)?),
    };
    Some(KeyValue {
        key: json.get("key")?.as_str()?.to_owned(),
        value,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn any(value: AnyValueKind) -> AnyValue {
        AnyValue { value: Some(value) }
    }

    #[test]
    fn lists_are_readable_and_come_back() {
        let list = any(AnyValueKind::List(KeyValues {
            values: vec![
                KeyValue {
                    key: "a".into(),
                    value: Some(any(AnyValueKind::Int(7))),
                },
                KeyValue {
                    key: "b".into(),
                    value: None,
                },
            ],
        }));
        let message = any(AnyValueKind::Array(ArrayValue {
            values: vec![
                list,
                any(AnyValueKind::Bytes(vec![1, 2])),
                AnyValue { value: None },
            ],
        }))
        .encode_to_vec();
        let text = any_value_to_text(&message);
        assert_eq!(
            text,
            r#"{"arrayValue":{"values":[{"kvlistValue":{"values":[{"key":"a","value":{"intValue":"7"}},{"key":"b"}]}},{"bytesValue":"AQI="},{}]}}"#
        );
        assert_eq!(text_to_any_value(&text), Some(message));
    }

    #[test]
    fn what_json_cannot_hold_is_kept_as_it_came() {
        let nan = any(AnyValueKind::Array(ArrayValue {
            values: vec![any(AnyValueKind::Double(f64::NAN))],
        }))
        .encode_to_vec();
        let long = any(AnyValueKind::Array(ArrayValue {
            values: vec![AnyValue { value: None }; MAX_JSON_MESSAGE_BYTES],
        }))
        .encode_to_vec();
        for message in [nan.as_slice(), &long, &[0xff, 0xff], &[0x48, 1]] {
            let text = any_value_to_text(message);
            assert!(text.starts_with(r#"{"protobuf":"#), "{text}");
            assert_eq!(text_to_any_value(&text).as_deref(), Some(message));
        }
    }

    #[test]
    fn overflow_values_keep_their_type() {
        for value in [
            Value::Int(5),
            Value::Float(5.0),
            Value::Float(1e300),
            Value::Float(-0.0),
            Value::Float(f64::INFINITY),
            Value::Float(0.1 + 0.2),
            Value::Bool(true),
            Value::String("5".into()),
            Value::Other(vec![]),
        ] {
            let reference = match &value {
                Value::String(text) => ValueRef::String(text),
                Value::Int(number) => ValueRef::Int(*number),
                Value::Float(number) => ValueRef::Float(*number),
                Value::Bool(flag) => ValueRef::Bool(*flag),
                Value::Other(bytes) => ValueRef::Other(bytes),
            };
            let text = attribute_to_json(reference);
            let back = json_to_attribute(serde_json::from_str(&text).unwrap());
            assert_eq!(back, Some(value), "{text}");
        }
    }
}
