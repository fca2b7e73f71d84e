//! Converts search hits to Tempo's search response.

use std::collections::BTreeMap;

use opentelemetry_proto::tonic::common::v1::{AnyValue, KeyValue, any_value};
use prost::Message as _;
use takt_engine::{SpanHit, SpansetHit, TraceHit, Value};
use takt_model::TraceId;
use takt_trace::TraceSummary;
use takt_wire::tempopb::{
    SearchMetrics, SearchResponse, ServiceStats, Span, SpanSet, TraceSearchMetadata,
};

use crate::merge::QueryProgress;

/// The placeholder for the root service name when the root span has not arrived.
pub(crate) const NO_ROOT: &str = "<root span not yet received>";

/// Builds the search response, keeping the order of `hits`.
pub(crate) fn build_search_response(
    hits: Vec<TraceHit>,
    summaries: &BTreeMap<TraceId, TraceSummary>,
    progress: &QueryProgress,
    left_pad: bool,
) -> SearchResponse {
    SearchResponse {
        traces: hits
            .into_iter()
            .map(|hit| to_trace_metadata(hit, summaries, left_pad))
            .collect(),
        metrics: Some(to_search_metrics(progress)),
    }
}

fn to_trace_metadata(
    hit: TraceHit,
    summaries: &BTreeMap<TraceId, TraceSummary>,
    left_pad: bool,
) -> TraceSearchMetadata {
    let alone = TraceSummary {
        id: hit.trace,
        start: hit.start,
        end: hit.end,
        ..TraceSummary::default()
    };
    let whole = summaries.get(&hit.trace).unwrap_or(&alone);
    let sets: Vec<SpanSet> = hit.sets.into_iter().map(to_span_set).collect();
    let services = whole.services.iter().map(|(service, spans, errors)| {
        let stats = ServiceStats {
            span_count: *spans,
            error_count: *errors,
        };
        (service.clone(), stats)
    });
    TraceSearchMetadata {
        trace_id: if left_pad {
            hit.trace.to_string()
        } else {
            hit.trace.to_unpadded_hex()
        },
        root_service_name: if whole.root_service.is_empty() {
            NO_ROOT.to_owned()
        } else {
            whole.root_service.clone()
        },
        root_trace_name: whole.root_name.clone(),
        start_time_unix_nano: whole.start,
        duration_ms: u32::try_from(whole.end.saturating_sub(whole.start) / 1_000_000)
            .unwrap_or(u32::MAX),
        span_set: sets.first().cloned(),
        span_sets: sets,
        service_stats: services.collect(),
    }
}

fn to_span_set(hit: SpansetHit) -> SpanSet {
    SpanSet {
        matched: hit.matched,
        spans: hit.spans.into_iter().map(to_span).collect(),
        attributes: to_key_values(hit.attributes),
    }
}

fn to_span(hit: SpanHit) -> Span {
    Span {
        span_id: hit.span_id.to_string(),
        name: hit.name.unwrap_or_default(),
        start_time_unix_nano: hit.start,
        duration_nanos: hit.duration,
        attributes: to_key_values(hit.attributes),
    }
}

pub(crate) fn to_key_values(attributes: Vec<(String, Value)>) -> Vec<KeyValue> {
    let attribute = |(key, value)| KeyValue {
        key,
        value: Some(to_any_value(value)),
        ..KeyValue::default()
    };
    attributes.into_iter().map(attribute).collect()
}

/// Converts a value of the engine to its OTLP form.
pub fn to_any_value(value: Value) -> AnyValue {
    let value = match value {
        Value::String(text) => any_value::Value::StringValue(text),
        Value::Int(number) => any_value::Value::IntValue(number),
        Value::Float(number) => any_value::Value::DoubleValue(number),
        Value::Bool(flag) => any_value::Value::BoolValue(flag),
        // The bytes fail to decode only if the block is corrupt. The attribute is then empty.
        Value::Other(bytes) => return AnyValue::decode(bytes.as_slice()).unwrap_or_default(),
    };
    AnyValue { value: Some(value) }
}

