//! The `q` parameter of trace by ID: selects the spans that match a filter, and optionally their ancestors and
//! descendants.

use std::collections::{HashMap, VecDeque};

use takt_engine::{EvalContext, filter_spans};
use takt_model::{SpanId, TimeRange};
use takt_trace::decode::{DecodeLimits, Decoder};
use takt_trace::{SpanColumns, encode};
use takt_traceql::{
    Field, FieldKind, Filter, Intrinsic, ParseError, Pipeline, Query, QueryBody, SpansetExpr, Stage,
};

use crate::Error;

/// Which spans of a trace to keep.
#[derive(Debug, Clone, PartialEq)]
pub struct SpanFilter {
    filter: Filter,
    /// How many levels of ancestors of a matching span to keep.
    pub ancestors: DepthLimit,
    /// How many levels of descendants of a matching span to keep.
    pub descendants: DepthLimit,
}

/// A number of levels in the span tree.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DepthLimit {
    AtMost(u32),
    Unlimited,
}

impl DepthLimit {
    pub const NONE: Self = Self::AtMost(0);

    fn includes_level(self, generation: u32) -> bool {
        match self {
            Self::AtMost(max) => generation <= max,
            Self::Unlimited => true,
        }
    }
}

/// The reason why a query cannot be used to filter the spans of one trace.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SpanFilterError {
    #[error("failed to parse TraceQL spanset filter: {0}")]
    Query(ParseError),
    #[error("only a single TraceQL filter is supported: got {0}")]
    NotOneFilter(&'static str),
    #[error("intrinsic is not supported by this filter: \"{0}\"")]
    Intrinsic(&'static str),
    #[error("attribute scope is not supported by this filter: \"{0}\"")]
    Scope(String),
}

impl SpanFilter {
    /// Parses a single spanset filter that depends only on the fields of each span itself.
    ///
    /// # Errors
    /// Fails if `query` is not one valid filter, or uses a field of the trace or of other spans.
    pub fn parse(query: &str) -> Result<Self, SpanFilterError> {
        let filter =
            extract_single_filter(takt_traceql::parse(query).map_err(SpanFilterError::Query)?)?;
        let mut unfit = None;
        if let Some(expr) = &filter.expr {
            expr.for_each_field(&mut |field| {
                unfit = unfit.take().or_else(|| unsupported_field_error(field))
            });
        }
        match unfit {
            Some(unfit) => Err(unfit),
            None => Ok(Self {
                filter,
                ancestors: DepthLimit::NONE,
                descendants: DepthLimit::NONE,
            }),
        }
    }

    /// Filters an encoded trace. Returns the encoded result, or `None` if all spans are kept.
    pub(crate) fn apply(
        &self,
        proto: &[u8],
        keep_going: &dyn Fn() -> bool,
    ) -> Result<Option<Vec<u8>>, Error> {
        let mut columns = SpanColumns::default();
        Decoder::default()
            .append(&mut columns, proto, &DecodeLimits::UNLIMITED)
            .map_err(|error| Error::Encoding(error.to_string()))?;
        let matching = filter_spans(
            &columns,
            &self.filter,
            &EvalContext::new(TimeRange::ALL, keep_going),
        )?;
        let mut kept = vec![false; columns.len()];
        let matched: Vec<u32> = matching.iter().collect();
        for row in &matched {
            kept[*row as usize] = true;
        }
        if self.ancestors != DepthLimit::NONE {
            keep_ancestors_or_descendants(
                &columns,
                &matched,
                self.ancestors,
                TreeDirection::Parents,
                &mut kept,
            );
        }
        if self.descendants != DepthLimit::NONE {
            keep_ancestors_or_descendants(
                &columns,
                &matched,
                self.descendants,
                TreeDirection::Children,
                &mut kept,
            );
        }
        if kept.iter().all(|kept| *kept) {
            return Ok(None);
        }
        let rows: Vec<u32> = (0..)
            .zip(&kept)
            .filter(|(_, kept)| **kept)
            .map(|(row, _)| row)
            .collect();
        Ok(Some(encode::encode_trace_proto(&columns, &rows)))
    }
}

/// Extracts the filter from a query that consists of one filter. Query hints are ignored.
fn extract_single_filter(query: Query) -> Result<Filter, SpanFilterError> {
    let QueryBody::Search(Pipeline { mut stages }) = query.body else {
        return Err(SpanFilterError::NotOneFilter("a metrics query"));
    };
    if query.order.is_some() {
        return Err(SpanFilterError::NotOneFilter("a query with `order by`"));
    }
    match (stages.pop(), stages.is_empty()) {
        (Some(Stage::Spansets(SpansetExpr::Filter(filter))), true) => Ok(filter),
        (Some(Stage::Spansets(_)), true) => Err(SpanFilterError::NotOneFilter(
            "a structural or aggregate query",
        )),
        _ => Err(SpanFilterError::NotOneFilter("a multi-stage pipeline")),
    }
}

/// Returns an error if `field` needs data from outside the span itself.
fn unsupported_field_error(field: &Field) -> Option<SpanFilterError> {
    if field.parent {
        return Some(SpanFilterError::Scope(field.to_string()));
    }
    match field.kind {
        FieldKind::Attribute(..) => None,
        FieldKind::Intrinsic(intrinsic) => match intrinsic {
            Intrinsic::ChildCount
            | Intrinsic::ErrorGroup
            | Intrinsic::NestedSetLeft
            | Intrinsic::NestedSetRight
            | Intrinsic::NestedSetParent
            | Intrinsic::TraceId
            | Intrinsic::TraceRootName
            | Intrinsic::TraceRootService
            | Intrinsic::TraceDuration => Some(SpanFilterError::Intrinsic(intrinsic.name())),
            Intrinsic::Duration
            | Intrinsic::Name
            | Intrinsic::Status
            | Intrinsic::StatusMessage
            | Intrinsic::Kind
            | Intrinsic::SpanId
            | Intrinsic::ParentId
            | Intrinsic::EventName
            | Intrinsic::EventTimeSinceStart
            | Intrinsic::LinkTraceId
            | Intrinsic::LinkSpanId
            | Intrinsic::InstrumentationName
            | Intrinsic::InstrumentationVersion
            | Intrinsic::AnyAttribute => None,
        },
    }
}

#[derive(Debug, Clone, Copy)]
enum TreeDirection {
    Parents,
    Children,
}

/// Marks the ancestors or descendants within `depth` levels of a match as kept. The search is breadth-first, so it
/// reaches each span by the shortest path and ends on cycles. If spans share an ID, all of them count as relatives.
fn keep_ancestors_or_descendants(
    columns: &SpanColumns,
    matched: &[u32],
    depth: DepthLimit,
    towards: TreeDirection,
    kept: &mut [bool],
) {
    let mut spans = HashMap::<SpanId, Vec<u32>>::new();
    for (row, id) in (0..).zip(match towards {
        TreeDirection::Parents => &columns.span_id,
        TreeDirection::Children => &columns.parent_id,
    }) {
        spans.entry(*id).or_default().push(row);
    }
    // A root names no parent, and a span without an id has no children.
    spans.remove(&SpanId::default());
    let next = match towards {
        TreeDirection::Parents => &columns.parent_id,
        TreeDirection::Children => &columns.span_id,
    };
    let mut queue: VecDeque<(SpanId, u32)> =
        matched.iter().map(|row| (next[*row as usize], 1)).collect();
    while let Some((id, generation)) = queue.pop_front() {
        if !depth.includes_level(generation) {
            continue;
        }
        // Remove the entry, so that each ID is followed only once, on the shortest path.
        for row in spans.remove(&id).unwrap_or_default() {
            kept[row as usize] = true;
            queue.push_back((next[row as usize], generation + 1));
        }
    }
}

#[cfg(test)]
mod tests;
