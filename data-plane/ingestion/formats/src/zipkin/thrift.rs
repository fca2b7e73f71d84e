//! Decodes Zipkin's v1 Thrift. The field numbers are from `zipkinCore.thrift`.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use opentelemetry_proto::tonic::common::v1::any_value::Value as Any;

use super::v1::{Annotation, Span, Tag};
use super::{Endpoint, Id, LenientString, ZipkinConverter};
use crate::apache_thrift::TType::{Bool, I16, I32, I64, List, String as Bytes, Struct};
use crate::apache_thrift::{
    ThriftInput, read_fields, read_id, read_microseconds, read_span_parts as list_of, read_spans,
    read_string,
};
use crate::{Error, SpanPartCounter, lossy_string};

pub(crate) fn read_span_list(
    input: &mut ThriftInput<'_>,
    reader: &mut ZipkinConverter<'_, '_>,
) -> Result<(), Error> {
    read_spans(input, read_span, |mut span| {
        if !reader.options.keep_bytes
            && let Ok(span) = &mut span
        {
            encode_binary_tags(span);
        }
        reader.add_v1(span)
    })
}

/// Turns binary tags into Base64 strings, as the OpenTelemetry Collector does.
fn encode_binary_tags(span: &mut Span) {
    for tag in span.binary_annotations.iter_mut().flatten() {
        if let Some(Any::BytesValue(bytes)) = &tag.typed {
            tag.value = LenientString(Some(STANDARD.encode(bytes)));
            tag.typed = None;
        }
    }
}

fn read_span(input: &mut ThriftInput<'_>) -> Result<Span, Error> {
    let (mut span, mut trace, mut parts) =
        (Span::default(), [[0; 8]; 2], SpanPartCounter::default());
    read_fields(input, |input, field| {
        match field {
            (1, I64) => trace[1] = read_id(input)?,
            (3, Bytes) => span.name = Some(read_string(input)?),
            (4, I64) => span.id = Id(read_id(input)?.into()),
            (5, I64) => span.parent_id = Some(Id(read_id(input)?.into())),
            (6, List) => span.annotations = Some(list_of(input, &mut parts, read_annotation)?),
            (8, List) => span.binary_annotations = Some(list_of(input, &mut parts, read_tag)?),
            (9, Bool) => span.debug = Some(input.read_bool()?),
            (10, I64) => span.timestamp = Some(read_microseconds(input)?),
            (11, I64) => span.duration = Some(read_microseconds(input)?),
            (12, I64) => trace[0] = read_id(input)?,
            _ => return Ok(false),
        }
        Ok(true)
    })?;
    parts.finish()?;
    Ok(Span {
        trace_id: Id(trace.concat()),
        ..span
    })
}

fn read_annotation(
    input: &mut ThriftInput<'_>,
    _: &mut SpanPartCounter,
) -> Result<Annotation, Error> {
    let mut annotation = Annotation::default();
    read_fields(input, |input, field| {
        match field {
            (1, I64) => annotation.timestamp = read_microseconds(input)?,
            (2, Bytes) => annotation.value = read_string(input)?,
            (3, Struct) => annotation.endpoint = Some(read_endpoint(input)?),
            _ => return Ok(false),
        }
        Ok(true)
    })?;
    Ok(annotation)
}

fn read_tag(input: &mut ThriftInput<'_>, _: &mut SpanPartCounter) -> Result<Tag, Error> {
    let (mut tag, mut value, mut kind) = (Tag::default(), Vec::new(), 0);
    read_fields(input, |input, field| {
        match field {
            (1, Bytes) => tag.key = read_string(input)?,
            (2, Bytes) => value = input.read_bytes()?,
            (3, I32) => kind = input.read_i32()?,
            (4, Struct) => tag.endpoint = Some(read_endpoint(input)?),
            _ => return Ok(false),
        }
        Ok(true)
    })?;
    let typed = match (kind, &value[..], <[u8; 8]>::try_from(&value[..])) {
        (0, [flag], _) => Some(Any::BoolValue(*flag != 0)),
        (1, bytes, _) => Some(Any::BytesValue(bytes.to_vec())),
        (2, [a, b], _) => Some(Any::IntValue(i16::from_be_bytes([*a, *b]).into())),
        (3, [a, b, c, d], _) => Some(Any::IntValue(i32::from_be_bytes([*a, *b, *c, *d]).into())),
        (4, _, Ok(bytes)) => Some(Any::IntValue(i64::from_be_bytes(bytes))),
        (5, _, Ok(bytes)) => Some(Any::DoubleValue(f64::from_be_bytes(bytes))),
        _ => None,
    };
    let text = match &typed {
        Some(Any::BoolValue(flag)) => flag.to_string(),
        Some(Any::IntValue(number)) => number.to_string(),
        Some(Any::DoubleValue(number)) => number.to_string(),
        _ => lossy_string(&value),
    };
    Ok(Tag {
        value: LenientString(Some(text)),
        typed,
        ..tag
    })
}

fn read_endpoint(input: &mut ThriftInput<'_>) -> Result<Endpoint, Error> {
    let mut endpoint = Endpoint::default();
    let read = read_fields(input, |input, field| {
        match field {
            (1, I32) => endpoint.set_address(&input.read_i32()?.to_be_bytes()),
            (2, I16) => endpoint.port = Some(input.read_i16()?.cast_unsigned().into()),
            (3, Bytes) => endpoint.service_name = Some(read_string(input)?),
            (4, Bytes) => endpoint.set_address(&input.read_bytes()?),
            _ => return Ok(false),
        }
        Ok(true)
    });
    match read {
        // Clients may omit every field of an endpoint.
        Ok(()) | Err(Error::EmptyStruct) => Ok(endpoint),
        Err(error) => Err(error),
    }
}
