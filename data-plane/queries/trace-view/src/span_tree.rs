//! The spans of one trace as a tree, with the fields that latency analysis needs.

mod corrections;

use std::collections::HashMap;
use std::ops::Range;

use opentelemetry_proto::tonic::trace::v1::Span;
use opentelemetry_proto::tonic::trace::v1::span::SpanKind;
use opentelemetry_proto::tonic::trace::v1::status::StatusCode;
use takt_model::SpanId;
use takt_model::semconv::SERVICE_NAMESPACE;
use takt_trace::services::ServiceName;
use takt_trace::{SpanColumns, SpanStatusCode, ValueRef};

pub(crate) use self::corrections::ClockSkew;

/// The identity and timing of a span.
#[derive(Debug, Clone, Copy, Default)]
pub struct TimedSpan<'a> {
    pub id: SpanId,
    /// Zero if the span names no parent.
    pub parent_id: SpanId,
    pub service: &'a str,
    pub namespace: &'a str,
    pub name: &'a str,
    pub kind: SpanKind,
    pub has_failed: bool,
    /// Unix nanoseconds.
    pub start: u64,
    /// Unix nanoseconds. [`SpanTree::new`] raises an end that is before the start.
    pub end: u64,
}

impl<'a> TimedSpan<'a> {
    pub(crate) fn from_otlp(service: ServiceName<'a>, span: &'a Span) -> Self {
        let id = |bytes: &[u8]| SpanId(bytes.first_chunk().copied().unwrap_or_default());
        Self {
            id: id(&span.span_id),
            parent_id: id(&span.parent_span_id),
            service: service.name,
            namespace: service.namespace,
            name: &span.name,
            kind: span.kind(),
            has_failed: span
                .status
                .as_ref()
                .is_some_and(|it| it.code() == StatusCode::Error),
            start: span.start_time_unix_nano,
            end: span.end_time_unix_nano,
        }
    }

    #[must_use]
    pub fn from_row(columns: &'a SpanColumns, row: u32) -> Self {
        let index = row as usize;
        Self {
            id: columns.span_id[index],
            parent_id: columns.parent_id[index],
            service: columns.service(row),
            namespace: match columns
                .resources
                .attrs
                .get(columns.resource[index], SERVICE_NAMESPACE)
            {
                Some(ValueRef::String(namespace)) => namespace,
                _ => "",
            },
            name: columns.names.text(columns.name[index]),
            kind: SpanKind::try_from(i32::from(columns.kind[index])).unwrap_or_default(),
            has_failed: columns.status[index] == SpanStatusCode::ERROR.0,
            start: columns.start[index],
            end: columns.start[index].saturating_add(columns.duration[index]),
        }
    }

    #[must_use]
    pub fn service_name(&self) -> ServiceName<'a> {
        ServiceName {
            name: self.service,
            namespace: self.namespace,
        }
    }

    #[must_use]
    pub fn duration(&self) -> u64 {
        self.end.saturating_sub(self.start)
    }
}

/// A forest of spans. Every method identifies a span by its index in the list that the tree was built from.
///
/// A span whose parent is missing is a root. A cycle is broken at one of its spans, which becomes a root. If several
/// spans have the same ID, the earliest is the parent of the spans that name this ID.
#[derive(Debug)]
pub struct SpanTree<'a> {
    spans: Vec<TimedSpan<'a>>,
    parents: Vec<Option<usize>>,
    /// The children of each span, ordered by start.
    children: Vec<Vec<usize>>,
    top_down: Vec<usize>,
}

impl<'a> SpanTree<'a> {
    #[must_use]
    pub fn new(mut spans: Vec<TimedSpan<'a>>) -> Self {
        for span in &mut spans {
            span.end = span.end.max(span.start);
        }
        // The ID breaks ties, so that results do not depend on the order in which spans were stored.
        let mut by_start: Vec<usize> = (0..spans.len()).collect();
        by_start.sort_by_key(|&index| (spans[index].start, spans[index].id));
        let by_id: HashMap<SpanId, usize> = (by_start.iter().rev())
            .map(|&index| (spans[index].id, index))
            .filter(|(id, _)| !id.is_zero())
            .collect();
        let mut parents: Vec<Option<usize>> = (spans.iter())
            .map(|span| by_id.get(&span.parent_id).copied())
            .collect();
        break_cycles(&mut parents, &by_start);

        let (mut children, mut top_down) = (vec![Vec::new(); spans.len()], Vec::new());
        for index in by_start {
            match parents[index] {
                Some(parent) => children[parent].push(index),
                None => top_down.push(index),
            }
        }
        let mut next = 0;
        while let Some(&index) = top_down.get(next) {
            top_down.extend(&children[index]);
            next += 1;
        }
        Self {
            spans,
            parents,
            children,
            top_down,
        }
    }

    #[must_use]
    pub fn spans(&self) -> &[TimedSpan<'a>] {
        &self.spans
    }

    pub(crate) fn parent(&self, span: usize) -> Option<usize> {
        self.parents[span]
    }

    /// Returns the children of a span, ordered by start.
    pub(crate) fn children(&self, span: usize) -> &[usize] {
        &self.children[span]
    }

    /// Returns the first child that belongs to another service.
    pub(crate) fn first_remote_child(&self, index: usize) -> Option<&TimedSpan<'a>> {
        let mut children = self.children(index).iter().map(|&child| &self.spans[child]);
        children.find(|child| child.service_name() != self.spans[index].service_name())
    }

    /// Returns all spans, each after its parent.
    pub(crate) fn top_down_order(&self) -> &[usize] {
        &self.top_down
    }

    /// Returns the span that represents the request: the longest root, preferring those that name no parent.
    #[must_use]
    pub fn root(&self) -> Option<usize> {
        let all = self.top_down.iter().copied();
        let roots = all.take_while(|&index| self.parents[index].is_none());
        roots.max_by_key(|&index| {
            let span = &self.spans[index];
            (span.parent_id.is_zero(), span.duration())
        })
    }

    /// Returns the time from the earliest start to the latest end.
    pub(crate) fn time_range(&self) -> Range<u64> {
        let start = self.spans.iter().map(|span| span.start).min();
        let end = self.spans.iter().map(|span| span.end).max();
        start.unwrap_or(0)..end.unwrap_or(0)
    }

    /// Returns the nanoseconds of a span during which none of its children runs.
    #[must_use]
    pub fn self_time(&self, span: usize) -> u64 {
        let TimedSpan { start, end, .. } = self.spans[span];
        let (mut idle, mut covered_until) = (0, start);
        for &child in &self.children[span] {
            let child = &self.spans[child];
            idle += child.start.min(end).saturating_sub(covered_until);
            covered_until = covered_until.max(child.end.min(end));
        }
        idle + (end - covered_until)
    }
}

/// Removes one parent link from each cycle.
fn break_cycles(parents: &mut [Option<usize>], order: &[usize]) {
    // Each walk goes up until it meets a visited span. If the same walk visited that span, the span is on a cycle.
    let mut visited_by = vec![None; parents.len()];
    for &walk in order {
        let mut next = Some(walk);
        while let Some(span) = next.filter(|&span| visited_by[span].is_none()) {
            visited_by[span] = Some(walk);
            next = parents[span];
        }
        if let Some(span) = next.filter(|&span| visited_by[span] == Some(walk)) {
            parents[span] = None;
        }
    }
}
