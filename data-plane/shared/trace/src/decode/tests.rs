use opentelemetry_proto::tonic::common::v1::AnyValue;
use opentelemetry_proto::tonic::trace::v1::span::{Event, Link};
use proptest::prelude::*;
use prost::Message as _;
use takt_test_spans::prelude::*;

use super::*;
use crate::ValueRef;

const KEEP_ALL: DecodeLimits = DecodeLimits::UNLIMITED;

/// Returns a span of 10 ns whose name is `s` and its ID.
fn short_span(trace: u8, id: u8, parent: u8, start: u64, attributes: Vec<KeyValue>) -> Span {
    span([trace; 16], [id; 8])
        .child_of([parent; 8])
        .named(format!("s{id}"))
        .between(start, start + 10)
        .with_attributes(attributes)
}

fn request_of(name: &str, spans: Vec<Span>) -> Vec<u8> {
    encode([service(name, spans)])
}

fn decoded(requests: &[Vec<u8>]) -> SpanColumns {
    let (mut decoder, mut columns) = (Decoder::default(), SpanColumns::default());
    for request in requests {
        decoder.append(&mut columns, request, &KEEP_ALL).unwrap();
    }
    columns
}

#[test]
fn spans_of_a_trace_meet_across_requests_and_resources_are_stored_once() {
    let columns = decoded(&[
        request_of(
            "a",
            vec![
                short_span(1, 2, 1, 20, vec![]),
                short_span(2, 9, 0, 5, vec![]),
            ],
        ),
        request_of("b", vec![short_span(1, 1, 0, 10, vec![])]),
        request_of("a", vec![short_span(1, 3, 1, 30, vec![])]),
    ]);
    assert_eq!(
        (
            columns.len(),
            columns.traces.len(),
            columns.resources.service.len()
        ),
        (4, 2, 2)
    );
    let trace = columns.traces.find(TraceId([1; 16])).unwrap();
    assert_eq!(columns.trace_rows(trace).collect::<Vec<_>>(), [3, 2, 0]);
    let summary = columns.trace_summary(trace);
    assert_eq!(
        (
            summary.root_service.as_str(),
            summary.root_name.as_str(),
            summary.start,
            summary.end
        ),
        ("b", "s1", 10, 40)
    );
    assert_eq!(
        summary.services,
        [("a".to_owned(), 2, 0), ("b".to_owned(), 1, 0)]
    );
}

#[test]
fn a_new_decoder_goes_on_in_columns_that_were_carried_over() {
    let before = decoded(&[
        request_of("a", vec![short_span(1, 1, 0, 1, vec![])]),
        request_of("b", vec![short_span(2, 2, 0, 1, vec![])]),
    ]);
    let mut carried = crate::reorder::select_traces(&before, &[0, 1]);
    let (mut decoder, limits) = (Decoder::default(), &KEEP_ALL);
    for service in ["c", "b", "c"] {
        let request = request_of(service, vec![short_span(1, 3, 1, 2, vec![])]);
        decoder.append(&mut carried, &request, limits).unwrap();
    }
    let services: Vec<&str> = (0..5).map(|row| carried.service(row)).collect();
    assert_eq!(services, ["a", "b", "c", "b", "c"]);
    assert_eq!(
        carried.resources.attrs.get(2, "service.name"),
        Some(ValueRef::String("c"))
    );
}

