//! Tests the conversion on requests that the Jaeger, Zipkin and OpenTelemetry libraries have written (`tests/data`),
//! and on invalid requests that those libraries would never write.
#![expect(
    clippy::unwrap_used,
    reason = "a test that cannot read its data has failed"
)]

#[path = "samples/collector.rs"]
mod collector;
#[path = "samples/invalid_spans.rs"]
mod invalid_spans;
#[path = "samples/retries.rs"]
mod retries;
#[path = "samples/thrift.rs"]
mod thrift;
#[path = "samples/times.rs"]
mod times;

use opentelemetry_proto::tonic::common::v1::KeyValue;
use opentelemetry_proto::tonic::common::v1::any_value::Value as Any;
use opentelemetry_proto::tonic::trace::v1::{Span, TracesData};
use prost::Message as _;
use takt_formats::{Error, Format, ZipkinOptions, attribute, convert_to_otlp, string_attribute};
use takt_model::UnixNano;

const JAEGER: [(Format, &str); 6] = [
    (Format::JaegerProto, "jaeger-pay.post.pb"),
    (Format::JaegerThrift, "jaeger-pay.batch.thrift"),
    (Format::JaegerCompactCall, "jaeger-pay.compact-call.thrift"),
    (Format::JaegerBinaryCall, "jaeger-pay.binary-call.thrift"),
    (Format::JaegerSpanProto, "jaeger-pay.span.pb"),
    (Format::JaegerSpanJson, "jaeger-pay.span.json"),
];
const ZIPKIN: [(Format, &str); 4] = [
    (Format::ZipkinJson, "zipkin-yelp.v2.json"),
    (Format::ZipkinProto, "zipkin-yelp.v2.pb"),
    (Format::ZipkinV1Json, "zipkin-yelp.v1.json"),
    (Format::ZipkinV1Thrift, "zipkin-yelp.v1.thrift"),
];

/// A converted span with its context: the resource's attributes, the scope's name and version, and the span.
type Whole = (Vec<KeyValue>, String, Span);

fn data(name: &str) -> Vec<u8> {
    std::fs::read(format!(
        "{}/../../../tests/data/{name}",
        env!("CARGO_MANIFEST_DIR")
    ))
    .unwrap()
}

fn flat(request: &[u8]) -> Vec<Whole> {
    let mut all = Vec::new();
    for batch in TracesData::decode(request).unwrap().resource_spans {
        let mut resource = batch.resource.unwrap().attributes;
        resource.sort_by_key(|it| it.key.clone());
        resource.dedup();
        for scoped in batch.scope_spans {
            let scope = scoped.scope.map(|it| it.name + &it.version).unwrap();
            all.extend(
                scoped
                    .spans
                    .into_iter()
                    .map(|span| (resource.clone(), scope.clone(), span)),
            );
        }
    }
    all
}

fn integer(key: &str, value: i64) -> KeyValue {
    attribute(key, Any::IntValue(value))
}

fn read(format: Format, bytes: &[u8]) -> Vec<Whole> {
    let options = ZipkinOptions {
        now: UnixNano(7),
        parse_string_tags: true,
        ..ZipkinOptions::default()
    };
    flat(&convert_to_otlp(format, bytes, options, &mut |_| true).unwrap())
}

