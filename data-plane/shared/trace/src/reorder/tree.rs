//! Resolves the parents of spans and traverses call trees, one trace at a time.

use std::hash::{BuildHasher as _, Hash as _, Hasher};

use foldhash::fast::{FixedState, RandomState};
use hashbrown::HashMap;
use takt_model::SpanId;

use crate::columns::{NO_ROW, SpanColumns, SpanKind};

/// Capacity that the map of span IDs keeps after a large trace. The time to clear a map grows with its capacity.
const RETAINED_IDS: usize = 256;

/// The earliest span, the earliest client span and the earliest server span that have one span ID. Each is a row, or
/// [`NO_ROW`] if there is none. Spans can share an ID because Zipkin gives the same ID to the client and server spans
/// of a call.
#[derive(Clone, Copy)]
struct RowsWithSpanId {
    any: u32,
    client: u32,
    server: u32,
}

impl RowsWithSpanId {
    const NONE: Self = Self {
        any: NO_ROW,
        client: NO_ROW,
        server: NO_ROW,
    };

    /// Records a span with this ID. Rows must be added in the order of their start times.
    fn add(&mut self, row: u32, kind: u8) {
        if self.any == NO_ROW {
            self.any = row;
        }
        if self.client == NO_ROW && kind == SpanKind::CLIENT.0 {
            self.client = row;
        }
        if self.server == NO_ROW && kind == SpanKind::SERVER.0 {
            self.server = row;
        }
    }
}

/// Walks call trees and keeps its working memory from one trace to the next.
pub(super) struct CallTreeWalker<'a> {
    columns: &'a SpanColumns,
    /// The parent row of each row. It is filled one trace at a time.
    pub(super) parents: Vec<u32>,
    rows: Vec<u32>,
    by_id: HashMap<u64, RowsWithSpanId, RandomState>,
    /// For each position in `rows`, the position of the span's first child. `next_sibling` is indexed in the same way.
    first_child: Vec<u32>,
    next_sibling: Vec<u32>,
    /// Position of each row in `rows`. It is valid only for the current trace.
    position: Vec<u32>,
    visited: Vec<bool>,
    stack: Vec<(u32, u32)>,
}

impl<'a> CallTreeWalker<'a> {
    pub(super) fn new(columns: &'a SpanColumns) -> Self {
        Self {
            columns,
            parents: vec![NO_ROW; columns.len()],
            rows: Vec::new(),
            by_id: HashMap::default(),
            first_child: Vec::new(),
            next_sibling: Vec::new(),
            position: vec![NO_ROW; columns.len()],
            visited: Vec::new(),
            stack: Vec::new(),
        }
    }

    /// Fills `parents` for the rows of a trace and sorts those rows by start.
    pub(super) fn find_parents(&mut self, trace: u32) {
        let columns = self.columns;
        self.rows.clear();
        self.rows.extend(columns.trace_rows(trace));
        // `trace_rows` goes backwards. In ascending order, the rows of a stored trace are almost sorted already.
        self.rows.reverse();
        self.rows.sort_unstable_by_key(|row| {
            (
                columns.start[*row as usize],
                columns.span_id[*row as usize],
                *row,
            )
        });
        self.by_id.clear();
        self.by_id.shrink_to(self.rows.len().max(RETAINED_IDS));
        for (at, row) in (0..).zip(&self.rows) {
            let id = u64::from_le_bytes(columns.span_id[*row as usize].0);
            let same = self.by_id.entry(id).or_insert(RowsWithSpanId::NONE);
            same.add(*row, columns.kind[*row as usize]);
            self.position[*row as usize] = at;
        }
        for at in 0..self.rows.len() {
            let row = self.rows[at];
            self.parents[row as usize] = self.parent_of(row);
        }
    }