/// Converts a query's progress and cost to the `metrics` field of a response.
///
/// Sets only the seven oldest counters, because Grafana's data source (plug-in 13.1.5) rejects JSON with fields that it does
/// not know, such as `additionalMetrics`.
pub(crate) fn to_search_metrics(progress: &QueryProgress) -> SearchMetrics {
    if progress.hides_cost {
        return SearchMetrics::default();
    }
    let cost = &progress.cost;
    SearchMetrics {
        inspected_traces: u32::try_from(cost.traces).unwrap_or(u32::MAX),
        inspected_bytes: cost.bytes,
        inspected_spans: cost.spans,
        total_blocks: progress.total_blocks,
        total_block_bytes: progress.total_block_bytes,
        completed_jobs: progress.completed_jobs,
        total_jobs: progress.total_jobs,
        ..SearchMetrics::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::jobs::job::QueryCost;

    fn shown(whole: Option<TraceSummary>, left_pad: bool) -> TraceSearchMetadata {
        let id = TraceId::parse("bad").unwrap();
        let span = SpanHit {
            span_id: takt_model::SpanId([0, 0, 0, 0, 0, 0, 0, 0xad]),
            start: 5,
            duration: 7,
            name: Some("n".into()),
            attributes: vec![("a".into(), Value::Int(3))],
        };
        let hit = TraceHit {
            trace: id,
            start: 1_000_000,
            end: 6_000_000,
            sets: vec![SpansetHit {
                matched: 4,
                spans: vec![span],
                attributes: vec![("count()".into(), Value::Int(4))],
            }],
        };
        let summaries = whole.map(|whole| (id, whole)).into_iter().collect();
        to_trace_metadata(hit, &summaries, left_pad)
    }

    #[test]
    fn a_trace_without_a_root_says_so_and_ids_lose_their_zeros() {
        let found = shown(None, false);
        assert_eq!(
            (found.trace_id.as_str(), found.root_service_name.as_str()),
            ("bad", NO_ROOT)
        );
        assert_eq!(
            (found.start_time_unix_nano, found.duration_ms),
            (1_000_000, 5)
        );
        assert_eq!(
            shown(None, true).trace_id,
            "00000000000000000000000000000bad"
        );
    }

    #[test]
    fn counters_are_those_that_grafana_knows() {
        let cost = QueryCost {
            traces: 1,
            bytes: 2,
            spans: 3,
        };
        let progress = QueryProgress {
            cost,
            total_blocks: 6,
            total_block_bytes: 7,
            total_jobs: 8,
            completed_jobs: 9,
            ..QueryProgress::default()
        };
        assert_eq!(
            serde_json::to_value(to_search_metrics(&progress)).unwrap(),
            serde_json::json!({
                "inspectedTraces": 1, "inspectedBytes": "2", "inspectedSpans": "3", "totalBlocks": 6,
                "totalBlockBytes": "7", "totalJobs": 8, "completedJobs": 9,
            })
        );
    }

    #[test]
    fn head_and_services_are_those_of_the_whole_trace() {
        let whole = TraceSummary {
            start: 500_000,
            end: 10_500_000,
            root_service: "shop".into(),
            root_name: "GET /".into(),
            services: vec![("shop".into(), 2, 1)],
            ..TraceSummary::default()
        };
        let found = shown(Some(whole), false);
        assert_eq!(
            (
                found.start_time_unix_nano,
                found.duration_ms,
                found.root_trace_name.as_str()
            ),
            (500_000, 10, "GET /")
        );
        assert_eq!(
            found.service_stats["shop"],
            ServiceStats {
                span_count: 2,
                error_count: 1
            }
        );
        assert_eq!(found.span_set, found.span_sets.first().cloned());
        assert_eq!(
            (
                found.span_sets[0].matched,
                found.span_sets[0].spans[0].span_id.as_str()
            ),
            (4, "00000000000000ad")
        );
    }
}
