//! `compare()`: how often each value of each attribute occurs in a selection of spans, and in all others.

mod spans;

use std::cmp::Ordering;

use takt_trace::{AttrTable, Column, Projection, Value};
use takt_traceql::{Compare, Field, Intrinsic, Scope};

use super::MetricsPlan;
use super::accumulate::Run;
use super::codes::Codes;
use super::evaluate::dense;
use super::partial::{Cells, Group, Partial, order_of_keys};
use super::series::{Series, text};
use crate::Bitmap;
use crate::Stopped;
use crate::guard::Guard;
use crate::plan::plan;
use spans::Spans;

/// What is compared besides attributes: no durations and no ids, of which most values are unique.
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

/// What it reads beside the columns of the pipeline.
pub(super) fn columns(compare: &Compare) -> Projection {
    let of = |intrinsic| crate::tag_columns(&Field::intrinsic(intrinsic), None);
    let attributes = Projection::only([Column::Attrs, Column::Resource, Column::Scope]);
    let shown = INTRINSICS
        .map(of)
        .into_iter()
        .fold(attributes, Projection::union);
    shown.union(crate::predicate_columns(&compare.selection))
}

/// Counts the values of everything that the matching spans have; what their events and links have is
/// not compared, as in Tempo.
pub(super) fn fill(run: &Run<'_>, compare: &Compare, partial: &mut Partial) -> Result<(), Stopped> {
    let columns = run.search.columns;
    let spans = Spans::new(run, &selection(run, compare)?)?;
    let resources = spans.by(&columns.resource, columns.resources.service.len())?;
    let scopes = spans.by(&columns.scope, columns.scopes.name.len())?;
    let traces = spans.by(&columns.trace, columns.traces.len())?;
    let intrinsics = INTRINSICS.map(|intrinsic| match intrinsic {
        Intrinsic::TraceRootName | Intrinsic::TraceRootService => {
            (Field::intrinsic(intrinsic), &traces)
        }
        Intrinsic::InstrumentationName | Intrinsic::InstrumentationVersion => {
            (Field::intrinsic(intrinsic), &scopes)
        }
        _ => (Field::intrinsic(intrinsic), &spans.each),
    });
    let of_resources = keys(&columns.resources.attrs)
        .map(|key| (Field::attribute(Scope::Resource, key), &resources));
    let of_scopes = keys(&columns.scopes.attrs)
        .map(|key| (Field::attribute(Scope::Instrumentation, key), &scopes));
    let mut fields = Vec::new();
    for (field, shares) in intrinsics.into_iter().chain(of_resources).chain(of_scopes) {
        let codes = Codes::new(&field, run)?;
        fields.push(spans.count(&field, &codes, shares.coded(&codes), partial)?);
    }
    for (key, column) in columns.attrs.iter() {
        let (codes, others) = Codes::sparse(column);
        let coded = column
            .string
            .iter()
            .map(|(row, code)| (row, code + 1))
            .chain(others);
        let field = Field::attribute(Scope::Span, key);
        fields.push(spans.count(&field, &codes, spans.among(coded), partial)?);
    }
    // The groups of each are in order already, and may be as many as there are spans.
    fields.retain(|groups| !groups.is_empty());
    fields.sort_by(|a, b| order_of_keys(&a[0].key, &b[0].key));
    partial.groups = Vec::with_capacity(fields.iter().map(Vec::len).sum());
    partial.groups.extend(fields.into_iter().flatten());
    Ok(())
}

/// The matching spans that are in the selection; all others are the baseline.
fn selection(run: &Run<'_>, compare: &Compare) -> Result<Bitmap, Stopped> {
    let search = run.search;
    let selected = search.node(&plan(&compare.selection), &run.rows)?;
    let Some((start, end)) = compare.window else {
        return Ok(selected);
    };
    let starts = &search.columns.start;
    search.filter(&selected, |row| {
        let time = starts[row as usize];
        start < time && time <= end
    })
}

fn keys(table: &AttrTable) -> impl Iterator<Item = &str> {
    table.iter().map(|(key, _)| key)
}

/// Places within a step: baseline and selection.
pub(super) const SIDES: u32 = 2;

pub(super) const TYPE: &str = "__meta_type";
pub(super) const ERROR: &str = "__meta_error";
pub(super) const SIDES_AS_TYPES: [(&str, &str); 2] = [
    ("baseline", "baseline_total"),
    ("selection", "selection_total"),
];

/// The most frequent values of each attribute, on each side, and how often it occurs at all.
pub(super) fn series(
    plan: &MetricsPlan,
    compare: &Compare,
    partial: &Partial,
    guard: &Guard<'_>,
) -> Result<Vec<Series>, Stopped> {
    let most = compare.top as usize;
    let mut series = Vec::new();
    for groups in partial
        .groups
        .chunk_by(|a, b| a.key.first() == b.key.first())
    {
        let Some(Some(Value::String(name))) = groups[0].key.first() else {
            continue;
        };
        let mut crowded = false;
        for (side, (values, total)) in (0..).zip(SIDES_AS_TYPES) {
            let mut found: Vec<(&Group, Vec<(u32, f64)>)> = groups
                .iter()
                .map(|group| (group, of_side(&group.cells, side)))
                .filter(|(_, cells)| !cells.is_empty())
                .collect();
            let total_of = |cells: &[(u32, f64)]| cells.iter().map(|(_, count)| count).sum::<f64>();
            // Equally frequent values come in the order of their texts.
            found.sort_by_cached_key(|(group, cells)| {
                let value = group.key.get(1).and_then(Option::as_ref);
                (Descending(total_of(cells)), text(value))
            });
            let mut shown = 0;
            for (group, cells) in found {
                let value = group.key.get(1).cloned().flatten();
                let kind = if value.is_some() { values } else { total };
                shown += usize::from(value.is_some());
                if value.is_none() || shown <= most {
                    series.push(labelled(plan, TYPE, kind, name, value, &cells).held(guard)?);
                }
            }
            crowded |= shown > most;
        }
        if crowded {
            let mut error = labelled(plan, ERROR, "__too_many_values__", name, None, &[]);
            error.samples.fill(f64::NAN);
            series.push(error.held(guard)?);
        }
    }
    Ok(series)
}

/// A count, largest first.
#[derive(PartialEq)]
struct Descending(f64);

impl Eq for Descending {}

impl PartialOrd for Descending {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Descending {
    fn cmp(&self, other: &Self) -> Ordering {
        other.0.total_cmp(&self.0)
    }
}

/// The counts of one side, by step.
fn of_side(cells: &Cells, side: u32) -> Vec<(u32, f64)> {
    let Cells::Counts(counts) = cells else {
        return Vec::new();
    };
    let counts = counts.iter().filter(|(at, _)| at % 2 == side);
    counts.map(|(at, count)| (at / 2, *count)).collect()
}

fn labelled(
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
        samples: dense(plan.interval.steps(), 0.0, cells, |count| {
            count * plan.scale()
        }),
        exemplars: Vec::new(),
    }
}