#[test]
fn a_flag_for_debugging_becomes_the_attribute_that_samplers_know() {
    let zipkin = |flag| format!(r#"[{{"traceId":"1","id":"1","debug":{}}}]"#, flag > 0);
    let jaeger = |flag| {
        let flags = 1 + 2 * flag;
        format!(
            r#"{{"traceId":"","spanId":"","startTime":"2026-01-01T00:00:00Z","flags":{flags}}}"#
        )
    };
    for flag in [0, 1] {
        let flags = 1 + 2 * flag;
        // The process `a`, and a list of one span.
        let process = [12, 0, 1, 11, 0, 1, 0, 0, 0, 1, b'a', 0];
        let spans = [15, 0, 2, 12, 0, 0, 0, 1, 8, 0, 7, 0, 0, 0, flags, 0];
        let batch = [&process[..], &spans, &[0]].concat();
        for (format, bytes) in [
            (Format::ZipkinJson, zipkin(flag).into_bytes()),
            (Format::ZipkinV1Json, zipkin(flag).into_bytes()),
            (Format::ZipkinProto, vec![1 << 3 | 2, 2, 12 << 3, flag]),
            (
                Format::ZipkinV1Thrift,
                vec![12, 0, 0, 0, 1, 2, 0, 9, flag, 0],
            ),
            (Format::JaegerSpanJson, jaeger(flag).into_bytes()),
            (Format::JaegerSpanProto, vec![5 << 3, flags]),
            (Format::JaegerThrift, batch),
        ] {
            let (_, _, span) = &read(format, &bytes)[0];
            let forced = attribute("sampling.priority", Any::IntValue(1));
            assert_eq!(span.attributes.contains(&forced), flag > 0, "{format:?}");
        }
    }
}

#[test]
fn each_encoding_of_jaeger_reads_as_the_otlp_it_was_made_from() {
    let otlp = flat(&data("jaeger-pay.otlp.pb"));
    for (format, name) in JAEGER {
        let mut found = read(format, &data(name));
        for (resource, _, span) in &mut found {
            // The exporter repeats the resource among the tags, and loses precision by converting times to a float.
            span.attributes.retain(|it| !resource.contains(it));
            let events = span.events.iter_mut().map(|it| &mut it.time_unix_nano);
            for time in events.chain([&mut span.start_time_unix_nano, &mut span.end_time_unix_nano])
            {
                *time = (*time + 500) / 1000 * 1000;
            }
            for link in &mut span.links {
                assert_eq!(
                    std::mem::take(&mut link.attributes),
                    [string_attribute("opentracing.ref_type", "follows_from")]
                );
            }
        }
        assert_eq!(found, otlp[usize::from(name.contains("span"))..], "{name}");
    }
}

#[test]
fn all_encodings_of_zipkin_read_the_same() {
    let [first, others @ ..] = ZIPKIN.map(|(format, name)| read(format, &data(name)));
    for (other, (_, name)) in others.iter().zip(&ZIPKIN[1..]) {
        assert_eq!(other.len(), 16);
        other
            .iter()
            .zip(&first)
            .for_each(|(one, first)| assert_eq!(one, first, "{name}"));
    }
    let (resource, _, span) = &first[0];
    assert_eq!(
        (&resource[..], &*span.name, span.kind),
        (
            &[string_attribute("service.name", "mobile_api")][..],
            "post",
            3
        )
    );
    assert_eq!(span.trace_id, 0xa03e_e8ff_f1dc_d9b9_u128.to_be_bytes());
    assert_eq!(
        [span.start_time_unix_nano, span.end_time_unix_nano],
        [1_571_896_375_322_000_000, 1_571_896_375_336_000_000]
    );
    for one in [
        string_attribute("peer.service", "blt"),
        attribute("client_status_code", Any::IntValue(200)),
    ] {
        assert!(span.attributes.contains(&one), "{one:?}");
    }
}

#[test]
fn what_an_exporter_has_folded_into_tags_and_annotations_comes_back() {
    let json = r#"[{ "traceId": "1", "id": "2", "annotations": [{ "timestamp": 5, "value": "retry|{\"n\":2}|1" }, { "timestamp": 6, "value": "a|b|c" }],
        "tags": { "k8s.pod.name": "p", "error": "boom", "otel.library.name": "lib", "w3c.tracestate": "ot=th:8", "zip": "007", "n": 1.5, "none": null,
                  "otlp.link.0": "3|4|a=b|{}|0" } },
        { "traceId": "not hex", "id": "2" }]"#;
    let [(resource, scope, span), (.., bad)] = &read(Format::ZipkinJson, json.as_bytes())[..]
    else {
        panic!("there are two");
    };
    assert_eq!(
        (&resource[..], &**scope, &*span.trace_state),
        (
            &[string_attribute("k8s.pod.name", "p")][..],
            "lib",
            "ot=th:8"
        )
    );
    assert_eq!(
        span.attributes[..2],
        [
            attribute("n", Any::DoubleValue(1.5)),
            string_attribute("zip", "007")
        ]
    );
    assert_eq!(
        span.status.as_ref().map(|it| (it.code, &*it.message)),
        Some((2, "boom"))
    );
    let events: Vec<_> = span
        .events
        .iter()
        .map(|it| (&*it.name, it.attributes.len()))
        .collect();
    assert_eq!(
        (events, span.links[0].span_id[7]),
        (vec![("retry", 1), ("a|b|c", 0)], 4)
    );
    assert_eq!((bad.trace_id.len(), bad.start_time_unix_nano), (0, 7));
}

