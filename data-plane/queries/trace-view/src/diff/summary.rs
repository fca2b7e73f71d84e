//! Summarizes a patch: the direction of each change, totals, and the services that changed.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::document::{
    ChangeDirections, DiffFormat, DiffSummary, DiffWarning, ServiceChanges, SpanMatchQuality,
    SummaryDeltas, TracePatch, TraceSummary,
};
use super::normalize::{NormalizedTrace, SpanMatchKey};

const NANOS_PER_MILLI: i64 = 1_000_000;

pub(super) fn summarize(
    patch: &TracePatch,
    base: &NormalizedTrace<'_>,
    compare: &NormalizedTrace<'_>,
) -> DiffSummary {
    let (before, after) = (
        TraceTotals::from_trace(base),
        TraceTotals::from_trace(compare),
    );
    let restructured = services_with_changed_edges(base, compare);
    let stats = SummaryDeltas {
        trace_latency_delta_ms: (after.envelope - before.envelope) / NANOS_PER_MILLI,
        sum_span_duration_delta_ms: (after.sum - before.sum) / NANOS_PER_MILLI,
        span_count_delta: difference(patch.stats.compare_spans, patch.stats.base_spans),
        error_span_delta: difference(after.errors, before.errors),
        matched_spans: patch.stats.matched_spans,
        modified_spans: patch.stats.modified_spans,
        added_spans: patch.stats.added_spans,
        removed_spans: patch.stats.removed_spans,
        field_changes: patch.stats.field_changes,
        attribute_changes: patch.stats.attribute_changes,
    };
    let structure = if stats.added_spans + stats.removed_spans + restructured.len() > 0 {
        "changed"
    } else {
        "unchanged"
    };
    let services = rank_changed_services(
        &count_service_changes(patch),
        &before.by_service,
        &after.by_service,
    );
    let changed = services.iter().map(|service| service.name.clone());
    let changed_services = changed.chain(restructured).collect();
    let warnings: Vec<DiffWarning> = patch.warnings.clone();
    DiffSummary {
        version: DiffFormat::Summary.name(),
        base: trace_summary(base, &before),
        compare: trace_summary(compare, &after),
        signals: ChangeDirections {
            trace_latency: change_direction_label(stats.trace_latency_delta_ms),
            sum_span_duration: change_direction_label(stats.sum_span_duration_delta_ms),
            errors: change_direction_label(stats.error_span_delta),
            span_count: change_direction_label(stats.span_count_delta),
            structure,
        },
        trust: match_quality(patch),
        stats,
        warnings,
        changed_services,
        services,
    }
}

fn trace_summary(trace: &NormalizedTrace<'_>, totals: &TraceTotals) -> TraceSummary {
    let root = trace.spans.first().map(|span| span.identity);
    TraceSummary {
        trace_id: trace.meta.trace_id.clone(),
        root_service: root.map_or_else(String::new, |root| root.service.to_owned()),
        root_name: root.map_or_else(String::new, |root| root.name.to_owned()),
        span_count: trace.meta.span_count,
        error_span_count: totals.errors,
        duration_ms: totals.envelope / NANOS_PER_MILLI,
        sum_span_duration_ms: totals.sum / NANOS_PER_MILLI,
    }
}

/// The total durations (in nanoseconds) and the error count of one trace.
struct TraceTotals {
    /// From the earliest start to the latest end of spans with a valid duration.
    envelope: i64,
    sum: i64,
    errors: usize,
    by_service: BTreeMap<String, i64>,
}

impl TraceTotals {
    fn from_trace(trace: &NormalizedTrace<'_>) -> Self {
        let timed = || trace.spans.iter().filter(|span| span.duration.is_some());
        let start = timed().map(|span| span.start).min().unwrap_or_default();
        let end = timed().map(|span| span.end).max().unwrap_or_default();
        let mut sum = 0_i64;
        let mut by_service = BTreeMap::<String, i64>::new();
        for span in &trace.spans {
            let duration = span.duration.unwrap_or_default();
            sum = sum.saturating_add(duration);
            let of_service = by_service
                .entry(service_or_unknown(span.identity.service))
                .or_default();
            *of_service = of_service.saturating_add(duration);
        }
        Self {
            envelope: i64::try_from(end - start).unwrap_or(i64::MAX),
            sum,
            errors: trace
                .spans
                .iter()
                .filter(|span| span.status == "error")
                .count(),
            by_service,
        }
    }
}

fn service_or_unknown(service: &str) -> String {
    if service.is_empty() {
        "<unknown>"
    } else {
        service
    }
    .to_owned()
}

fn difference(a: usize, b: usize) -> i64 {
    let number = |count: usize| i64::try_from(count).unwrap_or(i64::MAX);
    number(a) - number(b)
}

