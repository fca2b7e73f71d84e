//! Builds an OTLP request one span at a time, and groups the spans by resource and scope.

use std::collections::BTreeMap;
use std::fmt;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};

use opentelemetry_proto::tonic::common::v1::any_value::Value as Any;
use opentelemetry_proto::tonic::common::v1::{
    AnyValue, ArrayValue, InstrumentationScope, KeyValue, KeyValueList,
};
use opentelemetry_proto::tonic::resource::v1::Resource;
use opentelemetry_proto::tonic::trace::v1::Span;
use opentelemetry_proto::tonic::trace::v1::span::SpanKind;
use prost::Message as _;
use serde::de::{self, DeserializeOwned, Deserializer as _, SeqAccess};
use serde_json::Value;
use serde_json::value::RawValue;
use takt_model::semconv;
use takt_trace::encode::{SpanConversionError, repair_json};
use takt_trace::retries::ASSIGNED_TIMES_MARK;
use takt_trace::wire::{put_bytes, put_fixed64, put_message};

use crate::{Error, MAX_JSON_SPAN, MAX_WITHOUT_IDS};

/// Estimated bookkeeping overhead in bytes of each distinct resource or scope. It is reserved on top of the encoded
/// size.
const GROUP_BYTES: usize = 256;

/// A builder for an encoded `ExportTraceServiceRequest`.
#[derive(derive_more::Debug)]
#[debug("OtlpBuilder {{ .. }}")]
pub struct OtlpBuilder<'a> {
    /// The spans by encoded resource, with each resource's position in the output. The key `None` is for spans without
    /// a resource of their own, which get `batch_resource`.
    groups: BTreeMap<Option<Vec<u8>>, (usize, SpansByScope)>,
    batch_resource: Vec<u8>,
    without_ids: usize,
    has_decoded_span: bool,
    /// The error of the first span that could not be decoded.
    first_error: Option<Error>,
    try_reserve: &'a mut dyn FnMut(usize) -> bool,
}

type SpansByScope = BTreeMap<Vec<u8>, EncodedScopeSpans>;

/// The spans of one scope.
#[derive(Default)]
struct EncodedScopeSpans {
    encoded: Vec<u8>,
    untimed: Vec<UntimedSpan>,
}

fn hash_of(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
}

/// A span whose start time is chosen after the whole request has been read.
struct UntimedSpan {
    trace: u128,
    duration: u64,
    /// A hash of the IDs, the kind and the duration. Fragments of one span have the same.
    identity: u64,
    /// A hash of the whole span.
    content: u64,
    /// The byte offset at which the span ends in [`EncodedScopeSpans::encoded`]. The start and end times are encoded
    /// just before this offset, and are overwritten there.
    end: usize,
}

/// A span with the instrumentation scope that its tags specify.
#[derive(Debug, Default)]
pub(crate) struct SpanWithScope {
    pub(crate) span: Span,
    pub(crate) scope: InstrumentationScope,
    /// The span's duration in nanoseconds, only if its start time is unknown. [`OtlpBuilder::set_missing_times`] later
    /// chooses the start time.
    pub(crate) untimed_duration: Option<u64>,
    /// Whether the span has the tag `otel.status_code`.
    has_status_code: bool,
}

impl<'a> OtlpBuilder<'a> {
    /// Creates an empty request. Whenever the request grows, `try_reserve` receives the number of additional bytes and
    /// returns whether that memory is available.
    pub fn new(try_reserve: &'a mut dyn FnMut(usize) -> bool) -> Self {
        Self {
            groups: BTreeMap::new(),
            batch_resource: Vec::new(),
            without_ids: 0,
            has_decoded_span: false,
            first_error: None,
            try_reserve,
        }
    }

    /// Sets the resource for all spans that have none of their own, including those that are already added.
    pub(crate) fn set_resource(&mut self, attributes: Vec<KeyValue>) -> Result<(), Error> {
        self.batch_resource = encode_resource(attributes);
        self.reserve_memory(self.batch_resource.len())
    }

    /// Reserves `bytes` more bytes of memory.
    pub(crate) fn reserve_memory(&mut self, bytes: usize) -> Result<(), Error> {
        (self.try_reserve)(bytes)
            .then_some(())
            .ok_or(Error::OutOfMemory)
    }

