//! Encodes vParquet rows as an OTLP `ExportTraceServiceRequest`. The field numbers are from `trace.proto` and `common.proto`.

use takt_model::TraceId;
use takt_trace::encode::{RawAttributeValue, put_value, value_from_json};
use takt_trace::wire::{put_bytes, put_fixed64, put_message, put_varint_field};

use super::projection::{ColumnSelection, KeySelection};
use crate::vparquet::schema::{
    AttributeSchema, LeafId, PhysicalType, RepeatedColumn, SpanSchema, VparquetSchema,
};
use crate::vparquet::table::ShreddedTable;

/// Appends the traces of `table` to `out` as OTLP protobuf. `ids` has the ID of each trace.
pub(super) fn put_traces(
    out: &mut Vec<u8>,
    (schema, table): (&VparquetSchema, &ShreddedTable<'_>),
    needs: &ColumnSelection<'_>,
    ids: &[TraceId],
) {
    let writer = TableToOtlpWriter {
        schema,
        table,
        needs,
    };
    for (trace, id) in ids.iter().enumerate() {
        for resource in table.item_range(schema.trace.resources.list, trace) {
            put_message(out, 1, |out| writer.put_resource_spans(out, *id, resource));
        }
    }
}

struct TableToOtlpWriter<'a> {
    schema: &'a VparquetSchema,
    table: &'a ShreddedTable<'a>,
    needs: &'a ColumnSelection<'a>,
}

