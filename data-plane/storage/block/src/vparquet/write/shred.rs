//! Converts traces from span columns to a `ShreddedTable`: flat value columns plus the offsets of vParquet's nested lists.

use takt_model::SpanId;
use takt_trace::SpanColumns;
use takt_trace::encode::{
    AttributeReader, RawAttributeValue, RowsByKey, group_by_resource_and_scope,
};
use takt_trace::{AttrTable, Dict, SparseColumn};

use super::attributes;
use super::nested_sets::{self, NestedSetNode};
use crate::vparquet::schema::{AttributeSchema, LeafId, VparquetSchema};
use crate::vparquet::table::ShreddedTable;

/// The rows of one trace, grouped by resource and then by scope.
type GroupedTraceRows = Vec<RowsByKey<RowsByKey<u32>>>;

/// Builds a table of the traces at the indexes `traces`, in that order. Spans keep their arrival order within each scope.
pub(super) fn shred_traces<'a>(
    columns: &SpanColumns,
    schema: &'a VparquetSchema,
    traces: &[u32],
) -> ShreddedTable<'a> {
    let batches = traces.iter().map(|trace| {
        let mut rows: Vec<u32> = columns.trace_rows(*trace).collect();
        rows.reverse();
        group_by_resource_and_scope(columns, &rows)
    });
    let batches: Vec<GroupedTraceRows> = batches.collect();
    let mut shredder = TraceShredder {
        columns,
        schema,
        table: ShreddedTable::new(schema, traces.len()),
    };
    let resources: Vec<&RowsByKey<RowsByKey<u32>>> = batches.iter().flatten().collect();
    let scopes: Vec<&RowsByKey<u32>> = resources.iter().flat_map(|(_, scopes)| scopes).collect();
    let rows: Vec<u32> = scopes.iter().flat_map(|(_, rows)| rows).copied().collect();
    let mut rest = &rows[..];
    for (trace, resources) in traces.iter().zip(&batches) {
        let own;
        (own, rest) = rest.split_at(columns.traces.spans[*trace as usize] as usize);
        shredder.push_trace(*trace, resources.len());
        shredder.push_nested_sets(&nested_sets::compute_nested_sets(columns, own));
    }
    shredder.push_resources(&resources);
    shredder.push_scopes(&scopes);
    shredder.push_events(&rows);
    shredder.push_links(&rows);
    shredder.push_spans(rows);
    shredder.table
}

struct TraceShredder<'c, 'a> {
    columns: &'c SpanColumns,
    schema: &'a VparquetSchema,
    table: ShreddedTable<'a>,
}

impl TraceShredder<'_, '_> {
    fn push_trace(&mut self, ordinal: u32, resources: usize) {
        let (table, trace) = (&mut self.table, &self.schema.trace);
        let summary = self.columns.trace_summary(ordinal);
        table.push_bytes(trace.id, &summary.id.0);
        let text = format!("{:x}", u128::from_be_bytes(summary.id.0));
        table.push_bytes(trace.id_text, text.as_bytes());
        table.push_number(trace.start, summary.start);
        table.push_number(trace.end, summary.end);
        table.push_number(trace.duration, summary.end.saturating_sub(summary.start));
        table.push_bytes(trace.root_service, summary.root_service.as_bytes());
        table.push_bytes(trace.root_name, summary.root_name.as_bytes());
        table.push_item_count(trace.services.list, summary.services.len());
        for (name, spans, errors) in summary.services {
            table.push_bytes(trace.services.name, name.as_bytes());
            table.push_number(trace.services.spans, spans);
            table.push_number(trace.services.errors, errors);
        }
        table.push_item_count(trace.resources.list, resources);
    }

    fn push_nested_sets(&mut self, nested: &[NestedSetNode]) {
        let (table, spans) = (&mut self.table, &self.schema.trace.resources.scopes.spans);
        for span in nested {
            table.push_number(spans.parent_left, span.parent.cast_unsigned());
            table.push_number(spans.left, span.left.cast_unsigned());
            table.push_number(spans.right, span.right.cast_unsigned());
            if let Some(children) = spans.children {
                table.push_number(children, span.children.cast_unsigned());
            }
        }
    }

    fn push_resources(&mut self, all: &[&RowsByKey<RowsByKey<u32>>]) {
        let (known, resources) = (&self.columns.resources, &self.schema.trace.resources);
        let mut attrs =
            AttributeReader::new(&known.attrs, all.iter().map(|(row, _)| *row).collect());
        for (at, (row, scopes)) in all.iter().enumerate() {
            let service = known.services.get(known.service[*row as usize]);
            self.table.push_bytes(resources.service, service);
            // An empty `ServiceName` column value reads as absent, so an empty `service.name` stays among the attributes.
            let is_other = |(key, _): &&(&[u8], RawAttributeValue<'_>)| {
                service.is_empty() || *key != b"service.name"
            };
            let others = attrs.attributes_at(at).iter().filter(is_other);
            attributes::push_attributes(
                &mut self.table,
                &resources.attrs,
                self.schema.is_v5,
                others,
            );
            self.push_count(
                resources.dropped_attributes,
                &known.dropped_attributes,
                *row,
            );
            self.table
                .push_item_count(resources.scopes.list, scopes.len());
        }
    }

