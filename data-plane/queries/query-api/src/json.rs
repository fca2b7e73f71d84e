//! Encodes Tempo's messages as JSON. Numbers that are not finite become strings, as protobuf's JSON mapping specifies.

mod series;

use std::io;
use std::sync::LazyLock;

use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage};
use serde::Serialize;
use serde::ser::Error as _;
use serde_json::{Error, Serializer};
use takt_wire::tempopb;

pub(crate) static CONTRACT: LazyLock<DescriptorPool> = LazyLock::new(|| {
    DescriptorPool::decode(tempopb::DESCRIPTORS).expect("the contract describes itself")
});

/// A protobuf message type with its fully qualified name. The name is used to look up the type's descriptor.
pub(crate) trait NamedMessage: Message + Serialize {
    const NAME: &'static str;

    fn write_json(&self, out: &mut JsonWriter) -> Result<(), Error> {
        out.write(self)
    }
}

macro_rules! named {
    ($($message:ident),+ $(,)?) => {
        $(impl NamedMessage for tempopb::$message {
            const NAME: &'static str = concat!("tempopb.", stringify!($message));
        })+
    };
}
named!(
    QueryInstantResponse,
    SearchResponse,
    SearchTagValuesResponse,
    SearchTagValuesV2Response,
    SearchTagsResponse,
    SearchTagsV2Response,
);

impl NamedMessage for tempopb::QueryRangeResponse {
    const NAME: &'static str = "tempopb.QueryRangeResponse";

    fn write_json(&self, out: &mut JsonWriter) -> Result<(), Error> {
        series::write_response(self, out)
    }
}

/// Collects JSON text, and notices if it has a `null`.
#[derive(Debug, Default)]
pub(crate) struct JsonWriter {
    bytes: Vec<u8>,
    has_null: bool,
}

impl JsonWriter {
    fn write(&mut self, value: &(impl Serialize + ?Sized)) -> Result<(), Error> {
        let formatter = NullDetectingFormatter(&mut self.has_null);
        value.serialize(&mut Serializer::with_formatter(&mut self.bytes, formatter))
    }
}

pub(crate) fn to_json<T: NamedMessage>(message: &T) -> Result<Vec<u8>, Error> {
    let mut out = JsonWriter::default();
    message.write_json(&mut out)?;

    // Serde writes `null` for NaN and infinity. Reflection is slow, but encodes them correctly.
    if out.has_null {
        encode_via_reflection(message)
    } else {
        Ok(out.bytes)
    }
}

fn encode_via_reflection<T: NamedMessage>(message: &T) -> Result<Vec<u8>, Error> {
    let described = CONTRACT.get_message_by_name(T::NAME);
    let described = described.ok_or_else(|| {
        Error::custom("the message type is missing from the protobuf descriptors")
    })?;
    let message = DynamicMessage::decode(described, message.encode_to_vec().as_slice());
    serde_json::to_vec(&message.map_err(Error::custom)?)
}

/// A JSON formatter that sets a flag when it writes a `null`.
struct NullDetectingFormatter<'a>(&'a mut bool);

impl serde_json::ser::Formatter for NullDetectingFormatter<'_> {
    fn write_null<W: io::Write + ?Sized>(&mut self, out: &mut W) -> io::Result<()> {
        *self.0 = true;
        out.write_all(b"null")
    }
}

#[cfg(test)]
mod tests {
    use opentelemetry_proto::tonic::common::v1::any_value::Value as Any;
    use serde_json::{Value, json};
    use takt_test_spans::attribute;
    use takt_wire::tempopb::{
        Exemplar, InstantSeries, QueryInstantResponse, QueryRangeResponse, Sample, SearchResponse,
        Span, SpanSet, TimeSeries, TraceSearchMetadata,
    };

    use super::*;

    fn read<T: NamedMessage>(message: &T) -> Value {
        serde_json::from_slice(&to_json(message).unwrap()).unwrap()
    }

    #[test]
    fn samples_that_json_lacks_have_names() {
        let sample = |value| Sample {
            value,
            timestamp_ms: 5,
        };
        let answer = QueryRangeResponse {
            series: vec![TimeSeries {
                labels: vec![attribute("k", f64::NAN)],
                samples: vec![sample(0.0), sample(1.5), sample(f64::INFINITY)],
                exemplars: vec![Exemplar {
                    value: f64::NAN,
                    ..Exemplar::default()
                }],
            }],
            ..QueryRangeResponse::default()
        };
        assert_eq!(
            read(&answer)["series"][0],
            json!({
                "labels": [{"key": "k", "value": {"doubleValue": "NaN"}}],
                "samples": [
                    {"timestampMs": "5"},
                    {"timestampMs": "5", "value": 1.5},
                    {"timestampMs": "5", "value": "Infinity"},
                ],
                "exemplars": [{"value": "NaN"}],
            })
        );
        let answer = QueryInstantResponse {
            series: vec![InstantSeries {
                value: f64::NEG_INFINITY,
                ..InstantSeries::default()
            }],
            ..QueryInstantResponse::default()
        };
        assert_eq!(read(&answer)["series"][0], json!({"value": "-Infinity"}));
    }

    /// One infinite value switches the whole message to the reflection-based encoder, which must change no other field.
    #[test]
    fn attributes_that_json_lacks_have_names_and_the_rest_stays() {
        let answer = |number| {
            let span = Span {
                span_id: "00000000000000ad".into(),
                start_time_unix_nano: 1_700_000_000_000_000_000,
                attributes: vec![
                    attribute("k", number),
                    attribute("k", [number]),
                    attribute("k", 5),
                    attribute("k", Any::BytesValue(vec![255])),
                    attribute("k", false),
                ],
                ..Span::default()
            };
            let set = SpanSet {
                matched: 1,
                spans: vec![span],
                ..SpanSet::default()
            };
            read(&SearchResponse {
                traces: vec![TraceSearchMetadata {
                    trace_id: "ad".into(),
                    duration_ms: 12,
                    span_sets: vec![set],
                    ..TraceSearchMetadata::default()
                }],
                ..SearchResponse::default()
            })
        };
        let finite = answer(1.5).to_string();
        let expected = finite.replace("1.5", "\"-Infinity\"");
        assert_eq!(answer(f64::NEG_INFINITY).to_string(), expected);
    }
}