    /// Breaks each cycle of parents by removing the parent of the span that starts first.
    pub(super) fn break_cycles(&mut self) {
        // For each position, the starting position of the upward walk that first reached it.
        let mut passed = vec![usize::MAX; self.rows.len()];
        for from in 0..self.rows.len() {
            let mut at = Some(from);
            while let Some(here) = at
                && passed[here] == usize::MAX
            {
                passed[here] = from;
                at = self.parent_position(here);
            }
            if let Some(on_cycle) = at
                && passed[on_cycle] == from
            {
                let others = std::iter::successors(self.parent_position(on_cycle), |here| {
                    self.parent_position(*here)
                });
                let first = others.take_while(|here| *here != on_cycle).min();
                let first = first.map_or(on_cycle, |first| first.min(on_cycle));
                self.parents[self.rows[first] as usize] = NO_ROW;
            }
        }
    }

    /// Returns the position in `rows` of the parent of the span at position `at`.
    fn parent_position(&self, at: usize) -> Option<usize> {
        let parent = self.parents[self.rows[at] as usize];
        (parent != NO_ROW).then(|| self.position[parent as usize] as usize)
    }

    fn parent_of(&self, row: u32) -> u32 {
        let columns = self.columns;
        let id = columns.span_id[row as usize];
        // The server half of a shared span is the child of its client half, as in trace by ID.
        if columns.kind[row as usize] == SpanKind::SERVER.0 {
            let client = self.rows_with_id(id).client;
            if client != NO_ROW {
                return client;
            }
        }
        let parent_id = columns.parent_id[row as usize];
        if parent_id.is_zero() {
            return NO_ROW;
        }
        let same = self.rows_with_id(parent_id);
        // The children of a shared ID belong to the server half.
        [same.server, same.client, same.any]
            .into_iter()
            .find(|parent| *parent != NO_ROW && *parent != row)
            .unwrap_or(NO_ROW)
    }

    fn rows_with_id(&self, id: SpanId) -> RowsWithSpanId {
        let same = self.by_id.get(&u64::from_le_bytes(id.0));
        same.copied().unwrap_or(RowsWithSpanId::NONE)
    }

    /// Appends the rows of a trace to `out`, parents first. Returns a hash of the trace's call tree, by which similar
    /// traces are sorted together.
    pub(super) fn walk(&mut self, trace: u32, out: &mut Vec<u32>) -> u64 {
        self.find_parents(trace);
        self.link_children();
        self.visited.clear();
        self.visited.resize(self.rows.len(), false);
        let mut hasher = FixedState::with_seed(3).build_hasher();
        let before = out.len();
        self.visit_roots(out, &mut hasher);
        if out.len() - before < self.rows.len() {
            // Only a cycle keeps a row from being reached.
            self.break_cycles();
            self.visit_roots(out, &mut hasher);
        }
        hasher.finish()
    }

    fn link_children(&mut self) {
        let count = self.rows.len();
        self.first_child.clear();
        self.first_child.resize(count, NO_ROW);
        self.next_sibling.clear();
        self.next_sibling.resize(count, NO_ROW);
        for at in (0..count).rev() {
            if let Some(parent) = self.parent_position(at) {
                self.next_sibling[at] = self.first_child[parent];
                self.first_child[parent] = u32::try_from(at).unwrap_or(NO_ROW);
            }
        }
    }

    /// Traverses the subtree of each unvisited span that has no parent in these columns.
    fn visit_roots(&mut self, out: &mut Vec<u32>, hasher: &mut impl Hasher) {
        for (at, top) in (0..self.rows.len()).zip(0..) {
            if self.parent_position(at).is_none() && !self.visited[at] {
                self.visit_subtree(top, out, hasher);
            }
        }
    }

    fn visit_subtree(&mut self, top: u32, out: &mut Vec<u32>, hasher: &mut impl Hasher) {
        let columns = self.columns;
        self.stack.push((top, 0));
        while let Some((at, depth)) = self.stack.pop() {
            if std::mem::replace(&mut self.visited[at as usize], true) {
                continue;
            }
            let row = self.rows[at as usize];
            out.push(row);
            (
                depth,
                columns.name[row as usize],
                columns.resources.service[columns.resource[row as usize] as usize],
            )
                .hash(hasher);
            // The stack pops in reverse, so reverse the children to visit them in order.
            let pushed = self.stack.len();
            let mut child = self.first_child[at as usize];
            while child != NO_ROW {
                self.stack.push((child, depth + 1));
                child = self.next_sibling[child as usize];
            }
            self.stack[pushed..].reverse();
        }
    }
}