#[test]
fn what_a_client_sends_again_is_left_out_also_after_a_cut() {
    let attributes = || vec![attribute("n", "x")];
    let sent = request_of(
        "a",
        vec![
            short_span(1, 1, 0, 10, attributes()),
            short_span(1, 2, 1, 20, attributes()),
        ],
    );
    // A span with the same ID but a different time is not a duplicate.
    let more = request_of("a", vec![short_span(1, 2, 1, 21, attributes())]);
    let mut columns = SpanColumns::default();
    let mut decoder = Decoder::with_deduplication(&columns);
    for (request, spans, copies) in [(&sent, 2, 0), (&sent, 0, 2), (&more, 1, 0), (&more, 0, 1)] {
        let appended = decoder.append(&mut columns, request, &KEEP_ALL).unwrap();
        assert_eq!((appended.spans, appended.duplicates), (spans, copies));
    }
    let mut carried = crate::reorder::select_traces(&columns, &[0]);
    let mut decoder = Decoder::with_deduplication(&carried);
    for request in [&sent, &more] {
        let appended = decoder.append(&mut carried, request, &KEEP_ALL).unwrap();
        assert_eq!(appended.spans, 0);
    }
    assert_eq!((carried.len(), carried.traces.spans[0]), (3, 3));
    let strings = &carried.attrs.column("n").unwrap().string;
    assert_eq!(strings.iter().count(), 3);
    let other = request_of(
        "a",
        vec![short_span(1, 2, 1, 21, vec![attribute("m", "x")])],
    );
    decoder.append(&mut carried, &other, &KEEP_ALL).unwrap();
    let entered = carried.attrs.column("m").is_some();
    assert!(!entered, "what a copy holds is not even looked at");
}

#[test]
fn attributes_keep_their_types_and_the_first_of_a_key_stands() {
    let array = any_value(["x"]);
    let attributes = vec![
        attribute("s", "v"),
        attribute("i", -7),
        attribute("f", 1.5),
        attribute("b", false),
        attribute("a", array.clone()),
        attribute("s", "again"),
    ];
    let mut columns = SpanColumns::default();
    let appended = Decoder::default()
        .append(
            &mut columns,
            &request_of("a", vec![short_span(1, 1, 0, 1, attributes)]),
            &KEEP_ALL,
        )
        .unwrap();
    assert_eq!((appended.spans, appended.duplicate_attributes), (1, 1));
    let encoded = array.encode_to_vec();
    let got: Vec<_> = columns
        .attrs
        .iter()
        .filter_map(|(key, column)| Some((key, column.get(0)?)))
        .collect();
    assert_eq!(
        got,
        [
            ("s", ValueRef::String("v")),
            ("i", ValueRef::Int(-7)),
            ("f", ValueRef::Float(1.5)),
            ("b", ValueRef::Bool(false)),
            ("a", ValueRef::Other(&encoded))
        ]
    );
}

#[test]
fn long_attributes_are_cut_at_a_character_boundary_and_counted() {
    let mut columns = SpanColumns::default();
    let request = request_of(
        "a",
        vec![short_span(1, 1, 0, 1, vec![attribute("k", "aäää")])],
    );
    let appended = Decoder::default()
        .append(
            &mut columns,
            &request,
            &DecodeLimits {
                max_attribute_bytes: 4,
            },
        )
        .unwrap();
    assert_eq!(columns.attrs.get(0, "k"), Some(ValueRef::String("aä")));
    assert_eq!(
        appended.truncated_attributes, 2,
        "the value, and the key `service.name` of the resource"
    );
}

#[test]
fn a_long_span_type_is_truncated_and_reported() {
    let json = r#"{"resourceSpans":[{"scopeSpans":[{"spans":[{"traceId":"5b8efff798038103d269b633813fc60c","spanId":"eee19b7ec3c1b174","type":"db.client"}]}]}]}"#;
    let request = crate::encode::from_otlp_json(json.as_bytes()).unwrap();
    let (mut columns, max_attribute_bytes) = (SpanColumns::default(), 2);
    let limits = DecodeLimits {
        max_attribute_bytes,
    };
    let appended = Decoder::default().append(&mut columns, &request, &limits);
    assert_eq!(appended.unwrap().truncated_attributes, 1);
    assert!(columns.span_types.find(b"db").is_some());

    let mut keys = Vec::new();
    crate::truncation::find_long_attributes(&request, max_attribute_bytes, |key| {
        keys.push(key.to_vec());
    });
    assert_eq!(keys, [b"span:type".to_vec()]);
}

