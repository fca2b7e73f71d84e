//! Tests the contents of search results, on traces small enough to check by hand.

#![expect(clippy::unwrap_used, reason = "a failed expectation is a failed test")]

use std::time::Duration;

use opentelemetry_proto::tonic::common::v1::{AnyValue, any_value};
use prost::Message as _;
use takt_engine::{
    EvalContext, NEWEST_FIRST, SearchOptions, SearchPlan, SpanHit, TraceHit, Value, search,
    tag_search_query, top_traces,
};
use takt_model::{TimeRange, UnixNano};
use takt_test_spans::prelude::*;
use takt_trace::SpanColumns;
use takt_traceql::parse_search;

/// Returns a server span that starts `id` seconds after the epoch and lasts 1.5 ms.
fn server_span(trace: u8, id: u8, name: &str) -> Span {
    span([trace; 16], [id; 8])
        .named(name)
        .with_kind(SpanKind::Server)
        .starting_at(1_000_000_000 * u64::from(id))
        .lasting(Duration::from_micros(1500))
}

fn shop() -> SpanColumns {
    let attempt =
        |name: &str, attempt: i64| event(name, 1_500_000_000).with_attribute("attempt", attempt);
    let root = server_span(1, 1, "GET /")
        .with_attribute("flags", ["new-cart", "fast-search", "dark-mode"])
        .with_attribute("amount", 5.0)
        .with_event(attempt("retry", 1))
        .with_event(attempt("retry", 2))
        .with_event(attempt("give-up", 3))
        .failed("broken");
    let child = server_span(1, 2, "charge")
        .child_of([1; 8])
        .with_kind(SpanKind::Client)
        .with_attribute("flags", "dark-mode");
    let twice = encode([service("payment", [child])]);
    crate::common::columns(&[
        encode([service("shop", [root])]),
        twice.clone(),
        twice,
        encode([service("shop", [server_span(2, 3, "GET /health")])]),
    ])
}

fn answer(query: &str) -> Vec<SpanHit> {
    hits(&shop(), query, TimeRange::ALL)
        .into_iter()
        .flat_map(|trace| trace.sets)
        .flat_map(|set| set.spans)
        .collect()
}

fn hits(columns: &SpanColumns, query: &str, window: TimeRange) -> Vec<TraceHit> {
    let plan = SearchPlan::new(&parse_search(query).unwrap());
    let options = SearchOptions {
        limit: 20,
        spans_per_set: 0,
        order: NEWEST_FIRST,
        after: None,
    };
    let scope = EvalContext::new(window, &|| true);
    let hits = search(columns, &plan, &scope, &options).unwrap();
    let best = top_traces(columns, &plan, &scope, &options).unwrap();
    assert_eq!(best.len(), hits.len());
    hits
}

/// Runs a query and formats the name and attributes of each returned span as one string.
fn shown(query: &str) -> Vec<String> {
    let value = |value: &Value| match value {
        Value::String(text) => text.clone(),
        Value::Int(number) => number.to_string(),
        Value::Float(number) => format!("{number:?}"),
        Value::Bool(flag) => flag.to_string(),
        Value::Other(bytes) => match AnyValue::decode(bytes.as_slice()).unwrap().value.unwrap() {
            any_value::Value::ArrayValue(array) => format!("{} elements", array.values.len()),
            other => format!("{other:?}"),
        },
    };
    answer(query)
        .iter()
        .map(|span| {
            let mut line = span.name.clone().unwrap_or_default();
            for (key, v) in &span.attributes {
                line += &format!(" {key}={}", value(v));
            }
            line.trim().to_owned()
        })
        .collect()
}

#[test]
fn a_span_shows_what_the_query_touched_and_nothing_else() {
    assert_eq!(shown("{ }"), ["", "", ""]);
    assert_eq!(
        shown("{ name = `GET /` && status = error && duration > 1ms }"),
        ["GET / status=error"]
    );
    assert_eq!(
        shown("{ statusMessage = `broken` && span:id = `0101010101010101` && traceDuration > 0s }"),
        ["statusMessage=broken"]
    );
    assert_eq!(
        shown("{ resource.service.name = `payment` && .amount = nil }"),
        ["service.name=payment amount=nil"]
    );
    assert_eq!(shown("{ span.amount + 1 = 6 }"), ["amount=5.0"]);
    assert_eq!(
        shown("{ 5 = span.amount }"),
        ["amount=5.0"],
        "an integer meets a float"
    );
}

#[test]
fn any_attribute_shows_the_matching_attributes_under_their_keys() {
    assert_eq!(
        shown("{ anyAttribute = `dark-mode` }"),
        ["flags=dark-mode", "flags=dark-mode"],
        "an array element and a string"
    );
    assert_eq!(
        shown("{ anyAttribute = `payment` }"),
        ["service.name=payment"]
    );
    assert_eq!(
        shown("{ anyAttribute = 2 || anyAttribute = 5 }"),
        ["amount=5.0 attempt=2"]
    );
    assert_eq!(
        shown("{ anyAttribute =~ `fast-.*` && span.flags = `fast-search` }"),
        ["flags=fast-search"]
    );
    assert_eq!(shown("{ !(anyAttribute = `shop`) }"), [""]);
    assert!(shown("{ anyAttribute = `charge` }").is_empty());
}

