//! Cases from the OpenTelemetry Collector's Jaeger and Zipkin translators.

use serde_json::{Value, json};
use takt_formats::{Format, ZipkinOptions, convert_to_otlp, string_attribute};

use super::thrift::{list, string, structure};
use super::{Whole, flat, integer, read};

const UNSET: i32 = 0;
const OK: i32 = 1;
const ERROR: i32 = 2;

/// Converts a Jaeger span whose process and own tags are given as arrays of `[key, value]`.
fn jaeger(service: &str, process_tags: &Value, span_tags: &Value) -> Whole {
    let tag = |pair: &Value| match &pair[1] {
        Value::Bool(flag) => json!({ "key": pair[0], "vType": "BOOL", "vBool": flag }),
        Value::Number(number) => json!({ "key": pair[0], "vType": "INT64", "vInt64": number }),
        text => json!({ "key": pair[0], "vStr": text }),
    };
    let tags = |pairs: &Value| Vec::from_iter(pairs.as_array().unwrap().iter().map(tag));
    let span = json!({
        "traceId": "", "spanId": "", "startTime": "2026-01-01T00:00:00Z", "tags": tags(span_tags),
        "process": { "serviceName": service, "tags": tags(process_tags) },
    });
    read(Format::JaegerSpanJson, span.to_string().as_bytes()).remove(0)
}

/// Converts a Zipkin span that has the trace ID 1, the span ID 2, and the fields of `span`.
fn zipkin(format: Format, mut span: Value) -> Whole {
    span["traceId"] = json!("1");
    span["id"] = json!("2");
    read(format, format!("[{span}]").as_bytes()).remove(0)
}

fn status(converted: Whole) -> (i32, String) {
    let status = converted.2.status.unwrap_or_default();
    (status.code, status.message)
}

#[test]
fn a_jaeger_span_fails_with_its_http_status_unless_it_says_otherwise() {
    let code = "http.status_code";
    for (tags, expected) in [
        (json!([[code, 500]]), ERROR),
        (json!([[code, "503"], ["span.kind", "server"]]), ERROR),
        (json!([[code, 404], ["span.kind", "client"]]), ERROR),
        (json!([[code, 404], ["span.kind", "server"]]), UNSET),
        (json!([[code, 404]]), UNSET),
        (json!([[code, 302], ["span.kind", "client"]]), UNSET),
        (json!([[code, 500], ["error", false]]), UNSET),
        (json!([[code, 500], ["error", "false"]]), UNSET),
        (json!([[code, 500], ["otel.status_code", "UNSET"]]), UNSET),
        (json!([[code, 500], ["otel.status_code", "ok"]]), OK),
        (json!([[code, 200], ["error", true]]), ERROR),
    ] {
        assert_eq!(status(jaeger("a", &json!([]), &tags)).0, expected, "{tags}");
    }
    let tags = json!([[code, 502], ["http.status_message", "Bad Gateway"]]);
    assert_eq!(status(jaeger("a", &json!([]), &tags)).1, "Bad Gateway");
}

#[test]
fn a_zipkin_span_fails_with_its_http_status_only_in_v1() {
    let v1 = json!({ "binaryAnnotations": [{ "key": "http.status_code", "value": "500" }] });
    assert_eq!(status(zipkin(Format::ZipkinV1Json, v1)).0, ERROR);
    let v2 = json!({ "tags": { "http.status_code": "500" } });
    assert_eq!(status(zipkin(Format::ZipkinJson, v2)).0, UNSET);
}

#[test]
fn the_http_status_is_read_in_its_current_spelling() {
    let key = "http.response.status_code";
    let tags = json!([[key, 500]]);
    assert_eq!(status(jaeger("a", &json!([]), &tags)).0, ERROR);

    let v1 = json!({ "binaryAnnotations": [{ "key": key, "value": "500" }] });
    assert_eq!(status(zipkin(Format::ZipkinV1Json, v1)).0, ERROR);
}

#[test]
fn the_status_code_tag_ignores_case() {
    for (name, expected) in [("Error", ERROR), ("Ok", OK), ("STATUS_CODE_ERROR", ERROR)] {
        let span = json!({ "tags": { "otel.status_code": name } });
        assert_eq!(status(zipkin(Format::ZipkinJson, span)).0, expected);
    }
}

