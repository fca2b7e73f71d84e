//! Zipkin's v2 span model, and its mapping to OTLP.
//!
//! The resource consists of the local endpoint's service name and the tags whose keys denote resource attributes. Other
//! tags become span attributes, except those that represent an OTLP field. Annotations become events. Endpoints become
//! `net.host.*`, `net.peer.*` and `peer.service`, and the tag `error` sets the status. In Zipkin, a server span may
//! share the ID of its client span. Such a span keeps that ID, and gets the attribute `zipkin.shared`.

mod json;
pub(crate) mod proto;
pub(crate) mod thrift;
pub(crate) mod v1;

use std::collections::BTreeMap;

use opentelemetry_proto::tonic::common::v1::KeyValue;
use opentelemetry_proto::tonic::common::v1::any_value::Value as Any;
use opentelemetry_proto::tonic::trace::v1::span::{Event, Link, SpanKind};
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer};
use serde_json::{Map, Value};

use crate::request::{SpanWithScope, is_real_service_name, trace_id_as_u128};
use crate::{Error, OtlpBuilder, ZipkinOptions, attribute, string_attribute, value_from_json};

/// Key prefixes of resource attributes in OpenTelemetry's conventions. Exporters write these attributes as ordinary
/// tags.
const RESOURCE_KEY_PREFIXES: [&str; 21] = [
    "service.",
    "telemetry.",
    "deployment.",
    "host.",
    "os.",
    "process.",
    "container.",
    "k8s.",
    "cloud.",
    "aws.ecs.",
    "aws.eks.",
    "aws.log.",
    "device.id",
    "device.manufacturer",
    "device.model.",
    "faas.id",
    "faas.instance",
    "faas.max_memory",
    "faas.name",
    "faas.version",
    "webengine.",
];
/// Key prefix of the tags in which the OpenTelemetry Collector's exporter stores span links. The link's index follows.
const LINK_PREFIX: &str = "otlp.link.";
/// Maximum bytes of embedded JSON that are parsed into attributes, for all annotations and links of one span together.
/// Parsing can take many times the memory of the text. JSON beyond this limit, or with nested values, stays text.
const MAX_EMBEDDED_BYTES: usize = 64 << 10;
/// Estimated bytes of memory for each trace in [`ZipkinConverter::earliest`], including the map's unused capacity.
const TRACE_BYTES: usize = 48;
/// The largest number of microseconds that still fits in a `u64` when converted to nanoseconds.
const MAX_MICROSECONDS: u64 = u64::MAX / 1000;

/// A Zipkin v2 span. Times are microseconds since the Unix epoch, and 0 means unset.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Span {
    trace_id: Id<16>,
    id: Id<8>,
    parent_id: Option<Id<8>>,
    kind: Option<String>,
    #[serde(deserialize_with = "json::lenient_string")]
    name: Option<String>,
    #[serde(deserialize_with = "json::lenient_number")]
    timestamp: Option<u64>,
    #[serde(deserialize_with = "json::lenient_number")]
    duration: Option<u64>,
    local_endpoint: Option<Endpoint>,
    remote_endpoint: Option<Endpoint>,
    annotations: Option<Vec<Annotation>>,
    tags: Option<BTreeMap<String, LenientString>>,
    /// Whether this server span has the same ID as its client span.
    shared: Option<bool>,
    debug: Option<bool>,
    /// A field that only Zipkin v1 has. It is read to detect v1 spans, which would lose their service and tags if they
    /// were read as v2.
    binary_annotations: Option<Vec<IgnoredAny>>,
    /// Whether the span was converted from v1. The Collector derives a status from HTTP tags for v1, but not for v2.
    #[serde(skip)]
    is_from_v1: bool,
    /// The tags whose values are declared as numbers, booleans or bytes, by key. Only Thrift has such types.
    #[serde(skip)]
    typed_tags: BTreeMap<String, Any>,
}

/// An ID of `N` bytes, or empty if it is unreadable. In JSON it is hexadecimal, and leading zeros may be missing.
#[derive(Debug, Clone, Default)]
struct Id<const N: usize>(Vec<u8>);

