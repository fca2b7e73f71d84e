//! Computes parents, child counts and nested-set numbers on demand, one trace at a time.

use std::cell::RefCell;
use std::ops::Range;

use takt_model::SpanId;
use takt_trace::reorder::ParentResolver;
use takt_trace::{NO_ROW, SpanColumns};

use crate::Bitmap;

/// A span's position in its trace's tree, as nested-set numbers.
///
/// One counter, starting at 1, numbers all trees of a trace. It visits roots and children in order
/// of start time, regardless of their row order. A root has parent -1. All three numbers are 0 for
/// a span that is not reachable from a root. They are also 0 for every span of a trace in which a
/// span ID occurs more than twice, except that roots keep parent -1.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct NestedSetPosition {
    pub(crate) left: i64,
    pub(crate) right: i64,
    pub(crate) parent: i64,
}

/// The nested-set parent number of a root span.
const ROOT: i64 = -1;

pub(crate) struct ParentLookup<'a> {
    columns: &'a SpanColumns,
    /// The resolver is `None` until the first lookup needs it.
    parents: RefCell<PerTraceCache<Option<ParentResolver<'a>>>>,
    children: RefCell<PerTraceCache<Vec<u32>>>,
    positions: RefCell<PerTraceCache<Vec<NestedSetPosition>>>,
}

/// Per-row data that has been computed only for the traces in `computed`.
struct PerTraceCache<T> {
    computed: Bitmap,
    data: T,
}

impl<T> PerTraceCache<T> {
    /// Marks `trace` as computed. Returns `true` if it was not marked before.
    fn mark_computed(&mut self, trace: u32) -> bool {
        let new = !self.computed.contains(trace);
        self.computed.insert(trace);
        new
    }
}

impl<'a> ParentLookup<'a> {
    pub(crate) fn new(columns: &'a SpanColumns) -> Self {
        let computed = Bitmap::zeros(columns.traces.len());
        Self {
            columns,
            parents: RefCell::new(PerTraceCache {
                computed: computed.clone(),
                data: None,
            }),
            children: RefCell::new(PerTraceCache {
                computed: computed.clone(),
                data: Vec::new(),
            }),
            positions: RefCell::new(PerTraceCache {
                computed,
                data: Vec::new(),
            }),
        }
    }

    /// Returns the row of the span's parent, if the parent is in these columns.
    pub(crate) fn parent(&self, row: u32) -> Option<u32> {
        let trace = self.columns.trace[row as usize];
        let parent = self.with_parent_rows([trace], |parents| parents[row as usize]);
        (parent != NO_ROW).then_some(parent)
    }

    /// Returns the number of the span's children in these columns.
    pub(crate) fn child_count(&self, row: u32) -> i64 {
        let columns = self.columns;
        let children = &mut *self.children.borrow_mut();
        if children.data.is_empty() {
            children.data.resize(columns.len(), 0);
            count_children(&mut children.data, columns.parent.iter().copied());
        }
        let trace = columns.trace[row as usize];
        if columns.parent.is_empty() && children.mark_computed(trace) {
            self.with_parent_rows([trace], |parents| {
                let parents = columns.trace_rows(trace).map(|row| parents[row as usize]);
                count_children(&mut children.data, parents);
            });
        }
        i64::from(children.data[row as usize])
    }

    /// Returns the number of children of each row. The numbers are complete for the traces of `rows`.
    pub(crate) fn child_counts(&self, rows: &Bitmap) -> Vec<u32> {
        let mut children = vec![0; self.columns.len()];
        let traces = rows.iter().map(|row| self.columns.trace[row as usize]);
        self.with_parent_rows(traces, |parents| {
            count_children(&mut children, parents.iter().copied());
        });
        children
    }

