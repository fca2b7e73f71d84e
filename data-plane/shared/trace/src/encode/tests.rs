use opentelemetry_proto::tonic::common::v1::{
    AnyValue, InstrumentationScope, KeyValueList, any_value::Value as Any,
};
use opentelemetry_proto::tonic::resource::v1::Resource;
use opentelemetry_proto::tonic::trace::v1::span::{Event, Link};
use opentelemetry_proto::tonic::trace::v1::{ScopeSpans, Status};
use prost::Message as _;
use takt_test_spans::StatusCode;
use takt_test_spans::prelude::*;

use super::*;
use crate::decode::{DecodeLimits, Decoder};
use crate::reorder;

/// Builds a request in which nearly every OTLP field is set. It has no entity references or span types.
fn full() -> ExportTraceServiceRequest {
    let list = Any::KvlistValue(KeyValueList {
        values: vec![attribute("inner", Any::BytesValue(vec![1, 2]))],
    });
    let array = [any_value("x"), any_value(-1)];
    let attributes = vec![
        attribute("text", "a\"b"),
        attribute("int", 0),
        attribute("float", 1.5),
        attribute("nan", f64::INFINITY),
        attribute("bool", false),
        attribute("array", array),
        attribute("list", list),
        attribute("nothing", AnyValue::default()),
    ];
    let event = Event {
        time_unix_nano: 5,
        name: "e".into(),
        attributes: vec![attribute("k", true)],
        dropped_attributes_count: 6,
    };
    let link = Link {
        trace_id: vec![7; 16],
        span_id: vec![8; 8],
        trace_state: "l=1".into(),
        attributes: vec![attribute("k", 9)],
        dropped_attributes_count: 10,
        flags: 11,
    };
    let span = Span {
        trace_id: vec![1; 16],
        span_id: vec![2; 8],
        trace_state: "s=1".into(),
        parent_span_id: vec![3; 8],
        flags: 257,
        name: "name".into(),
        kind: 2,
        start_time_unix_nano: 100,
        end_time_unix_nano: 50,
        attributes,
        dropped_attributes_count: 1,
        events: vec![
            event.clone(),
            Event {
                name: "second".into(),
                attributes: vec![],
                ..event
            },
        ],
        dropped_events_count: 2,
        links: vec![link],
        dropped_links_count: 3,
        status: Some(Status {
            message: "bad".into(),
            code: 2,
        }),
    };
    let scope = InstrumentationScope {
        name: "lib".into(),
        version: "1".into(),
        attributes: vec![attribute("s", 1)],
        dropped_attributes_count: 4,
    };
    let resource = Resource {
        attributes: vec![attribute("service.name", "svc")],
        dropped_attributes_count: 5,
        ..Resource::default()
    };
    let scope_spans = vec![ScopeSpans {
        scope: Some(scope),
        spans: vec![span],
        schema_url: "scope-url".into(),
    }];
    ExportTraceServiceRequest {
        resource_spans: vec![ResourceSpans {
            resource: Some(resource),
            scope_spans,
            schema_url: "resource-url".into(),
        }],
    }
}

fn there_and_back(request: &ExportTraceServiceRequest) -> Vec<u8> {
    let mut columns = SpanColumns::default();
    Decoder::default()
        .append(
            &mut columns,
            &request.encode_to_vec(),
            &DecodeLimits::UNLIMITED,
        )
        .unwrap();
    let rows: Vec<u32> = (0..u32::try_from(columns.len()).unwrap()).collect();
    encode_trace_proto(&columns, &rows)
}

#[test]
fn every_field_of_otlp_comes_back() {
    let request = full();
    assert_eq!(
        ExportTraceServiceRequest::decode(there_and_back(&request).as_slice()).unwrap(),
        request
    );
}