    fn push_scopes(&mut self, all: &[&RowsByKey<u32>]) {
        let (known, scopes) = (&self.columns.scopes, &self.schema.trace.resources.scopes);
        for (row, spans) in all {
            let at = *row as usize;
            self.table
                .push_bytes(scopes.name, known.names.get(known.name[at]));
            self.table
                .push_bytes(scopes.version, known.versions.get(known.version[at]));
            self.push_count(scopes.dropped_attributes, &known.dropped_attributes, *row);
            self.table.push_item_count(scopes.spans.list, spans.len());
            if let Some(count) = scopes.span_count {
                self.table.push_number(count, spans.len() as u64);
            }
        }
        self.push_attributes(
            &scopes.attrs,
            &known.attrs,
            all.iter().map(|(row, _)| *row).collect(),
        );
    }

    fn push_spans(&mut self, rows: Vec<u32>) {
        let (known, spans) = (self.columns, &self.schema.trace.resources.scopes.spans);
        for row in rows.iter().copied() {
            let (table, at) = (&mut self.table, row as usize);
            let start = known.start[at];
            table.push_bytes(spans.id, &known.span_id[at].0);
            table.push_bytes(spans.parent_id, id_or_empty(&known.parent_id[at]));
            table.push_bytes(spans.name, known.names.get(known.name[at]));
            table.push_number(spans.kind, known.kind[at]);
            table.push_number(spans.start, start);
            table.push_number(spans.duration, known.end_time(row).wrapping_sub(start));
            table.push_number(spans.status, known.status[at]);
            for (seconds, leaf) in &spans.rounded {
                // Subtract 1 ns because each interval includes its end and excludes its start.
                table.push_number(*leaf, start.saturating_sub(1) / (seconds * 1_000_000_000));
            }
            self.push_string(
                spans.trace_state,
                (&known.trace_state, &known.trace_states),
                row,
            );
            self.push_string(
                spans.status_message,
                (&known.status_message, &known.messages),
                row,
            );
            self.push_count(spans.dropped_attributes, &known.dropped_attributes, row);
            self.push_count(spans.dropped_events, &known.dropped_events, row);
            self.push_count(spans.dropped_links, &known.dropped_links, row);
        }
        self.push_attributes(&spans.attrs, &known.attrs, rows);
    }

    fn push_events(&mut self, spans: &[u32]) {
        let (known, events) = (
            &self.columns.events,
            &self.schema.trace.resources.scopes.spans.events,
        );
        let mut rows = Vec::new();
        for span in spans {
            let own = self.columns.event_rows(*span);
            self.table.push_item_count(events.list, own.len());
            for row in own {
                let since =
                    known.time[row as usize].wrapping_sub(self.columns.start[*span as usize]);
                self.table.push_number(events.since_start, since);
                self.table
                    .push_bytes(events.name, known.names.get(known.name[row as usize]));
                self.push_count(events.dropped_attributes, &known.dropped_attributes, row);
                rows.push(row);
            }
        }
        self.push_attributes(&events.attrs, &known.attrs, rows);
    }

    fn push_links(&mut self, spans: &[u32]) {
        let (known, links) = (
            &self.columns.links,
            &self.schema.trace.resources.scopes.spans.links,
        );
        let mut rows = Vec::new();
        for span in spans {
            let own = self.columns.link_rows(*span);
            self.table.push_item_count(links.list, own.len());
            for row in own {
                self.table
                    .push_bytes(links.trace_id, &known.trace_id[row as usize].0);
                self.table
                    .push_bytes(links.span_id, &known.span_id[row as usize].0);
                self.push_string(
                    links.trace_state,
                    (&known.trace_state, &known.trace_states),
                    row,
                );
                self.push_count(links.dropped_attributes, &known.dropped_attributes, row);
                rows.push(row);
            }
        }
        self.push_attributes(&links.attrs, &known.attrs, rows);
    }

    fn push_attributes(&mut self, attrs: &AttributeSchema, known: &AttrTable, rows: Vec<u32>) {
        let (count, mut of_rows) = (rows.len(), AttributeReader::new(known, rows));
        for at in 0..count {
            attributes::push_attributes(
                &mut self.table,
                attrs,
                self.schema.is_v5,
                of_rows.attributes_at(at),
            );
        }
    }

    fn push_string(&mut self, leaf: LeafId, (codes, texts): (&SparseColumn<u32>, &Dict), row: u32) {
        let text = codes.get(row).map(|code| texts.get(code));
        self.table.push_bytes(leaf, text.unwrap_or_default());
    }

    fn push_count(&mut self, leaf: LeafId, counts: &SparseColumn<u32>, row: u32) {
        self.table.push_number(leaf, counts.get(row).unwrap_or(0));
    }
}

fn id_or_empty(id: &SpanId) -> &[u8] {
    if id.is_zero() { &[] } else { &id.0 }
}