impl TableToOtlpWriter<'_> {
    fn put_resource_spans(&self, out: &mut Vec<u8>, trace: TraceId, at: usize) {
        let resources = &self.schema.trace.resources;
        put_message(out, 1, |out| {
            let service = self.table.bytes_at(resources.service, at);
            if !service.is_empty() {
                put_attribute(out, 1, b"service.name", |out| {
                    put_value(out, RawAttributeValue::String(service))
                });
            }
            self.put_attributes(out, 1, &resources.attrs, at, &KeySelection::All);
            self.put_count(out, 2, resources.dropped_attributes, at);
        });
        for scope in self.table.item_range(resources.scopes.list, at) {
            put_message(out, 2, |out| self.put_scope_spans(out, trace, scope));
        }
    }

    fn put_scope_spans(&self, out: &mut Vec<u8>, trace: TraceId, at: usize) {
        let scopes = &self.schema.trace.resources.scopes;
        put_message(out, 1, |out| {
            self.put_text(out, 1, scopes.name, at);
            self.put_text(out, 2, scopes.version, at);
            self.put_attributes(out, 3, &scopes.attrs, at, &KeySelection::All);
            self.put_count(out, 4, scopes.dropped_attributes, at);
        });
        for span in self.table.item_range(scopes.spans.list, at) {
            put_message(out, 2, |out| self.put_span(out, trace, &scopes.spans, span));
        }
    }

    fn put_span(&self, out: &mut Vec<u8>, trace: TraceId, spans: &SpanSchema, at: usize) {
        let (table, events, links) = (self.table, &spans.events, &spans.links);
        let start = table.number_at(spans.start, at);
        put_bytes(out, 1, &trace.0);
        self.put_text(out, 2, spans.id, at);
        self.put_text(out, 3, spans.trace_state, at);
        self.put_text(out, 4, spans.parent_id, at);
        self.put_text(out, 5, spans.name, at);
        self.put_count(out, 6, spans.kind, at);
        put_fixed64(out, 7, start);
        put_fixed64(
            out,
            8,
            start.wrapping_add(table.number_at(spans.duration, at)),
        );
        self.put_attributes(out, 9, &spans.attrs, at, &self.needs.span_keys);
        self.put_count(out, 10, spans.dropped_attributes, at);
        for event in table.item_range(events.list, at) {
            put_message(out, 11, |out| {
                put_fixed64(
                    out,
                    1,
                    start.wrapping_add(table.number_at(events.since_start, event)),
                );
                self.put_text(out, 2, events.name, event);
                self.put_attributes(out, 3, &events.attrs, event, &self.needs.event_keys);
                self.put_count(out, 4, events.dropped_attributes, event);
            });
        }
        self.put_count(out, 12, spans.dropped_events, at);
        for link in table.item_range(links.list, at) {
            put_message(out, 13, |out| {
                self.put_text(out, 1, links.trace_id, link);
                self.put_text(out, 2, links.span_id, link);
                self.put_text(out, 3, links.trace_state, link);
                self.put_attributes(out, 4, &links.attrs, link, &self.needs.link_keys);
                self.put_count(out, 5, links.dropped_attributes, link);
            });
        }
        self.put_count(out, 14, spans.dropped_links, at);
        put_message(out, 15, |out| {
            self.put_text(out, 2, spans.status_message, at);
            self.put_count(out, 3, spans.status, at);
        });
    }

    fn put_attributes(
        &self,
        out: &mut Vec<u8>,
        field: u32,
        attrs: &AttributeSchema,
        owner: usize,
        keys: &KeySelection<'_>,
    ) {
        let table = self.table;
        for at in table.item_range(attrs.list, owner) {
            let key = table.bytes_at(attrs.key, at);
            if keys.contains(key) {
                put_attribute(out, field, key, |out| {
                    self.put_generic_value(out, attrs, at)
                });
            }
        }
        // Dedicated columns outside the projection were not read, so they are empty here and need no key filter.
        for own in &attrs.dedicated {
            let count = table.item_range(own.values.list, owner).len();
            if let (Some(key), 1..) = (&own.key, count) {
                put_attribute(out, field, key.as_bytes(), |out| {
                    self.put_values(out, own.values, owner, count > 1)
                });
            }
        }
    }

    fn put_generic_value(&self, out: &mut Vec<u8>, attrs: &AttributeSchema, at: usize) {
        let table = self.table;
        if let Some(json) = table.item_range(attrs.json.list, at).next() {
            let json = table.bytes_at(attrs.json.leaf, json);
            // Return text that is not valid OTLP/JSON as a string value.
            return match value_from_json(json) {
                Some(value) => put_value(out, RawAttributeValue::Other(&value)),
                None => put_value(out, RawAttributeValue::String(json)),
            };
        }
        let mut typed = [attrs.ints, attrs.doubles, attrs.bools].into_iter();
        let values = typed.find(|values| !table.item_range(values.list, at).is_empty());
        let is_array = table.number_at(attrs.is_array, at) != 0;
        self.put_values(out, values.unwrap_or(attrs.texts), at, is_array);
    }

    fn put_values(&self, out: &mut Vec<u8>, values: RepeatedColumn, owner: usize, is_array: bool) {
        let cell = |at| match (
            self.schema.leaves[values.leaf.0].form,
            self.table.number_at(values.leaf, at),
        ) {
            (PhysicalType::Bytes | PhysicalType::Text, _) => {
                RawAttributeValue::String(self.table.bytes_at(values.leaf, at))
            }
            (PhysicalType::Bool, bits) => RawAttributeValue::Bool(bits != 0),
            (PhysicalType::Double, bits) => RawAttributeValue::Float(f64::from_bits(bits)),
            (
                PhysicalType::I32 | PhysicalType::U32 | PhysicalType::I64 | PhysicalType::U64,
                bits,
            ) => RawAttributeValue::Int(bits.cast_signed()),
        };
        let cells = self.table.item_range(values.list, owner).map(cell);
        match is_array {
            true => put_message(out, 5, |out| {
                cells.for_each(|cell| put_message(out, 1, |out| put_value(out, cell)))
            }),
            false => cells.take(1).for_each(|cell| put_value(out, cell)),
        }
    }

    fn put_text(&self, out: &mut Vec<u8>, field: u32, leaf: LeafId, at: usize) {
        let bytes = self.table.bytes_at(leaf, at);
        if !bytes.is_empty() {
            put_bytes(out, field, bytes);
        }
    }

    fn put_count(&self, out: &mut Vec<u8>, field: u32, leaf: LeafId, at: usize) {
        let number = self.table.number_at(leaf, at);
        if number != 0 {
            put_varint_field(out, field, number);
        }
    }
}

fn put_attribute(out: &mut Vec<u8>, field: u32, key: &[u8], value: impl FnOnce(&mut Vec<u8>)) {
    put_message(out, field, |out| {
        put_bytes(out, 1, key);
        put_message(out, 2, value);
    });
}
