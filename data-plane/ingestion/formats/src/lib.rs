//! Converts Jaeger and Zipkin spans, in all of their encodings, to an encoded OTLP `ExportTraceServiceRequest`.
//!
//! `takt-receive` calls it for incoming requests, and `takt send` for files. The crate does no I/O.
//!
//! - Each format has one span model and one mapping to OTLP, the reverse of the mapping in the OpenTelemetry
//!   specification. The decoder of each encoding only fills the model.
//! - Only one decoded span is in memory at a time, and its size is limited. The output reserves memory as it grows.
//! - An unreadable ID becomes an empty ID, so that the distributor later rejects only that span.
//! - A span that cannot be decoded becomes a [stub span](takt_trace::encode::SpanConversionError), which the
//!   distributor also rejects individually.
//!
//! Start reading at [`convert_to_otlp`], then [`jaeger`] and `zipkin`.

mod apache_thrift;
pub mod jaeger;
mod request;
mod zipkin;

use takt_model::{UnixNano, named};
use takt_trace::wire::{Field, ProtobufError, ProtobufReader};

pub use request::{OtlpBuilder, attribute, string_attribute, value_from_json};

/// Maximum total number of tags, logs, log fields and references in one span, or of tags in one process.
const MAX_PARTS: usize = 1 << 16;
/// Maximum size of one JSON span in bytes. JSON needs a size limit, because a span's tags and logs can be counted only
/// after the whole span is decoded.
const MAX_JSON_SPAN: usize = 2 << 20;
/// Maximum number of spans in a request that are invalid or have no IDs. With more, the whole request fails. Otherwise
/// a request of millions of one-byte spans would take a long time to reject.
const MAX_WITHOUT_IDS: usize = 1000;

named! {
    /// The format and encoding of a request or a Kafka message.
    ///
    /// The string of each variant describes the expected input in error messages.
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    pub enum Format {
        /// A `jaeger.api_v2.PostSpansRequest`.
        JaegerProto => "a Jaeger `PostSpansRequest`",
        /// A `Batch` in Thrift's binary protocol.
        JaegerThrift => "a Jaeger `Batch` in binary Thrift",
        /// The agent's call `emitBatch`, in Thrift's compact protocol.
        JaegerCompactCall => "a Jaeger `emitBatch` call in compact Thrift",
        /// The agent's call `emitBatch`, in Thrift's binary protocol.
        JaegerBinaryCall => "a Jaeger `emitBatch` call in binary Thrift",
        /// One `jaeger.api_v2.Span` with its process, as Jaeger writes them into Kafka.
        JaegerSpanProto => "a Jaeger span in protobuf",
        /// One `jaeger.api_v2.Span` with its process, in protobuf's JSON encoding.
        JaegerSpanJson => "a Jaeger span in JSON",
        /// A JSON array of Zipkin v2 spans.
        ZipkinJson => "a JSON array of Zipkin v2 spans",
        /// A `zipkin.proto3.ListOfSpans`.
        ZipkinProto => "a Zipkin `ListOfSpans` in protobuf",
        ZipkinV1Json => "a JSON array of Zipkin v1 spans",
        /// A list of v1 spans in Thrift's binary protocol.
        ZipkinV1Thrift => "a Thrift list of Zipkin v1 spans",
    }
}

/// Options for converting Zipkin spans.
#[derive(Debug, Clone, Copy, Default)]
pub struct ZipkinOptions {
    /// The current time. A span without a start time gets it, unless the request has a timed span of the same trace.
    pub now: UnixNano,
    /// Whether to convert tags that look like numbers or booleans to those types. Zipkin v2 tags are always strings.
    pub parse_string_tags: bool,
    /// Whether Thrift's binary tags stay bytes. Otherwise they become Base64 strings.
    pub keep_bytes: bool,
}

/// Why a request cannot be converted.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Protobuf(#[from] ProtobufError),
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    #[error("{0}")]
    Thrift(String),
    #[error(
        "a span has more than {MAX_PARTS} tags, logs and references, or more than {MAX_JSON_SPAN} bytes of JSON"
    )]
    LargeSpan,
    #[error("a Thrift struct has no fields")]
    EmptyStruct,
    #[error("more than {MAX_WITHOUT_IDS} spans in the request are invalid or have no IDs")]
    NoIds,
    #[error(
        "the span is for the other Zipkin API version: send spans with `binaryAnnotations` to `/api/v1/spans` and spans with `localEndpoint` to `/api/v2/spans`"
    )]
    OtherVersion,
    #[error("a timestamp or duration is too large; Zipkin's times are in microseconds")]
    TimeOutOfRange,
    #[error("the request is in the OTLP format")]
    Otlp,
    #[error("not enough memory is available to convert the request to OTLP")]
    OutOfMemory,
}

