//! Describes the columns and rows that a read needs.

use std::collections::BTreeSet;

use takt_trace::rollup::DurationPrecision;
use takt_trace::{Column, Projection};

use crate::index::column_directory::AttributeScope;

/// The columns that a read needs from a row group.
#[derive(Debug, Clone)]
pub struct ScanRequest {
    pub projection: Projection,
    /// The resource attributes to read, if `projection` has [`Column::Resource`].
    pub resource_keys: BTreeSet<String>,
    /// Whether to read all other fields of the resources too.
    pub has_whole_resources: bool,
    /// Attributes to read from every scope. Each adds only the columns of the scopes that have it.
    pub unscoped_keys: BTreeSet<String>,
    /// Whether [`Column::Rest`] stands for the spans' trace state alone.
    pub is_rest_only_trace_state: bool,
    /// Whether start times are compared only with whole seconds.
    pub is_start_coarse: bool,
    pub duration_precision: DurationPrecision,
    pub traces: TraceDetail,
}

/// How much a read must know about the traces of its spans.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum TraceDetail {
    /// Nothing: all spans may seem to be in one trace.
    None,
    /// Which trace each span is in. The traces' IDs are all zero.
    Numbers,
    Ids,
}

/// The rows that a read needs from a row group. Each list ascends, and `None` stands for all rows.
#[derive(Debug, Clone, Default)]
pub struct ScanRows {
    pub rows: Option<Vec<u32>>,
    /// Those of `rows` that need the attributes that the request includes without naming them.
    /// The other rows and their resources may lack those attributes.
    pub with_all_attributes: Option<Vec<u32>>,
    /// Rows to leave out.
    pub excluded: Vec<u32>,
}

impl From<Option<Vec<u32>>> for ScanRows {
    fn from(rows: Option<Vec<u32>>) -> Self {
        Self {
            rows,
            ..Self::default()
        }
    }
}

impl ScanRequest {
    /// Requests the exact and complete values of `projection`, and the trace of each span.
    #[must_use]
    pub fn new(projection: Projection) -> Self {
        Self {
            has_whole_resources: projection.has(&Column::Resource),
            projection,
            resource_keys: BTreeSet::new(),
            unscoped_keys: BTreeSet::new(),
            is_rest_only_trace_state: false,
            is_start_coarse: false,
            duration_precision: DurationPrecision::Exact,
            traces: TraceDetail::Numbers,
        }
    }

    pub(super) fn has_coarse_durations(&self) -> bool {
        self.duration_precision < DurationPrecision::Exact
    }

    pub(super) fn has_fine_durations(&self) -> bool {
        self.duration_precision == DurationPrecision::FineBucket
    }

    /// Whether the request includes attributes that it does not name.
    #[must_use]
    pub fn has_unnamed_keys(&self) -> bool {
        AttributeScope::ALL
            .into_iter()
            .any(|scope| self.has_all_keys(scope))
    }

    /// Whether the request includes every key of `scope`. The attributes of instrumentation scopes
    /// are in their table, so they need no keys.
    pub(crate) fn has_all_keys(&self, scope: AttributeScope) -> bool {
        match scope {
            AttributeScope::Span => self.projection.has(&Column::Attrs),
            AttributeScope::Event => self.projection.has(&Column::EventAttrs),
            AttributeScope::Link => self.projection.has(&Column::LinkAttrs),
            AttributeScope::Resource => self.has_whole_resources,
            AttributeScope::Instrumentation => false,
        }
    }

    /// Whether the request names a key of `scope`.
    pub(crate) fn names(&self, scope: AttributeScope, key: &str) -> bool {
        self.unscoped_keys.contains(key)
            || scope == AttributeScope::Resource && self.resource_keys.contains(key)
            || self.attribute_columns().any(|it| it == (scope, key))
    }

    /// Returns the keys that the request names, in any scope.
    pub(crate) fn named_keys(&self) -> BTreeSet<&str> {
        let others = self.resource_keys.iter().chain(&self.unscoped_keys);
        let columns = self.attribute_columns().map(|(_, key)| key);
        columns.chain(others.map(String::as_str)).collect()
    }

    fn attribute_columns(&self) -> impl Iterator<Item = (AttributeScope, &str)> {
        let columns = match &self.projection {
            Projection::All => None,
            Projection::Only(columns) => Some(columns),
        };

        columns
            .into_iter()
            .flatten()
            .filter_map(|column| match column {
                Column::Attr(key) => Some((AttributeScope::Span, key.as_str())),
                Column::EventAttr(key) => Some((AttributeScope::Event, key.as_str())),
                Column::LinkAttr(key) => Some((AttributeScope::Link, key.as_str())),
                _ => None,
            })
    }
}

/// Returns the columns that a query needs to read an attribute. The first has its values.
pub(super) fn attribute_columns(scope: AttributeScope, key: &str) -> Vec<Column> {
    match scope {
        AttributeScope::Span => vec![Column::Attr(key.to_owned())],
        AttributeScope::Resource => vec![Column::Resource],
        AttributeScope::Instrumentation => vec![Column::Scope],
        AttributeScope::Event => vec![Column::EventAttr(key.to_owned()), Column::Events],
        AttributeScope::Link => vec![Column::LinkAttr(key.to_owned()), Column::Links],
    }
}