    pub(crate) fn add(
        &mut self,
        resource: Option<Vec<KeyValue>>,
        scoped: SpanWithScope,
    ) -> Result<(), Error> {
        let span = scoped.span;
        self.without_ids +=
            usize::from(span.span_id.is_empty() || span.trace_id.iter().all(|byte| *byte == 0));
        if self.without_ids > MAX_WITHOUT_IDS {
            return Err(Error::NoIds);
        }
        self.has_decoded_span = true;
        let bytes = span.encode_to_vec();
        let Some(duration) = scoped.untimed_duration else {
            return self
                .append_encoded_span(resource, &scoped.scope, &bytes)
                .map(drop);
        };
        let content = hash_of(&bytes);
        let bytes = [ASSIGNED_TIMES_MARK.to_vec(), bytes, encode_times(0, 0)].concat();
        // The tables in `set_missing_times` need as much again.
        self.reserve_memory(2 * size_of::<UntimedSpan>())?;
        let spans = self.append_encoded_span(resource, &scoped.scope, &bytes)?;
        spans.untimed.push(UntimedSpan {
            trace: trace_id_as_u128(&span.trace_id),
            duration,
            identity: hash_of((&span.trace_id, &span.span_id, span.kind, duration)),
            content,
            end: spans.encoded.len(),
        });
        Ok(())
    }

    /// Sets the start and end of the spans that have no start time. `start_of` maps a trace ID, as returned by
    /// [`trace_id_as_u128`], to the start time for such spans of that trace.
    ///
    /// Different fragments of one span start a nanosecond apart. With equal times, all but one would be dropped as copies.
    pub(crate) fn set_missing_times(&mut self, start_of: impl Fn(u128) -> u64) {
        let mut fragment_counts = BTreeMap::<u64, u64>::new();
        let mut delays = BTreeMap::new();
        for (_, scopes) in self.groups.values_mut() {
            for spans in scopes.values_mut() {
                for span in &spans.untimed {
                    let delay = delays
                        .entry((span.identity, span.content))
                        .or_insert_with(|| {
                            let count = fragment_counts.entry(span.identity).or_default();
                            *count += 1;
                            *count - 1
                        });
                    let start = start_of(span.trace).saturating_add(*delay);
                    let times = encode_times(start, span.duration);
                    spans.encoded[span.end - times.len()..span.end].copy_from_slice(&times);
                }
            }
        }
    }

    /// Adds a stub in place of a span that could not be decoded, so that the distributor counts a rejected span. Fails
    /// with `error` if the request has too many invalid spans.
    pub(crate) fn add_undecodable_span(&mut self, error: Error) -> Result<(), Error> {
        self.without_ids += 1;
        if self.without_ids > MAX_WITHOUT_IDS {
            return Err(error);
        }
        let reason = match error {
            Error::LargeSpan => SpanConversionError::TooLarge,
            _ => SpanConversionError::Invalid,
        };
        self.first_error.get_or_insert(error);
        self.append_encoded_span(
            None,
            &InstrumentationScope::default(),
            &reason.placeholder(),
        )?;
        Ok(())
    }

    /// Fails with the first decoding error if no span of the request could be decoded. That error tells the sender more
    /// than a count of rejected spans would.
    pub(crate) fn ensure_any_span_decoded(&mut self) -> Result<(), Error> {
        match self.first_error.take() {
            Some(error) if !self.has_decoded_span => Err(error),
            _ => Ok(()),
        }
    }

    fn append_encoded_span(
        &mut self,
        resource: Option<Vec<KeyValue>>,
        scope: &InstrumentationScope,
        span: &[u8],
    ) -> Result<&mut EncodedScopeSpans, Error> {
        let count = self.groups.len();
        let mut bytes = span.len() + 1 + prost::length_delimiter_len(span.len());
        let (_, scopes) = self
            .groups
            .entry(resource.map(encode_resource))
            .or_insert_with_key(|resource| {
                bytes += GROUP_BYTES + resource.as_ref().map_or(0, Vec::len);
                (count, SpansByScope::new())
            });
        let spans = scopes
            .entry(scope.encode_to_vec())
            .or_insert_with_key(|scope| {
                bytes += GROUP_BYTES + scope.len();
                EncodedScopeSpans::default()
            });
        if !(self.try_reserve)(bytes) {
            return Err(Error::OutOfMemory);
        }
        put_bytes(&mut spans.encoded, 2, span);
        Ok(spans)
    }