#[test]
fn the_last_value_of_a_repeated_jaeger_tag_wins() {
    let tags = json!([["try", 1], ["error", true], ["error", "false"], ["try", 2]]);
    let (resource, _, span) = jaeger("a", &json!([["zone", "x"], ["zone", "y"]]), &tags);
    assert_eq!(
        resource,
        [
            string_attribute("service.name", "a"),
            string_attribute("zone", "y")
        ]
    );
    assert_eq!(
        span.attributes,
        [string_attribute("error", "false"), integer("try", 2)]
    );
    assert_eq!(span.status, None);
}

#[test]
fn a_jaeger_hostname_does_not_replace_the_host_name() {
    let (resource, ..) = jaeger("", &json!([["hostname", "x"]]), &json!([]));
    assert_eq!(resource, [string_attribute("host.name", "x")]);
    let both = json!([["hostname", "x"], ["host.name", "y"]]);
    let (resource, ..) = jaeger("", &both, &json!([]));
    assert_eq!(
        resource,
        [
            string_attribute("host.name", "y"),
            string_attribute("hostname", "x")
        ]
    );
}

#[test]
fn the_placeholder_for_a_missing_service_name_is_not_a_service() {
    let (resource, ..) = jaeger("OTLPResourceNoServiceName", &json!([]), &json!([]));
    assert!(resource.is_empty(), "{resource:?}");
    let span = json!({ "localEndpoint": { "serviceName": "otlpresourcenoservicename" } });
    let (resource, ..) = zipkin(Format::ZipkinJson, span);
    assert!(resource.is_empty(), "{resource:?}");
}

#[test]
fn a_zipkin_span_that_is_its_own_parent_is_a_root() {
    for format in [Format::ZipkinJson, Format::ZipkinV1Json] {
        let (.., span) = zipkin(format, json!({ "parentId": "2" }));
        assert!(span.parent_span_id.is_empty(), "{format:?}");
    }
    let server_half = json!({ "parentId": "2", "shared": true });
    let (.., span) = zipkin(Format::ZipkinJson, server_half);
    assert_eq!(span.parent_span_id, span.span_id);
}

#[test]
fn zipkin_fields_and_tags_are_placed_as_by_the_collector() {
    let mut span = json!({
        "timestamp": 1,
        "kind": "SERVER",
        "remoteEndpoint": { "ipv4": "", "ipv6": "::1", "port": -1 },
        "tags": { "span.kind": "client", "faas.version": "v3" },
    });
    for number in 1..12 {
        span["tags"][format!("otlp.link.{number}")] = json!(format!("1|{number:x}||{{}}|0"));
    }
    let (resource, _, span) = zipkin(Format::ZipkinJson, span);
    assert_eq!(resource, [string_attribute("faas.version", "v3")]);
    assert_eq!(span.kind, 2);
    assert_eq!(span.attributes, [string_attribute("net.peer.ip", "::1")]);
    assert!(span.links.iter().map(|it| it.span_id[7]).eq(1..12_u8));
}

#[test]
fn a_zipkin_v1_span_uses_its_own_times_and_the_service_of_its_tags() {
    let span = json!({
        "timestamp": 10,
        "duration": 20,
        "annotations": [{ "timestamp": 12, "value": "sr" }, { "timestamp": 25, "value": "ss" }],
        "binaryAnnotations": [{ "key": "k", "value": "v", "endpoint": { "serviceName": "a" } }],
    });
    let (resource, _, span) = zipkin(Format::ZipkinV1Json, span);
    assert_eq!(resource, [string_attribute("service.name", "a")]);
    let times = [span.start_time_unix_nano, span.end_time_unix_nano];
    assert_eq!(times, [10_000, 30_000]);
}

#[test]
fn zipkin_thrift_tags_keep_their_type() {
    let is_i16 = vec![8, 0, 3, 0, 0, 0, 2];
    let tag = structure(&[string(1, "items"), string(2, 300_i16.to_be_bytes()), is_i16]);
    let spans = list(2, &[structure(&[list(8, &[tag])])]).split_off(3);
    let options = ZipkinOptions::default();
    let request = convert_to_otlp(Format::ZipkinV1Thrift, &spans, options, &mut |_| true);
    let (.., span) = flat(&request.unwrap()).remove(0);
    assert_eq!(span.attributes[0], integer("items", 300));
}
