//! Decides which spans are requests, so that each request counts once.

use super::attributes::SpanAttributes;
use super::backends::MessageOperation;
use super::tree::CallTree;
use crate::{NO_ROW, SpanKind};

/// Name prefixes of the internal spans that Node.js instrumentation creates for sockets, DNS and files.
const PLUMBING: [&str; 5] = ["tcp.connect", "tls.connect", "ipc.connect", "dns.", "fs "];

/// Whether a span counts as a request in the rate, errors and latency of its service. The discriminants are part of the
/// stored format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SpanWorkKind {
    Request = 0,
    /// A span of background work, such as a poll, a heartbeat or a wait for messages. It does not count as a request.
    Background = 1,
    Other = 2,
}

impl SpanWorkKind {
    pub const ALL: [Self; 3] = [Self::Request, Self::Background, Self::Other];
}

/// Which spans are requests, and to which request each span belongs. Each vector has one entry for each span.
#[derive(Debug)]
pub(super) struct RequestClassification {
    pub(super) roles: Vec<SpanWorkKind>,
    /// Whether the span is the outermost consumer span that processes a message.
    pub(super) is_delivery: Vec<bool>,
    /// For each span, the row of the request in the same service that the span is part of, or [`NO_ROW`].
    enclosing: Vec<u32>,
}

impl RequestClassification {
    pub(super) fn enclosing_request(&self, row: u32) -> Option<u32> {
        Some(self.enclosing[row as usize]).filter(|request| *request != NO_ROW)
    }
}