    /// Returns the encoded request. Resources appear in the order of their first spans.
    #[must_use]
    pub fn finish(self) -> Vec<u8> {
        let (mut groups, mut request) = (Vec::from_iter(self.groups), Vec::new());
        groups.sort_unstable_by_key(|(_, (place, _))| *place);
        for (resource, (_, scopes)) in groups {
            put_message(&mut request, 1, |out| {
                put_bytes(out, 1, resource.as_ref().unwrap_or(&self.batch_resource));
                for (scope, spans) in scopes {
                    put_message(out, 2, |out| {
                        put_bytes(out, 1, &scope);
                        out.extend(spans.encoded);
                    });
                }
            });
        }
        request
    }
}

impl SpanWithScope {
    /// Sets the OTLP field that a tag stands for, such as the status for `otel.status_code`. Exporters use such tags
    /// for fields that Jaeger and Zipkin lack. Returns false if the key or value is not recognized.
    pub(crate) fn apply_otel_tag(&mut self, key: &str, value: &str) -> bool {
        let Self { span, scope, .. } = self;
        match key {
            "span.kind" => match takt_model::KINDS
                .iter()
                .zip(0..)
                .find(|(name, _)| **name == value)
            {
                Some((_, kind)) => span.kind = kind,
                None => return false,
            },
            "otel.library.name" | "otel.scope.name" => value.clone_into(&mut scope.name),
            "otel.library.version" | "otel.scope.version" => value.clone_into(&mut scope.version),
            "otel.status_code" => {
                let code = value.to_ascii_uppercase();
                match code.trim_start_matches("STATUS_CODE_") {
                    "ERROR" => self.set_error_status(),
                    "OK" => {
                        let status = span.status.get_or_insert_default();
                        status.code = status.code.max(1);
                    }
                    "UNSET" => {}
                    _ => return false,
                }
                self.has_status_code = true;
            }
            "otel.status_description" => {
                value.clone_into(&mut span.status.get_or_insert_default().message)
            }
            "w3c.tracestate" => value.clone_into(&mut span.trace_state),
            _ => return false,
        }
        true
    }

    pub(crate) fn set_error_status(&mut self) {
        self.span.status.get_or_insert_default().code = 2;
    }

    /// Derives the status from the HTTP tags, for clients that do not mark failed requests. Call it after adding all
    /// tags.
    pub(crate) fn infer_status_from_http(&mut self) {
        let attributes = &self.span.attributes;
        let status = semconv::HTTP_STATUS
            .iter()
            .find_map(|key| find_attribute(attributes, key));
        let code = match status {
            Some(Any::IntValue(code)) => Some(*code),
            Some(Any::StringValue(code)) => code.parse().ok(),
            _ => None,
        };
        let has_failed = match code {
            Some(400..500) => self.span.kind == i32::from(SpanKind::Client),
            Some(500..600) => true,
            _ => false,
        };
        let denies_error = match find_attribute(attributes, "error") {
            Some(Any::BoolValue(flag)) => !*flag,
            Some(Any::StringValue(flag)) => flag == "false",
            _ => false,
        };
        if has_failed && !denies_error && !self.has_status_code {
            self.set_error_status();
        }
        if let Some(status) = &mut self.span.status
            && status.code == 2
            && status.message.is_empty()
            && let Some(Any::StringValue(message)) =
                find_attribute(&self.span.attributes, "http.status_message")
        {
            status.message.clone_from(message);
        }
    }

    /// Sets the attribute `sampling.priority` to 1. The converters call this for a span with the debug flag, which OTLP
    /// lacks. The attribute is OpenTracing's convention for asking samplers to keep a trace.
    pub(crate) fn set_sampling_priority(&mut self) {
        const PRIORITY: &str = "sampling.priority";
        let attributes = &mut self.span.attributes;
        attributes.retain(|it| it.key != PRIORITY);
        attributes.push(attribute(PRIORITY, Any::IntValue(1)));
    }
}