#[test]
fn a_span_of_v1_with_both_sides_is_two() {
    let at = |time: u64, value: &str, service: &str| {
        format!(
            r#"{{"timestamp":{time},"value":"{value}","endpoint":{{"serviceName":"{service}"}}}}"#
        )
    };
    let annotations = [
        at(1, "cs", "a"),
        at(2, "sr", "b"),
        at(3, "slow", "b"),
        at(4, "ss", "b"),
        at(9, "cr", "a"),
    ]
    .join(",");
    let json = format!(r#"[{{"traceId":"1","id":"2","annotations":[{annotations}]}}]"#);
    let sides = read(Format::ZipkinV1Json, json.as_bytes()).into_iter();
    let sides: Vec<_> = sides
        .map(|(.., it)| {
            (
                it.kind,
                it.start_time_unix_nano,
                it.end_time_unix_nano,
                it.events.len(),
            )
        })
        .collect();
    assert_eq!(sides, [(3, 1000, 9000, 0), (2, 2000, 4000, 1)]);
}

#[test]
fn what_is_cut_short_or_finds_no_room_is_refused() {
    for (format, name) in JAEGER.into_iter().chain(ZIPKIN) {
        let (bytes, mut asked) = (data(name), 0);
        let refused = |bytes, room: bool| {
            convert_to_otlp(format, bytes, ZipkinOptions::default(), &mut |_| room).unwrap_err()
        };
        assert!(
            !matches!(refused(&bytes[..bytes.len() - 2], true), Error::OutOfMemory),
            "{name}"
        );
        assert!(
            matches!(refused(&bytes, false), Error::OutOfMemory),
            "{name}"
        );
        let mut room = |more| {
            asked += more;
            true
        };
        let request = convert_to_otlp(format, &bytes, ZipkinOptions::default(), &mut room).unwrap();
        assert!(asked >= request.len(), "{name}");
    }
    let empty_tags = [0x42, 0].repeat(70_000);
    let refused = convert_to_otlp(
        Format::JaegerSpanProto,
        &empty_tags,
        ZipkinOptions::default(),
        &mut |_| true,
    );
    assert!(matches!(refused, Err(Error::LargeSpan)));
    let refused = convert_to_otlp(
        Format::ZipkinProto,
        &[0x0a, 0].repeat(1001),
        ZipkinOptions::default(),
        &mut |_| true,
    );
    assert!(matches!(refused, Err(Error::NoIds)));
}

#[test]
fn only_so_much_of_a_span_is_unfolded_and_nothing_nested() {
    let annotation = |json: String| format!(r#"{{"timestamp":1,"value":"e|{{\"a\":{json}}}|0"}}"#);
    let long = || annotation(format!("[{}0]", "0,".repeat(20_000)));
    let annotations = [annotation("[[0]]".to_owned()), long(), long()].join(",");
    let json = format!(r#"[{{"traceId":"1","id":2,"annotations":[{annotations}]}}]"#);
    let (.., span) = read(Format::ZipkinJson, json.as_bytes()).remove(0);
    let unfolded: Vec<_> = span.events.iter().map(|it| it.name == "e").collect();
    assert_eq!(unfolded, [false, true, false]);
}

#[test]
fn one_version_of_zipkin_is_not_taken_for_the_other() {
    for (format, name) in [(ZIPKIN[0].0, ZIPKIN[2].1), (ZIPKIN[2].0, ZIPKIN[0].1)] {
        let refused = convert_to_otlp(format, &data(name), ZipkinOptions::default(), &mut |_| true);
        let refused = refused.unwrap_err().to_string();
        assert!(
            refused.contains("the other Zipkin API version"),
            "{refused}"
        );
    }
}
