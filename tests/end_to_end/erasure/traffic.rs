//! Spans that have a marker in each place that can carry personal data.

use std::ops::Range;
use std::time::Duration;

use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::common::v1::{EntityRef, InstrumentationScope};
use opentelemetry_proto::tonic::trace::v1::ScopeSpans;
use opentelemetry_proto::tonic::trace::v1::span::{Event, Link};
use prost::Message as _;
use serde_json::json;
use takt_kit::{Clock as _, SystemClock};
use takt_testkit::spans::prelude::*;
use takt_trace::span_groups::mix_bits;
use takt_trace::wire::put_bytes;

/// The marker in span names, messages and values. It has only lowercase letters, so it survives
/// where Takt replaces IDs and numbers, or converts a text to a label.
pub(super) const VALUE_MARKER: &str = "adabyron";
/// The marker in what may outlive retention: service names and attribute keys.
pub(super) const LASTING_MARKER: &str = "lovelace";
pub(super) const MARKERS: &[&str] = &[VALUE_MARKER, LASTING_MARKER];

/// The tenant's limit on the size of an attribute. One attribute exceeds it.
pub(super) const MAX_ATTRIBUTE_BYTES: usize = 1000;

/// Sampling drops the [`marked_traces`] with odd numbers.
pub(super) const KEPT_TRACE: u64 = 0;
pub(super) const DROPPED_TRACE: u64 = 1;
/// The first trace of the [`outage`].
pub(super) const OUTAGE_TRACE: u64 = 10_000;

fn numeric_id(trace: u64) -> u128 {
    let high = mix_bits(trace + 1);
    u128::from(high) << 64 | u128::from(mix_bits(high))
}

pub(super) fn hex_id(trace: u64) -> String {
    format!("{:032x}", numeric_id(trace))
}

fn marked(place: &str) -> String {
    format!("{place}-{VALUE_MARKER}")
}

/// Returns attributes with a marker in a key, and in a value of each type that can contain text.
fn marked_attributes() -> [KeyValue; 5] {
    let nested = json!({ "inner": { LASTING_MARKER: [marked("nested")] } });
    [
        attribute("user.id", VALUE_MARKER),
        attribute("user.aliases", ["other", VALUE_MARKER]),
        attribute("user.token", Value::BytesValue(marked("bytes").into())),
        attribute("user.profile", nested),
        attribute(format!("seen.by.{LASTING_MARKER}"), true),
    ]
}

fn exception(time: u64) -> Event {
    let frame = format!("    at com.shop.{VALUE_MARKER}.Cart.add(Cart.java:7)");
    event("exception", time).with_attributes(json_attributes(json!({
        "exception.type": format!("com.shop.{VALUE_MARKER}.Declined"),
        "exception.message": format!("no credit for {VALUE_MARKER}"),
        "exception.stacktrace": format!("com.shop.Declined: no credit\n{frame}"),
    })))
}

fn request_span(trace: u64, start: u64) -> Span {
    span(numeric_id(trace), 1)
        .named(format!("GET /users/{VALUE_MARKER}"))
        .with_kind(SpanKind::Server)
        .starting_at(start)
        .lasting(Duration::from_millis(20))
}

fn child_span(trace: u64, id: u64, kind: SpanKind, start: u64) -> Span {
    span(numeric_id(trace), id)
        .child_of(1)
        .named(marked("call"))
        .with_kind(kind)
        .starting_at(start)
        .lasting(Duration::from_millis(5))
}