/// A tag value. Some clients write unquoted numbers and booleans. Like Zipkin, this reads them as strings, and `null`
/// as absent.
#[derive(Debug, Default)]
struct LenientString(Option<String>);

#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Endpoint {
    #[serde(deserialize_with = "json::lenient_string")]
    service_name: Option<String>,
    ipv4: Option<String>,
    ipv6: Option<String>,
    #[serde(deserialize_with = "json::lenient_number")]
    port: Option<u64>,
}

#[derive(Debug, Default, Deserialize)]
struct Annotation {
    #[serde(default, deserialize_with = "json::lenient_number")]
    timestamp: u64,
    #[serde(deserialize_with = "json::lenient_string")]
    value: String,
}

/// Converts the Zipkin spans of one request.
#[derive(Debug)]
pub(crate) struct ZipkinConverter<'r, 'a> {
    options: ZipkinOptions,
    request: &'r mut OtlpBuilder<'a>,
    /// The earliest start time of each trace, in nanoseconds.
    earliest: BTreeMap<u128, u64>,
    /// The part of [`MAX_EMBEDDED_BYTES`] that the current span has not used yet.
    embeddable: usize,
    /// Whether any span has a field that is specific to the Zipkin API version (v1 or v2) of this request.
    has_expected_version: bool,
    /// Whether any span was rejected for being a v1 span in a v2 request, or the reverse.
    has_other_version: bool,
}

/// Converts the spans that `read` decodes. A span without any timestamp gets the earliest start time of its trace in
/// the request, or `options.now` if there is none.
pub(crate) fn convert(
    options: ZipkinOptions,
    request: &mut OtlpBuilder<'_>,
    read: impl FnOnce(&mut ZipkinConverter<'_, '_>) -> Result<(), Error>,
) -> Result<(), Error> {
    let mut reader = ZipkinConverter {
        options,
        request,
        earliest: BTreeMap::new(),
        embeddable: 0,
        has_expected_version: false,
        has_other_version: false,
    };
    read(&mut reader)?;
    if reader.has_other_version && !reader.has_expected_version {
        return Err(Error::OtherVersion);
    }
    let earliest = reader.earliest;
    request.set_missing_times(|trace| earliest.get(&trace).copied().unwrap_or(options.now.0));
    Ok(())
}

impl Span {
    fn has_v2_field(&self) -> bool {
        self.local_endpoint.is_some() || self.kind.is_some() || self.tags.is_some()
    }

    /// Returns whether this span, although decoded as v2, is in the v1 format. An empty `binaryAnnotations` list
    /// indicates v1 only if the span has no field that is specific to v2.
    fn is_v1(&self) -> bool {
        let v1_tags = self.binary_annotations.as_ref();
        v1_tags.is_some_and(|tags| !tags.is_empty() || !self.has_v2_field())
    }
}

impl ZipkinConverter<'_, '_> {
    /// Adds a v2 span. If decoding failed, adds a stub instead, which the distributor counts as a rejected span.
    pub(crate) fn add_v2(&mut self, span: Result<Span, Error>) -> Result<(), Error> {
        match span {
            Ok(span) if span.is_v1() => self.reject_wrong_api_version(),
            Ok(span) => {
                self.has_expected_version |= span.has_v2_field();
                self.add(span)
            }
            Err(error) => self.request.add_undecodable_span(error),
        }
    }

    /// Adds a v1 span. If decoding failed, adds a stub instead, which the distributor counts as a rejected span.
    pub(crate) fn add_v1(&mut self, span: Result<v1::Span, Error>) -> Result<(), Error> {
        match span {
            Ok(span) if span.local_endpoint.is_some() => self.reject_wrong_api_version(),
            Ok(span) => {
                self.has_expected_version |= span.binary_annotations.is_some();
                span.add_to(self)
            }
            Err(error) => self.request.add_undecodable_span(error),
        }
    }

    fn reject_wrong_api_version(&mut self) -> Result<(), Error> {
        self.has_other_version = true;
        self.request.add_undecodable_span(Error::OtherVersion)
    }

