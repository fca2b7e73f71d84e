//! The query that lists tag names, or the values of one tag.

mod result;

use takt_block::{AttributeScope, KeyNames};
use takt_engine::{
    EvalAborted, EvalContext, TagLimits, TagNames, TagScope, tag_columns, tag_names, tag_values,
};
use takt_model::TimeRange;
use takt_trace::{Column, Projection, SpanColumns};
use takt_traceql::{Field, Filter};

pub(crate) use self::result::TagListResult;

/// A query for tag names or values, with the filter and time range that select the spans.
#[derive(Debug)]
pub(crate) struct TagListQuery {
    pub(crate) target: TagListTarget,
    /// The filter's source text. Parts that cannot be parsed match every span.
    pub(crate) query: String,
    pub(crate) filter: Option<Filter>,
    /// The number of alternatives in the filter, which the API limits.
    pub(crate) condition_groups: usize,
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
        let takt_traceql::LenientFilter { mut filter, groups } =
            takt_traceql::parse_lenient(&query);
        // Grafana Traces Drilldown sends `true && true` instead of an empty filter.
        takt_traceql::fold_filter(&mut filter);
        Self {
            target,
            filter: filter.expr.is_some().then_some(filter),
            condition_groups: groups,
            query,
            window,
            limits,
        }
    }

    pub(crate) fn empty_result(&self) -> TagListResult {
        TagListResult::empty(self.limits)
    }

    /// Returns the columns that the list is computed from.
    pub(crate) fn columns(&self) -> Projection {
        let filter = self.filter.as_ref();
        match &self.target {
            TagListTarget::Values(field) => tag_columns(field, filter),
            TagListTarget::Names(selected) => {
                let shown = name_columns(*selected);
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

/// Returns those of `keys` that are in the selected scope, or all of them for `None`.
pub(crate) fn names_from_keys(selected: Option<TagScope>, keys: &KeyNames) -> TagNames {
    let names = |scope| (scope, keys.of_scope(stored_scope(scope)).clone());
    TagNames {
        scopes: selected_scopes(selected).map(names).collect(),
        truncated: false,
    }
}

/// Returns the columns with all attributes of the selected scope, or of all scopes for `None`.
pub(crate) fn name_columns(selected: Option<TagScope>) -> Projection {
    Projection::only(selected_scopes(selected).flat_map(attribute_columns))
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

fn stored_scope(scope: TagScope) -> AttributeScope {
    match scope {
        TagScope::Resource => AttributeScope::Resource,
        TagScope::Span => AttributeScope::Span,
        TagScope::Event => AttributeScope::Event,
        TagScope::Link => AttributeScope::Link,
        TagScope::Instrumentation => AttributeScope::Instrumentation,
    }
}