fn change_direction_label(delta: i64) -> &'static str {
    match delta {
        1.. => "increased",
        0 => "unchanged",
        _ => "decreased",
    }
}

fn match_quality(patch: &TracePatch) -> SpanMatchQuality {
    let (a, b) = (patch.stats.base_spans, patch.stats.compare_spans);
    SpanMatchQuality {
        matched_span_ratio: ratio(patch.stats.matched_spans, a.max(b)),
        structure_overlap: if a.max(b) > 0 && a.min(b) == 0 {
            0.0
        } else {
            ratio(patch.stats.matched_spans, a.min(b))
        },
    }
}

/// Returns `part / whole`, or 1 if `whole` is 0.
#[expect(clippy::cast_precision_loss, reason = "a ratio for the eye")]
fn ratio(part: usize, whole: usize) -> f64 {
    if whole == 0 {
        1.0
    } else {
        part as f64 / whole as f64
    }
}

/// Returns the services whose parent-child relations differ between the traces. The order of siblings is ignored.
fn services_with_changed_edges(
    base: &NormalizedTrace<'_>,
    compare: &NormalizedTrace<'_>,
) -> BTreeSet<String> {
    let (before, after) = (edges_by_service(base), edges_by_service(compare));
    let services = before.keys().chain(after.keys());
    services
        .filter(|service| before.get(*service) != after.get(*service))
        .cloned()
        .collect()
}

/// The number of spans for each pair of a span's operation and its parent's.
type EdgeCounts<'a> = BTreeMap<(SpanMatchKey<'a>, Option<SpanMatchKey<'a>>), usize>;

fn edges_by_service<'a>(trace: &'a NormalizedTrace<'_>) -> BTreeMap<String, EdgeCounts<'a>> {
    let mut services = BTreeMap::<String, EdgeCounts<'a>>::new();
    for span in &trace.spans {
        let rows = services
            .entry(service_or_unknown(span.identity.service))
            .or_default();
        *rows
            .entry((span.operation(), trace.parent_key(span)))
            .or_default() += 1;
    }
    services
}

/// Counts the modified, added and removed spans by service. New and resolved errors are counted separately, so they do
/// not cancel out.
fn count_service_changes(patch: &TracePatch) -> BTreeMap<String, ServiceChanges> {
    let mut services = BTreeMap::<String, ServiceChanges>::new();
    for modified in &patch.modified {
        let service = services
            .entry(service_or_unknown(&modified.span.service))
            .or_default();
        service.modified += 1;
        for change in modified
            .changes
            .iter()
            .filter(|change| change.target.is_status())
        {
            match (change.before == "error", change.after == "error") {
                (false, true) => service.new_errors += 1,
                (true, false) => service.resolved_errors += 1,
                _ => {}
            }
        }
    }
    for added in &patch.added {
        let service = services
            .entry(service_or_unknown(&added.span.span.service))
            .or_default();
        service.added += 1;
        service.new_errors += u32::from(added.span.status == "error");
    }
    for removed in &patch.removed {
        let service = services
            .entry(service_or_unknown(&removed.span.span.service))
            .or_default();
        service.removed += 1;
        service.resolved_errors += u32::from(removed.span.status == "error");
    }
    services
}

/// Returns the services with changed spans or a changed total duration, the largest change of duration first.
fn rank_changed_services(
    churn: &BTreeMap<String, ServiceChanges>,
    before: &BTreeMap<String, i64>,
    after: &BTreeMap<String, i64>,
) -> Vec<ServiceChanges> {
    let names: BTreeSet<&String> = before.keys().chain(after.keys()).collect();
    let sum = |of: &BTreeMap<String, i64>, name: &String| of.get(name).copied().unwrap_or_default();
    let mut services: Vec<ServiceChanges> = names
        .into_iter()
        .filter_map(|name| {
            let base = sum(before, name);
            let delta = sum(after, name) - base;
            let churned = churn.get(name);
            (churned.is_some() || is_significant_duration_change(base, delta)).then(|| {
                ServiceChanges {
                    name: name.clone(),
                    sum_span_duration_delta_ms: delta / NANOS_PER_MILLI,
                    ..churned.cloned().unwrap_or_default()
                }
            })
        })
        .collect();
    services.sort_by_cached_key(|service| {
        let size = service.sum_span_duration_delta_ms.unsigned_abs();
        (Reverse((size, service.new_errors)), service.name.clone())
    });
    services
}

/// Returns whether a service's total span duration changed by at least 1 ms and at least 5 % of `base`. The total
/// reveals many small changes, each of which is too small to be reported for its own span.
fn is_significant_duration_change(base: i64, delta: i64) -> bool {
    let delta = delta.unsigned_abs();
    delta >= NANOS_PER_MILLI.unsigned_abs() && delta >= base.unsigned_abs().div_ceil(20)
}