    fn add(&mut self, mut zipkin: Span) -> Result<(), Error> {
        if zipkin.timestamp.max(zipkin.duration) > Some(MAX_MICROSECONDS) {
            return self.request.add_undecodable_span(Error::TimeOutOfRange);
        }
        let mut scoped = SpanWithScope::default();
        self.set_times(&zipkin, &mut scoped)?;
        self.embeddable = MAX_EMBEDDED_BYTES;
        let is_shared = zipkin.shared == Some(true);
        let span = &mut scoped.span;
        (span.trace_id, span.span_id) = (zipkin.trace_id.0, zipkin.id.0);
        span.parent_span_id = zipkin
            .parent_id
            .map(|it| it.0)
            .filter(|it| it.iter().any(|byte| *byte != 0))
            // Some clients mark a root span by making it its own parent.
            .filter(|it| is_shared || *it != span.span_id)
            .unwrap_or_default();
        span.name = zipkin.name.unwrap_or_default();
        let kind = parse_kind(zipkin.kind.as_deref());
        span.kind = kind.into();
        let start = span.start_time_unix_nano;
        span.events = zipkin
            .annotations
            .into_iter()
            .flatten()
            .map(|it| it.into_event(start, &mut self.embeddable))
            .collect();
        let (local, remote) = (
            zipkin.local_endpoint.unwrap_or_default(),
            zipkin.remote_endpoint.unwrap_or_default(),
        );
        let mut resource = Vec::from_iter(
            local
                .service()
                .map(|name| string_attribute("service.name", name)),
        );
        let mut tags = Vec::from_iter(zipkin.tags.unwrap_or_default());
        // Moves `otlp.link.10` after `otlp.link.9`.
        tags.sort_by_key(|(key, _)| key.strip_prefix(LINK_PREFIX).map(str::len));
        for (key, LenientString(value)) in tags {
            if let Some(value) = value {
                let typed = zipkin.typed_tags.remove(&key);
                self.apply_tag((key.as_str(), value), typed, &mut scoped, &mut resource);
            }
        }
        // The field takes precedence over the tag `span.kind`.
        if kind != SpanKind::Internal {
            scoped.span.kind = kind.into();
        }
        let is_timeless = zipkin.timestamp.unwrap_or_default() == 0;
        let more = local
            .address_attributes("host")
            .chain(remote.address_attributes("peer"));
        let more = more.chain(
            remote
                .service()
                .map(|name| string_attribute("peer.service", name)),
        );
        let flags = [
            ("zipkin.timestamp.absent", is_timeless),
            ("zipkin.shared", is_shared),
        ];
        let flags = flags.into_iter().filter(|(_, is_set)| *is_set);
        for new in more.chain(flags.map(|(key, _)| attribute(key, Any::BoolValue(true)))) {
            add_if_absent(&mut scoped.span.attributes, new);
        }
        if zipkin.is_from_v1 {
            scoped.infer_status_from_http();
        }
        if zipkin.debug == Some(true) {
            scoped.set_sampling_priority();
        }
        self.request.add(Some(resource), scoped)
    }

    /// Sets a span's start and end. A span without a timestamp starts at its earliest annotation. If no annotation has
    /// a timestamp either, [`convert`] sets the times later.
    fn set_times(&mut self, zipkin: &Span, scoped: &mut SpanWithScope) -> Result<(), Error> {
        let duration = micros_to_nanos(zipkin.duration.unwrap_or_default());
        let annotations = zipkin.annotations.iter().flatten();
        let annotated = annotations.map(|it| it.timestamp).filter(|it| *it > 0);
        let own = zipkin.timestamp.filter(|it| *it > 0);
        let Some(start) = own.or_else(|| annotated.min()).map(micros_to_nanos) else {
            scoped.untimed_duration = Some(duration);
            return Ok(());
        };
        scoped.span.start_time_unix_nano = start;
        scoped.span.end_time_unix_nano = start.saturating_add(duration);
        let trace = trace_id_as_u128(&zipkin.trace_id.0);
        if let Some(earliest) = self.earliest.get_mut(&trace) {
            *earliest = start.min(*earliest);
            return Ok(());
        }
        self.earliest.insert(trace, start);
        self.request.reserve_memory(TRACE_BYTES)
    }

