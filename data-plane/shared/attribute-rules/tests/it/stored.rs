//! Tests rules on stored spans, which may have passed through rules before.

use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::trace::v1::Span;
use opentelemetry_proto::tonic::trace::v1::span::Event;
use prost::Message as _;
use serde_json::json;
use takt_trace::SpanColumns;
use takt_trace::decode::{DecodeLimits, Decoder};
use takt_trace::encode::encode_trace_proto;

use crate::{apply_to_text, attribute, request_with, rules, text};

fn span(trace: u8, id: u8, user: &str, trace_state: &str) -> Span {
    Span {
        trace_id: vec![trace; 16],
        span_id: vec![id; 8],
        trace_state: trace_state.to_owned(),
        attributes: vec![attribute("user", text(user))],
        ..Span::default()
    }
}

/// Stores the spans, with another resource for every second one.
fn columns(spans: &[Span]) -> SpanColumns {
    let mut columns = SpanColumns::default();
    let mut decoder = Decoder::default();
    for (span, url) in spans.iter().zip(["a", "b"].into_iter().cycle()) {
        let mut request = request_with(span.clone());
        request.resource_spans[0].schema_url = url.to_owned();
        let decoded = decoder.append(
            &mut columns,
            &request.encode_to_vec(),
            &DecodeLimits::UNLIMITED,
        );
        decoded.unwrap();
    }
    columns
}

fn spans_by_id(columns: &SpanColumns) -> Vec<Span> {
    let rows = Vec::from_iter((0..).take(columns.len()));
    let request = ExportTraceServiceRequest::decode(&*encode_trace_proto(columns, &rows)).unwrap();
    let scopes = request
        .resource_spans
        .into_iter()
        .flat_map(|it| it.scope_spans);
    let mut spans = Vec::from_iter(scopes.flat_map(|it| it.spans));
    spans.sort_by_key(|span| span.span_id.clone());
    spans
}

#[test]
fn each_span_keeps_its_own_sampling_entries() {
    let rewriter = rules(json!([{ "action": "mask", "pattern": r"\d+" }]));
    let stored = columns(&[
        span(1, 1, "7", "takt=at:1,ot=th:8"),
        span(1, 2, "ada", "a=b, takt=at:2"),
        span(1, 3, "ada", "takt=at:3,id=42"),
        span(2, 4, "ada", "takt=at:4"),
        span(3, 5, "9", ""),
    ]);

    let rewritten = rewriter
        .rewrite_stored(stored, |id, _| id.0[0] != 3)
        .unwrap();

    let expected = columns(&[
        span(1, 1, "[masked]", "takt=at:1,ot=th:8"),
        span(1, 2, "ada", "a=b, takt=at:2"),
        span(1, 3, "ada", "takt=at:3,id=[masked]"),
        span(2, 4, "ada", "takt=at:4"),
        span(3, 5, "9", ""),
    ]);
    assert_eq!(spans_by_id(&rewritten.spans), spans_by_id(&expected));
    assert_eq!(
        Vec::from_iter(rewritten.changed_traces.iter().map(|id| id.0[0])),
        [1]
    );
    assert!(
        rewritten
            .spans
            .trace_states
            .find(b"takt=at:3,id=42")
            .is_none()
    );
}

#[test]
fn a_senders_text_in_a_sampling_entry_is_masked() {
    let rewriter = rules(json!([{ "action": "mask", "pattern": r"byron|\d+" }]));
    for (state, expected) in [
        ("ot=user:byron;th:8", "ot=th:8;user:[masked]"),
        ("a=b,takt=byron", "a=b,takt=[masked]"),
        (
            "takt=at:1;p:byron;back:late,ot=th:8",
            "takt=at:1;back:late;p:[masked],ot=th:8",
        ),
        ("ot=rv:4111111111111111", "ot=rv:[masked]"),
    ] {
        let stored = columns(&[span(1, 1, "", state)]);

        let once = rewriter.rewrite_stored(stored, |_, _| true).unwrap();
        assert_eq!(spans_by_id(&once.spans)[0].trace_state, expected);
        let twice = rewriter.rewrite_stored(once.spans, |_, _| true).unwrap();
        assert!(twice.changed_traces.is_empty(), "{state}");
    }
}

