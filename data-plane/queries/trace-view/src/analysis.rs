//! The analysis of one trace: critical path, self times, statistics by operation, serial calls and LLM token totals.

mod call_target;
mod detached_work;
mod serial_calls;
mod tokens;

use std::cmp::Reverse;
use std::collections::BTreeMap;

use opentelemetry_proto::tonic::trace::v1::Span;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use takt_model::semconv::SERVICE_NAMESPACE;
use takt_trace::services::ServiceName;
use takt_wire::tempopb::Trace;

use crate::critical_path::critical_path;
use crate::span_tree::{ClockSkew, SpanTree, TimedSpan};
use crate::value::{service_name, string_attribute};
pub use serial_calls::SerialCalls;
pub use tokens::LlmTokenTotals;

/// Minimum clock skew that causes a warning. Smaller differences can come from rounded timestamps.
const MIN_REPORTED_SKEW_NANOS: u64 = 2_000_000;

/// The response of `/api/v2/traces/{id}/analysis`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TraceAnalysis<'a> {
    /// The time from the earliest start to the latest end of any span.
    pub duration_nanos: u64,
    pub critical_path: Vec<CriticalPathInterval>,
    /// The times of each span. Parents come before their children.
    pub spans: Vec<SpanTimes>,
    /// Statistics for each operation, sorted by descending time on the critical path and then by descending self time.
    #[serde(borrow)]
    pub operations: Vec<OperationStats<'a>>,
    #[serde(borrow)]
    pub serial_calls: Vec<SerialCalls<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tokens: Option<LlmTokenTotals>,
    /// Reasons why the times or the critical path can be misleading.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CriticalPathInterval {
    pub span_id: String,
    /// The start of the interval, in nanoseconds since the start of the trace's earliest span.
    pub start_nanos: u64,
    pub duration_nanos: u64,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SpanTimes {
    pub span_id: String,
    pub self_nanos: u64,
    pub critical_nanos: u64,
    /// How far the analysis has moved the span's start, to correct clock skew or rounding.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shift_nanos: Option<i64>,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OperationStats<'a> {
    #[serde(borrow, flatten)]
    pub service: ServiceName<'a>,
    pub name: &'a str,
    pub count: u64,
    pub errors: u64,
    pub total_nanos: u64,
    pub self_nanos: u64,
    pub critical_nanos: u64,
    pub max_nanos: u64,
}

impl<'a> TraceAnalysis<'a> {
    #[must_use]
    pub fn new(trace: &'a Trace) -> Self {
        let (otlp, scopes, timed): (Vec<_>, Vec<_>, Vec<_>) = timed_spans(trace).collect();
        let mut warnings = Vec::from_iter(missing_start_warning(&timed));
        let mut tree = SpanTree::new(timed);
        tree.estimate_missing_starts();
        let reported = tree.spans().to_vec();
        let skew = tree.correct_times();
        warnings.extend(skew.and_then(|skew| clock_skew_warning(&tree, skew)));
        warnings.extend(detached_work::detached_work_warning(&tree));
        let (path, extent) = (critical_path(&tree), tree.time_range());
        let mut critical_nanos = vec![0; otlp.len()];
        for segment in &path {
            critical_nanos[segment.span] += segment.end - segment.start;
        }

        let mut spans = Vec::with_capacity(otlp.len());
        let mut operations = BTreeMap::<_, OperationStats<'_>>::new();
        for &index in tree.top_down_order() {
            let span = &reported[index];
            let shift = tree.spans()[index]
                .start
                .wrapping_sub(span.start)
                .cast_signed();
            let times = SpanTimes {
                span_id: span.id.to_string(),
                self_nanos: tree.self_time(index),
                critical_nanos: critical_nanos[index],
                shift_nanos: Some(shift).filter(|it| *it != 0),
            };
            let operation = operations
                .entry((span.service_name(), span.name))
                .or_default();
            operation.add(span, &times);
            spans.push(times);
        }
        let mut operations: Vec<_> = operations.into_values().collect();
        operations.sort_by_key(|stats| Reverse((stats.critical_nanos, stats.self_nanos)));

        let critical_path = path.iter().map(|segment| CriticalPathInterval {
            span_id: tree.spans()[segment.span].id.to_string(),
            start_nanos: segment.start - extent.start,
            duration_nanos: segment.end - segment.start,
        });
        Self {
            duration_nanos: extent.end - extent.start,
            critical_path: critical_path.collect(),
            spans,
            operations,
            serial_calls: serial_calls::find_serial_calls(&tree, &otlp, &critical_nanos),
            tokens: tokens::total_tokens(&tree, &otlp, &scopes),
            warnings,
        }
    }
}

impl<'a> OperationStats<'a> {
    fn add(&mut self, span: &TimedSpan<'a>, times: &SpanTimes) {
        (self.service, self.name) = (span.service_name(), span.name);
        self.count += 1;
        self.errors += u64::from(span.has_failed);
        self.total_nanos = self.total_nanos.saturating_add(span.duration());
        self.self_nanos = self.self_nanos.saturating_add(times.self_nanos);
        self.critical_nanos += times.critical_nanos;
        self.max_nanos = self.max_nanos.max(span.duration());
    }
}

fn missing_start_warning(spans: &[TimedSpan<'_>]) -> Option<String> {
    let mut missing = spans.iter().filter(|span| span.start == 0);
    let example = missing.next()?;
    Some(format!(
        "{} of {} spans had no start time, such as `{}` (span {}); the analysis counts such a span from the start of its first child, or with no duration",
        1 + missing.count(),
        spans.len(),
        example.name,
        example.id,
    ))
}

fn clock_skew_warning(tree: &SpanTree<'_>, skew: ClockSkew) -> Option<String> {
    let (span, caller) = (
        &tree.spans()[skew.span],
        &tree.spans()[tree.parent(skew.span)?],
    );
    let nanos = skew.nanos.unsigned_abs();
    (nanos >= MIN_REPORTED_SKEW_NANOS).then(|| {
        format!(
            "the clock of `{}` seems to be at least {} ms {} that of `{}`; the analysis has moved spans into the calls that they answer, such as `{}` (span {})",
            span.service,
            nanos / 1_000_000,
            if skew.nanos > 0 { "behind" } else { "ahead of" },
            caller.service,
            span.name,
            span.id,
        )
    })
}

/// Returns each span with the name of its instrumentation scope and its times.
fn timed_spans(trace: &Trace) -> impl Iterator<Item = (&Span, &str, TimedSpan<'_>)> {
    trace.resource_spans.iter().flat_map(|group| {
        let resource = group.resource.as_ref().map_or(&[][..], |it| &it.attributes);
        let service = ServiceName {
            name: service_name(resource),
            namespace: string_attribute(resource, SERVICE_NAMESPACE).unwrap_or_default(),
        };
        group.scope_spans.iter().flat_map(move |group| {
            let scope = group.scope.as_ref().map_or("", |it| &it.name);
            group
                .spans
                .iter()
                .map(move |span| (span, scope, TimedSpan::from_otlp(service, span)))
        })
    })
}
