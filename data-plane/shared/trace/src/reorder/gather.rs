//! Gathers rows, in any order, into new columns.

use std::cell::RefCell;

use crate::attrs::{AttrTable, KeyColumn, SparseColumn};
use crate::columns::{
    EventColumns, LinkColumns, NO_ROW, ResourceTable, ScopeTable, SpanColumns, TraceTable,
};
use crate::dict::Dict;

/// Copies `rows` of `from`, in that order. The `parent` column is left empty.
pub(super) fn gather_rows(from: &SpanColumns, rows: &[u32]) -> SpanColumns {
    let mut to = SpanColumns::default();
    let spans = RowMapping::new(rows, from.len());
    gather_traces(&mut to, from, rows);
    to.span_id = gather(&from.span_id, rows);
    to.parent_id = gather(&from.parent_id, rows);
    to.start = gather(&from.start, rows);
    to.duration = gather(&from.duration, rows);
    to.ends_before = spans.remap_sparse(&from.ends_before);
    (to.name, to.names) = gather_codes(&from.name, &from.names, rows);
    to.kind = gather(&from.kind, rows);
    to.status = gather(&from.status, rows);
    (to.status_message, to.messages) = spans.remap_strings(&from.status_message, &from.messages);
    (to.trace_state, to.trace_states) = spans.remap_strings(&from.trace_state, &from.trace_states);
    to.flags = spans.remap_sparse(&from.flags);
    to.dropped_attributes = spans.remap_sparse(&from.dropped_attributes);
    to.dropped_events = spans.remap_sparse(&from.dropped_events);
    to.dropped_links = spans.remap_sparse(&from.dropped_links);
    (to.span_type, to.span_types) = spans.remap_strings(&from.span_type, &from.span_types);
    to.attrs = spans.remap_attrs(&from.attrs);

    let used = referenced_rows(&from.resource, rows, from.resources.service.len());
    to.resources = gather_resources(&from.resources, &used);
    to.resource = renumber_references(&from.resource, rows, &used);
    let used = referenced_rows(&from.scope, rows, from.scopes.name.len());
    to.scopes = gather_scopes(&from.scopes, &used);
    to.scope = renumber_references(&from.scope, rows, &used);

    to.events = gather_events(&from.events, &spans);
    to.links = gather_links(&from.links, &spans);
    to
}

/// A mapping from old row numbers to new ones.
struct RowMapping {
    new_of_old: Vec<u32>,
    len: usize,
    /// Scratch buffer that all columns reuse: for each new row that has a value in the current column, its index.
    slots: RefCell<Vec<u32>>,
}

impl RowMapping {
    fn new(rows: &[u32], old_len: usize) -> Self {
        let mut new_of_old = vec![NO_ROW; old_len];
        for (new, old) in (0..).zip(rows) {
            new_of_old[*old as usize] = new;
        }
        Self {
            new_of_old,
            len: rows.len(),
            slots: RefCell::default(),
        }
    }

    fn new_row(&self, old: u32) -> Option<u32> {
        Some(self.new_of_old[old as usize]).filter(|new| *new != NO_ROW)
    }

    /// Reorders a sparse column. Sorts the values if very few rows have one, and otherwise orders them with a bit set.
    fn remap_sparse<T: Copy>(&self, from: &SparseColumn<T>) -> SparseColumn<T> {
        if from.len() * 256 < self.len {
            let mut pairs: Vec<(u32, T)> = from
                .iter()
                .filter_map(|(row, value)| Some((self.new_row(row)?, value)))
                .collect();
            pairs.sort_unstable_by_key(|(row, _)| *row);
            let (rows, values) = pairs.into_iter().unzip();
            return SparseColumn { rows, values };
        }
        let mut slots = self.slots.borrow_mut();
        slots.resize(self.len, NO_ROW);
        let slots = slots.as_mut_slice();
        let mut has_value = vec![0_u64; self.len.div_ceil(64)];
        for (at, row) in (0..).zip(&from.rows) {
            if let Some(new) = self.new_row(*row) {
                slots[new as usize] = at;
                has_value[new as usize / 64] |= 1 << (new % 64);
            }
        }
        let mut rows = Vec::with_capacity(from.len().min(self.len));
        for (first, mut bits) in (0_u32..).step_by(64).zip(has_value) {
            while bits != 0 {
                rows.push(first + bits.trailing_zeros());
                bits &= bits - 1;
            }
        }
        let value = |row: &u32| from.values[slots[*row as usize] as usize];
        let values = rows.iter().map(value).collect();
        SparseColumn { rows, values }
    }

    /// Reorders a sparse column of codes, and builds a dictionary of only the remaining values.
    fn remap_strings(&self, from: &SparseColumn<u32>, dict: &Dict) -> (SparseColumn<u32>, Dict) {
        let mut to = self.remap_sparse(from);
        let dict = dict.recode(&mut to.values);
        (to, dict)
    }

    fn remap_attrs(&self, from: &AttrTable) -> AttrTable {
        let mut to = AttrTable::default();
        for (key, column) in from.iter() {
            let remapped = self.remap_key_column(column);
            if !remapped.is_empty() {
                *to.column_mut(key) = remapped;
            }
        }
        to
    }

    fn remap_key_column(&self, from: &KeyColumn) -> KeyColumn {
        let (string, strings) = self.remap_strings(&from.string, &from.strings);
        let (other, others) = self.remap_strings(&from.other, &from.others);
        KeyColumn {
            string,
            strings,
            int: self.remap_sparse(&from.int),
            float: self.remap_sparse(&from.float),
            bool: self.remap_sparse(&from.bool),
            other,
            others,
        }
    }
}

