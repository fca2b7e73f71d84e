//! Implements `compare()`, which counts how often each attribute value occurs in a selection of
//! spans and in the remaining spans.

mod counts;
mod key;
mod spans;

use std::cmp::Ordering;

use takt_model::{KINDS, STATUSES};
use takt_trace::{Column, Dict, NO_ROW, Projection, SpanColumns, Value};
use takt_traceql::{CompareArgs, Field, Intrinsic, Scope};

use super::MetricsPlan;
use super::accumulate::MetricsScan;
use super::evaluate::to_dense_samples;
use super::partial::PartialMetrics;
use super::series::{Series, label_sort_key};
use super::span_times::SpanTimes;
use crate::Bitmap;
use crate::EvalAborted;
use crate::guard::ResourceGuard;
use spans::{AttributeValueCounter, ColumnRowKind, ResourceOrScopeCounts};

pub(super) use counts::LIMIT_PER_KEPT_VALUE;
pub use counts::{AttributeCounts, ComparisonCounts, ValueCount};
pub use key::SortableValueKey;

/// Number of buckets into which a plan [for ranking](MetricsPlan::for_attribute_ranking) hashes the traces.
pub const TRACE_BUCKETS: u32 = 32;

/// Prefix of the name under which a plan for ranking counts an attribute of the root span, as in `root.span.http.route`.
pub const ROOT_ATTRIBUTE_PREFIX: &str = "root.";

/// Endings of the attribute keys that store stack traces.
const STACK_TRACE_SUFFIXES: [&str; 3] = ["stacktrace", "stack_trace", "error.stack"];

/// The intrinsics that are compared in addition to attributes. Durations and IDs are excluded,
/// because most of their values are unique.
const INTRINSICS: [Intrinsic; 9] = [
    Intrinsic::Name,
    Intrinsic::Status,
    Intrinsic::StatusMessage,
    Intrinsic::Kind,
    Intrinsic::ChildCount,
    Intrinsic::TraceRootName,
    Intrinsic::TraceRootService,
    Intrinsic::InstrumentationName,
    Intrinsic::InstrumentationVersion,
];

/// Returns the columns that `compare()` reads in addition to those of the pipeline.
pub(super) fn columns(compare: &CompareArgs, has_parent_rows: bool) -> Projection {
    let of = |intrinsic| match intrinsic {
        Intrinsic::ChildCount if has_parent_rows => Projection::only([Column::Parent]),
        _ => crate::tag_columns(&Field::intrinsic(intrinsic), None),
    };
    let attributes = Projection::only([Column::Attrs, Column::Resource, Column::Scope]);
    let shown = INTRINSICS
        .map(of)
        .into_iter()
        .fold(attributes, Projection::union);
    shown.union(crate::predicate_columns(&compare.selection))
}

/// Counts the attribute values of the matching spans. As in Tempo, `compare()` ignores events and links.
/// A plan for ranking also counts the attributes of events and of the root span.
pub(super) fn count_values(
    run: &MetricsScan<'_>,
    compare: &CompareArgs,
    partial: &mut PartialMetrics,
) -> Result<(), EvalAborted> {
    let columns = run.evaluator.columns;
    let Some(spans) = AttributeValueCounter::new(run, &selected_rows(run, compare)?)? else {
        return Ok(());
    };
    let resources = spans.count_by_entry(&columns.resource, columns.resources.service.len())?;
    let scopes = spans.count_by_entry(&columns.scope, columns.scopes.name.len())?;
    let mut attributes = Vec::new();
    for intrinsic in INTRINSICS {
        attributes.push(count_intrinsic(run, &spans, &scopes, intrinsic)?);
    }
    let mut tables = vec![
        ("", Scope::Span, ColumnRowKind::Spans, &columns.attrs),
        (
            "",
            Scope::Resource,
            ColumnRowKind::Entries(&resources),
            &columns.resources.attrs,
        ),
        (
            "",
            Scope::Instrumentation,
            ColumnRowKind::Entries(&scopes),
            &columns.scopes.attrs,
        ),
    ];
    let roots;
    if run.plan.is_ranking {
        roots = spans.count_by_root(columns)?;
        let by_root = ColumnRowKind::Entries(&roots);
        let by_event = ColumnRowKind::Events(&columns.events.span);
        tables.push((ROOT_ATTRIBUTE_PREFIX, Scope::Span, by_root, &columns.attrs));
        tables.push(("", Scope::Event, by_event, &columns.events.attrs));
    }
    for (prefix, scope, rows, table) in tables {
        for (key, column) in table.iter() {
            if run.plan.is_ranking && STACK_TRACE_SUFFIXES.iter().any(|it| key.ends_with(it)) {
                continue;
            }
            let name = format!("{prefix}{}", Field::attribute(scope, key));
            attributes.push(spans.count_attribute(name, rows, column)?);
        }
    }
    partial.comparison = ComparisonCounts::new(attributes, partial.limits);
    partial.enforce_limits();
    partial.normalize();
    Ok(())
}

