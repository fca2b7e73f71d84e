//! Concatenates span columns, so that a trace that is split across several sources can be queried as one.

use crate::attrs::{AttrTable, KeyColumn, SparseColumn};
use crate::columns::{EventColumns, LinkColumns, NO_ROW, ResourceTable, ScopeTable, SpanColumns};
use crate::dict::Dict;

/// Concatenates several sets of spans. A trace that occurs in several of `fragments` becomes one trace. The `parent`
/// column is not filled, because a span's parent can be in any fragment.
///
/// A column is empty in the result unless every fragment with spans has that column loaded. Duplicate spans are kept,
/// because the caller decides which spans are the same.
#[must_use]
pub fn join(fragments: &[SpanColumns]) -> SpanColumns {
    let mut all = SpanColumns::default();
    reserve(&mut all, fragments);
    for fragment in fragments.iter().filter(|fragment| !fragment.is_empty()) {
        append(&mut all, fragment);
    }
    all
}

/// Reserves capacity in the large columns of `to` for the spans of all `fragments`. This avoids the copies and the
/// unused capacity of gradual growth.
fn reserve(to: &mut SpanColumns, fragments: &[SpanColumns]) {
    let spans = fragments.iter().map(SpanColumns::len).sum();
    for ids in [&mut to.span_id, &mut to.parent_id] {
        ids.reserve_exact(spans);
    }
    for numbers in [&mut to.start, &mut to.duration] {
        numbers.reserve_exact(spans);
    }
    for codes in [
        &mut to.trace,
        &mut to.previous,
        &mut to.name,
        &mut to.resource,
        &mut to.scope,
    ] {
        codes.reserve_exact(spans);
    }
    let mut lengths = Vec::<[usize; 2]>::new();
    for (key, column) in fragments.iter().flat_map(|from| from.attrs.iter()) {
        let code = to.attrs.intern_key(key) as usize;
        lengths.resize(to.attrs.columns.len(), [0; 2]);
        lengths[code][0] += column.string.len();
        lengths[code][1] += column.int.len();
    }
    for (column, [strings, ints]) in to.attrs.columns.iter_mut().zip(lengths) {
        column.string.reserve(strings);
        column.int.reserve(ints);
    }
}

/// Appends the spans of `from` to `to`, without duplicating their resources and scopes. `from` must have been created
/// from `to` with [`SpanColumns::clone_without_spans`], so that both number their resources and scopes alike.
pub fn extend(to: &mut SpanColumns, from: &SpanColumns) {
    let mut dense = append_span_columns(to, from);
    dense.append_references(&mut to.resource, &from.resource, 0);
    dense.append_references(&mut to.scope, &from.scope, 0);
    if from.resources.service.len() > to.resources.service.len() {
        to.resources = from.resources.clone();
    }
    if from.scopes.name.len() > to.scopes.name.len() {
        to.scopes = from.scopes.clone();
    }
}

/// Appends the spans of `from` to `to`, as [`join`] does.
pub fn append(to: &mut SpanColumns, from: &SpanColumns) {
    let mut dense = append_span_columns(to, from);
    dense.append_references(&mut to.resource, &from.resource, to.resources.service.len());
    append_resources(&mut to.resources, &from.resources);
    dense.append_references(&mut to.scope, &from.scope, to.scopes.name.len());
    append_scopes(&mut to.scopes, &from.scopes);
}

