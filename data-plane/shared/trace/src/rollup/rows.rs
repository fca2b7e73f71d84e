//! Converts the cells of a rollup to synthetic spans, so that the engine can filter and group them like real spans.

use takt_model::{SpanId, TraceId};

use super::{Rollup, SpanGroupRollup};
use crate::span_groups::{SERVICE, SpanExemplar, SpanGroupKey};
use crate::{SpanColumns, ValueRef};

impl Rollup {
    /// Returns one synthetic span for each of `keys`. It starts at the end of the key's interval, and has no duration.
    #[must_use]
    pub fn key_rows(&self, keys: impl Iterator<Item = SpanGroupKey>) -> SpanColumns {
        let mut columns = self.empty_columns();
        let trace = columns.traces.find_or_insert(TraceId::default());
        for key in keys {
            let span = SpanExemplar {
                start: key.minute_end(),
                ..SpanExemplar::default()
            };
            append_span(&mut columns, &key, trace, span);
        }
        columns
    }

    /// Returns one synthetic span for each resource group, in the order of their codes. Only its resource is meaningful.
    #[must_use]
    pub fn resource_rows(&self) -> SpanColumns {
        let key = |resource| SpanGroupKey {
            resource,
            ..SpanGroupKey::default()
        };
        self.key_rows(self.resources.codes().map(key))
    }

    /// Returns the exemplars of `cells` as span columns.
    #[must_use]
    pub fn exemplar_rows(&self, cells: &[&(SpanGroupKey, SpanGroupRollup)]) -> SpanColumns {
        let mut columns = self.empty_columns();
        for (key, cell) in cells.iter().copied() {
            let trace = columns.traces.find_or_insert(cell.exemplar.trace);
            append_span(&mut columns, key, trace, cell.exemplar);
        }
        columns
    }

    /// Returns columns that have no spans, and one resource for each resource group.
    fn empty_columns(&self) -> SpanColumns {
        let mut columns = SpanColumns {
            names: self.names.clone(),
            ..SpanColumns::default()
        };
        let (groups, resources) = (&self.resources, &mut columns.resources);
        for group in groups.codes() {
            let service = groups.value(group, 0).unwrap_or_default();
            resources
                .service
                .push(resources.services.intern(service.as_bytes()));
            let keys =
                std::iter::once(SERVICE).chain(groups.attributes().iter().map(String::as_str));
            for (key, value) in keys.zip(groups.values(group)) {
                if let Some(value) = value {
                    resources
                        .attrs
                        .column_mut(key)
                        .push(group, ValueRef::String(value));
                }
            }
        }
        columns
    }
}

/// Appends a span with the fields of `key` and the ID and times of `span` to the trace with the index `trace`.
fn append_span(columns: &mut SpanColumns, key: &SpanGroupKey, trace: u32, span: SpanExemplar) {
    let (traces, at) = (&mut columns.traces, trace as usize);
    traces.start[at] = traces.start[at].min(span.start);
    traces.end[at] = traces.end[at].max(span.start.saturating_add(span.duration));
    columns.push_row(trace);
    columns.span_id.push(span.span);
    columns.parent_id.push(SpanId([u8::from(!key.is_root); 8]));
    columns.start.push(span.start);
    columns.duration.push(span.duration);
    columns.name.push(key.name);
    columns.kind.push(key.kind);
    columns.status.push(key.status);
    columns.resource.push(key.resource);
}