/// Copies the values at `rows`. A column that was not loaded stays empty.
fn gather<T: Copy>(from: &[T], rows: &[u32]) -> Vec<T> {
    if from.is_empty() {
        return Vec::new();
    }
    rows.iter().map(|row| from[*row as usize]).collect()
}

fn gather_codes(from: &[u32], dict: &Dict, rows: &[u32]) -> (Vec<u32>, Dict) {
    let mut codes = gather(from, rows);
    let dict = dict.recode(&mut codes);
    (codes, dict)
}

/// Returns the resource or scope rows that the spans at `rows` use, in the order of first use. `references` gives the
/// resource or scope row of each span.
fn referenced_rows(references: &[u32], rows: &[u32], table_len: usize) -> Vec<u32> {
    if references.is_empty() {
        return Vec::new();
    }
    let mut seen = vec![false; table_len];
    rows.iter()
        .map(|row| references[*row as usize])
        .filter(|reference| !std::mem::replace(&mut seen[*reference as usize], true))
        .collect()
}

fn renumber_references(references: &[u32], rows: &[u32], used: &[u32]) -> Vec<u32> {
    if references.is_empty() {
        return Vec::new();
    }
    let mut new_of_old = vec![NO_ROW; used.iter().max().map_or(0, |max| *max as usize + 1)];
    for (new, old) in (0..).zip(used) {
        new_of_old[*old as usize] = new;
    }
    rows.iter()
        .map(|row| new_of_old[references[*row as usize] as usize])
        .collect()
}

fn gather_traces(to: &mut SpanColumns, from: &SpanColumns, rows: &[u32]) {
    if rows.len() == from.len() {
        to.traces = TraceTable::with_capacity(from.traces.len());
    }
    to.trace.reserve_exact(rows.len());
    to.previous.reserve_exact(rows.len());
    let mut renumbered = vec![NO_ROW; from.traces.len()];
    for (new, old) in (0..).zip(rows) {
        let old_trace = from.trace[*old as usize] as usize;
        let trace = &mut renumbered[old_trace];
        if *trace == NO_ROW {
            *trace = to.traces.push(from.traces.id[old_trace]);
            let at = *trace as usize;
            to.traces.start[at] = from.traces.start[old_trace];
            to.traces.end[at] = from.traces.end[old_trace];
            to.traces.bytes[at] = from.traces.bytes[old_trace];
        }
        to.push_row(*trace);
        if from.traces.root[old_trace] == *old {
            to.traces.root[*trace as usize] = new;
        }
    }
}

fn gather_resources(from: &ResourceTable, used: &[u32]) -> ResourceTable {
    let moves = RowMapping::new(used, from.service.len());
    let (service, services) = gather_codes(&from.service, &from.services, used);
    let (schema_url, schema_urls) = moves.remap_strings(&from.schema_url, &from.schema_urls);
    let (entity_refs, entity_ref_lists) =
        moves.remap_strings(&from.entity_refs, &from.entity_ref_lists);
    ResourceTable {
        service,
        services,
        attrs: moves.remap_attrs(&from.attrs),
        dropped_attributes: moves.remap_sparse(&from.dropped_attributes),
        schema_url,
        schema_urls,
        entity_refs,
        entity_ref_lists,
    }
}

fn gather_scopes(from: &ScopeTable, used: &[u32]) -> ScopeTable {
    let moves = RowMapping::new(used, from.name.len());
    let (name, names) = gather_codes(&from.name, &from.names, used);
    let (version, versions) = gather_codes(&from.version, &from.versions, used);
    let (schema_url, schema_urls) = moves.remap_strings(&from.schema_url, &from.schema_urls);
    let dropped_attributes = moves.remap_sparse(&from.dropped_attributes);
    ScopeTable {
        name,
        names,
        version,
        versions,
        attrs: moves.remap_attrs(&from.attrs),
        dropped_attributes,
        schema_url,
        schema_urls,
    }
}

/// Selects the events or links whose spans are kept. Returns two parallel lists: the new row of each item's span, and
/// the item's own old row. The items are sorted by the new span row.
fn select_events_or_links(spans: &[u32], moves: &RowMapping) -> (Vec<u32>, Vec<u32>) {
    let mut kept: Vec<(u32, u32)> = (0..)
        .zip(spans)
        .filter_map(|(child, span)| Some((moves.new_row(*span)?, child)))
        .collect();
    kept.sort_unstable();
    kept.into_iter().unzip()
}

fn gather_events(from: &EventColumns, moves: &RowMapping) -> EventColumns {
    let (span, rows) = select_events_or_links(&from.span, moves);
    let moves = RowMapping::new(&rows, from.span.len());
    let (name, names) = gather_codes(&from.name, &from.names, &rows);
    EventColumns {
        span,
        time: gather(&from.time, &rows),
        name,
        names,
        attrs: moves.remap_attrs(&from.attrs),
        dropped_attributes: moves.remap_sparse(&from.dropped_attributes),
    }
}

fn gather_links(from: &LinkColumns, moves: &RowMapping) -> LinkColumns {
    let (span, rows) = select_events_or_links(&from.span, moves);
    let moves = RowMapping::new(&rows, from.span.len());
    let (trace_state, trace_states) = moves.remap_strings(&from.trace_state, &from.trace_states);
    LinkColumns {
        span,
        trace_id: gather(&from.trace_id, &rows),
        span_id: gather(&from.span_id, &rows),
        trace_state,
        trace_states,
        flags: moves.remap_sparse(&from.flags),
        attrs: moves.remap_attrs(&from.attrs),
        dropped_attributes: moves.remap_sparse(&from.dropped_attributes),
    }
}
