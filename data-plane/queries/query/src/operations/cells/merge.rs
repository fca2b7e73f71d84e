//! Merges the responses of several cells into one.

use std::cmp::Reverse;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use opentelemetry_proto::tonic::common::v1::{KeyValue, any_value};
use prost::Message as _;
use takt_engine::{Exemplar, Series, SteppedTimeRange, Value};
use takt_model::TraceId;
use takt_traceql::{Order, OrderKey};
use takt_wire::tempopb::{
    QueryInstantResponse, QueryRangeResponse, Sample, SearchMetrics, SearchResponse, TimeSeries,
    TraceSearchMetadata,
};

use crate::operations::search::respond::NO_ROOT;
use crate::operations::series::NIL;

/// Merges another cell's search results into `whole`, sorts them, and returns whether they were truncated to `limit`.
/// A trace in both responses is treated as a copy if `has_mirror` is set or [`is_copy`] says so, and otherwise as two parts.
pub(crate) fn merge_search_responses(
    whole: &mut SearchResponse,
    other: SearchResponse,
    (order, limit): (Order, usize),
    has_mirror: bool,
) -> bool {
    let mut known = BTreeMap::new();
    let all = std::mem::take(&mut whole.traces);
    for trace in all.into_iter().chain(other.traces) {
        let id = TraceId::parse(&trace.trace_id).unwrap_or_default();
        match known.entry(id) {
            Entry::Vacant(place) => drop(place.insert(trace)),
            Entry::Occupied(mut place) if has_mirror || is_copy(place.get(), &trace) => {
                if span_count(&trace) > span_count(place.get()) {
                    place.insert(trace);
                }
            }
            Entry::Occupied(mut place) => merge_trace_metadata(place.get_mut(), trace),
        }
    }
    let key = |trace: &TraceSearchMetadata| match order.key {
        OrderKey::Start => trace.start_time_unix_nano,
        OrderKey::Duration => trace.duration_ms.into(),
    };
    whole.traces = known.into_values().collect();
    match order.ascending {
        true => whole.traces.sort_by_key(key),
        false => whole.traces.sort_by_key(|trace| Reverse(key(trace))),
    }
    let is_truncated = whole.traces.len() > limit;
    whole.traces.truncate(limit);
    let metrics = whole.metrics.get_or_insert_default();
    add_search_metrics(metrics, &other.metrics.unwrap_or_default());
    is_truncated
}

/// Whether two search results for one trace have a span in common, which means that one is a copy of the other.
///
/// A result lists only a few spans, or none in a search by tags, so this also compares the summaries.
fn is_copy(one: &TraceSearchMetadata, other: &TraceSearchMetadata) -> bool {
    let shown = |trace: &TraceSearchMetadata| -> BTreeSet<String> {
        let spans = trace.span_sets.iter().flat_map(|set| &set.spans);
        spans.map(|span| span.span_id.clone()).collect()
    };
    let starts_alike = one.start_time_unix_nano == other.start_time_unix_nano
        && one.root_service_name == other.root_service_name
        && one.root_trace_name == other.root_trace_name;
    let has_root = !["", NO_ROOT].contains(&one.root_service_name.as_str());
    let has_same_summary = one.span_sets.is_empty()
        && one.duration_ms == other.duration_ms
        && one.service_stats == other.service_stats;
    (starts_alike && (has_root || has_same_summary)) || !shown(one).is_disjoint(&shown(other))
}

fn span_count(trace: &TraceSearchMetadata) -> u64 {
    let services = trace.service_stats.values();
    services.map(|service| u64::from(service.span_count)).sum()
}