    fn apply_tag(
        &mut self,
        (key, value): (&str, String),
        typed: Option<Any>,
        scoped: &mut SpanWithScope,
        resource: &mut Vec<KeyValue>,
    ) {
        if key == "error" && value != "false" {
            scoped.set_error_status();
            if !["", "true"].contains(&value.as_str()) {
                scoped.apply_otel_tag("otel.status_description", &value);
            }
        } else if let Some(link) = key
            .starts_with(LINK_PREFIX)
            .then(|| parse_link(&value, &mut self.embeddable))
            .flatten()
        {
            scoped.span.links.push(link);
        } else if key == "service.name" {
            add_if_absent(resource, string_attribute(key, value));
        } else if RESOURCE_KEY_PREFIXES
            .iter()
            .any(|begin| key.starts_with(begin))
        {
            resource.push(attribute(
                key,
                typed.unwrap_or_else(|| self.parse_tag_value(value)),
            ));
        } else if !scoped.apply_otel_tag(key, &value) {
            scoped.span.attributes.push(attribute(
                key,
                typed.unwrap_or_else(|| self.parse_tag_value(value)),
            ));
        }
    }

    /// Converts a tag to a number or boolean if `parse_string_tags` is set and the value formats back to the same text.
    /// `007` and `1.10` stay strings.
    fn parse_tag_value(&self, text: String) -> Any {
        fn parse_losslessly<T: std::str::FromStr + ToString>(text: &str) -> Option<T> {
            text.parse().ok().filter(|it: &T| it.to_string() == text)
        }
        let typed = || {
            let float =
                || parse_losslessly(&text).filter(|it: &f64| it.is_finite() && text.contains('.'));
            let number = parse_losslessly(&text)
                .map(Any::IntValue)
                .or_else(|| float().map(Any::DoubleValue));
            number.or_else(|| parse_losslessly(&text).map(Any::BoolValue))
        };
        let typed = self.options.parse_string_tags.then(typed).flatten();
        typed.unwrap_or(Any::StringValue(text))
    }
}

/// Parses a span kind. A missing or unknown kind is internal, because exporters omit the kind of internal spans.
fn parse_kind(name: Option<&str>) -> SpanKind {
    match name {
        Some(name) if name.eq_ignore_ascii_case("SERVER") => SpanKind::Server,
        Some(name) if name.eq_ignore_ascii_case("CLIENT") => SpanKind::Client,
        Some(name) if name.eq_ignore_ascii_case("PRODUCER") => SpanKind::Producer,
        Some(name) if name.eq_ignore_ascii_case("CONSUMER") => SpanKind::Consumer,
        _ => SpanKind::Internal,
    }
}

fn micros_to_nanos(microseconds: u64) -> u64 {
    microseconds.saturating_mul(1000)
}

fn add_if_absent(attributes: &mut Vec<KeyValue>, new: KeyValue) {
    if attributes.iter().all(|it| it.key != new.key) {
        attributes.push(new);
    }
}

/// Parses `{attributes}|dropped`, a JSON object and a count of dropped attributes, which the OpenTelemetry Collector
/// appends to events and links. Subtracts the JSON's length from the byte budget `left`. Returns `None` if the text is
/// malformed, too long for the budget, or has nested values.
fn parse_embedded_attributes(rest: &str, left: &mut usize) -> Option<(Vec<KeyValue>, u32)> {
    let (json, dropped) = rest.rsplit_once('|')?;
    *left = left.checked_sub(json.len())?;
    let (all, dropped): (Map<String, Value>, _) =
        (serde_json::from_str(json).ok()?, dropped.parse().ok()?);
    let attributes = all
        .iter()
        .filter_map(|(key, value)| Some(attribute(key, value_from_json(value)?)));
    let is_simple = |value: &Value| !value.is_array() && !value.is_object();
    let is_flat = |value: &Value| {
        value
            .as_array()
            .map_or_else(|| is_simple(value), |all| all.iter().all(is_simple))
    };
    all.values()
        .all(is_flat)
        .then(|| (attributes.collect(), dropped))
}

