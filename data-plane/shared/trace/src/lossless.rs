//! Decodes and encodes the messages of `opentelemetry-proto` without losing `Span.type`.
//!
//! That crate's `Span` lacks the field, which OTLP 1.12 added. Between [`decode`] and [`encode`], a span therefore
//! carries its type in an attribute without a key. The attribute is marked by `key_strindex`, which traces do not use.
//! Code that only reads a message does not need this module.

use prost::{DecodeError, Message};

use crate::walk::repeated_field;
use crate::wire::{
    EncodedField, Field, ProtobufError, ProtobufReader, put_bytes, put_message, put_varint_field,
};

/// The field numbers that lead from a request to its spans.
const PATH_TO_SPANS: [u32; 3] = [1, 2, 2];
const SPAN_ATTRIBUTES: u32 = 9;
const SPAN_TYPE: u32 = 17;
const ATTRIBUTE_VALUE: u32 = 2;
const ATTRIBUTE_KEY_INDEX: u32 = 3;
const BYTES_VALUE: u32 = 7;
/// The `key_strindex` of the attribute that carries a type.
const MARK: u64 = 17;

/// Decodes a `TracesData`, an `ExportTraceServiceRequest` or Tempo's `Trace`, for a later call of [`encode`].
///
/// # Errors
/// Fails if `proto` is not a valid message.
pub fn decode<M: Message + Default>(proto: &[u8]) -> Result<M, DecodeError> {
    let mut carried = Vec::with_capacity(proto.len());
    match map_span_fields(proto, &PATH_TO_SPANS, &mut carried, type_to_attribute) {
        Ok(()) => M::decode(carried.as_slice()),
        // `prost` describes the error.
        Err(_) => M::decode(proto),
    }
}

/// Encodes a message whose spans may come from [`decode`].
///
/// # Panics
/// Panics if `message` is not one of the types that [`decode`] lists.
#[must_use]
pub fn encode(message: &impl Message) -> Vec<u8> {
    let carried = message.encode_to_vec();
    let mut proto = Vec::with_capacity(carried.len());
    map_span_fields(&carried, &PATH_TO_SPANS, &mut proto, attribute_to_type)
        .expect("prost writes valid protobuf");
    proto
}

/// Copies `message` to `out`, except that `write` writes each field of the messages at `path`.
fn map_span_fields(
    message: &[u8],
    path: &[u32],
    out: &mut Vec<u8>,
    write: fn(EncodedField<'_>, &mut Vec<u8>),
) -> Result<(), ProtobufError> {
    let mut fields = ProtobufReader::new(message);
    while let Some((number, value, whole)) = fields.next_with_encoding()? {
        match (path.split_first(), value) {
            (None, _) => write((number, value, whole), out),
            (Some((next, rest)), Field::Bytes(inner)) if *next == number => {
                put_message(out, number, |out| map_span_fields(inner, rest, out, write))?;
            }
            _ => out.extend_from_slice(whole),
        }
    }
    Ok(())
}

fn type_to_attribute((number, value, whole): EncodedField<'_>, out: &mut Vec<u8>) {
    match (number, value) {
        (SPAN_TYPE, Field::Bytes(span_type)) => put_message(out, SPAN_ATTRIBUTES, |out| {
            put_message(out, ATTRIBUTE_VALUE, |out| {
                put_bytes(out, BYTES_VALUE, span_type);
            });
            put_varint_field(out, ATTRIBUTE_KEY_INDEX, MARK);
        }),
        _ => out.extend_from_slice(whole),
    }
}

fn attribute_to_type((number, value, whole): EncodedField<'_>, out: &mut Vec<u8>) {
    if let (SPAN_ATTRIBUTES, Field::Bytes(attribute)) = (number, value)
        && let Some(span_type) = carried_type(attribute)
    {
        put_bytes(out, SPAN_TYPE, span_type);
    } else {
        out.extend_from_slice(whole);
    }
}

/// Returns the type in an attribute that `prost` has encoded, if it is the marked one.
fn carried_type(attribute: &[u8]) -> Option<&[u8]> {
    let mut fields = ProtobufReader::new(attribute);
    let (ATTRIBUTE_VALUE, Field::Bytes(value)) = fields.next().ok()?? else {
        return None;
    };

    let is_marked = fields.next().ok()?? == (ATTRIBUTE_KEY_INDEX, Field::Varint(MARK));
    repeated_field(value, BYTES_VALUE)
        .next()
        .filter(|_| is_marked)
}

#[cfg(test)]
mod tests {
    use opentelemetry_proto::tonic::trace::v1::TracesData;

    use super::*;
    use crate::encode::{from_otlp_json, to_otlp_json};

    #[test]
    fn a_type_stays_with_its_span_and_other_attributes_stay_attributes() {
        let request = |spans: [&str; 2]| {
            let spans = spans.join(",");
            format!(r#"{{"resourceSpans":[{{"scopeSpans":[{{"spans":[{spans}]}}]}}]}}"#)
        };
        let typed = r#"{"name":"a","type":"db.client"}"#;
        let keyless = r#"{"name":"b","attributes":[{"value":{"bytesValue":"GBE="}}]}"#;
        let proto = from_otlp_json(request([typed, keyless]).as_bytes()).unwrap();

        let mut trace: TracesData = decode(&proto).unwrap();
        trace.resource_spans[0].scope_spans[0].spans.reverse();

        let json = to_otlp_json(&encode(&trace)).unwrap();
        assert_eq!(json, request([keyless, typed]));
        assert!(decode::<TracesData>(&proto[..proto.len() - 1]).is_err());
    }
}