#[test]
fn of_an_or_only_what_holds_is_shown() {
    assert_eq!(
        shown("{ name = `charge` || status = error }"),
        ["status=error", "charge"]
    );
}

#[test]
fn of_an_array_only_the_elements_asked_for_are_shown() {
    assert_eq!(
        shown("{ span.flags = `dark-mode` }"),
        ["flags=dark-mode", "flags=dark-mode"]
    );
    assert_eq!(
        shown("{ span.flags =~ `.*-(cart|search)` }"),
        ["flags=2 elements"]
    );
    assert_eq!(
        shown("{ span.flags != `x` && kind = server }"),
        ["flags=3 elements kind=server"]
    );
    assert_eq!(shown("{ span.flags != `new-cart` }"), ["flags=dark-mode"]);
}

#[test]
fn conditions_on_events_speak_of_one_event_unless_there_is_an_or() {
    assert_eq!(
        shown("{ event:name = `retry` && event.attempt > 1 }"),
        ["event:name=retry attempt=2"]
    );
    assert_eq!(
        shown("{ event:name = `retry` && event.attempt = 3 }"),
        [""; 0]
    );
    assert_eq!(
        shown("{ event:name = `retry` && event.attempt = 3 && (true || false) }"),
        ["event:name=retry attempt=3"]
    );
    assert_eq!(
        shown("{ event:timeSinceStart = 500ms }"),
        ["event:timeSinceStart=500ms"]
    );
}

#[test]
fn a_parent_is_asked_by_its_scope() {
    assert_eq!(
        shown("{ parent.status = error && parent.name = `GET /` }"),
        ["parent.status=error parent.name=GET /"]
    );
    assert_eq!(
        shown("{ parent.resource.service.name = `shop` && parent.span.amount = 5 }"),
        ["parent.service.name=shop parent.amount=5.0"]
    );
    assert_eq!(shown("{ parent.name = nil }").len(), 2, "both roots");
}

#[test]
fn a_span_that_came_twice_counts_once() {
    assert_eq!(answer("{ name = `charge` }").len(), 1);
}

#[test]
fn a_missing_attribute_makes_every_comparison_false_and_its_negation_true() {
    assert_eq!(answer("{ .amount != 7 }").len(), 1);
    assert_eq!(answer("{ !(.amount < 7) }").len(), 2);
    assert_eq!(answer("{ !(.amount = nil) }").len(), 1);
    assert_eq!(answer("{ !.amount }").len(), 0);
}

#[test]
fn only_traces_that_overlap_the_window_are_found() {
    let columns = shop();
    let window = TimeRange {
        start: UnixNano(3_000_000_000),
        end: UnixNano::MAX,
    };
    let hits = hits(&columns, "{ }", window);
    assert_eq!((hits.len(), hits[0].sets[0].matched), (1, 1));
}

#[test]
fn ids_may_be_asked_for_without_their_leading_zeros() {
    let columns = crate::common::columns(&[encode([service(
        "a",
        [Span {
            trace_id: vec![0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0x0B, 0xAD],
            span_id: vec![0, 0, 0, 0, 0, 0, 0, 7],
            ..server_span(1, 1, "x")
        }],
    )])]);
    for (query, expected) in [
        ("{ trace:id = `bad` }", 1),
        ("{ trace:id = `0BAD` && span:id = `7` }", 1),
        ("{ trace:id != `bad` }", 0),
        ("{ span:parentID = `` }", 1),
    ] {
        let hits = hits(&columns, query, TimeRange::ALL);
        assert_eq!(hits.len(), expected, "{query}");
    }
}

#[test]
fn tags_are_searched_over_the_whole_trace() {
    let columns = shop();
    let found = |tags: &[(&str, &str)], min: u64| {
        let tags = tags.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned()));
        let query = tag_search_query(&tags.collect(), Some(Duration::from_millis(min)), None);
        let hits = hits(&columns, &query, TimeRange::ALL);
        hits.iter().map(|hit| hit.trace.0[0]).collect::<Vec<u8>>()
    };
    assert_eq!(found(&[], 0), [2, 1], "newest first");
    assert_eq!(found(&[("name", "GET")], 0), [2, 1]);
    assert_eq!(found(&[("name", "GET")], 100), [1]);
    assert_eq!(
        found(&[("name", "charge"), ("status.code", "error")], 0),
        [1],
        "on two spans"
    );
    assert_eq!(found(&[("service.name", "pay")], 0), [1], "within the text");
    assert_eq!(
        found(&[("root.service.name", "sho"), ("root.name", "health")], 0),
        [2]
    );
    assert_eq!(found(&[("flags", "dark-mode")], 0), [1]);
    assert_eq!(found(&[("flags", "dark")], 0), [0; 0], "exactly");
    assert_eq!(found(&[("amount", "5")], 0), [1], "as a number");
    assert_eq!(found(&[("amount", "6")], 0), [0; 0]);
    assert_eq!(found(&[("error", "true")], 0), [1]);
}