/// Converts a request to OTLP. Whenever the result grows, `try_reserve` receives the number of additional bytes and
/// returns whether that memory is available.
///
/// # Errors
/// Fails if the input is not in `format`, none of its spans can be decoded, or `try_reserve` returns false.
pub fn convert_to_otlp(
    format: Format,
    bytes: &[u8],
    options: ZipkinOptions,
    try_reserve: &mut dyn FnMut(usize) -> bool,
) -> Result<Vec<u8>, Error> {
    let mut request = OtlpBuilder::new(try_reserve);
    match format {
        Format::ZipkinJson if is_otlp_json(bytes) => Err(Error::Otlp),
        Format::ZipkinProto if is_otlp_protobuf(bytes) => Err(Error::Otlp),
        Format::JaegerProto => jaeger::proto::decode_post_spans(bytes, &mut request),
        Format::JaegerThrift => {
            jaeger::thrift::read_batch(&mut apache_thrift::binary_protocol(bytes), &mut request)
        }
        Format::JaegerCompactCall => jaeger::thrift::read_emit_batch(
            &mut apache_thrift::compact_protocol(bytes),
            &mut request,
        ),
        Format::JaegerBinaryCall => jaeger::thrift::read_emit_batch(
            &mut apache_thrift::binary_protocol(bytes),
            &mut request,
        ),
        Format::JaegerSpanProto => jaeger::proto::decode_span(bytes)?.add_to(&mut request),
        Format::JaegerSpanJson => jaeger::json::decode_span(bytes)?.add_to(&mut request),
        Format::ZipkinJson => zipkin::convert(options, &mut request, |reader| {
            request::for_each_json_element(bytes, |span| reader.add_v2(span))
        }),
        Format::ZipkinProto => zipkin::convert(options, &mut request, |reader| {
            zipkin::proto::decode_span_list(bytes, reader)
        }),
        Format::ZipkinV1Json => zipkin::convert(options, &mut request, |reader| {
            request::for_each_json_element(bytes, |span| reader.add_v1(span))
        }),
        Format::ZipkinV1Thrift => zipkin::convert(options, &mut request, |reader| {
            zipkin::thrift::read_span_list(&mut apache_thrift::binary_protocol(bytes), reader)
        }),
    }?;
    request.ensure_any_span_decoded()?;
    Ok(request.finish())
}

/// Returns whether `bytes` is OTLP/JSON, that is, an object whose first key is `resourceSpans` or `resource_spans`.
fn is_otlp_json(bytes: &[u8]) -> bool {
    let members = bytes.trim_ascii_start().strip_prefix(b"{");
    members.map(<[u8]>::trim_ascii_start).is_some_and(|first| {
        first.starts_with(b"\"resourceSpans\"") || first.starts_with(b"\"resource_spans\"")
    })
}

/// Returns whether `bytes` is OTLP protobuf, that is, has a 16-byte trace ID where OTLP has that of the first span.
/// This tells OTLP from Zipkin protobuf, which has only an 8-byte parent ID in place of OTLP's `scope_spans`.
fn is_otlp_protobuf(bytes: &[u8]) -> bool {
    fn first_field(message: &[u8], wanted: u32) -> Option<&[u8]> {
        let mut fields = ProtobufReader::new(message);
        loop {
            match fields.next().ok()?? {
                (number, Field::Bytes(bytes)) if number == wanted => return Some(bytes),
                _ => {}
            }
        }
    }
    // The path is `resource_spans`, `scope_spans`, `spans`, `trace_id`.
    let trace_id = [1, 2, 2, 1].into_iter().try_fold(bytes, first_field);
    trace_id.is_some_and(|id| id.len() == 16)
}

/// Removes a UTF-8 byte order mark, which RFC 8259 allows a JSON parser to ignore.
#[must_use]
pub fn strip_bom(json: &[u8]) -> &[u8] {
    json.strip_prefix("\u{feff}".as_bytes()).unwrap_or(json)
}

/// Counts the tags, logs and references of one span or process during decoding, to enforce `MAX_PARTS`.
#[derive(Debug, Default)]
struct SpanPartCounter {
    count: usize,
    /// The error from reading one of the span's tags, logs or references in Thrift. It is reported only at the end of
    /// the span, so that the reader is then positioned at the next span.
    deferred: Option<Error>,
}

impl SpanPartCounter {
    fn increment(&mut self) -> Result<(), Error> {
        self.count += 1;
        if self.count > MAX_PARTS {
            Err(Error::LargeSpan)
        } else {
            Ok(())
        }
    }

    fn finish(self) -> Result<(), Error> {
        self.deferred.map_or(Ok(()), Err)
    }
}

/// Decodes a string, and replaces invalid UTF-8 with U+FFFD as Takt does for OTLP.
fn lossy_string(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Calls `each` with the number and value of every field of a protobuf message.
fn for_each_field(
    message: &[u8],
    mut each: impl FnMut(u32, Field<'_>) -> Result<(), Error>,
) -> Result<(), Error> {
    let mut fields = ProtobufReader::new(message);
    while let Some((number, value)) = fields.next()? {
        each(number, value)?;
    }
    Ok(())
}
