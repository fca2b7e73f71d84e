//! Determines which vParquet columns and attribute keys a projection needs.

use takt_trace::{Column, Projection};

use crate::vparquet::schema::{AttributeSchema, LeafId, VparquetSchema};

/// The link attribute for OpenTracing references. A span with a `child_of` link into its own trace is not a root.
const REFERENCE_TYPE: &str = "opentracing.ref_type";

pub(super) struct ColumnSelection<'a> {
    projection: &'a Projection,
    pub(super) span_keys: KeySelection<'a>,
    pub(super) event_keys: KeySelection<'a>,
    pub(super) link_keys: KeySelection<'a>,
    /// Whether the columns that identify each trace's root span must be read.
    roots: bool,
}

pub(super) enum KeySelection<'a> {
    All,
    Only(Vec<&'a str>),
}

impl KeySelection<'_> {
    pub(super) fn contains(&self, key: &[u8]) -> bool {
        match self {
            Self::All => true,
            Self::Only(keys) => keys.iter().any(|known| known.as_bytes() == key),
        }
    }

    /// Returns the columns for the selected keys. Includes the generic columns, which store values that do not fit a dedicated column.
    fn required_leaves(&self, attrs: &AttributeSchema) -> Vec<LeafId> {
        if matches!(self, Self::Only(keys) if keys.is_empty()) {
            return Vec::new();
        }
        let own = attrs.dedicated.iter();
        let own = own.filter(|own| {
            own.key
                .as_ref()
                .is_some_and(|key| self.contains(key.as_bytes()))
        });
        let values = [
            attrs.texts,
            attrs.ints,
            attrs.doubles,
            attrs.bools,
            attrs.json,
        ];
        let values = own
            .map(|own| own.values)
            .chain(values)
            .map(|many| many.leaf);
        values.chain([attrs.key, attrs.is_array]).collect()
    }
}

impl<'a> ColumnSelection<'a> {
    pub(super) fn from_projection(projection: &'a Projection) -> Self {
        let of_roots = [
            Column::Name,
            Column::Resource,
            Column::Parent,
            Column::ParentId,
            Column::IsRoot,
        ];
        let roots = of_roots.iter().any(|column| projection.has(column));
        let (mut spans, mut events, mut links) = (Vec::new(), Vec::new(), Vec::new());
        if let Projection::Only(columns) = projection {
            for column in columns {
                match column {
                    Column::Attr(key) => spans.push(key.as_str()),
                    Column::EventAttr(key) => events.push(key.as_str()),
                    Column::LinkAttr(key) => links.push(key.as_str()),
                    _ => {}
                }
            }
        }
        links.extend(roots.then_some(REFERENCE_TYPE));
        let select = |all: Column, keys: Vec<&'a str>| match projection.has(&all) {
            true => KeySelection::All,
            false => KeySelection::Only(keys),
        };
        Self {
            projection,
            span_keys: select(Column::Attrs, spans),
            event_keys: select(Column::EventAttrs, events),
            link_keys: select(Column::LinkAttrs, links),
            roots,
        }
    }

    /// Returns the columns that the projection needs. Always includes span start and duration, which determine the trace times.
    pub(super) fn required_leaves(&self, schema: &VparquetSchema) -> Vec<LeafId> {
        let resources = &schema.trace.resources;
        let (scopes, spans) = (&resources.scopes, &resources.scopes.spans);
        let (events, links) = (&spans.events, &spans.links);
        let has = |column| self.projection.has(&column);
        let mut leaves = vec![spans.start, spans.duration];
        let mut add =
            |is_needed: bool, more: &[LeafId]| leaves.extend(more.iter().filter(|_| is_needed));
        add(has(Column::SpanId), &[spans.id]);
        add(self.roots, &[spans.parent_id, links.trace_id]);
        add(has(Column::Parent), &[spans.id, spans.kind]);
        add(has(Column::Name), &[spans.name]);
        add(has(Column::Kind), &[spans.kind]);
        add(has(Column::Status), &[spans.status]);
        add(has(Column::StatusMessage), &[spans.status_message]);
        add(
            has(Column::Resource),
            &[resources.service, resources.dropped_attributes],
        );
        add(
            has(Column::Resource),
            &KeySelection::All.required_leaves(&resources.attrs),
        );
        add(
            has(Column::Scope),
            &[scopes.name, scopes.version, scopes.dropped_attributes],
        );
        add(
            has(Column::Scope),
            &KeySelection::All.required_leaves(&scopes.attrs),
        );
        add(
            has(Column::Events),
            &[events.since_start, events.name, events.dropped_attributes],
        );
        add(
            has(Column::Links),
            &[
                links.trace_id,
                links.span_id,
                links.trace_state,
                links.dropped_attributes,
            ],
        );
        add(
            has(Column::Rest),
            &[
                spans.trace_state,
                spans.dropped_attributes,
                spans.dropped_events,
                spans.dropped_links,
            ],
        );
        leaves.extend(self.span_keys.required_leaves(&spans.attrs));
        leaves.extend(self.event_keys.required_leaves(&events.attrs));
        leaves.extend(self.link_keys.required_leaves(&links.attrs));
        leaves.sort_unstable();
        leaves.dedup();
        leaves
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_projection_can_select_all_keys_of_one_scope() {
        for (column, expected) in [
            (Column::Attrs, [true, false, false]),
            (Column::EventAttrs, [false, true, false]),
            (Column::LinkAttrs, [false, false, true]),
        ] {
            let projection = Projection::only([column]);
            let needs = ColumnSelection::from_projection(&projection);
            let keys = [&needs.span_keys, &needs.event_keys, &needs.link_keys];
            assert_eq!(keys.map(|keys| keys.contains(b"order.id")), expected);
        }
    }
}
