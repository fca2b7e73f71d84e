//! Encodes span columns as OTLP protobuf, and converts between protobuf and JSON (OTLP/JSON and Tempo's dialect).

mod attributes;
mod json;
mod otlp_json;
mod repair;
mod schema;
mod unconverted;

use crate::columns::SpanColumns;
use crate::wire::{put_bytes, put_fixed32, put_fixed64, put_message, put_varint_field};

pub use attributes::{AttributeReader, RawAttributeValue};
pub use json::{to_otlp_json, to_tempo_json, value_to_json};
pub use otlp_json::{JsonError, from_otlp_json, value_from_json};
pub use repair::repair_json;
pub use unconverted::SpanConversionError;

/// Encodes rows as OTLP `TracesData` (the same bytes as an `ExportTraceServiceRequest`), grouped by
/// resource and then scope in the order of first use. `resource`, `scope` and `status` are always
/// written, even if they are empty, as in Tempo.
#[must_use]
pub fn encode_trace_proto(columns: &SpanColumns, rows: &[u32]) -> Vec<u8> {
    let groups = group_by_resource_and_scope(columns, rows);
    let mut out = Vec::with_capacity(rows.len() * 400);
    let mut writer = OtlpWriter::new(columns, &groups);
    for (resource, scopes) in &groups {
        put_message(&mut out, 1, |out| {
            writer.put_resource_spans(out, *resource, scopes)
        });
    }
    out
}

/// The row of a resource with its scopes, or the row of a scope with the rows of its spans.
pub type RowsByKey<T> = (u32, Vec<T>);

/// Groups rows by resource and then by scope, both in the order of first use.
#[must_use]
pub fn group_by_resource_and_scope(
    columns: &SpanColumns,
    rows: &[u32],
) -> Vec<RowsByKey<RowsByKey<u32>>> {
    let by_scope = |rows: &[u32]| group_rows_by(rows, |row| columns.scope[row as usize]);
    let resources = group_rows_by(rows, |row| columns.resource[row as usize]).into_iter();
    resources
        .map(|(resource, rows)| (resource, by_scope(&rows)))
        .collect()
}

/// Groups rows by `key`. The groups are in the order of their first rows.
fn group_rows_by(rows: &[u32], key: impl Fn(u32) -> u32) -> Vec<RowsByKey<u32>> {
    let mut positions = hashbrown::HashMap::<u32, usize, foldhash::fast::FixedState>::with_hasher(
        foldhash::fast::FixedState::with_seed(4),
    );
    let mut groups: Vec<RowsByKey<u32>> = Vec::new();
    for row in rows {
        let key = key(*row);
        let at = *positions.entry(key).or_insert_with(|| {
            groups.push((key, Vec::new()));
            groups.len() - 1
        });
        groups[at].1.push(*row);
    }
    groups
}

/// Writes spans from columns as OTLP protobuf. The spans must be written in the order of the groups passed to `new`,
/// because the writer reads attributes sequentially in that order.
struct OtlpWriter<'a> {
    columns: &'a SpanColumns,
    resources: AttributeReader<'a>,
    scopes: AttributeReader<'a>,
    spans: AttributeReader<'a>,
    events: AttributeReader<'a>,
    links: AttributeReader<'a>,
    /// The number of resources, scopes, spans, events and links written so far.
    written: WrittenCounts,
}

#[derive(Default)]
struct WrittenCounts {
    resources: usize,
    scopes: usize,
    spans: usize,
    events: usize,
    links: usize,
}

/// Increments `count` and returns its previous value.
fn post_increment(count: &mut usize) -> usize {
    *count += 1;
    *count - 1
}

impl<'a> OtlpWriter<'a> {
    fn new(columns: &'a SpanColumns, groups: &[RowsByKey<RowsByKey<u32>>]) -> Self {
        let resources = groups.iter().map(|(resource, _)| *resource).collect();
        let scopes = || groups.iter().flat_map(|(_, scopes)| scopes);
        let rows: Vec<u32> = scopes().flat_map(|(_, rows)| rows).copied().collect();
        let events = rows
            .iter()
            .flat_map(|row| columns.event_rows(*row))
            .collect();
        let links = rows
            .iter()
            .flat_map(|row| columns.link_rows(*row))
            .collect();
        let scopes = scopes().map(|(scope, _)| *scope).collect();
        Self {
            columns,
            resources: AttributeReader::new(&columns.resources.attrs, resources),
            scopes: AttributeReader::new(&columns.scopes.attrs, scopes),
            spans: AttributeReader::new(&columns.attrs, rows),
            events: AttributeReader::new(&columns.events.attrs, events),
            links: AttributeReader::new(&columns.links.attrs, links),
            written: WrittenCounts::default(),
        }
    }

    fn put_resource_spans(&mut self, out: &mut Vec<u8>, resource: u32, scopes: &[RowsByKey<u32>]) {
        let table = &self.columns.resources;
        let attributes = self
            .resources
            .attributes_at(post_increment(&mut self.written.resources));
        put_message(out, 1, |out| {
            put_attributes(out, 1, attributes);
            put_nonzero(out, 2, table.dropped_attributes.get(resource));
            if let Some(list) = table.entity_refs.get(resource) {
                out.extend_from_slice(table.entity_ref_lists.get(list));
            }
        });
        for (scope, rows) in scopes {
            put_message(out, 2, |out| self.put_scope_spans(out, *scope, rows));
        }
        if let Some(url) = table.schema_url.get(resource) {
            put_bytes(out, 3, table.schema_urls.get(url));
        }
    }