/// Merges the search result for another part of the same trace into `trace`.
fn merge_trace_metadata(trace: &mut TraceSearchMetadata, part: TraceSearchMetadata) {
    let end = |trace: &TraceSearchMetadata| {
        trace.start_time_unix_nano / 1_000_000 + u64::from(trace.duration_ms)
    };
    let last = end(trace).max(end(&part));
    trace.start_time_unix_nano = trace.start_time_unix_nano.min(part.start_time_unix_nano);
    let duration = last - trace.start_time_unix_nano / 1_000_000;
    trace.duration_ms = u32::try_from(duration).unwrap_or(u32::MAX);
    if ["", NO_ROOT].contains(&trace.root_service_name.as_str()) {
        trace.root_service_name = part.root_service_name;
        trace.root_trace_name = part.root_trace_name;
    }
    for (service, stats) in part.service_stats {
        let known = trace.service_stats.entry(service).or_default();
        known.span_count += stats.span_count;
        known.error_count += stats.error_count;
    }
    match (&mut trace.span_sets[..], &part.span_sets[..]) {
        // Merge only spansets without aggregates, because an aggregate is valid only for the spans of its own spanset.
        ([set], [more]) if set.attributes.is_empty() && more.attributes.is_empty() => {
            set.matched += more.matched;
            set.spans.extend(more.spans.iter().cloned());
        }
        _ => trace.span_sets.extend(part.span_sets),
    }
    trace.span_set = trace.span_sets.first().cloned();
}

fn add_search_metrics(all: &mut SearchMetrics, more: &SearchMetrics) {
    all.inspected_traces = all.inspected_traces.saturating_add(more.inspected_traces);
    all.inspected_bytes = all.inspected_bytes.saturating_add(more.inspected_bytes);
    all.inspected_spans = all.inspected_spans.saturating_add(more.inspected_spans);
    all.total_blocks = all.total_blocks.saturating_add(more.total_blocks);
    all.total_block_bytes = all.total_block_bytes.saturating_add(more.total_block_bytes);
    all.total_jobs = all.total_jobs.saturating_add(more.total_jobs);
    all.completed_jobs = all.completed_jobs.saturating_add(more.completed_jobs);
}

/// Converts a time series from another cell to the engine's representation.
pub(crate) fn to_engine_series(remote: TimeSeries, interval: SteppedTimeRange) -> Series {
    let mut samples = vec![f64::NAN; interval.steps()];
    for sample in remote.samples {
        // A sample's timestamp is the end of its step, truncated to milliseconds. Round it to the nearest step.
        let steps = (millis_to_nanos(sample.timestamp_ms) + interval.step / 2)
            .saturating_sub(interval.start)
            / interval.step;
        let place = steps.checked_sub(1).and_then(|at| usize::try_from(at).ok());
        if let Some(place) = place.and_then(|at| samples.get_mut(at)) {
            *place = sample.value;
        }
    }
    let exemplars = remote.exemplars.into_iter().map(|example| Exemplar {
        labels: to_engine_labels(example.labels)
            .filter_map(|(label, value)| Some((label, value?)))
            .collect(),
        value: example.value,
        time: millis_to_nanos(example.timestamp_ms),
    });
    Series {
        labels: to_engine_labels(remote.labels).collect(),
        samples,
        exemplars: exemplars.collect(),
    }
}

fn millis_to_nanos(timestamp_ms: i64) -> u64 {
    u64::try_from(timestamp_ms)
        .unwrap_or(0)
        .saturating_mul(1_000_000)
}

fn to_engine_labels(remote: Vec<KeyValue>) -> impl Iterator<Item = (String, Option<Value>)> {
    remote.into_iter().map(|label| {
        let value = label.value.unwrap_or_default();
        let value = match value.value {
            // A label without a value.
            Some(any_value::Value::StringValue(text)) if text == NIL => None,
            Some(any_value::Value::StringValue(text)) => Some(Value::String(text)),
            Some(any_value::Value::IntValue(number)) => Some(Value::Int(number)),
            Some(any_value::Value::DoubleValue(number)) => Some(Value::Float(number)),
            Some(any_value::Value::BoolValue(flag)) => Some(Value::Bool(flag)),
            None => None,
            _ => Some(Value::Other(value.encode_to_vec())),
        };
        (label.key, value)
    })
}

/// Converts an instant response to a range response with one sample per series.
pub(crate) fn instant_to_range(
    timestamp_ms: i64,
    remote: QueryInstantResponse,
) -> QueryRangeResponse {
    let series = remote.series.into_iter().map(|series| TimeSeries {
        labels: series.labels,
        samples: vec![Sample {
            timestamp_ms,
            value: series.value,
        }],
        ..TimeSeries::default()
    });
    QueryRangeResponse {
        series: series.collect(),
        metrics: remote.metrics,
        status: remote.status,
        message: remote.message,
        ..QueryRangeResponse::default()
    }
}

#[cfg(test)]
mod tests;