#[test]
fn rules_change_nothing_the_second_time() {
    for list in [
        json!([{ "action": "hash", "keys": ["user"] }]),
        json!([{ "action": "mask", "keys": ["user"] }]),
        json!([{ "action": "hash", "detect": "email" }]),
        json!([{ "action": "hash", "pattern": r"\d+" }]),
        json!([{ "action": "hash", "pattern": r"\S+", "keys": ["user"] }]),
        json!([{ "action": "hash", "pattern": r#""id":([^,}]+)"#, "group": 1 }]),
        json!([{ "action": "mask", "pattern": "[a-z]+", "keys": ["user"] }]),
        json!([{ "action": "hash", "detect": "email" }, { "action": "drop", "pattern": "[0-9a-f]{16}" }]),
        json!([{ "action": "hash", "pattern": r"\w+", "keys": ["user"] }, { "action": "truncate", "keys": ["user"], "max_bytes": 20 }]),
    ] {
        let rewriter = rules(list.clone());
        let stored = columns(&[span(1, 1, r#"{"id":1815,"to":"ada@example.com"}"#, "")]);

        let once = rewriter.rewrite_stored(stored, |_, _| true).unwrap();
        assert_eq!(once.changed_traces.len(), 1, "{list}");
        let twice = rewriter.rewrite_stored(once.spans, |_, _| true).unwrap();
        assert!(
            twice.changed_traces.is_empty(),
            "{list}: {:?}",
            spans_by_id(&twice.spans)
        );
    }
}

#[test]
fn text_next_to_a_hash_is_hashed_and_a_whole_hash_can_be_masked() {
    let hash = rules(json!([{ "action": "hash", "pattern": r"\S+" }]));
    let first = apply_to_text(&hash, "", "ada");
    let second = apply_to_text(&hash, "", "byron");
    assert_eq!(
        apply_to_text(&hash, "", &format!("{first}byron")),
        format!("{first}{second}")
    );

    let mask = rules(json!([{ "action": "mask", "pattern": r"\[hash:\w+\]" }]));
    assert_eq!(
        apply_to_text(&mask, "", &format!("to {first}")),
        "to [masked]"
    );
}

/// Stores a span whose attributes are limited to this length.
fn truncated_columns(span: Span, max_attribute_bytes: usize) -> SpanColumns {
    let mut columns = SpanColumns::default();
    let request = request_with(span).encode_to_vec();
    let limits = DecodeLimits {
        max_attribute_bytes,
    };
    Decoder::default()
        .append(&mut columns, &request, &limits)
        .unwrap();
    columns
}

#[test]
fn a_search_masks_the_last_word_of_a_truncated_value_once() {
    let rewriter = rules(json!([
        { "action": "mask", "detect": "email" },
        { "action": "mask", "pattern": "secret|end" },
    ]));
    let long_word = "é".repeat(200) + "a@e";
    for (kept, lost, expected) in [
        ("write to ada.byron@exam", "ple.com", "write to ".to_owned()),
        (
            "a secret of ada@exam",
            "ple.com",
            "a [masked] of ".to_owned(),
        ),
        ("card 4111 1111 1111 11", "11", "card ".to_owned()),
        (long_word.as_str(), "x.com", "é".repeat(73)),
    ] {
        let span = span(1, 1, &format!("{kept}{lost}"), "");
        let stored = truncated_columns(span, kept.len());

        let once = rewriter.rewrite_stored(stored, |_, _| true).unwrap();
        assert_eq!(once.changed_traces.len(), 1, "{kept}");
        let user = attribute("user", text(&format!("{expected}[end masked]")));
        assert!(
            spans_by_id(&once.spans)[0].attributes.contains(&user),
            "{kept}"
        );
        let twice = rewriter.rewrite_stored(once.spans, |_, _| true).unwrap();
        assert!(twice.changed_traces.is_empty(), "{kept}");
    }
}

#[test]
fn only_the_truncated_values_that_a_rule_searches_lose_their_end() {
    let event = |content: &str| Event {
        attributes: vec![attribute("content", text(content))],
        ..Event::default()
    };
    let long = "to ada.byron@example.com";
    let original = Span {
        events: vec![event(long), event("nearly as long")],
        ..span(1, 1, long, "")
    };
    let stored = truncated_columns(original, 19);
    let attributes = spans_by_id(&stored).remove(0).attributes;
    let rewriter = rules(json!([{ "action": "mask", "detect": "email", "keys": ["content"] }]));

    let once = rewriter.rewrite_stored(stored, |_, _| true).unwrap();

    let rewritten = spans_by_id(&once.spans).remove(0);
    assert!(
        attributes
            .iter()
            .all(|it| rewritten.attributes.contains(it))
    );
    assert_eq!(
        rewritten.events,
        [event("to [end masked]"), event("nearly as long")]
    );
    let twice = rewriter.rewrite_stored(once.spans, |_, _| true).unwrap();
    assert!(twice.changed_traces.is_empty());
}