/// Parses a link of the form `trace|span|state|{attributes}|dropped`. `left` is the remaining byte budget for the JSON.
fn parse_link(text: &str, left: &mut usize) -> Option<Link> {
    let mut parts = text.splitn(4, '|');
    let (trace, span, state) = (parts.next()?, parts.next()?, parts.next()?);
    let (attributes, dropped_attributes_count) = parse_embedded_attributes(parts.next()?, left)?;
    let (trace_id, span_id) = (Id::<16>::from_hex(trace).0, Id::<8>::from_hex(span).0);
    Some(Link {
        trace_id,
        span_id,
        trace_state: state.to_owned(),
        attributes,
        dropped_attributes_count,
        flags: 0,
    })
}

impl Annotation {
    /// Converts the annotation to an event. An annotation without a time gets `span_start`. `left` is the remaining
    /// byte budget for parsing JSON attributes that are embedded in the annotation's text.
    fn into_event(self, span_start: u64, left: &mut usize) -> Event {
        let parts = self.value.split_once('|').and_then(|(name, rest)| {
            Some((name.to_owned(), parse_embedded_attributes(rest, left)?))
        });
        let (name, (attributes, dropped_attributes_count)) =
            parts.unwrap_or_else(|| (self.value, Default::default()));
        Event {
            time_unix_nano: match self.timestamp {
                0 => span_start,
                time => micros_to_nanos(time),
            },
            name,
            attributes,
            dropped_attributes_count,
        }
    }
}

impl Endpoint {
    /// Sets the IPv4 or IPv6 address from 4 or 16 bytes. An all-zero address is ignored.
    fn set_address(&mut self, bytes: &[u8]) {
        match (<[u8; 4]>::try_from(bytes), <[u8; 16]>::try_from(bytes)) {
            _ if bytes.iter().all(|byte| *byte == 0) => {}
            (Ok(v4), _) => self.ipv4 = Some(std::net::Ipv4Addr::from(v4).to_string()),
            (_, Ok(v6)) => self.ipv6 = Some(std::net::Ipv6Addr::from(v6).to_string()),
            _ => {}
        }
    }

    fn service(&self) -> Option<&str> {
        self.service_name
            .as_deref()
            .filter(|name| is_real_service_name(name))
    }

    fn address_attributes(&self, side: &str) -> impl Iterator<Item = KeyValue> {
        let mut ips = self.ipv4.iter().chain(&self.ipv6);
        let ip = ips
            .find(|ip| !ip.is_empty())
            .map(|ip| string_attribute(format!("net.{side}.ip"), ip));
        let port = self.port.and_then(|port| u16::try_from(port).ok());
        let port = port.filter(|port| *port != 0).map(i64::from);
        ip.into_iter()
            .chain(port.map(|port| attribute(format!("net.{side}.port"), Any::IntValue(port))))
    }
}

impl<const N: usize> Id<N> {
    fn from_hex(text: &str) -> Self {
        let number = u128::from_str_radix(text, 16)
            .ok()
            .filter(|_| text.len() <= 2 * N);
        Self(
            number
                .map(|it| it.to_be_bytes()[16 - N..].to_vec())
                .unwrap_or_default(),
        )
    }

    fn from_bytes(bytes: &[u8]) -> Self {
        Self(
            N.checked_sub(bytes.len())
                .map(|zeros| [&[0; N][..zeros], bytes].concat())
                .unwrap_or_default(),
        )
    }
}

impl<'de, const N: usize> Deserialize<'de> for Id<N> {
    fn deserialize<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        LenientString::deserialize(json)
            .map(|LenientString(text)| Self::from_hex(&text.unwrap_or_default()))
    }
}

impl<'de> Deserialize<'de> for LenientString {
    fn deserialize<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        let written = <&serde_json::value::RawValue>::deserialize(json)?.get();
        Ok(Self(
            serde_json::from_str(written).unwrap_or_else(|_| Some(written.to_owned())),
        ))
    }
}
