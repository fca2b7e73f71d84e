//! Numbers the spans of a trace with the nested set model (Celko), which Tempo uses to evaluate structural operators.
//!
//! A depth-first traversal visits all roots, and children in file order, with one counter that starts at 1. A span gets `left`
//! on entry and `right` on exit. Spans that are not reachable from a root keep zeros.

use hashbrown::HashMap;
use takt_model::SpanId;
use takt_trace::{SpanColumns, SpanKind};

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(super) struct NestedSetNode {
    /// The `left` number of the parent span, or -1 for a root span.
    pub(super) parent: i32,
    pub(super) left: i32,
    pub(super) right: i32,
    pub(super) children: i32,
}

/// Computes the nested set numbers for each of `rows`, which are the spans of one trace.
pub(super) fn compute_nested_sets(columns: &SpanColumns, rows: &[u32]) -> Vec<NestedSetNode> {
    let mut nested = vec![NestedSetNode::default(); rows.len()];
    let is_root = |at: &usize| columns.parent_id[rows[*at] as usize].is_zero();
    let roots: Vec<usize> = (0..rows.len()).filter(is_root).collect();
    let Some(children) = child_lists(columns, rows).filter(|_| !roots.is_empty()) else {
        return nested;
    };
    for (span, children) in nested.iter_mut().zip(&children) {
        span.children = i32::try_from(children.len()).unwrap_or(i32::MAX);
    }
    let mut counter = 0;
    // The traversal stack: each entry is a span and the number of its children that have been visited.
    let mut path: Vec<(usize, usize)> = Vec::new();
    for root in roots {
        counter += 1;
        (nested[root].parent, nested[root].left) = (-1, counter);
        path.push((root, 0));
        while let Some((at, done)) = path.pop() {
            counter += 1;
            match children[at].get(done) {
                Some(child) => {
                    (nested[*child].parent, nested[*child].left) = (nested[at].left, counter);
                    path.extend([(at, done + 1), (*child, 0)]);
                }
                None => nested[at].right = counter,
            }
        }
    }
    nested
}

/// Lists each span's children. Returns `None` if three or more spans share an ID; Zipkin's client and server spans share one in pairs.
fn child_lists(columns: &SpanColumns, rows: &[u32]) -> Option<Vec<Vec<usize>>> {
    let kind = |at: usize| SpanKind(columns.kind[rows[at] as usize]);
    let mut by_id = HashMap::<SpanId, (usize, Option<usize>)>::with_capacity(rows.len());
    for (at, row) in rows.iter().enumerate() {
        let (first, twin) = by_id
            .entry(columns.span_id[*row as usize])
            .or_insert((at, None));
        if *first != at && twin.replace(at).is_some() {
            return None;
        }
    }
    let mut children = vec![Vec::new(); rows.len()];
    for (at, row) in rows.iter().enumerate() {
        let id = columns.parent_id[*row as usize];
        let parent_kind = if kind(at) == SpanKind::SERVER {
            SpanKind::CLIENT
        } else {
            SpanKind::SERVER
        };
        let parent = match by_id.get(&id).filter(|_| !id.is_zero()) {
            None => None,
            Some((only, None)) => Some(*only),
            Some((first, Some(twin))) => [*first, *twin]
                .into_iter()
                .find(|it| kind(*it) == parent_kind),
        };
        if let Some(parent) = parent {
            children[parent].push(at);
        }
    }
    Some(children)
}
