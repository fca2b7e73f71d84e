//! Decodes the JSON of a response into the type that the server encoded.

use std::sync::LazyLock;

use anyhow::Context as _;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use opentelemetry_proto::tonic::common::v1::{AnyValue, KeyValue, any_value};
use prost_reflect::{DescriptorPool, DeserializeOptions, DynamicMessage};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use takt_wire::tempopb;

use crate::terminal::escape_for_terminal;

const UNEXPECTED_RESPONSE: &str = "cannot read the server's response; check that the server and this program have the same version";

static TEMPO_DESCRIPTORS: LazyLock<DescriptorPool> = LazyLock::new(|| {
    DescriptorPool::decode(tempopb::DESCRIPTORS).expect("the generated descriptors are valid")
});

/// Decodes a response that only Takt has. The result may borrow strings from `body`.
pub(crate) fn decode<'a, T: Deserialize<'a>>(body: &'a Value) -> anyhow::Result<T> {
    T::deserialize(body).context(UNEXPECTED_RESPONSE)
}

/// A response of Tempo's API.
pub(crate) trait TempoResponse: prost::Message + Default {
    /// The full name of the protobuf message.
    const NAME: &'static str;
}

macro_rules! tempo_responses {
    ($($response:ident = $name:literal,)+) => {
        $(impl TempoResponse for tempopb::$response {
            const NAME: &'static str = $name;
        })+
    };
}

tempo_responses! {
    QueryInstantResponse = "tempopb.QueryInstantResponse",
    QueryRangeResponse = "tempopb.QueryRangeResponse",
    SearchResponse = "tempopb.SearchResponse",
    SearchTagValuesV2Response = "tempopb.SearchTagValuesV2Response",
    SearchTagsV2Response = "tempopb.SearchTagsV2Response",
    TraceByIdResponse = "tempopb.TraceByIDResponse",
}

/// Decodes a response of Tempo's API. It uses reflection, because the messages' own `Deserialize` rejects the fields of
/// other Tempo versions, and attributes such as `"NaN"`.
pub(crate) fn decode_tempo<T: TempoResponse>(body: &Value) -> anyhow::Result<T> {
    let descriptor = TEMPO_DESCRIPTORS.get_message_by_name(T::NAME);
    let descriptor = descriptor.with_context(|| format!("`{}` is not defined", T::NAME))?;
    let options = DeserializeOptions::new().deny_unknown_fields(false);
    let message = DynamicMessage::deserialize_with_options(descriptor, body, &options);
    Ok(message.context(UNEXPECTED_RESPONSE)?.transcode_to()?)
}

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

/// Returns the name that a unit variant of an enum has in JSON.
pub(crate) fn variant_name(variant: &impl Serialize) -> String {
    std::fmt::from_fn(|formatter| variant.serialize(formatter)).to_string()
}

/// Returns the keys and formatted values of attributes.
pub(super) fn format_attributes(attributes: &[KeyValue]) -> impl Iterator<Item = (&str, String)> {
    attributes.iter().map(|attribute| {
        let value = attribute.value.as_ref().map(format_any_value);
        (attribute.key.as_str(), value.unwrap_or_default())
    })
}

/// Formats a value as Tempo's JSON spells it, but without quotes.
fn format_any_value(value: &AnyValue) -> String {
    use any_value::Value as Any;

    match &value.value {
        None | Some(Any::StringValueStrindex(_)) => String::new(),
        Some(Any::StringValue(text)) => text.clone(),
        Some(Any::BoolValue(flag)) => flag.to_string(),
        Some(Any::IntValue(number)) => number.to_string(),
        Some(Any::DoubleValue(number)) if number.is_finite() => json!(number).to_string(),
        Some(Any::DoubleValue(number)) => number.to_string().replace("inf", "Infinity"),
        Some(Any::BytesValue(bytes)) => BASE64_STANDARD.encode(bytes),
        Some(Any::KvlistValue(list)) => json!(list).to_string(),
        Some(Any::ArrayValue(array)) => {
            let items = Vec::from_iter(array.values.iter().map(format_any_value));
            format!("[{}]", items.join(", "))
        }
    }
}

/// Returns the name of a service, as `namespace/name` if it has a namespace.
pub(super) fn service_label(namespace: &str, name: &str) -> String {
    match namespace {
        "" => name.to_owned(),
        namespace => format!("{namespace}/{name}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tempos_json_may_have_unknown_fields_omitted_fields_and_named_numbers() {
        let values = [
            json!({"doubleValue": 1.5}),
            json!({"doubleValue": "-Infinity"}),
            json!({"doubleValue": "NaN"}),
            json!({"intValue": "7"}),
            json!({"bytesValue": "/w=="}),
            json!({"arrayValue": {}}),
            json!({}),
        ];
        let labels = values.map(|value| json!({"key": "k", "value": value}));
        let body = json!({"series": [{"labels": labels, "addedLater": 1}, {"value": "NaN"}]});

        let response: tempopb::QueryInstantResponse = decode_tempo(&body).unwrap();
        let labels = format_attributes(&response.series[0].labels).map(|(_, value)| value);
        assert_eq!(
            Vec::from_iter(labels),
            ["1.5", "-Infinity", "NaN", "7", "/w==", "[]", ""]
        );
        assert!(response.series[0].value == 0.0);
        assert!(response.series[1].value.is_nan());
    }

    #[test]
    fn a_response_without_a_required_field_is_an_error() {
        let error = decode::<takt_analysis::RulePreview>(&json!({"traces": 1})).unwrap_err();
        assert!(format!("{error:#}").contains("missing field `values`"));
    }

    #[test]
    fn control_characters_are_escaped_in_values_and_keys() {
        let body = json!({"a": [{"\u{1b}[35mcart": "\u{9b}2J\u{202e}\n"}]});
        let expected = json!({"a": [{r"\u{1b}[35mcart": r"\u{9b}2J\u{202e}\n"}]});
        assert_eq!(without_control_characters(body), expected);
    }
}