fn count_intrinsic(
    run: &MetricsScan<'_>,
    spans: &AttributeValueCounter<'_>,
    scopes: &ResourceOrScopeCounts,
    intrinsic: Intrinsic,
) -> Result<AttributeCounts, EvalAborted> {
    let (columns, field) = (run.evaluator.columns, &Field::intrinsic(intrinsic));
    let (resources, by_scope) = (&columns.resources, ColumnRowKind::Entries(scopes));
    let texts = |rows: ColumnRowKind<'_>, codes: &[u32], texts: &Dict| {
        spans.count_strings(field, rows, codes.iter().copied(), texts)
    };
    match intrinsic {
        Intrinsic::Name => texts(ColumnRowKind::Spans, &columns.name, &columns.names),
        Intrinsic::Status => spans.count_enum(field, &columns.status, &STATUSES),
        Intrinsic::Kind => spans.count_enum(field, &columns.kind, &KINDS),
        Intrinsic::StatusMessage => {
            let mut codes = vec![empty_string_code(&columns.messages); columns.len()];
            for (row, code) in columns.status_message.iter() {
                codes[row as usize] = code;
            }
            texts(ColumnRowKind::Spans, &codes, &columns.messages)
        }
        Intrinsic::ChildCount => {
            let family = &run.evaluator.reader.parent_lookup;
            run.evaluator
                .guard
                .reserve_bytes(family.parent_lookup_bytes())?;
            spans.count_small_integers(field, &family.child_counts(&run.rows))
        }
        Intrinsic::TraceRootName => {
            let codes = root_span_codes(columns, &columns.names, |root| columns.name[root]);
            spans.count_strings(field, ColumnRowKind::Spans, codes, &columns.names)
        }
        Intrinsic::TraceRootService => {
            let service = |root: usize| resources.service[columns.resource[root] as usize];
            let codes = root_span_codes(columns, &resources.services, service);
            spans.count_strings(field, ColumnRowKind::Spans, codes, &resources.services)
        }
        Intrinsic::InstrumentationName => {
            texts(by_scope, &columns.scopes.name, &columns.scopes.names)
        }
        Intrinsic::InstrumentationVersion => {
            texts(by_scope, &columns.scopes.version, &columns.scopes.versions)
        }
        other => unreachable!("{other:?} is not compared"),
    }
}

/// Returns for each span the code of its trace's root span. A trace without a root has the empty string.
fn root_span_codes(
    columns: &SpanColumns,
    texts: &Dict,
    code: impl Fn(usize) -> u32,
) -> impl Iterator<Item = u32> {
    let empty = empty_string_code(texts);
    let traces = columns.trace.iter();
    traces.map(move |trace| match columns.traces.root[*trace as usize] {
        NO_ROW => empty,
        root => code(root as usize),
    })
}

/// Returns the code of the empty string, or the code after the last one.
fn empty_string_code(texts: &Dict) -> u32 {
    let next = u32::try_from(texts.len()).expect("codes are u32 by construction");
    texts.find(b"").unwrap_or(next)
}

/// Returns the matching spans that are in the selection. The other matching spans are the baseline.
fn selected_rows(run: &MetricsScan<'_>, compare: &CompareArgs) -> Result<Bitmap, EvalAborted> {
    let search = run.evaluator;
    let selected = search.match_filter(&compare.selection, &run.rows)?;
    let Some((start, end)) = compare.window else {
        return Ok(selected);
    };
    let times = SpanTimes::new(run);
    search.filter(&selected, |row| {
        let time = times.get(row);
        start < time && time <= end
    })
}

/// Number of cells per step: one for the baseline and one for the selection.
pub(super) const SIDES: u32 = 2;

