//! The parent and the service of each span, as the service model needs them.

use std::borrow::Cow;

use hashbrown::HashMap;

use super::attributes::SpanAttributes;
use super::exceptions::Exceptions;
use super::node::{NodeTable, resource_nodes};
use super::sidecars::application_resources;
use crate::reorder::ParentResolver;
use crate::{NO_ROW, SpanColumns, SpanKind, SpanStatusCode};

/// A child span still counts as awaited if it ends after its ancestor by at most the ancestor's duration divided by
/// this number, plus [`END_SLACK`].
const END_SLACK_DIVISOR: u64 = 10;
/// Nanoseconds by which a span may end after the span that waited for it, because libraries end a span a little after
/// they have returned its result.
const END_SLACK: u64 = 50_000_000;

/// The call trees of several traces: the parent and the service of each span.
pub(super) struct CallTree<'a> {
    pub(super) spans: &'a SpanColumns,
    pub(super) exceptions: Exceptions<'a>,
    parents: Cow<'a, [u32]>,
    has_failed: Vec<bool>,
    /// For each span, the resource of the application that it belongs to.
    pub(super) resources: Cow<'a, [u32]>,
    /// The parent of each span if it belongs to the same service, and otherwise [`NO_ROW`].
    same_service_parents: Vec<u32>,
    /// The rows of all spans, ordered so that each span comes after its parent.
    pub(super) top_down: Vec<u32>,
    pub(super) resource_nodes: Vec<u32>,
    /// For each resource, a number that identifies its service. Resources of the same service have the same number.
    resource_services: Vec<usize>,
}

impl<'a> CallTree<'a> {
    pub(super) fn new(
        spans: &'a SpanColumns,
        attributes: &SpanAttributes<'_>,
        nodes: &mut NodeTable,
    ) -> Self {
        let resource_nodes = resource_nodes(spans, nodes);
        let parents = match spans.parent.len() == spans.len() {
            true => Cow::Borrowed(&spans.parent[..]),
            false => Cow::Owned(resolve_parents(spans)),
        };
        let mut numbers = HashMap::new();
        let service_number = |node: &u32| {
            let next = numbers.len();
            *numbers
                .entry(nodes.get(*node).service_name())
                .or_insert(next)
        };
        let resource_services = Vec::from_iter(resource_nodes.iter().map(service_number));
        let resources = application_resources(spans, &parents, attributes);
        let service = |row: usize| resource_services[resources[row] as usize];
        let same_service_parents = parents.iter().enumerate().map(|(row, &parent)| {
            let is_same = parent != NO_ROW && service(parent as usize) == service(row);
            if is_same { parent } else { NO_ROW }
        });
        let same_service_parents = same_service_parents.collect();
        let has_failed = (0..)
            .take(spans.len())
            .map(|row| has_failed(spans, attributes, row));
        Self {
            spans,
            exceptions: Exceptions::new(spans),
            has_failed: has_failed.collect(),
            resources,
            top_down: rows_parents_first(&parents),
            parents,
            same_service_parents,
            resource_services,
            resource_nodes,
        }
    }

    pub(super) fn parent(&self, row: u32) -> Option<u32> {
        Some(self.parents[row as usize]).filter(|parent| *parent != NO_ROW)
    }

    /// Returns the parent if it belongs to the same service.
    #[inline]
    pub(super) fn same_service_parent(&self, row: u32) -> Option<u32> {
        Some(self.same_service_parents[row as usize]).filter(|parent| *parent != NO_ROW)
    }

    /// Returns the parent if it belongs to another service.
    #[inline]
    pub(super) fn other_service_parent(&self, row: u32) -> Option<u32> {
        self.parent(row)
            .filter(|_| self.same_service_parent(row).is_none())
    }

    /// Whether the span names no parent. A span whose parent is missing is not a root.
    pub(super) fn is_root(&self, row: u32) -> bool {
        self.spans.parent_id[row as usize].is_zero()
    }

    pub(super) fn service(&self, row: u32) -> usize {
        self.resource_services[self.resources[row as usize] as usize]
    }

    pub(super) fn node(&self, row: u32) -> u32 {
        self.resource_nodes[self.resources[row as usize] as usize]
    }

    pub(super) fn kind(&self, row: u32) -> SpanKind {
        SpanKind(self.spans.kind[row as usize])
    }

    /// Whether the span is a client or producer span.
    pub(super) fn is_outgoing(&self, row: u32) -> bool {
        matches!(self.kind(row), SpanKind::CLIENT | SpanKind::PRODUCER)
    }

    pub(super) fn name(&self, row: u32) -> &'a str {
        self.spans.names.text(self.spans.name[row as usize])
    }

    pub(super) fn has_failed(&self, row: u32) -> bool {
        self.has_failed[row as usize]
    }

    pub(super) fn start(&self, row: u32) -> u64 {
        self.spans.start[row as usize]
    }

    pub(super) fn end(&self, row: u32) -> u64 {
        self.start(row)
            .saturating_add(self.spans.duration[row as usize])
    }

    /// Returns a key that sorts spans by start time, end time and span ID, so that the order does not depend on their
    /// rows.
    pub(super) fn time_sort_key(&self, row: u32) -> impl Ord + use<> {
        (
            self.start(row),
            self.end(row),
            self.spans.span_id[row as usize],
        )
    }

    /// Returns whether the span `ancestor` may have waited for the span `row`: `row` starts before `ancestor` ends, and
    /// ends at most slightly later.
    pub(super) fn may_be_awaited_by(&self, row: u32, ancestor: u32) -> bool {
        let end = self.end(ancestor);
        let slack = self.spans.duration[ancestor as usize] / END_SLACK_DIVISOR + END_SLACK;
        self.start(row) <= end && self.end(row) <= end.saturating_add(slack)
    }
}

/// Whether a span has failed. Proxies such as Envoy and nginx leave the status unset, and report a
/// failure only in attributes.
fn has_failed(spans: &SpanColumns, attributes: &SpanAttributes<'_>, row: u32) -> bool {
    let status = SpanStatusCode(spans.status[row as usize]);
    let kind = SpanKind(spans.kind[row as usize]);
    status == SpanStatusCode::ERROR
        || (status == SpanStatusCode::UNSET
            && matches!(kind, SpanKind::SERVER | SpanKind::CLIENT)
            && attributes.report_failure(row))
}

fn resolve_parents(spans: &SpanColumns) -> Vec<u32> {
    let mut resolver = ParentResolver::new(spans);
    for trace in (0..).take(spans.traces.len()) {
        resolver.resolve_trace(trace);
    }
    resolver.parent_rows().to_vec()
}

fn rows_parents_first(parents: &[u32]) -> Vec<u32> {
    let (mut order, mut is_listed) = (
        Vec::with_capacity(parents.len()),
        vec![false; parents.len()],
    );
    for mut row in (0..).take(parents.len()) {
        let first = order.len();
        while row != NO_ROW && !std::mem::replace(&mut is_listed[row as usize], true) {
            order.push(row);
            row = parents[row as usize];
        }
        order[first..].reverse();
    }
    order
}
