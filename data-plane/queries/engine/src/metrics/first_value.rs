//! Chooses the value by which a span is grouped or measured when a field has several values.

use takt_traceql::{Field, FieldKind, Filter, Pipeline, Scope, SpansetExpr, Stage};

use crate::evaluator::{ColumnEvaluator, EventOrLinkConditions};
use crate::plan::{EventOrLink, compile_filter};
use crate::row::SpanCursor;
use crate::value::{FieldValue, as_number};

/// Reads the first value of a field. For events and links, it uses the first one that satisfies the
/// event or link conditions of the pipeline's first filter.
pub(super) struct FirstValueReader {
    same: Vec<EventOrLinkConditions>,
}

impl FirstValueReader {
    pub(super) fn new(pipeline: &Pipeline) -> Self {
        let filter = first_filter(pipeline);
        Self {
            same: filter.map_or_else(Vec::new, |filter| {
                EventOrLinkConditions::from_filter(&compile_filter(filter))
            }),
        }
    }

    /// Returns the field's first numeric value: a duration in nanoseconds, an integer or a float.
    pub(super) fn read_number(
        &self,
        search: &ColumnEvaluator<'_>,
        field: &Field,
        row: u32,
    ) -> Option<FieldValue<'static>> {
        let mut found = None;
        let at = self.cursor_for(search, field, row);
        search.reader.read_field(field, at, &mut |value| {
            found = found.or_else(|| as_number(value));
        });
        found
    }

    /// Calls `emit` with the field's first value, if any, by which the row is grouped. An attribute
    /// without a scope is read from the span or else the resource, and from no other scope.
    pub(super) fn read_value(
        &self,
        search: &ColumnEvaluator<'_>,
        field: &Field,
        row: u32,
        emit: &mut dyn FnMut(FieldValue<'_>),
    ) {
        let mut found = false;
        let mut read = |field: &Field| {
            let at = self.cursor_for(search, field, row);
            search.reader.read_field(field, at, &mut |value| {
                if !found {
                    found = true;
                    emit(value);
                }
            });
        };
        match &field.kind {
            FieldKind::Attribute(Scope::Any, key) => {
                for scope in [Scope::Span, Scope::Resource] {
                    read(&Field {
                        parent: field.parent,
                        kind: FieldKind::Attribute(scope, key.clone()),
                    });
                }
            }
            FieldKind::Attribute(..) | FieldKind::Intrinsic(_) => read(field),
        }
    }

    /// Returns the cursor for reading `field`. Searches for a matching event or link only if the
    /// field can belong to one.
    fn cursor_for(&self, search: &ColumnEvaluator<'_>, field: &Field, row: u32) -> SpanCursor {
        let of_any = !field.parent && matches!(field.kind, FieldKind::Attribute(Scope::Any, _));
        if of_any || EventOrLink::for_field(field).is_some() {
            search.first_matching_cursor(&self.same, row)
        } else {
            SpanCursor::for_span(row)
        }
    }
}

/// Returns the filter with which a pipeline begins. Its conditions determine which event or link
/// the query groups by and measures.
fn first_filter(pipeline: &Pipeline) -> Option<&Filter> {
    match pipeline.stages.first()? {
        Stage::Spansets(SpansetExpr::Filter(filter)) => Some(filter),
        Stage::Spansets(SpansetExpr::Pipeline(inner)) => first_filter(inner),
        _ => None,
    }
}
