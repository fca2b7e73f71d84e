//! Reuses columns that an earlier read of the same row group has decoded.
//!
//! The result is equal to a read that decodes every column: it has the same values, the same order of attribute keys, and no
//! additional columns. Most columns decode independently of the others. The exceptions are:
//!
//! - `parent_id` is derived from `parent` and `span_id`, so its content depends on which of the three a read requests.
//! - Events, links, their attributes and [`Column::Rest`] fill the same tables.
//! - Both [`Column::Duration`] and [`Column::Rest`] can add to `ends_before`.

use std::collections::BTreeSet;
use std::sync::Arc;

use takt_trace::{AttrTable, Column, Projection, SpanColumns};

use super::NativeBlock;
use crate::index::column_directory::{
    AttributeKey, AttributeScope, AttributeTypeUsage, ValueStorage,
};

/// Divides the columns of a read into those to copy from earlier reads, and those to decode.
///
/// All reads must cover the same rows of the same native block.
#[derive(Debug)]
pub struct ColumnReusePlan {
    missing: Projection,
    copies: Vec<(Projection, Arc<SpanColumns>)>,
}

impl ColumnReusePlan {
    /// Creates a plan that decodes all of `projection`.
    #[must_use]
    pub fn new(projection: &Projection) -> Self {
        Self {
            missing: projection.clone(),
            copies: Vec::new(),
        }
    }

    /// Returns the columns to fetch and decode.
    #[must_use]
    pub fn missing_columns(&self) -> &Projection {
        &self.missing
    }

    /// Returns the missing columns that can be copied from the result of a read of the columns `earlier`.
    #[must_use]
    pub fn reusable_columns(&self, earlier: &BTreeSet<Column>) -> BTreeSet<Column> {
        let Projection::Only(missing) = &self.missing else {
            return BTreeSet::new();
        };
        let both_name_the_same = |is_member: fn(&Column) -> bool| {
            let earlier = earlier.iter().filter(|it| is_member(it));
            missing.iter().filter(|it| is_member(it)).eq(earlier)
        };
        let needs_parent_ids =
            missing.contains(&Column::ParentId) || missing.contains(&Column::IsRoot);
        let is_reusable = |column: &Column| match column {
            Column::Attr(_) if earlier.contains(&Column::Attrs) => true,
            _ if needs_parent_ids && affects_parent_ids(column) => {
                both_name_the_same(affects_parent_ids)
            }
            _ if affects_events_or_links(column) => both_name_the_same(affects_events_or_links),
            _ => earlier.contains(column),
        };
        let reusable = missing.iter().filter(|it| is_reusable(it));
        reusable.cloned().collect()
    }

    /// Plans to copy the [reusable](Self::reusable_columns) columns from `decoded`, the result of a read of the columns `earlier`.
    pub fn reuse(&mut self, earlier: &BTreeSet<Column>, decoded: Arc<SpanColumns>) {
        let reusable = self.reusable_columns(earlier);
        // Do not reuse a result with `ends_before` entries, which are rare: either `Duration` or `Rest` may have added them.
        if let Projection::Only(missing) = &mut self.missing
            && !reusable.is_empty()
            && decoded.ends_before.is_empty()
        {
            missing.retain(|column| !reusable.contains(column));
            self.copies.push((Projection::Only(reusable), decoded));
        }
    }

    /// Copies the reused columns into `decoded`, which is the result of decoding `missing_columns`.
    pub fn copy_reused_columns(&self, opened: &NativeBlock, decoded: &mut SpanColumns) {
        for (projection, from) in &self.copies {
            if let Projection::Only(columns) = &*opened.projection_with_dependencies(projection) {
                copy_columns(columns, from, decoded);
            }
        }
        if !self.copies.is_empty() {
            sort_keys(
                &mut decoded.attrs,
                opened.catalogue.scope_keys(AttributeScope::Span),
            );
        }
    }
}

/// Whether a column affects the content of `parent_id`.
fn affects_parent_ids(column: &Column) -> bool {
    matches!(
        column,
        Column::SpanId | Column::ParentId | Column::IsRoot | Column::Parent
    )
}

/// Whether a column fills a part of the event table or the link table.
fn affects_events_or_links(column: &Column) -> bool {
    matches!(
        column,
        Column::Events
            | Column::EventAttr(_)
            | Column::EventAttrs
            | Column::Links
            | Column::LinkAttr(_)
            | Column::LinkAttrs
            | Column::Rest
    )
}

fn copy_columns(columns: &BTreeSet<Column>, from: &SpanColumns, to: &mut SpanColumns) {
    for column in columns {
        match column {
            Column::SpanId => to.span_id.clone_from(&from.span_id),
            Column::ParentId => to.parent_id.clone_from(&from.parent_id),
            Column::Parent => to.parent.clone_from(&from.parent),
            Column::Start => to.start.clone_from(&from.start),
            Column::Duration => to.duration.clone_from(&from.duration),
            Column::Name => {
                to.name.clone_from(&from.name);
                to.names.clone_from(&from.names);
            }
            Column::Kind => to.kind.clone_from(&from.kind),
            Column::Status => to.status.clone_from(&from.status),
            Column::StatusMessage => {
                to.status_message.clone_from(&from.status_message);
                to.messages.clone_from(&from.messages);
            }
            Column::Resource => to.resource.clone_from(&from.resource),
            Column::Scope => to.scope.clone_from(&from.scope),
            Column::Attr(key) => {
                if let Some(values) = from.attrs.column(key) {
                    to.attrs.column_mut(key).clone_from(values);
                }
            }
            Column::Attrs => to.attrs.clone_from(&from.attrs),
            Column::Rest => {
                to.trace_state.clone_from(&from.trace_state);
                to.trace_states.clone_from(&from.trace_states);
                to.flags.clone_from(&from.flags);
                to.dropped_attributes.clone_from(&from.dropped_attributes);
                to.dropped_events.clone_from(&from.dropped_events);
                to.dropped_links.clone_from(&from.dropped_links);
            }
            // `projection_with_dependencies` adds `ParentId` for `IsRoot`. The event and link tables are copied below.
            Column::IsRoot
            | Column::Events
            | Column::EventAttr(_)
            | Column::EventAttrs
            | Column::Links
            | Column::LinkAttr(_)
            | Column::LinkAttrs => {}
        }
    }
    if columns.iter().any(affects_events_or_links) {
        to.events.clone_from(&from.events);
        to.links.clone_from(&from.links);
    }
}

/// Sorts the keys of `table` as a full decode would: first the keys with their own columns, then the keys in the overflow column.
fn sort_keys(table: &mut AttrTable, catalogue: &[AttributeKey]) {
    let AttrTable { keys, mut columns } = std::mem::take(table);
    for value_storage in [ValueStorage::Column, ValueStorage::Overflow] {
        for key in catalogue {
            let Some(code) = keys.find(key.name.as_bytes()) else {
                continue;
            };
            let column = &mut columns[code as usize];
            let has_values = |it: &AttributeTypeUsage| {
                it.storage == value_storage && !it.kind.rows_with_values(column).is_empty()
            };
            if key.types.iter().any(has_values) {
                *table.column_mut(&key.name) = std::mem::take(column);
            }
        }
    }
}