/// Returns a failed request, with calls to a database, a queue and a language model. Takt's reports
/// take names from the attributes of such calls.
fn marked_trace(trace: u64, start: u64) -> [Span; 4] {
    let link = Link {
        trace_state: format!("vendor={VALUE_MARKER}"),
        ..link(9, 9).with_attributes(marked_attributes())
    };
    let too_long = "x".repeat(MAX_ATTRIBUTE_BYTES + 1);
    let mut root = request_span(trace, start)
        .failed(marked("message"))
        .with_attribute("probe", trace % 2 == DROPPED_TRACE)
        .with_attribute("http.route", format!("/users/{VALUE_MARKER}"))
        .with_attribute(format!("body.{LASTING_MARKER}"), too_long)
        .with_attributes(marked_attributes())
        .with_event(event(marked("event"), start).with_attributes(marked_attributes()))
        .with_event(exception(start))
        .with_link(link);
    root.trace_state = format!("vendor={VALUE_MARKER}");

    let database = json!({
        "db.system.name": "postgresql",
        "db.namespace": marked("database"),
        "db.query.text": format!("SELECT * FROM orders_of_{VALUE_MARKER}"),
        "server.address": marked("server"),
    });
    let queue = json!({
        "messaging.system": "kafka",
        "messaging.destination.name": marked("queue"),
    });
    let model = json!({
        "gen_ai.request.model": marked("model"),
        "gen_ai.usage.input_tokens": 7,
        "server.address": marked("host"),
    });
    [
        root,
        child_span(trace, 2, SpanKind::Client, start).with_attributes(json_attributes(database)),
        child_span(trace, 3, SpanKind::Producer, start).with_attributes(json_attributes(queue)),
        child_span(trace, 4, SpanKind::Client, start).with_attributes(json_attributes(model)),
    ]
}

fn marked_resource(spans: Vec<Span>) -> ResourceSpans {
    let schema_url = format!("https://example.com/{VALUE_MARKER}");
    let scope = InstrumentationScope {
        name: marked("scope"),
        version: marked("version"),
        attributes: marked_attributes().into(),
        ..Default::default()
    };
    let entity = EntityRef {
        schema_url: schema_url.clone(),
        r#type: marked("entity"),
        id_keys: vec![LASTING_MARKER.to_owned()],
        description_keys: vec![LASTING_MARKER.to_owned()],
    };
    let attributes = json_attributes(json!({
        "service.name": format!("portal-{LASTING_MARKER}"),
        "service.namespace": LASTING_MARKER,
        "service.version": marked("version"),
        "service.instance.id": marked("instance"),
        "deployment.environment.name": marked("environment"),
        "k8s.pod.name": marked("pod"),
        "k8s.node.name": marked("node"),
        "team": "payments",
    }));

    let unmarked = ResourceSpans {
        resource: None,
        scope_spans: vec![ScopeSpans {
            scope: Some(scope),
            spans,
            schema_url: schema_url.clone(),
        }],
        schema_url,
    };
    let mut marked = unmarked
        .with_attributes(attributes)
        .with_attributes(marked_attributes());
    marked.resource.get_or_insert_default().entity_refs = vec![entity];
    marked
}

/// Encodes a request whose span has a marker as its type. The OTLP library lacks that field.
fn request_with_span_type(span: &Span) -> Vec<u8> {
    let mut message = span.encode_to_vec();
    put_bytes(&mut message, 17, marked("type").as_bytes());

    // These are the fields `spans`, `scope_spans` and `resource_spans`.
    for field in [2, 2, 1] {
        let content = std::mem::take(&mut message);
        put_bytes(&mut message, field, &content);
    }
    message
}

/// Encodes traces that have just ended, with a marker in every place.
pub(super) fn marked_traces(traces: Range<u64>) -> Vec<u8> {
    let start = SystemClock.now().minus(Duration::from_secs(1)).0;
    let typed = child_span(traces.start, 5, SpanKind::Internal, start);
    let spans = traces.flat_map(|trace| marked_trace(trace, start));
    let request = encode([marked_resource(spans.collect())]);
    [request, request_with_span_type(&typed)].concat()
}

/// Encodes the requests of the last half hour, which is enough for rollups and for a baseline.
/// Those of the last six minutes fail, so Takt records an incident that quotes the marker.
pub(super) fn outage() -> Vec<u8> {
    const PER_MINUTE: u64 = 20;
    let began = SystemClock.now().minus(Duration::from_mins(30));
    let requests = (0..30 * PER_MINUTE).map(|index| {
        let start = began.plus(Duration::from_secs(60 / PER_MINUTE * index)).0;
        let request =
            request_span(OUTAGE_TRACE + index, start).with_attribute("user.id", VALUE_MARKER);
        if index < 24 * PER_MINUTE {
            request
        } else {
            request.failed("declined").with_event(exception(start))
        }
    });
    encode([service("checkout", requests).with_attribute("owner", marked("owner"))])
}
