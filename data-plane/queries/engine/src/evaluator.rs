//! Evaluates a compiled filter to find the matching rows.

use std::cell::Cell;

use takt_model::{TimeRange, UnixNano};
use takt_trace::{SpanColumns, SpanStatusCode};
use takt_traceql::Filter;

use crate::bitmap::Bitmap;
use crate::guard::{EvalAborted, EvalContext, ResourceGuard};
use crate::plan::{EventOrLink, FilterNode, compile_filter};
use crate::row::{RowReader, SpanCursor, is_error_group};

/// Estimated peak memory per span for finding where failures began.
const CALL_TREE_BYTES_PER_SPAN: usize = 64;
/// Estimated memory for the description of one error.
const BYTES_PER_ERROR: usize = 512;

/// State of one evaluation over one set of columns.
pub(crate) struct ColumnEvaluator<'a> {
    pub(crate) columns: &'a SpanColumns,
    pub(crate) reader: RowReader<'a>,
    pub(crate) guard: ResourceGuard<'a>,
    has_reserved_error_groups: Cell<bool>,
}

impl<'a> ColumnEvaluator<'a> {
    pub(crate) fn new(columns: &'a SpanColumns, scope: &EvalContext<'a>) -> Self {
        Self {
            columns,
            reader: RowReader::new(columns),
            guard: ResourceGuard::new(scope),
            has_reserved_error_groups: Cell::new(false),
        }
    }

    /// Reserves the memory that the reader allocates when it first reads `span:errorGroup`.
    pub(crate) fn reserve_error_groups(&self) -> Result<(), EvalAborted> {
        if self.has_reserved_error_groups.replace(true) {
            return Ok(());
        }
        let statuses = self.columns.status.iter();
        let errors = statuses
            .filter(|it| **it == SpanStatusCode::ERROR.0)
            .count();
        let tree_bytes = self.columns.len() * CALL_TREE_BYTES_PER_SPAN;
        self.guard
            .reserve_bytes(tree_bytes + errors * BYTES_PER_ERROR)
    }

    /// Compiles `filter`, and returns the rows among `candidates` that match it.
    pub(crate) fn match_filter(
        &self,
        filter: &Filter,
        candidates: &Bitmap,
    ) -> Result<Bitmap, EvalAborted> {
        let mut reads_error_groups = false;
        if let Some(expr) = &filter.expr {
            expr.for_each_field(&mut |field| reads_error_groups |= is_error_group(field));
        }
        if reads_error_groups {
            self.reserve_error_groups()?;
        }
        self.eval_filter(&compile_filter(filter), candidates)
    }

    /// Returns the traces that overlap `scope.window` and are not in `scope.skip`.
    pub(crate) fn traces_in_scope(&self, scope: &EvalContext<'_>) -> Result<Bitmap, EvalAborted> {
        self.guard.check_cancelled()?;
        let traces = &self.columns.traces;
        let mut inside = Bitmap::ones(traces.len());
        if scope.window != TimeRange::ALL {
            inside = self.guard.filter(&inside, |trace| {
                let (start, end) = (traces.start[trace as usize], traces.end[trace as usize]);
                scope.window.overlaps(UnixNano(start), UnixNano(end))
            })?;
        }
        if let Some(skip) = scope.skip {
            inside.subtract(skip);
        }
        Ok(inside)
    }

    /// Returns the rows of the traces that overlap `scope.window` and are not in `scope.skip`.
    pub(crate) fn rows_in_scope(&self, scope: &EvalContext<'_>) -> Result<Bitmap, EvalAborted> {
        let (traces, table) = (self.traces_in_scope(scope)?, &self.columns.traces);
        if !self.columns.clustered || traces.is_full() {
            return self.rows_referencing(&self.columns.trace, &traces);
        }
        let mut rows = self.empty_bitmap();
        let end = |trace: usize| table.last_row[trace].wrapping_add(1) as usize;
        self.guard.for_each_range(&traces, |run| {
            rows.insert_range(end(run.start) - table.spans[run.start] as usize..end(run.end - 1));
        })?;
        Ok(rows)
    }