fn find_attribute<'a>(attributes: &'a [KeyValue], key: &str) -> Option<&'a Any> {
    let attribute = attributes.iter().find(|it| it.key == key)?;
    attribute.value.as_ref()?.value.as_ref()
}

/// Encodes a span's start and end times as protobuf fields. Their length is fixed, so they can be overwritten in place.
fn encode_times(start: u64, duration: u64) -> Vec<u8> {
    let mut fields = Vec::new();
    put_fixed64(&mut fields, 7, start);
    put_fixed64(&mut fields, 8, start.saturating_add(duration));
    fields
}

/// Returns whether `name` is neither empty nor `OTLPResourceNoServiceName`, which the OpenTelemetry Collector's
/// exporters write for a resource without a service name.
pub(crate) fn is_real_service_name(name: &str) -> bool {
    !name.is_empty() && !name.eq_ignore_ascii_case("OTLPResourceNoServiceName")
}

/// Returns a trace ID as a number, or 0 if the ID is not 16 bytes long.
pub(crate) fn trace_id_as_u128(id: &[u8]) -> u128 {
    id.try_into().map_or(0, u128::from_be_bytes)
}

fn encode_resource(attributes: Vec<KeyValue>) -> Vec<u8> {
    Resource {
        attributes,
        ..Resource::default()
    }
    .encode_to_vec()
}

/// Creates an attribute with a string value.
pub fn string_attribute(key: impl Into<String>, value: impl Into<String>) -> KeyValue {
    attribute(key, Any::StringValue(value.into()))
}

/// Creates an attribute with a value of any type.
pub fn attribute(key: impl Into<String>, value: Any) -> KeyValue {
    KeyValue {
        key: key.into(),
        value: Some(AnyValue { value: Some(value) }),
        ..KeyValue::default()
    }
}

/// Converts a JSON value to an attribute value. Returns `None` for null.
#[must_use]
pub fn value_from_json(value: &Value) -> Option<Any> {
    Some(match value {
        Value::Null => return None,
        Value::Bool(flag) => Any::BoolValue(*flag),
        Value::Number(number) => match number.as_i64() {
            Some(whole) => Any::IntValue(whole),
            None => Any::DoubleValue(number.as_f64()?),
        },
        Value::String(text) => Any::StringValue(text.clone()),
        Value::Array(values) => Any::ArrayValue(ArrayValue {
            values: values
                .iter()
                .map(|value| AnyValue {
                    value: value_from_json(value),
                })
                .collect(),
        }),
        Value::Object(map) => Any::KvlistValue(KeyValueList {
            values: map
                .iter()
                .filter_map(|(key, value)| Some(attribute(key, value_from_json(value)?)))
                .collect(),
        }),
    })
}

/// Decodes the elements of a JSON array one at a time. `each` receives an element, or the reason why it cannot be
/// decoded.
pub(crate) fn for_each_json_element<T: DeserializeOwned>(
    json: &[u8],
    mut each: impl FnMut(Result<T, Error>) -> Result<(), Error>,
) -> Result<(), Error> {
    struct JsonArrayVisitor<'a>(&'a mut dyn FnMut(&str) -> bool);

    impl<'de> de::Visitor<'de> for JsonArrayVisitor<'_> {
        type Value = ();

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("an array")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<(), A::Error> {
            while elements
                .next_element::<&RawValue>()?
                .is_some_and(|it| (self.0)(it.get()))
            {}
            Ok(())
        }
    }

    let json = crate::strip_bom(json);
    // Check this first, because serde's error for a top-level string would quote all of it.
    if !json.trim_ascii_start().starts_with(b"[") {
        return Err(Error::Json(de::Error::custom(
            "the JSON does not begin with `[`",
        )));
    }
    let json = repair_json(json);
    let (mut taken, mut reader) = (Ok(()), serde_json::Deserializer::from_str(&json));
    let read = reader.deserialize_seq(JsonArrayVisitor(&mut |span| {
        taken = each(if span.len() > MAX_JSON_SPAN {
            Err(Error::LargeSpan)
        } else {
            serde_json::from_str(span).map_err(Error::Json)
        });
        taken.is_ok()
    }));
    taken?;
    Ok(read.and_then(|()| reader.end())?)
}
