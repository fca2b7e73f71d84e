//! Encodes and decodes arrays. Like key-value lists and bytes, they have no typed column.

use opentelemetry_proto::tonic::common::v1::{AnyValue, ArrayValue, any_value};
use prost::Message as _;
use takt_trace::Value;

use crate::value::FieldValue;

/// Returns the scalar elements of an encoded array, or `None` if the value is not an array.
///
/// Omits other elements, such as nested arrays, which TraceQL does not support.
pub(crate) fn decode_scalars(encoded: &[u8]) -> Option<Vec<Value>> {
    Some(decode_elements(encoded)?.into_iter().flatten().collect())
}

/// Returns the elements of an encoded array, with `None` for each element that is not a scalar.
/// Returns `None` if the value is not an array.
pub(crate) fn decode_elements(encoded: &[u8]) -> Option<Vec<Option<Value>>> {
    match AnyValue::decode(encoded).ok()?.value? {
        any_value::Value::ArrayValue(array) => {
            Some(array.values.into_iter().map(to_scalar).collect())
        }
        _ => None,
    }
}

fn to_scalar(value: AnyValue) -> Option<Value> {
    Some(match value.value? {
        any_value::Value::StringValue(text) => Value::String(text),
        any_value::Value::IntValue(number) => Value::Int(number),
        any_value::Value::DoubleValue(number) => Value::Float(number),
        any_value::Value::BoolValue(flag) => Value::Bool(flag),
        _ => return None,
    })
}

/// Encodes `elements` as an OTLP `AnyValue` array.
pub(crate) fn encode_array(elements: Vec<Value>) -> Value {
    let values = elements
        .into_iter()
        .map(|element| AnyValue {
            value: match element {
                Value::String(text) => Some(any_value::Value::StringValue(text)),
                Value::Int(number) => Some(any_value::Value::IntValue(number)),
                Value::Float(number) => Some(any_value::Value::DoubleValue(number)),
                Value::Bool(flag) => Some(any_value::Value::BoolValue(flag)),
                Value::Other(_) => None,
            },
        })
        .collect();
    let array = any_value::Value::ArrayValue(ArrayValue { values });
    let message = AnyValue { value: Some(array) };
    Value::Other(message.encode_to_vec())
}

/// Converts an array element to a value that can be compared.
pub(crate) fn as_field_value(element: &Value) -> FieldValue<'_> {
    match element {
        Value::String(text) => FieldValue::Str(text),
        Value::Int(number) => FieldValue::Int(*number),
        Value::Float(number) => FieldValue::Float(*number),
        Value::Bool(flag) => FieldValue::Bool(*flag),
        Value::Other(bytes) => FieldValue::Other(bytes),
    }
}