#[test]
fn truncated_keys_are_listed_on_their_span_and_found_in_the_request() {
    use crate::truncation::{TRUNCATED_ATTRIBUTES, find_long_attributes};

    const LIMIT: usize = 16;
    let long = |key: &str| vec![attribute(key, "x".repeat(LIMIT + 1))];
    let exact = vec![attribute("exact", "x".repeat(LIMIT))];
    let with_long_values = Span {
        events: vec![
            Event {
                attributes: long("in.event"),
                ..Event::default()
            };
            2
        ],
        links: vec![Link {
            attributes: long("in.link"),
            ..Link::default()
        }],
        ..short_span(1, 1, 0, 1, [long("prompt"), exact.clone()].concat())
    };
    let spans = vec![
        with_long_values,
        short_span(1, 2, 1, 1, exact),
        short_span(1, 3, 1, 1, vec![attribute("a.key.of.19.letters", "v")]),
    ];
    let request = request_of(&"s".repeat(LIMIT + 1), spans);
    let (mut columns, max_attribute_bytes) = (SpanColumns::default(), LIMIT);
    let limits = DecodeLimits {
        max_attribute_bytes,
    };
    Decoder::default()
        .append(&mut columns, &request, &limits)
        .unwrap();

    let listed = |attrs: &AttrTable, row| {
        let ValueRef::Other(bytes) = attrs.get(row, TRUNCATED_ATTRIBUTES)? else {
            panic!("the marker is an array");
        };
        AnyValue::decode(bytes).unwrap().value
    };
    let list = |keys: &[&str]| any_value(keys.to_vec()).value;
    assert_eq!(
        listed(&columns.attrs, 0),
        list(&["prompt", "in.event", "in.link"])
    );
    assert_eq!(listed(&columns.attrs, 1), None);
    assert_eq!(listed(&columns.attrs, 2), list(&["a.key.of.19.lett"]));
    assert_eq!(listed(&columns.resources.attrs, 0), list(&["service.name"]));

    let mut found = Vec::new();
    find_long_attributes(&request, LIMIT, |key| {
        found.push(String::from_utf8(key.to_vec()).unwrap())
    });
    assert_eq!(
        found,
        [
            "service.name",
            "prompt",
            "in.event",
            "in.event",
            "in.link",
            "a.key.of.19.letters"
        ]
    );
    find_long_attributes(&request, 0, |_| panic!("0 means unlimited"));
}

#[test]
fn the_list_of_truncated_keys_has_only_the_start_of_a_long_key() {
    let long_key = "€".repeat(1000);
    let attributes = vec![attribute(&long_key, "v")];
    let request = request_of("a", vec![short_span(1, 1, 0, 1, attributes)]);
    let mut columns = SpanColumns::default();
    let limits = DecodeLimits {
        max_attribute_bytes: 1500,
    };
    Decoder::default()
        .append(&mut columns, &request, &limits)
        .unwrap();

    let stored = columns.attrs.get(0, &long_key[..1500]);
    assert_eq!(stored, Some(ValueRef::String("v")));
    let list = any_value([&long_key[..126]]).value;
    let marker = columns
        .attrs
        .get(0, crate::truncation::TRUNCATED_ATTRIBUTES);
    let Some(ValueRef::Other(marker)) = marker else {
        panic!("the marker is an array");
    };
    assert_eq!(AnyValue::decode(marker).unwrap().value, list);
}

#[test]
fn a_span_that_ends_before_it_starts_lasts_no_time() {
    let reversed = Span {
        end_time_unix_nano: 40,
        ..short_span(1, 1, 0, 100, Vec::new())
    };
    let endless = Span {
        end_time_unix_nano: u64::MAX,
        ..short_span(2, 2, 0, 1, Vec::new())
    };
    let spans = vec![reversed, endless, short_span(2, 3, 2, 7, Vec::new())];
    let mut columns = SpanColumns::default();
    let appended = Decoder::default().append(&mut columns, &request_of("a", spans), &KEEP_ALL);
    assert_eq!(appended.unwrap().reversed_spans, 1);
    assert_eq!(columns.duration, [0, u64::MAX >> 1, 10]);
    assert_eq!((columns.traces.start[0], columns.traces.end[0]), (100, 100));
    let ends = |columns: &SpanColumns| [0, 1, 2].map(|row| columns.end_time(row));
    assert_eq!(ends(&columns), [40, u64::MAX, 17], "as they were sent");
    let joined = crate::reorder::join(&[columns.clone(), columns.clone()]);
    assert_eq!(ends(&joined), ends(&columns));
    assert_eq!([3, 4, 5].map(|row| joined.end_time(row)), ends(&columns));
}