/// The spans through which work enters a service: server spans, and consumer spans that process a message.
struct EntrySpans {
    is_entry: Vec<bool>,
    /// For each span, its nearest descendants in the same service that are entry spans. The search does not continue
    /// below a client or producer span.
    below: Vec<NestedEntrySpans>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum NestedEntrySpans {
    None,
    One(u32),
    /// There are several entry spans. The value is the row of the earliest one.
    Several(u32),
}

fn find_entry_spans(tree: &CallTree<'_>, attributes: &SpanAttributes<'_>) -> EntrySpans {
    let rows = tree.spans.len();
    let (mut is_entry, mut below) = (vec![false; rows], vec![NestedEntrySpans::None; rows]);
    let mut has_child = vec![false; rows];
    for &row in tree.top_down.iter().rev() {
        let (at, kind) = (row as usize, tree.kind(row));
        let is_nested = |inner| tree.kind(inner) == kind && tree.may_be_awaited_by(inner, row);
        let operation = (kind == SpanKind::CONSUMER).then(|| attributes.message_operation(row));
        is_entry[at] = match (operation, below[at]) {
            (None, _) if kind != SpanKind::SERVER => false,
            (Some(Some(MessageOperation::Settle)), _) => false,
            // Some libraries report their callback as `receive`. Unlike a wait, it continues the producer's trace.
            // RabbitMQ pushes its messages, so such a span with children is a callback too.
            (Some(Some(MessageOperation::Receive)), nested) => {
                let parent = tree.same_service_parent(row);
                let continues_trace = !tree.is_root(row)
                    && parent.is_none_or(|it| tree.kind(it) == SpanKind::PRODUCER);
                nested == NestedEntrySpans::None
                    && (continues_trace || (has_child[at] && attributes.is_rabbitmq(row)))
            }
            // The messages of a batch count one by one.
            (Some(_), NestedEntrySpans::Several(inner)) => !is_nested(inner),
            // The application's span names the endpoint, so it counts instead of its sidecar's,
            // unless only the sidecar reports a failure.
            (_, NestedEntrySpans::One(inner)) if attributes.sidecar_of.text(row).is_some() => {
                !is_nested(inner) || (tree.has_failed(row) && !tree.has_failed(inner))
            }
            // If only the inner one of two nested spans reports the failure, that one counts.
            (_, NestedEntrySpans::One(inner)) => {
                !(is_nested(inner) && tree.has_failed(inner) && !tree.has_failed(row))
            }
            _ => true,
        };
        let Some(parent) = tree
            .same_service_parent(row)
            .filter(|it| !tree.is_outgoing(*it))
        else {
            continue;
        };
        let own = if is_entry[at] {
            NestedEntrySpans::One(row)
        } else {
            below[at]
        };
        has_child[parent as usize] = true;
        below[parent as usize] = match (below[parent as usize], own) {
            (entries, NestedEntrySpans::None) | (NestedEntrySpans::None, entries) => entries,
            (
                NestedEntrySpans::One(a) | NestedEntrySpans::Several(a),
                NestedEntrySpans::One(b) | NestedEntrySpans::Several(b),
            ) => {
                NestedEntrySpans::Several(std::cmp::min_by_key(a, b, |it| tree.time_sort_key(*it)))
            }
        };
    }
    EntrySpans { is_entry, below }
}

pub(super) fn find_requests(
    tree: &CallTree<'_>,
    attributes: &SpanAttributes<'_>,
) -> RequestClassification {
    let rows = tree.spans.len();
    let EntrySpans { is_entry, below } = find_entry_spans(tree, attributes);
    let mut requests = RequestClassification {
        roles: vec![SpanWorkKind::Other; rows],
        is_delivery: vec![false; rows],
        enclosing: vec![NO_ROW; rows],
    };
    // The nearest entry at or above each span, unless an outgoing span lies between them.
    let mut nearest_entry = vec![None; rows];
    for &row in &tree.top_down {
        let (at, kind, parent) = (row as usize, tree.kind(row), tree.same_service_parent(row));
        let outer = parent
            .filter(|it| !tree.is_outgoing(*it))
            .and_then(|it| nearest_entry[it as usize]);
        // A consumer that runs after the span that queued its message is a request of its own.
        let outer = outer.filter(|it| {
            !is_entry[at] || kind == SpanKind::SERVER || tree.may_be_awaited_by(row, *it)
        });
        nearest_entry[at] = is_entry[at].then_some(row).or(outer);
        requests.is_delivery[at] = is_entry[at]
            && kind == SpanKind::CONSUMER
            && outer.is_none_or(|it| tree.kind(it) != SpanKind::CONSUMER);

        // Without an entry, a request is a job, a call from another service, or the handler of a polled message.
        let starts_work = || match parent {
            Some(parent) => {
                outer.is_none()
                    && tree.kind(parent) == SpanKind::CONSUMER
                    && below[parent as usize] == NestedEntrySpans::None
                    && !tree.is_outgoing(row)
            }
            None => {
                tree.other_service_parent(row).is_some()
                    || (tree.is_root(row) && !tree.is_outgoing(row))
            }
        };
        let role = if is_entry[at] {
            outer.map_or(SpanWorkKind::Request, |_| SpanWorkKind::Other)
        } else if is_background(tree, attributes, row) {
            SpanWorkKind::Background
        } else if below[at] == NestedEntrySpans::None && starts_work() {
            SpanWorkKind::Request
        } else {
            let inherited = parent.map(|it| requests.roles[it as usize]);
            inherited
                .filter(|it| *it == SpanWorkKind::Background)
                .unwrap_or(SpanWorkKind::Other)
        };
        requests.roles[at] = role;
        requests.enclosing[at] = match role {
            SpanWorkKind::Request => row,
            _ => parent.map_or(NO_ROW, |it| requests.enclosing[it as usize]),
        };
    }
    requests
}

/// Returns whether a span is background work, such as a wait for messages, or a library's own traffic outside any
/// request. The span must not be one through which work enters the service.
fn is_background(tree: &CallTree<'_>, attributes: &SpanAttributes<'_>, row: u32) -> bool {
    let is_plumbing = || PLUMBING.iter().any(|name| tree.name(row).starts_with(name));
    let is_poll = || {
        let operation = attributes.message_operation(row);
        matches!(
            operation,
            Some(MessageOperation::Receive | MessageOperation::Settle)
        ) || attributes.database_system.text(row).is_some()
    };
    let is_below_consumer = || {
        tree.parent(row)
            .is_some_and(|it| tree.kind(it) == SpanKind::CONSUMER)
    };
    tree.kind(row) == SpanKind::CONSUMER
        || (tree.is_root(row) && (is_poll() || is_plumbing()))
        || (is_below_consumer() && is_plumbing())
}
