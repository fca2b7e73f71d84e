use opentelemetry_proto::tonic::common::v1::AnyValue;
use takt_engine::NEWEST_FIRST;
use takt_wire::tempopb::{ServiceStats, Span, SpanSet};

use super::*;

const MS: u64 = 1_000_000;

/// A trace of which one cell found some spans.
fn trace(id: &str, start_ms: u64, duration_ms: u32, root: &str, spans: &[&str]) -> SearchResponse {
    let count = u32::try_from(spans.len()).unwrap();
    let stats = ServiceStats {
        span_count: count,
        error_count: 0,
    };
    let span = |id: &&str| Span {
        span_id: (*id).to_owned(),
        ..Span::default()
    };
    let set = SpanSet {
        matched: count,
        spans: spans.iter().map(span).collect(),
        ..SpanSet::default()
    };
    let found = TraceSearchMetadata {
        trace_id: id.to_owned(),
        start_time_unix_nano: start_ms * MS,
        duration_ms,
        root_service_name: root.to_owned(),
        span_set: Some(set.clone()),
        span_sets: vec![set],
        service_stats: [("shop".to_owned(), stats)].into_iter().collect(),
        ..TraceSearchMetadata::default()
    };
    SearchResponse {
        traces: vec![found],
        ..SearchResponse::default()
    }
}

fn joined(one: SearchResponse, other: SearchResponse, limit: usize) -> (SearchResponse, bool) {
    let mut whole = one;
    let cut = merge_search_responses(&mut whole, other, (NEWEST_FIRST, limit), false);
    (whole, cut)
}

#[test]
fn parts_of_a_trace_are_one_and_a_copy_counts_once() {
    let here = trace("0a", 100, 50, NO_ROOT, &["1", "2"]);
    let (parts, _) = joined(here.clone(), trace("a", 90, 20, "web", &["3"]), 9);
    let [found] = &parts.traces[..] else {
        panic!("{parts:?}");
    };
    assert_eq!(found.root_service_name, "web");
    assert_eq!(
        (found.start_time_unix_nano, found.duration_ms),
        (90 * MS, 60)
    );
    assert_eq!(found.service_stats["shop"].span_count, 3);
    assert_eq!((found.span_sets.len(), found.span_sets[0].matched), (1, 3));

    let (copy, _) = joined(here, trace("0a", 100, 50, "web", &["1", "2"]), 9);
    assert_eq!(copy.traces[0].span_sets[0].matched, 2);
}

#[test]
fn a_copy_counts_once_if_the_cells_list_other_spans_or_none() {
    let span_count =
        |one, other| joined(one, other, 9).0.traces[0].service_stats["shop"].span_count;
    let listing = |root, span| trace("a", 100, 50, root, &[span]);
    assert_eq!(span_count(listing("web", "1"), listing("web", "2")), 1);
    // Without a root, these can be two parallel spans.
    assert_eq!(span_count(listing(NO_ROOT, "1"), listing(NO_ROOT, "2")), 2);
    for root in ["web", NO_ROOT] {
        let mut by_tags = listing(root, "1");
        by_tags.traces[0].span_sets.clear();
        assert_eq!(span_count(by_tags.clone(), by_tags), 1, "{root}");
    }
}

#[test]
fn the_newest_of_both_cells_stay() {
    let (found, cut) = joined(trace("a", 1, 1, "", &[]), trace("b", 2, 1, "", &[]), 1);
    assert_eq!((found.traces[0].trace_id.as_str(), cut), ("b", true));
}

fn label(key: &str, value: Option<any_value::Value>) -> KeyValue {
    KeyValue {
        key: key.to_owned(),
        value: value.map(|value| AnyValue { value: Some(value) }),
        ..KeyValue::default()
    }
}

#[test]
fn a_series_of_another_cell_is_one_of_the_engine() {
    let text = |text: &str| Some(any_value::Value::StringValue(text.to_owned()));
    // Tempo cuts the end of a step to whole milliseconds.
    let interval = SteppedTimeRange {
        start: 2_000_900_000,
        end: 5_000_900_000,
        step: 1_000_000_000,
    };
    let sample = |(timestamp_ms, value)| Sample {
        timestamp_ms,
        value,
    };
    let told = TimeSeries {
        labels: vec![label("name", text("get")), label("region", text(NIL))],
        samples: [(2000, 7.0), (3000, 1.0), (5000, 3.0), (6000, 8.0)]
            .map(sample)
            .into(),
        ..TimeSeries::default()
    };
    let found = to_engine_series(told, interval);
    let name = Some(Value::String("get".to_owned()));
    assert_eq!(
        found.labels,
        [("name".to_owned(), name), ("region".to_owned(), None)]
    );
    assert!(found.samples[1].is_nan());
    assert_eq!([found.samples[0], found.samples[2]], [1.0, 3.0]);
    assert_eq!(found.samples.len(), 3);
}