#[test]
fn a_malformed_span_leaves_nothing_behind() {
    let good = short_span(1, 1, 0, 1, vec![attribute("k", "v")]);
    let mut bad = short_span(1, 2, 0, 1, vec![attribute("k", "w")]);
    bad.events = vec![Event {
        name: "e".to_owned(),
        attributes: vec![attribute("x", "y")],
        ..Event::default()
    }];
    let mut bytes = bad.encode_to_vec();
    bytes.extend_from_slice(&[0x4a, 0x02, 0x12, 0x7f]); // an attribute whose value is longer than the span
    let scope = [&[0x12, u8::try_from(bytes.len()).unwrap()][..], &bytes].concat();
    let resource = [&[0x12, u8::try_from(scope.len()).unwrap()][..], &scope].concat();
    let malformed = [
        &[0x0a, u8::try_from(resource.len()).unwrap()][..],
        &resource,
    ]
    .concat();

    let (mut decoder, mut columns) = (Decoder::default(), SpanColumns::default());
    decoder
        .append(&mut columns, &request_of("a", vec![good]), &KEEP_ALL)
        .unwrap();
    assert!(decoder.append(&mut columns, &malformed, &KEEP_ALL).is_err());
    assert_eq!(
        (
            columns.len(),
            columns.events.span.len(),
            columns.attrs.get(1, "k")
        ),
        (1, 0, None)
    );
    decoder
        .append(
            &mut columns,
            &request_of("a", vec![short_span(1, 3, 0, 1, vec![attribute("k", "z")])]),
            &KEEP_ALL,
        )
        .unwrap();
    assert_eq!(columns.attrs.get(1, "k"), Some(ValueRef::String("z")));
}

#[test]
fn a_span_whose_link_names_its_parent_is_no_root() {
    let link = |trace: u8, kind: &str| Link {
        trace_id: vec![trace; 16],
        span_id: vec![9; 8],
        attributes: vec![attribute("opentracing.ref_type", kind)],
        ..Link::default()
    };
    let root_of = |links: Vec<Link>| {
        let child = Span {
            links,
            ..short_span(1, 1, 0, 5, vec![])
        };
        let columns = decoded(&[request_of(
            "a",
            vec![child, short_span(1, 2, 0, 10, vec![])],
        )]);
        columns.traces.root[0]
    };
    assert_eq!(
        root_of(vec![link(1, "follows_from"), link(1, "child_of")]),
        1
    );
    assert_eq!(root_of(vec![link(1, "follows_from")]), 0);
    assert_eq!(root_of(vec![link(2, "child_of")]), 0, "of another trace");
}

proptest! {
    #[test]
    fn arbitrary_bytes_never_panic(bytes in proptest::collection::vec(any::<u8>(), 0..400)) {
        let _result = crate::scan::scan(&bytes, |_| true);
        let _result = Decoder::default().append(&mut SpanColumns::default(), &bytes, &KEEP_ALL);
    }

    #[test]
    fn damaged_requests_never_panic(at in 0usize..200, byte in any::<u8>()) {
        let mut bytes = request_of("a", vec![short_span(1, 1, 0, 1, vec![attribute("k", "v")]), short_span(2, 2, 1, 1, vec![])]);
        let at = at % bytes.len();
        bytes[at] = byte;
        let _result = crate::scan::scan(&bytes, |_| true);
        let _result = Decoder::default().append(&mut SpanColumns::default(), &bytes, &KEEP_ALL);
    }
}
