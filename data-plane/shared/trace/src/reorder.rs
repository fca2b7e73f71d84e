//! Rearranges span columns: selects traces, joins fragments, and clusters rows for a block.
//!
//! Selecting rows rebuilds the dictionaries and tables, so the result contains no values or resources of omitted spans.

mod dedup;
mod gather;
mod join;
mod tree;

use crate::columns::{LinkColumns, NO_ROW, SpanColumns};
use crate::{Column, Projection};

pub use dedup::{IDENTITY_COLUMNS, dedup_resources_and_scopes, dedup_spans, duplicate_rows};
use gather::gather_rows;
pub use join::{append, extend, join};
use tree::CallTreeWalker;

/// Returns new columns with the spans of some traces, in their original order. `traces` are indexes into
/// `columns.traces`.
#[must_use]
pub fn select_traces(columns: &SpanColumns, traces: &[u32]) -> SpanColumns {
    let mut chosen = vec![false; columns.traces.len()];
    for trace in traces {
        chosen[*trace as usize] = true;
    }
    let rows: Vec<u32> = (0..)
        .zip(&columns.trace)
        .filter(|(_, trace)| chosen[**trace as usize])
        .map(|(row, _)| row)
        .collect();
    select_rows(columns, &rows)
}

/// Copies the given rows, in that order. Columns that were not loaded stay empty.
#[must_use]
pub fn select_rows(columns: &SpanColumns, rows: &[u32]) -> SpanColumns {
    gather_rows(columns, rows)
}

/// Returns the columns that [`recompute_traces`] reads.
#[must_use]
pub fn trace_table_columns() -> Projection {
    Projection::only([
        Column::Start,
        Column::Duration,
        Column::IsRoot,
        Column::Links,
        Column::LinkAttr(LinkColumns::REFERENCE_TYPE.to_owned()),
    ])
}

/// Updates the trace table after spans were left out, so that it describes only the remaining ones.
///
/// A trace that has lost its root gets the next one, if any. The sizes are unknown and become zero.
pub fn recompute_traces(columns: &mut SpanColumns) {
    let count = columns.traces.len();
    let mut starts = vec![u64::MAX; count];
    let mut ends = vec![0; count];
    let mut roots = columns.traces.root.clone();

    for (row, trace) in (0_u32..).zip(&columns.trace) {
        let at = row as usize;
        let trace = *trace as usize;
        let start = columns.start[at];
        starts[trace] = starts[trace].min(start);
        ends[trace] = ends[trace].max(start.saturating_add(columns.duration[at]));

        let root = roots[trace];
        let id = columns.traces.id[trace];
        let names_parent = |link: u32| columns.links.is_child_of(link as usize, id);
        if columns.parent_id[at].is_zero()
            && (root == NO_ROW || start < columns.start[root as usize])
            && !columns.link_rows(row).any(names_parent)
        {
            roots[trace] = row;
        }
    }

    columns.traces.start = starts;
    columns.traces.end = ends;
    columns.traces.root = roots;
    columns.traces.bytes = vec![0; count];
}

/// Reorders spans for a block, and resolves their parents.
///
/// The rows of each trace are contiguous, with parents before their children and siblings by start time. Traces are
/// sorted by root service, root name, call tree fingerprint and start time, so that similar traces are adjacent. In a
/// cycle of parents, the span that starts first loses its parent, so a parent always has a lower row than its child.
#[must_use]
pub fn cluster_by_trace(columns: &SpanColumns) -> SpanColumns {
    let mut walker = CallTreeWalker::new(columns);
    let mut traces = Vec::with_capacity(columns.traces.len());
    let mut rows = Vec::with_capacity(columns.len());
    for trace in 0..u32::try_from(columns.traces.len()).unwrap_or(NO_ROW) {
        let begin = rows.len();
        let fingerprint = walker.walk(trace, &mut rows);
        traces.push(TraceRows {
            trace,
            fingerprint,
            rows: begin..rows.len(),
        });
    }
    let ranks = RootSpanSortOrder::new(columns);
    traces.sort_by_cached_key(|trace| {
        let at = trace.trace as usize;
        (
            ranks.sort_key(columns, columns.traces.root[at]),
            trace.fingerprint,
            columns.traces.start[at],
            columns.traces.id[at],
        )
    });
    let order: Vec<u32> = traces
        .iter()
        .flat_map(|trace| &rows[trace.rows.clone()])
        .copied()
        .collect();
    let parents = walker.parents;
    let mut clustered = gather_rows(columns, &order);
    clustered.parent = remap_parents(&order, &parents);
    clustered.clustered = true;
    clustered
}

/// Resolves parent rows one trace at a time, for callers that need them for only a few traces.
#[derive(derive_more::Debug)]
#[debug("ParentResolver {{ .. }}")]
pub struct ParentResolver<'a>(CallTreeWalker<'a>);

impl<'a> ParentResolver<'a> {
    /// Bytes that a resolver allocates for each span, so that callers can reserve the memory first.
    pub const BYTES: usize = 2 * size_of::<u32>();

    #[must_use]
    pub fn new(columns: &'a SpanColumns) -> Self {
        Self(CallTreeWalker::new(columns))
    }

    /// Finds the parents of the spans of a trace.
    pub fn resolve_trace(&mut self, trace: u32) {
        self.0.find_parents(trace);
        self.0.break_cycles();
    }

    /// Returns the parent row of each row. The value is [`NO_ROW`] if the span has no parent in the columns, or if
    /// `resolve_trace` has not been called for the span's trace.
    #[must_use]
    pub fn parent_rows(&self) -> &[u32] {
        &self.0.parents
    }
}

struct TraceRows {
    trace: u32,
    fingerprint: u64,
    rows: std::ops::Range<usize>,
}

/// The alphabetical rank of each service name and span name, so that traces can be sorted by their root span without
/// comparing strings.
struct RootSpanSortOrder {
    services: Vec<u32>,
    names: Vec<u32>,
}

impl RootSpanSortOrder {
    fn new(columns: &SpanColumns) -> Self {
        Self {
            services: alphabetical_ranks(&columns.resources.services),
            names: alphabetical_ranks(&columns.names),
        }
    }

    /// Returns the ranks of a root span's service and name. Traces without a root sort last.
    fn sort_key(&self, columns: &SpanColumns, root: u32) -> (u32, u32) {
        if root == NO_ROW {
            return (u32::MAX, u32::MAX);
        }
        let resource = columns.resource[root as usize] as usize;
        let service = columns.resources.service[resource] as usize;
        (
            self.services[service],
            self.names[columns.name[root as usize] as usize],
        )
    }
}

fn alphabetical_ranks(dict: &crate::Dict) -> Vec<u32> {
    let mut codes: Vec<u32> = (0..u32::try_from(dict.len()).unwrap_or(NO_ROW)).collect();
    codes.sort_unstable_by_key(|code| dict.get(*code));
    let mut ranks = vec![0; codes.len()];
    for (rank, code) in (0..).zip(codes) {
        ranks[code as usize] = rank;
    }
    ranks
}

/// Translates the parent column to the new row numbers. `order` lists the old row of each new row.
fn remap_parents(order: &[u32], parents: &[u32]) -> Vec<u32> {
    let mut new_of_old = vec![NO_ROW; parents.len()];
    for (new, old) in (0..).zip(order) {
        new_of_old[*old as usize] = new;
    }
    let parent = |old: &u32| match parents[*old as usize] {
        NO_ROW => NO_ROW,
        parent => new_of_old[parent as usize],
    };
    order.iter().map(parent).collect()
}

#[cfg(test)]
mod tests;