    /// Returns the rows among `candidates` that match `node`.
    pub(crate) fn eval_filter(
        &self,
        node: &FilterNode,
        candidates: &Bitmap,
    ) -> Result<Bitmap, EvalAborted> {
        match node {
            FilterNode::Const(true) => Ok(candidates.clone()),
            FilterNode::Const(false) => Ok(self.empty_bitmap()),
            FilterNode::Leaf(leaf) => self.eval_leaf(leaf, candidates),
            FilterNode::SameChild(child, conditions) => {
                self.eval_same_event_or_link(*child, conditions, candidates)
            }
            FilterNode::And(nodes) => {
                let mut rows = candidates.clone();
                for node in nodes {
                    if rows.is_empty() {
                        break;
                    }
                    rows = self.eval_filter(node, &rows)?;
                }
                Ok(rows)
            }
            FilterNode::Or(nodes) => {
                let mut rows = self.empty_bitmap();
                let mut open = candidates.clone();
                for node in nodes {
                    if open.is_empty() {
                        break;
                    }
                    let found = self.eval_filter(node, &open)?;
                    open.subtract(&found);
                    rows.or(&found);
                }
                Ok(rows)
            }
            FilterNode::Not(node) => {
                let mut rows = candidates.clone();
                rows.subtract(&self.eval_filter(node, candidates)?);
                Ok(rows)
            }
            FilterNode::RowByRow(expr) => self.filter(candidates, |row| {
                self.reader.is_true(expr, SpanCursor::for_span(row))
            }),
        }
    }

    /// Returns the `candidates` that have an event (or link) that satisfies all `conditions` by
    /// itself.
    fn eval_same_event_or_link(
        &self,
        child: EventOrLink,
        conditions: &[FilterNode],
        candidates: &Bitmap,
    ) -> Result<Bitmap, EvalAborted> {
        let spans = match child {
            EventOrLink::Event => &self.columns.events.span,
            EventOrLink::Link => &self.columns.links.span,
        };
        let all = Bitmap::ones(spans.len());
        let mut children = self.filter(&all, |at| candidates.contains(spans[at as usize]))?;
        for condition in conditions {
            match condition {
                FilterNode::Leaf(leaf) => children.and(&self.match_events_or_links(child, leaf)?),
                other => {
                    children = self.filter(&children, |at| {
                        self.matches_at(other, event_or_link_cursor(child, spans[at as usize], at))
                    })?;
                }
            }
        }
        self.owning_span_rows(spans, &children)
    }

    /// Whether `node` matches at one cursor. Reads single values instead of whole columns.
    pub(crate) fn matches_at(&self, node: &FilterNode, at: SpanCursor) -> bool {
        match node {
            FilterNode::Const(flag) => *flag,
            FilterNode::Leaf(leaf) => {
                let mut holds = false;
                self.reader.read_field(&leaf.field, at, &mut |value| {
                    holds |= leaf.test.matches(value);
                });
                holds
            }
            FilterNode::SameChild(_, nodes) | FilterNode::And(nodes) => {
                nodes.iter().all(|node| self.matches_at(node, at))
            }
            FilterNode::Or(nodes) => nodes.iter().any(|node| self.matches_at(node, at)),
            FilterNode::Not(node) => !self.matches_at(node, at),
            FilterNode::RowByRow(expr) => self.reader.is_true(expr, at),
        }
    }
}

/// Conditions that the same event, or the same link, must all satisfy.
#[derive(Debug, Clone)]
pub(crate) struct EventOrLinkConditions {
    child: EventOrLink,
    conditions: Vec<FilterNode>,
}

impl EventOrLinkConditions {
    /// Extracts the event conditions and the link conditions from a filter's top-level `&&`.
    pub(crate) fn from_filter(node: &FilterNode) -> Vec<Self> {
        let FilterNode::And(nodes) = node else {
            return Vec::new();
        };
        let same = |node: &FilterNode| match node {
            FilterNode::SameChild(child, conditions) => Some(Self {
                child: *child,
                conditions: conditions.clone(),
            }),
            _ => None,
        };
        nodes.iter().filter_map(same).collect()
    }
}

impl ColumnEvaluator<'_> {
    /// Returns a cursor for `row` that points at its first event and first link that satisfy
    /// `same`.
    pub(crate) fn first_matching_cursor(
        &self,
        same: &[EventOrLinkConditions],
        row: u32,
    ) -> SpanCursor {
        let mut at = SpanCursor::for_span(row);
        for EventOrLinkConditions { child, conditions } in same {
            let mut children = match child {
                EventOrLink::Event => self.columns.event_rows(row),
                EventOrLink::Link => self.columns.link_rows(row),
            };
            let found = children.find(|found| {
                let at = event_or_link_cursor(*child, row, *found);
                conditions.iter().all(|node| self.matches_at(node, at))
            });
            match child {
                EventOrLink::Event => at.event = at.event.or(found),
                EventOrLink::Link => at.link = at.link.or(found),
            }
        }
        at
    }
}

fn event_or_link_cursor(child: EventOrLink, span: u32, at: u32) -> SpanCursor {
    match child {
        EventOrLink::Event => SpanCursor {
            span,
            event: Some(at),
            link: None,
        },
        EventOrLink::Link => SpanCursor {
            span,
            event: None,
            link: Some(at),
        },
    }
}
