//! The query that lists tag names, or the values of one tag.

mod result;

use std::collections::BTreeSet;

use takt_block::{BlockMeta, NativeBlock};
use takt_engine::{
    EvalAborted, EvalContext, TagLimits, TagNames, TagScope, TagValue, TagValueType, TagValues,
    tag_columns, tag_names, tag_values,
};
use takt_model::{TimeRange, format_float};
use takt_trace::{Column, Projection, SpanColumns, Value};
use takt_traceql::{Field, FieldKind, Filter};

pub(crate) use self::result::TagListResult;
use super::prune;
use crate::base::error::QueryError;

/// A query for tag names or values, with the filter and time range that select the spans.
#[derive(Debug)]
pub(crate) struct TagListQuery {
    pub(crate) target: TagListTarget,
    /// The filter's source text. Parts that cannot be parsed match every span.
    pub(crate) query: String,
    pub(crate) filter: Option<Filter>,
    pub(crate) window: TimeRange,
    pub(crate) limits: TagLimits,
}

#[derive(Debug)]
pub(crate) enum TagListTarget {
    /// The tag names of one scope, or of all scopes if `None`.
    Names(Option<TagScope>),
    Values(Field),
}

impl TagListQuery {
    pub(crate) fn new(
        target: TagListTarget,
        query: String,
        window: TimeRange,
        limits: TagLimits,
    ) -> Self {
        let mut filter = takt_traceql::parse_lenient(&query).filter;
        // Grafana Traces Drilldown sends `true && true` instead of an empty filter.
        takt_traceql::fold_filter(&mut filter);
        Self {
            target,
            filter: filter.expr.is_some().then_some(filter),
            query,
            window,
            limits,
        }
    }

    pub(crate) fn empty_result(&self) -> TagListResult {
        TagListResult::empty(self.limits)
    }

    /// Computes the list from a block's index alone. Returns `None` if the columns must be scanned.
    pub(crate) fn lookup_in_index(
        &self,
        meta: &BlockMeta,
        opened: &NativeBlock,
    ) -> Result<Option<TagListResult>, QueryError> {
        // The index describes the whole block, so it cannot apply a filter or a time range.
        if self.filter.is_some() || !meta.is_within(self.window) {
            return Ok(None);
        }
        let empty = self.empty_result();
        Ok(match &self.target {
            TagListTarget::Names(scope) => Some(empty.with_names(indexed_names(opened, *scope))),
            TagListTarget::Values(field) => indexed_values(opened, field)?.map(|values| {
                let truncated = false;
                empty.with_values(TagValues { values, truncated })
            }),
        })
    }

    /// Returns the columns that the list is computed from.
    pub(crate) fn columns(&self) -> Projection {
        let filter = self.filter.as_ref();
        match &self.target {
            TagListTarget::Values(field) => tag_columns(field, filter),
            TagListTarget::Names(selected) => {
                let shown =
                    Projection::only(selected_scopes(*selected).flat_map(attribute_columns));
                match filter {
                    Some(filter) => shown.union(takt_engine::predicate_columns(filter)),
                    None => shown,
                }
            }
        }
    }

    /// Computes the list from in-memory spans.
    pub(crate) fn scan_columns(
        &self,
        columns: &SpanColumns,
        scope: &EvalContext<'_>,
    ) -> Result<TagListResult, EvalAborted> {
        let (filter, limits) = (self.filter.as_ref(), self.limits);
        Ok(match &self.target {
            TagListTarget::Names(of) => self
                .empty_result()
                .with_names(tag_names(columns, *of, filter, limits, scope)?),
            TagListTarget::Values(field) => self
                .empty_result()
                .with_values(tag_values(columns, field, filter, limits, scope)?),
        })
    }
}

/// Returns the selected scope, or all scopes if `selected` is `None`.
fn selected_scopes(selected: Option<TagScope>) -> impl Iterator<Item = TagScope> {
    let all = TagScope::ALL.into_iter();
    all.filter(move |scope| selected.is_none_or(|selected| selected == *scope))
}

/// Returns the columns with all attributes of a scope.
fn attribute_columns(scope: TagScope) -> Vec<Column> {
    match scope {
        TagScope::Resource => vec![Column::Resource],
        TagScope::Span => vec![Column::Attrs],
        TagScope::Event => vec![Column::Events, Column::EventAttrs],
        TagScope::Link => vec![Column::Links, Column::LinkAttrs],
        TagScope::Instrumentation => vec![Column::Scope],
    }
}

/// Returns the attribute names in a block's index, for one scope or for all.
fn indexed_names(opened: &NativeBlock, selected: Option<TagScope>) -> TagNames {
    let named = selected_scopes(selected).map(|scope| {
        let stored = prune::index_scopes(scope.field_scope()).iter();
        let keys = stored.flat_map(|stored| opened.keys(*stored));
        let keys = keys.filter(|key| key.has_values());
        (scope, keys.map(|key| key.name.clone()).collect())
    });
    TagNames {
        scopes: named.collect(),
        truncated: false,
    }
}

/// Returns the values of a field from a block's index, or `None` if the index does not have all of them.
fn indexed_values(
    opened: &NativeBlock,
    field: &Field,
) -> Result<Option<BTreeSet<TagValue>>, QueryError> {
    let mut found = BTreeSet::new();
    let FieldKind::Attribute(scope, key) = &field.kind else {
        return Ok(None);
    };
    if field.parent {
        return Ok(None);
    }
    for place in prune::index_scopes(*scope) {
        let Some(values) = opened.distinct_values(*place, key)? else {
            return Ok(None);
        };
        for value in values {
            let (kind, text) = match &value.value {
                Value::String(text) => (TagValueType::String, text.clone()),
                Value::Int(number) => (TagValueType::Int, number.to_string()),
                Value::Float(number) => (TagValueType::Float, format_float(*number)),
                Value::Bool(flag) => (TagValueType::Bool, flag.to_string()),
                Value::Other(_) => return Ok(None),
            };
            found.insert(TagValue { kind, text });
        }
    }
    Ok(Some(found))
}