#[test]
fn json_is_tempos() {
    let json = to_tempo_json(&there_and_back(&full())).unwrap();
    let read: serde_json::Value = serde_json::from_str(&json).unwrap();
    expect_test::expect![[r#"{"resourceSpans":[{"resource":{"attributes":[{"key":"service.name","value":{"stringValue":"svc"}}],"droppedAttributesCount":5},"schemaUrl":"resource-url","scopeSpans":[{"schemaUrl":"scope-url","scope":{"attributes":[{"key":"s","value":{"intValue":"1"}}],"droppedAttributesCount":4,"name":"lib","version":"1"},"spans":[{"attributes":[{"key":"text","value":{"stringValue":"a\"b"}},{"key":"int","value":{"intValue":"0"}},{"key":"float","value":{"doubleValue":1.5}},{"key":"nan","value":{"doubleValue":"Infinity"}},{"key":"bool","value":{"boolValue":false}},{"key":"array","value":{"arrayValue":{"values":[{"stringValue":"x"},{"intValue":"-1"}]}}},{"key":"list","value":{"kvlistValue":{"values":[{"key":"inner","value":{"bytesValue":"AQI="}}]}}},{"key":"nothing","value":{}}],"droppedAttributesCount":1,"droppedEventsCount":2,"droppedLinksCount":3,"endTimeUnixNano":"50","events":[{"attributes":[{"key":"k","value":{"boolValue":true}}],"droppedAttributesCount":6,"name":"e","timeUnixNano":"5"},{"droppedAttributesCount":6,"name":"second","timeUnixNano":"5"}],"flags":257,"kind":"SPAN_KIND_SERVER","links":[{"attributes":[{"key":"k","value":{"intValue":"9"}}],"droppedAttributesCount":10,"flags":11,"spanId":"CAgICAgICAg=","traceId":"BwcHBwcHBwcHBwcHBwcHBw==","traceState":"l=1"}],"name":"name","parentSpanId":"AwMDAwMDAwM=","spanId":"AgICAgICAgI=","startTimeUnixNano":"100","status":{"code":"STATUS_CODE_ERROR","message":"bad"},"traceId":"AQEBAQEBAQEBAQEBAQEBAQ==","traceState":"s=1"}]}]}]}"#]]
    .assert_eq(&read.to_string());
}

#[test]
fn an_empty_trace_is_an_empty_object() {
    assert_eq!(to_tempo_json(&[]).unwrap(), "{}");
}

#[test]
fn each_of_many_rows_gets_its_own_attributes_in_any_order() {
    let numbered = |number: u32| {
        let keys = (0..2).filter(|key| number.is_multiple_of(key + 2));
        span(1, 2)
            .named(number.to_string())
            .with_attributes(keys.map(|key| attribute(key.to_string(), number)))
            .with_status(StatusCode::Unset, "")
    };
    let spans: Vec<Span> = (0..3000).map(numbered).collect();
    let request = request([resource(spans.clone())]);
    let (limits, mut columns) = (DecodeLimits::UNLIMITED, SpanColumns::default());
    Decoder::default()
        .append(&mut columns, &request.encode_to_vec(), &limits)
        .unwrap();
    // A step of 7 visits every row once, and spreads each batch of rows over the whole columns.
    let rows: Vec<u32> = (0..3000).map(|step| step * 7 % 3000).collect();
    let back =
        ExportTraceServiceRequest::decode(encode_trace_proto(&columns, &rows).as_slice()).unwrap();
    let expected: Vec<Span> = rows
        .iter()
        .map(|row| spans[*row as usize].clone())
        .collect();
    assert!(back.resource_spans[0].scope_spans[0].spans == expected);
}

/// Returns the contents of a request as sorted text, so that requests can be compared regardless of order.
fn sorted(mut request: ExportTraceServiceRequest) -> Vec<String> {
    let by_text = |pairs: &mut Vec<KeyValue>| pairs.sort_by_key(|pair| format!("{pair:?}"));
    let mut lines = Vec::new();
    for resource_spans in &mut request.resource_spans {
        let resource = resource_spans.resource.get_or_insert_default();
        by_text(&mut resource.attributes);
        let head = format!("{resource:?} {}", resource_spans.schema_url);
        for scope_spans in &mut resource_spans.scope_spans {
            let scope = scope_spans.scope.get_or_insert_default();
            by_text(&mut scope.attributes);
            for span in &mut scope_spans.spans {
                by_text(&mut span.attributes);
                let events = span.events.iter_mut().map(|event| &mut event.attributes);
                let links = span.links.iter_mut().map(|link| &mut link.attributes);
                events.chain(links).for_each(by_text);
                lines.push(format!(
                    "{head} {scope:?} {} {span:?}",
                    scope_spans.schema_url
                ));
            }
        }
    }
    lines.sort();
    lines
}

proptest::proptest! {
    #[test]
    fn what_is_decoded_clustered_and_encoded_says_the_same(request in crate::arbitrary::request(), second in crate::arbitrary::request()) {
        let (mut decoder, mut columns) = (Decoder::default(), SpanColumns::default());
        for request in [&request, &second] {
            let limits = DecodeLimits::UNLIMITED;
            decoder.append(&mut columns, &request.encode_to_vec(), &limits).unwrap();
        }
        let clustered = reorder::cluster_by_trace(&columns);
        let resource_spans = [request.resource_spans, second.resource_spans].concat();
        let sent = sorted(ExportTraceServiceRequest { resource_spans });
        let count = u32::try_from(clustered.len()).unwrap();
        for (columns, rows) in [(&columns, (0..count).collect::<Vec<_>>()), (&clustered, (0..count).rev().collect())] {
            let back = ExportTraceServiceRequest::decode(encode_trace_proto(columns, &rows).as_slice()).unwrap();
            proptest::prop_assert_eq!(sorted(back), sent.clone());
        }
    }
}

#[test]
fn span_types_and_entity_references_survive_decoding_and_joining() {
    let group = |entity: &str, id: u8, span_type: &str| {
        let resource = format!(
            r#"{{"entityRefs":[{{"schemaUrl":"u","type":"{entity}","idKeys":["a","b"],"descriptionKeys":["c"]}},{{"type":"host"}}]}}"#
        );
        let span = format!(
            r#"{{"traceId":"{id:032x}","spanId":"{id:016x}","status":{{}},"type":"{span_type}"}}"#
        );
        format!(r#"{{"resource":{resource},"scopeSpans":[{{"scope":{{}},"spans":[{span}]}}]}}"#)
    };
    let request = |groups: &[String]| format!(r#"{{"resourceSpans":[{}]}}"#, groups.join(","));
    let groups = [
        group("service", 1, "db.client"),
        group("pod", 2, "http.server"),
    ];

    let parts = groups.clone().map(|group| {
        let proto = from_otlp_json(request(&[group]).as_bytes()).unwrap();
        let mut columns = SpanColumns::default();
        let appended = Decoder::default().append(&mut columns, &proto, &DecodeLimits::UNLIMITED);
        assert_eq!(appended.unwrap().spans, 1);
        columns
    });
    let mut joined = reorder::join(&parts);
    reorder::dedup_resources_and_scopes(&mut joined);
    let second = reorder::select_rows(&joined, &[1]);

    let json = |columns: &SpanColumns, rows: &[u32]| {
        to_otlp_json(&encode_trace_proto(columns, rows)).unwrap()
    };
    assert_eq!(json(&joined, &[0, 1]), request(&groups));
    assert_eq!(json(&second, &[0]), request(&groups[1..]));
}