    /// Calls `run` with the parent row of each row. Only the entries for `traces` are sure to be
    /// valid.
    pub(crate) fn with_parent_rows<R>(
        &self,
        traces: impl IntoIterator<Item = u32>,
        run: impl FnOnce(&[u32]) -> R,
    ) -> R {
        if !self.columns.parent.is_empty() {
            return run(&self.columns.parent);
        }
        let found = &mut *self.parents.borrow_mut();
        for trace in traces {
            if found.mark_computed(trace) {
                found
                    .data
                    .get_or_insert_with(|| ParentResolver::new(self.columns))
                    .resolve_trace(trace);
            }
        }
        run(found.data.as_ref().map_or(&[], ParentResolver::parent_rows))
    }

    /// Returns the additional memory needed to resolve parents, in bytes.
    pub(crate) fn parent_lookup_bytes(&self) -> usize {
        let known = !self.columns.parent.is_empty() || self.parents.borrow().data.is_some();
        if known {
            0
        } else {
            self.columns.len() * ParentResolver::BYTES
        }
    }

    pub(crate) fn nested_set(&self, row: u32) -> NestedSetPosition {
        let trace = self.columns.trace[row as usize];
        let places = &mut *self.positions.borrow_mut();
        if places.mark_computed(trace) {
            places
                .data
                .resize(self.columns.len(), NestedSetPosition::default());
            self.with_parent_rows([trace], |parents| {
                compute_nested_sets(self.columns, trace, parents, &mut places.data);
            });
        }
        places.data[row as usize]
    }
}

fn compute_nested_sets(
    columns: &SpanColumns,
    trace: u32,
    parents: &[u32],
    places: &mut [NestedSetPosition],
) {
    let mut rows: Vec<u32> = columns.trace_rows(trace).collect();
    rows.sort_unstable_by_key(|row| {
        let at = *row as usize;
        (columns.start[at], columns.span_id[at], *row)
    });
    // Pairs of (parent, child), sorted by parent. Siblings keep their order in `rows`.
    let mut children: Vec<(u32, u32)> = rows
        .iter()
        // The server half of a shared span is a root here if it has no parent ID, as it is for
        // `nestedSetParent < 0`.
        .filter(|row| !columns.parent_id[**row as usize].is_zero())
        .map(|row| (parents[*row as usize], *row))
        .filter(|(parent, _)| *parent != NO_ROW)
        .collect();
    children.sort_by_key(|(parent, _)| *parent);
    let ambiguous = has_ambiguous_ids(columns, &rows);
    let mut counter = 0;
    for root in rows {
        if !columns.parent_id[root as usize].is_zero() {
            continue;
        }
        if ambiguous {
            places[root as usize].parent = ROOT;
        } else {
            assign_nested_set_bounds(places, &children, root, &mut counter);
        }
    }
}

/// Whether a span ID occurs more than twice in `rows`, which makes the tree ambiguous.
fn has_ambiguous_ids(columns: &SpanColumns, rows: &[u32]) -> bool {
    let mut ids: Vec<SpanId> = rows
        .iter()
        .map(|row| columns.span_id[*row as usize])
        .collect();
    ids.sort_unstable();
    ids.windows(3).any(|three| three[0] == three[2])
}

fn count_children(children: &mut [u32], parents: impl IntoIterator<Item = u32>) {
    for parent in parents {
        if parent != NO_ROW {
            children[parent as usize] += 1;
        }
    }
}

/// Numbers the tree below `root`, depth first.
fn assign_nested_set_bounds(
    places: &mut [NestedSetPosition],
    children: &[(u32, u32)],
    root: u32,
    counter: &mut i64,
) {
    let children_of = |row: u32| {
        let start = children.partition_point(|(parent, _)| *parent < row);
        let length = children[start..].iter().take_while(|(p, _)| *p == row);
        start..start + length.count()
    };
    let mut path = vec![(root, ROOT, None::<Range<usize>>)];
    while let Some((row, parent, rest)) = path.last_mut() {
        let place = &mut places[*row as usize];
        let rest = rest.get_or_insert_with(|| {
            *counter += 1;
            (place.left, place.parent) = (*counter, *parent);
            children_of(*row)
        });
        if let Some(next) = rest.next() {
            let left = place.left;
            path.push((children[next].1, left, None));
        } else {
            *counter += 1;
            place.right = *counter;
            path.pop();
        }
    }
}