/// Appends the spans, events, links and traces of `from` to `to`. Returns the appender with which the caller then adds
/// each span's resource and scope.
fn append_span_columns(to: &mut SpanColumns, from: &SpanColumns) -> DenseColumnAppender {
    let base = to_row_index(to.len());
    merge_traces(to, from, base);
    let mut dense = DenseColumnAppender {
        target_rows: base as usize,
        source_rows: from.len(),
    };
    dense.extend(&mut to.span_id, &from.span_id);
    dense.extend(&mut to.parent_id, &from.parent_id);
    dense.extend(&mut to.start, &from.start);
    dense.extend(&mut to.duration, &from.duration);
    append_sparse(&mut to.ends_before, &from.ends_before, base);
    dense.append_codes(&mut to.name, &mut to.names, &from.name, &from.names);
    dense.extend(&mut to.kind, &from.kind);
    dense.extend(&mut to.status, &from.status);
    append_strings(
        (&mut to.status_message, &mut to.messages),
        (&from.status_message, &from.messages),
        base,
    );
    append_strings(
        (&mut to.trace_state, &mut to.trace_states),
        (&from.trace_state, &from.trace_states),
        base,
    );
    append_sparse(&mut to.flags, &from.flags, base);
    append_sparse(&mut to.dropped_attributes, &from.dropped_attributes, base);
    append_sparse(&mut to.dropped_events, &from.dropped_events, base);
    append_sparse(&mut to.dropped_links, &from.dropped_links, base);
    append_strings(
        (&mut to.span_type, &mut to.span_types),
        (&from.span_type, &from.span_types),
        base,
    );
    append_attrs(&mut to.attrs, &from.attrs, base);
    append_events(&mut to.events, &from.events, base);
    append_links(&mut to.links, &from.links, base);
    dense
}

/// Appends to columns that have a value in every row. The target has `target_rows` rows, and the source has
/// `source_rows` rows.
struct DenseColumnAppender {
    target_rows: usize,
    source_rows: usize,
}

impl DenseColumnAppender {
    /// Returns whether both `to` and `from` have a value for every row. Otherwise clears `to`, so that the joined
    /// column counts as not loaded.
    fn clear_unless_both_loaded<T, U>(&self, to: &mut Vec<T>, from: &[U]) -> bool {
        let complete = to.len() == self.target_rows && from.len() == self.source_rows;
        if !complete {
            to.clear();
        }
        complete
    }

    fn extend<T: Copy>(&mut self, to: &mut Vec<T>, from: &[T]) {
        if self.clear_unless_both_loaded(to, from) {
            to.extend_from_slice(from);
        }
    }

    fn append_codes(&mut self, to: &mut Vec<u32>, dict: &mut Dict, from: &[u32], others: &Dict) {
        if self.clear_unless_both_loaded(to, from) {
            let renamed = merge_dict(dict, others);
            to.extend(from.iter().map(|code| renamed[*code as usize]));
        }
    }

    /// Appends each span's resource or scope row from `from` to `to`, increased by the offset `known`. The offset is
    /// where the source's resources or scopes start in the target's table.
    fn append_references(&mut self, to: &mut Vec<u32>, from: &[u32], known: usize) {
        if self.clear_unless_both_loaded(to, from) {
            let known = to_row_index(known);
            to.extend(from.iter().map(|reference| reference + known));
        }
    }
}

/// Interns all entries of `others` in `dict`. Returns the new code for each code of `others`.
fn merge_dict(dict: &mut Dict, others: &Dict) -> Vec<u32> {
    others.iter().map(|value| dict.intern(value)).collect()
}

fn to_row_index(n: usize) -> u32 {
    u32::try_from(n).expect("rows are u32 by construction")
}

fn append_sparse<T: Copy>(to: &mut SparseColumn<T>, from: &SparseColumn<T>, base: u32) {
    to.rows.extend(from.rows.iter().map(|row| base + row));
    to.values.extend_from_slice(&from.values);
}

fn append_strings(
    to: (&mut SparseColumn<u32>, &mut Dict),
    from: (&SparseColumn<u32>, &Dict),
    base: u32,
) {
    let renamed = merge_dict(to.1, from.1);
    to.0.rows.extend(from.0.rows.iter().map(|row| base + row));
    let codes = from.0.values.iter();
    to.0.values
        .extend(codes.map(|code| renamed[*code as usize]));
}

fn append_attrs(to: &mut AttrTable, from: &AttrTable, base: u32) {
    for (key, column) in from.iter() {
        append_key_column(to.column_mut(key), column, base);
    }
}

fn append_key_column(to: &mut KeyColumn, from: &KeyColumn, base: u32) {
    append_strings(
        (&mut to.string, &mut to.strings),
        (&from.string, &from.strings),
        base,
    );
    append_sparse(&mut to.int, &from.int, base);
    append_sparse(&mut to.float, &from.float, base);
    append_sparse(&mut to.bool, &from.bool, base);
    append_strings(
        (&mut to.other, &mut to.others),
        (&from.other, &from.others),
        base,
    );
}