    fn put_scope_spans(&mut self, out: &mut Vec<u8>, scope: u32, rows: &[u32]) {
        let table = &self.columns.scopes;
        let attributes = self
            .scopes
            .attributes_at(post_increment(&mut self.written.scopes));
        put_message(out, 1, |out| {
            put_text(out, 1, table.names.get(table.name[scope as usize]));
            put_text(out, 2, table.versions.get(table.version[scope as usize]));
            put_attributes(out, 3, attributes);
            put_nonzero(out, 4, table.dropped_attributes.get(scope));
        });
        for row in rows {
            put_message(out, 2, |out| self.put_span(out, *row));
        }
        if let Some(url) = table.schema_url.get(scope) {
            put_bytes(out, 3, table.schema_urls.get(url));
        }
    }

    fn put_span(&mut self, out: &mut Vec<u8>, row: u32) {
        let (columns, at) = (self.columns, row as usize);
        put_bytes(out, 1, &columns.traces.id[columns.trace[at] as usize].0);
        put_bytes(out, 2, &columns.span_id[at].0);
        if let Some(state) = columns.trace_state.get(row) {
            put_bytes(out, 3, columns.trace_states.get(state));
        }
        if !columns.parent_id[at].is_zero() {
            put_bytes(out, 4, &columns.parent_id[at].0);
        }
        put_text(out, 5, columns.names.get(columns.name[at]));
        put_nonzero(out, 6, Some(u32::from(columns.kind[at])));
        put_time(out, 7, columns.start[at]);
        put_time(out, 8, columns.end_time(row));
        put_attributes(
            out,
            9,
            self.spans
                .attributes_at(post_increment(&mut self.written.spans)),
        );
        put_nonzero(out, 10, columns.dropped_attributes.get(row));
        for event in columns.event_rows(row) {
            put_message(out, 11, |out| self.put_event(out, event));
        }
        put_nonzero(out, 12, columns.dropped_events.get(row));
        for link in columns.link_rows(row) {
            put_message(out, 13, |out| self.put_link(out, link));
        }
        put_nonzero(out, 14, columns.dropped_links.get(row));
        put_message(out, 15, |out| {
            if let Some(message) = columns.status_message.get(row) {
                put_bytes(out, 2, columns.messages.get(message));
            }
            put_nonzero(out, 3, Some(u32::from(columns.status[at])));
        });
        if let Some(flags) = columns.flags.get(row) {
            put_fixed32(out, 16, flags);
        }
        if let Some(span_type) = columns.span_type.get(row) {
            put_bytes(out, 17, columns.span_types.get(span_type));
        }
    }

    fn put_event(&mut self, out: &mut Vec<u8>, event: u32) {
        let events = &self.columns.events;
        put_time(out, 1, events.time[event as usize]);
        put_text(out, 2, events.names.get(events.name[event as usize]));
        put_attributes(
            out,
            3,
            self.events
                .attributes_at(post_increment(&mut self.written.events)),
        );
        put_nonzero(out, 4, events.dropped_attributes.get(event));
    }

    fn put_link(&mut self, out: &mut Vec<u8>, link: u32) {
        let links = &self.columns.links;
        put_bytes(out, 1, &links.trace_id[link as usize].0);
        put_bytes(out, 2, &links.span_id[link as usize].0);
        if let Some(state) = links.trace_state.get(link) {
            put_bytes(out, 3, links.trace_states.get(state));
        }
        put_attributes(
            out,
            4,
            self.links
                .attributes_at(post_increment(&mut self.written.links)),
        );
        put_nonzero(out, 5, links.dropped_attributes.get(link));
        if let Some(flags) = links.flags.get(link) {
            put_fixed32(out, 6, flags);
        }
    }
}

fn put_attributes(out: &mut Vec<u8>, field: u32, attributes: &[(&[u8], RawAttributeValue<'_>)]) {
    for (key, value) in attributes {
        put_message(out, field, |out| {
            put_text(out, 1, key);
            put_message(out, 2, |out| put_value(out, *value));
        });
    }
}

/// Writes the fields of an `AnyValue`. Writes zero values too, because the field number gives the value's type.
pub fn put_value(out: &mut Vec<u8>, value: RawAttributeValue<'_>) {
    match value {
        RawAttributeValue::String(text) => put_bytes(out, 1, text),
        RawAttributeValue::Bool(flag) => put_varint_field(out, 2, u64::from(flag)),
        RawAttributeValue::Int(number) => put_varint_field(out, 3, number.cast_unsigned()),
        RawAttributeValue::Float(number) => put_fixed64(out, 4, number.to_bits()),
        RawAttributeValue::Other(encoded) => out.extend_from_slice(encoded),
    }
}

fn put_text(out: &mut Vec<u8>, field: u32, text: &[u8]) {
    if !text.is_empty() {
        put_bytes(out, field, text);
    }
}

fn put_nonzero(out: &mut Vec<u8>, field: u32, number: Option<u32>) {
    if let Some(number) = number.filter(|number| *number != 0) {
        put_varint_field(out, field, u64::from(number));
    }
}

fn put_time(out: &mut Vec<u8>, field: u32, nanos: u64) {
    if nanos != 0 {
        put_fixed64(out, field, nanos);
    }
}

#[cfg(test)]
mod tests;