pub(super) const TYPE: &str = "__meta_type";
pub(super) const ERROR: &str = "__meta_error";
pub(super) const SIDES_AS_TYPES: [(&str, &str); 2] = [
    ("baseline", "baseline_total"),
    ("selection", "selection_total"),
];

/// Builds, for each attribute and side, series for the most frequent values and for the total
/// count.
pub(super) fn build_series(
    plan: &MetricsPlan,
    compare: &CompareArgs,
    partial: &PartialMetrics,
    guard: &ResourceGuard<'_>,
) -> Result<Vec<Series>, EvalAborted> {
    let top = compare.top as usize;
    let mut series = Vec::new();
    for attribute in partial.comparison.attributes() {
        let name = attribute.name();
        let mut crowded = attribute.max_relative_undercount() > 0.0;
        for (side, (values, total)) in SIDES_AS_TYPES.into_iter().enumerate() {
            let totals = step_counts_for_side(attribute.totals(), side);
            if !totals.is_empty() {
                series.push(
                    labelled_series(plan, TYPE, total, name, None, &totals)
                        .reserve_memory(guard)?,
                );
            }
            let (shown, has_more) = most_frequent(attribute, side, top);
            for found in shown {
                let (value, counts) = (
                    Some(found.key.decode()),
                    step_counts_for_side(found.counts, side),
                );
                series.push(
                    labelled_series(plan, TYPE, values, name, value, &counts)
                        .reserve_memory(guard)?,
                );
            }
            crowded |= has_more;
        }
        if crowded {
            let mut error = labelled_series(plan, ERROR, "__too_many_values__", name, None, &[]);
            error.samples.fill(f64::NAN);
            series.push(error.reserve_memory(guard)?);
        }
    }
    Ok(series)
}

/// An attribute value with its frequency in the baseline or in the selection.
struct ValueFrequency<'a> {
    key: SortableValueKey<'a>,
    counts: &'a [ValueCount],
    /// Total weight of the value on the side being ranked, over all steps.
    sum: f64,
}

/// Returns the `top` most frequent values of one side, and whether the side has more values.
fn most_frequent(
    attribute: &AttributeCounts,
    side: usize,
    top: usize,
) -> (Vec<ValueFrequency<'_>>, bool) {
    let mut values = Vec::new();
    for (key, counts) in attribute.values() {
        let weights = counts
            .iter()
            .filter(|count| count.comparison_side() == side);
        if let Some(sum) = weights.map(|count| count.weight).reduce(|a, b| a + b) {
            values.push(ValueFrequency { key, counts, sum });
        }
    }
    if values.len() <= top {
        return (values, false);
    }
    let (_, next, _) = values.select_nth_unstable_by_key(top, |it| DescendingCount(it.sum));
    let min = next.sum;
    values.retain(|it| it.sum >= min);
    // Break ties between equally frequent values by their text.
    values.sort_by_cached_key(|it| {
        let text = label_sort_key(Some(&it.key.decode())).into_owned();
        (DescendingCount(it.sum), text, it.key)
    });
    values.truncate(top);
    (values, true)
}

/// A count that sorts in descending order.
#[derive(PartialEq)]
struct DescendingCount(f64);

impl Eq for DescendingCount {}

impl PartialOrd for DescendingCount {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for DescendingCount {
    fn cmp(&self, other: &Self) -> Ordering {
        other.0.total_cmp(&self.0)
    }
}

/// Returns the counts of one side as (step, weight) pairs.
fn step_counts_for_side(counts: &[ValueCount], side: usize) -> Vec<(u32, f64)> {
    let counts = counts
        .iter()
        .filter(|count| count.comparison_side() == side);
    counts
        .map(|count| (count.step_or_trace_bucket(), count.weight))
        .collect()
}

fn labelled_series(
    plan: &MetricsPlan,
    meta: &str,
    kind: &str,
    name: &str,
    value: Option<Value>,
    cells: &[(u32, f64)],
) -> Series {
    Series {
        labels: vec![
            (meta.to_owned(), Some(Value::String(kind.to_owned()))),
            (name.to_owned(), value),
        ],
        samples: to_dense_samples(plan.interval.steps(), 0.0, cells, |count| {
            count * plan.scale_factor()
        }),
        exemplars: Vec::new(),
    }
}