fn append_resources(to: &mut ResourceTable, from: &ResourceTable) {
    let base = to_row_index(to.service.len());
    let renamed = merge_dict(&mut to.services, &from.services);
    to.service
        .extend(from.service.iter().map(|code| renamed[*code as usize]));
    append_attrs(&mut to.attrs, &from.attrs, base);
    append_sparse(&mut to.dropped_attributes, &from.dropped_attributes, base);
    append_strings(
        (&mut to.schema_url, &mut to.schema_urls),
        (&from.schema_url, &from.schema_urls),
        base,
    );
    append_strings(
        (&mut to.entity_refs, &mut to.entity_ref_lists),
        (&from.entity_refs, &from.entity_ref_lists),
        base,
    );
}

fn append_scopes(to: &mut ScopeTable, from: &ScopeTable) {
    let base = to_row_index(to.name.len());
    let renamed = merge_dict(&mut to.names, &from.names);
    to.name
        .extend(from.name.iter().map(|code| renamed[*code as usize]));
    let renamed = merge_dict(&mut to.versions, &from.versions);
    to.version
        .extend(from.version.iter().map(|code| renamed[*code as usize]));
    append_attrs(&mut to.attrs, &from.attrs, base);
    append_sparse(&mut to.dropped_attributes, &from.dropped_attributes, base);
    append_strings(
        (&mut to.schema_url, &mut to.schema_urls),
        (&from.schema_url, &from.schema_urls),
        base,
    );
}

fn append_events(to: &mut EventColumns, from: &EventColumns, spans: u32) {
    let mut dense = DenseColumnAppender {
        target_rows: to.span.len(),
        source_rows: from.span.len(),
    };
    let base = to_row_index(to.span.len());
    to.span.extend(from.span.iter().map(|span| spans + span));
    dense.extend(&mut to.time, &from.time);
    dense.append_codes(&mut to.name, &mut to.names, &from.name, &from.names);
    append_attrs(&mut to.attrs, &from.attrs, base);
    append_sparse(&mut to.dropped_attributes, &from.dropped_attributes, base);
}

fn append_links(to: &mut LinkColumns, from: &LinkColumns, spans: u32) {
    let mut dense = DenseColumnAppender {
        target_rows: to.span.len(),
        source_rows: from.span.len(),
    };
    let base = to_row_index(to.span.len());
    to.span.extend(from.span.iter().map(|span| spans + span));
    dense.extend(&mut to.trace_id, &from.trace_id);
    dense.extend(&mut to.span_id, &from.span_id);
    append_strings(
        (&mut to.trace_state, &mut to.trace_states),
        (&from.trace_state, &from.trace_states),
        base,
    );
    append_sparse(&mut to.flags, &from.flags, base);
    append_attrs(&mut to.attrs, &from.attrs, base);
    append_sparse(&mut to.dropped_attributes, &from.dropped_attributes, base);
}

/// Adds the traces of `from` to the trace table of `to`. A trace in both gets the combined time range and counts, and
/// the earlier root span. `base` is the row in `to` of the first span of `from`.
fn merge_traces(to: &mut SpanColumns, from: &SpanColumns, base: u32) {
    let renumbered: Vec<u32> = (0..from.traces.len())
        .map(|old| {
            let trace = to.traces.find_or_insert(from.traces.id[old]);
            let (table, at) = (&mut to.traces, trace as usize);
            table.start[at] = table.start[at].min(from.traces.start[old]);
            table.end[at] = table.end[at].max(from.traces.end[old]);
            table.bytes[at] += from.traces.bytes[old];
            let theirs = from.traces.root[old];
            if theirs != NO_ROW {
                let mine = table.root[at];
                let earlier =
                    mine == NO_ROW || from.start.get(theirs as usize) < to.start.get(mine as usize);
                if earlier {
                    table.root[at] = base + theirs;
                }
            }
            trace
        })
        .collect();
    for trace in &from.trace {
        to.push_row(renumbered[*trace as usize]);
    }
}
