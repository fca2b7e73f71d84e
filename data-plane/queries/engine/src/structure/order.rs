//! Finds descendants and ancestors in a single pass over the rows in topological order.

use std::ops::Range;

use takt_trace::{NO_ROW, SpanColumns};

use super::SpanRelationEvaluator;
use crate::bitmap::Bitmap;
use crate::guard::{EvalAborted, ResourceGuard};

/// The rows of some traces, ordered so that each parent comes before its children.
pub(super) enum TopologicalOrder {
    /// Not computed, because the relation does not need an order.
    Unknown,
    /// Row ranges of clustered columns, which already store each trace in this order.
    Stored(Vec<Range<u32>>),
    Computed(Vec<u32>),
}

impl TopologicalOrder {
    pub(super) fn new(
        columns: &SpanColumns,
        traces: &Bitmap,
        parents: &[u32],
        guard: &ResourceGuard<'_>,
    ) -> Result<Self, EvalAborted> {
        if !columns.clustered {
            return topological_sort(columns, traces, parents, guard);
        }
        let mut ranges = Vec::<Range<u32>>::new();
        for trace in traces.iter() {
            let at = trace as usize;
            let end = columns.traces.last_row[at] + 1;
            let range = end - columns.traces.spans[at]..end;
            match ranges.last_mut() {
                Some(last) if last.end == range.start => last.end = range.end,
                _ => ranges.push(range),
            }
        }
        Ok(Self::Stored(ranges))
    }

    /// Returns the descendants of `rows`.
    pub(super) fn descendants(
        &self,
        tree: &SpanRelationEvaluator<'_, '_>,
        rows: &Bitmap,
    ) -> Result<Bitmap, EvalAborted> {
        let guard = &tree.search.guard;
        let mut below = tree.search.empty_bitmap();
        let mut reached = rows.clone();
        let mut fall = |row: u32| {
            let parent = tree.parents[row as usize];
            if parent != NO_ROW && reached.contains(parent) {
                reached.insert(row);
                below.insert(row);
            }
        };
        match self {
            Self::Unknown => {}
            Self::Stored(ranges) => {
                for range in ranges {
                    guard.for_each(range.clone(), &mut fall)?;
                }
            }
            Self::Computed(order) => guard.for_each(order.iter(), |row| fall(*row))?,
        }
        Ok(below)
    }

    /// Returns the ancestors of `rows`.
    pub(super) fn ancestors(
        &self,
        tree: &SpanRelationEvaluator<'_, '_>,
        rows: &Bitmap,
    ) -> Result<Bitmap, EvalAborted> {
        let guard = &tree.search.guard;
        let mut above = tree.search.empty_bitmap();
        let mut climb = |row: u32| {
            let parent = tree.parents[row as usize];
            if parent != NO_ROW && (rows.contains(row) || above.contains(row)) {
                above.insert(parent);
            }
        };
        match self {
            Self::Unknown => {}
            Self::Stored(ranges) => {
                for range in ranges.iter().rev() {
                    guard.for_each(range.clone().rev(), &mut climb)?;
                }
            }
            Self::Computed(order) => guard.for_each(order.iter().rev(), |row| climb(*row))?,
        }
        Ok(above)
    }
}

/// Sorts the rows of `traces` so that parents come first. From each row, it walks up until it
/// reaches a root or a visited row, then appends that path from the top down.
fn topological_sort(
    columns: &SpanColumns,
    traces: &Bitmap,
    parents: &[u32],
    guard: &ResourceGuard<'_>,
) -> Result<TopologicalOrder, EvalAborted> {
    guard.reserve_items::<u32>(columns.len())?;
    let mut order = Vec::new();
    let mut entered = Bitmap::zeros(columns.len());
    let mut way = Vec::new();
    let rows = traces.iter().flat_map(|trace| columns.trace_rows(trace));
    guard.for_each(rows, |row| {
        let mut at = row;
        while at != NO_ROW && !entered.contains(at) {
            entered.insert(at);
            way.push(at);
            at = parents[at as usize];
        }
        order.extend(way.drain(..).rev());
    })?;
    Ok(TopologicalOrder::Computed(order))
}
