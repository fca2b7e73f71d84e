//! Finds the calls between services, databases, queues and external peers, as their callers saw them.

use hashbrown::HashMap;

use super::attributes::SpanAttributes;
use super::backends::{MessageOperation, UninstrumentedBackend};
use super::requests::RequestClassification;
use super::tree::CallTree;
use super::{NodeKind, NodeTable};
use crate::SpanKind;

/// A cancelled call that has waited this many nanoseconds without a span of its callee counts as a
/// timeout. A caller's timeout reaches the calls further down as a cancellation.
const MIN_TIMEOUT_NANOS: u64 = 1_000_000_000;

/// One call along an edge of the service map, such as from a service to another service or a database.
#[derive(Debug, Clone, Copy)]
pub struct ServiceCall {
    /// The span that gives the call its time, duration and sample weight.
    pub row: u32,
    pub caller: u32,
    pub callee: u32,
    /// For a call that a service answered, the node for the address that the client span names, if it names one.
    pub address: Option<u32>,
    /// The callee's span, if `row` is a client span that a service answered.
    pub answer: Option<u32>,
    /// Whether the call sends or polls a batch of messages. Other spans may also report those messages one by one.
    pub(crate) is_batch: bool,
    pub outcome: CallOutcome,
    pub(crate) effect: CallFailureEffect,
    /// The nanoseconds that a message spent in its queue.
    pub queue_delay: Option<u64>,
    /// The row of the caller's span that waits for the result. `None` if the call is asynchronous.
    pub waiting_span: Option<u32>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CallOutcome {
    Succeeded,
    /// The call failed, but not through the callee's fault: the request was wrong, as with HTTP status 404, or the
    /// caller cancelled it.
    Declined,
    Failed,
    /// The call failed without a failure in the callee, as when the callee is stopped or hangs.
    Unanswered,
}

/// Whether the request that waited for a failed call then failed or succeeded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CallFailureEffect {
    None,
    RequestFailed,
    RequestSucceeded,
}

impl ServiceCall {
    fn new(row: u32, caller: u32, callee: u32, outcome: CallOutcome) -> Self {
        Self {
            row,
            caller,
            callee,
            address: None,
            answer: None,
            is_batch: false,
            outcome,
            effect: CallFailureEffect::None,
            queue_delay: None,
            waiting_span: None,
        }
    }
}

struct CallFinder<'t, 'a> {
    tree: &'t CallTree<'a>,
    attributes: &'t SpanAttributes<'a>,
    nodes: &'t mut NodeTable,
    backend_nodes: HashMap<UninstrumentedBackend<'a>, u32>,
    calls: Vec<ServiceCall>,
}

pub(super) fn find_calls<'a>(
    tree: &CallTree<'a>,
    attributes: &SpanAttributes<'a>,
    requests: &RequestClassification,
    nodes: &mut NodeTable,
) -> Vec<ServiceCall> {
    let makes_call = |row: &&u32| tree.is_outgoing(**row) || tree.kind(**row) == SpanKind::CONSUMER;
    let expected_calls = tree.top_down.iter().filter(makes_call).count();
    let mut finder = CallFinder {
        tree,
        attributes,
        nodes,
        backend_nodes: HashMap::new(),
        calls: Vec::with_capacity(expected_calls),
    };
    let is_answered = finder.add_calls_between_spans();
    finder.add_calls_to_backends(&is_answered, requests);
    finder.propagate_client_failures();
    finder.calls
}

impl<'a> CallFinder<'_, 'a> {
    /// Adds the calls in which both the caller and the callee have a span. Returns a flag for each row, which is set if
    /// the row is the client span of such a call.
    fn add_calls_between_spans(&mut self) -> Vec<bool> {
        let tree = self.tree;
        let mut answers = Vec::new();
        for &row in &tree.top_down {
            let Some(parent) = tree.parent(row) else {
                continue;
            };
            let is_remote = tree.same_service_parent(row).is_none();
            match (tree.kind(parent), tree.kind(row)) {
                (SpanKind::CLIENT, SpanKind::SERVER) => answers.push((parent, row)),
                _ if !is_remote => {}
                (SpanKind::PRODUCER, _) | (_, SpanKind::CONSUMER) => {
                    let outcome = self.callee_outcome(row);
                    self.calls.push(ServiceCall::new(
                        row,
                        tree.node(parent),
                        tree.node(row),
                        outcome,
                    ));
                }
                (SpanKind::CLIENT, _) => answers.push((parent, row)),
                _ => self.calls.push(ServiceCall {
                    waiting_span: Some(parent),
                    ..ServiceCall::new(
                        row,
                        tree.node(parent),
                        tree.node(row),
                        self.callee_outcome(row),
                    )
                }),
            }
        }

        // If a proxy retries, one client span has several answers from a service. The caller sees the last one.
        // Few client spans have several answers, so most comparisons need only the rows.
        let order = |server: u32| (tree.service(server), tree.time_sort_key(server));
        answers.sort_unstable_by(|a, b| a.0.cmp(&b.0).then_with(|| order(a.1).cmp(&order(b.1))));
        let mut is_answered = vec![false; tree.spans.len()];
        for attempts in
            answers.chunk_by(|a, b| a.0 == b.0 && tree.service(a.1) == tree.service(b.1))
        {
            let (client, server) = attempts[attempts.len() - 1];
            is_answered[client as usize] = true;
            let address = self
                .attributes
                .peer(client)
                .map(|peer| self.backend_node(peer));
            let outcome = self.client_outcome(client, Some(server));
            self.calls.push(ServiceCall {
                address,
                answer: Some(server),
                waiting_span: Some(client),
                ..ServiceCall::new(client, tree.node(client), tree.node(server), outcome)
            });
        }
        is_answered
    }

    /// Adds the calls to and from databases, queues and external servers, which have no spans of their own.
    /// `is_answered` marks the client spans whose calls were already added.
    ///
    /// Libraries that build on each other report the same call in nested spans. For a database or a queue, the
    /// outermost span counts, because the inner ones are its transport. For other servers the innermost span counts,
    /// because it has the address.
    fn add_calls_to_backends(&mut self, is_answered: &[bool], requests: &RequestClassification) {
        let (tree, attributes) = (self.tree, self.attributes);
        let continues_parent = |row| {
            let is_entry = matches!(tree.kind(row), SpanKind::SERVER | SpanKind::CONSUMER);
            tree.same_service_parent(row).filter(|_| !is_entry)
        };
        let (mut enclosing_backend, mut peers) = (vec![None; tree.spans.len()], Vec::new());
        let mut makes_call = is_answered.to_vec();
        for &row in &tree.top_down {
            let (at, kind) = (row as usize, tree.kind(row));
            let outer = continues_parent(row).and_then(|parent| enclosing_backend[parent as usize]);
            enclosing_backend[at] = outer;
            if kind == SpanKind::CONSUMER {
                self.add_queue_delivery(row, requests.is_delivery[at]);
            }
            if !tree.is_outgoing(row) || is_answered[at] {
                continue;
            }
            let database = attributes
                .database(row)
                .filter(|_| kind == SpanKind::CLIENT);
            let operation = attributes.message_operation(row);
            let is_receive = operation == Some(MessageOperation::Receive);
            let Some(backend) = database.or_else(|| attributes.queue(row, is_receive)) else {
                if outer.is_none() && kind == SpanKind::CLIENT {
                    peers.push(row);
                }
                continue;
            };
            (enclosing_backend[at], makes_call[at]) = (Some(backend.kind), true);
            let is_batch = backend.kind == NodeKind::Queue && kind == SpanKind::CLIENT;
            if outer == Some(backend.kind) {
                continue;
            } else if is_batch && is_receive {
                self.add_queue_delivery(row, false);
            } else if !is_batch || operation == Some(MessageOperation::Send) {
                self.add_outgoing_call(row, backend, is_batch);
            }
        }

        for &row in tree.top_down.iter().rev() {
            if peers.pop_if(|last| *last == row).is_some()
                && !makes_call[row as usize]
                && let Some(peer) = attributes.peer(row)
            {
                self.add_outgoing_call(row, peer, false);
                makes_call[row as usize] = true;
            }
            if let Some(parent) = continues_parent(row) {
                makes_call[parent as usize] |= makes_call[row as usize];
            }
        }
    }

    /// Passes the failure of a client span down to the last call among its children, if all those calls appear to have
    /// succeeded.
    ///
    /// A gRPC call or a streamed response can fail although the HTTP request below it has status 200.
    fn propagate_client_failures(&mut self) {
        let (tree, attributes) = (self.tree, self.attributes);
        let inner_calls = self.calls.iter_mut().filter_map(|call| {
            let outer = tree
                .same_service_parent(call.row)
                .filter(|_| call.waiting_span == Some(call.row))?;
            let has_failed = tree.kind(outer) == SpanKind::CLIENT && tree.has_failed(outer);
            (has_failed && attributes.database(call.row).is_none()).then_some((outer, call))
        });
        let mut inner_calls = Vec::from_iter(inner_calls);
        // One client span is several calls if several services answer it.
        inner_calls.sort_unstable_by_key(|(outer, call)| {
            let answer = call.answer.map(|row| tree.time_sort_key(row));
            (*outer, tree.time_sort_key(call.row), answer)
        });
        for group in inner_calls.chunk_by_mut(|a, b| a.0 == b.0) {
            if group
                .iter()
                .all(|(_, call)| call.outcome == CallOutcome::Succeeded)
                && let Some((outer, last)) = group.last_mut()
            {
                last.outcome = match attributes.has_caller_error_status(*outer) {
                    true => CallOutcome::Declined,
                    false => CallOutcome::Failed,
                };
            }
        }
    }

    fn add_outgoing_call(&mut self, row: u32, backend: UninstrumentedBackend<'a>, is_batch: bool) {
        let callee = self.backend_node(backend);
        self.calls.push(ServiceCall {
            is_batch,
            waiting_span: Some(row),
            ..ServiceCall::new(
                row,
                self.tree.node(row),
                callee,
                self.client_outcome(row, None),
            )
        });
    }

    /// Adds a call from a queue to the service of the span at `row`. Does nothing unless the span processes a message
    /// (`is_processed`) or is a poll that does not report zero messages.
    fn add_queue_delivery(&mut self, row: u32, is_processed: bool) {
        let (tree, attributes) = (self.tree, self.attributes);
        let is_poll = || {
            attributes.message_operation(row) == Some(MessageOperation::Receive)
                && attributes.message_count.number(row) != Some(0)
        };
        let Some(queue) = attributes
            .queue(row, true)
            .filter(|_| is_processed || is_poll())
        else {
            return;
        };
        let producer = tree
            .parent(row)
            .filter(|it| is_processed && tree.kind(*it) == SpanKind::PRODUCER);
        let queue = self.backend_node(queue);
        self.calls.push(ServiceCall {
            is_batch: !is_processed,
            queue_delay: producer.map(|it| tree.start(row).saturating_sub(tree.end(it))),
            ..ServiceCall::new(row, queue, tree.node(row), self.callee_outcome(row))
        });
    }

    fn backend_node(&mut self, backend: UninstrumentedBackend<'a>) -> u32 {
        let intern = || self.nodes.intern(&backend.to_node());
        *self.backend_nodes.entry(backend).or_insert_with(intern)
    }

    /// Returns the outcome of a call, judging by the callee's span at `row`.
    fn callee_outcome(&self, row: u32) -> CallOutcome {
        match self.tree.has_failed(row) {
            true if self.attributes.has_caller_error_status(row) => CallOutcome::Declined,
            true => CallOutcome::Failed,
            false => CallOutcome::Succeeded,
        }
    }

    /// Whether the caller cancelled a failed call before the callee, whose span is `server`, could
    /// respond.
    fn is_cancelled(&self, client: u32, server: Option<u32>) -> bool {
        let (tree, attributes) = (self.tree, self.attributes);
        let reports_cancellation = |row| {
            attributes.has_client_disconnected(row)
                || tree.exceptions.is_cancellation(row, attributes)
        };
        let is_callee_blameless = match server {
            Some(server) => !tree.has_failed(server) || reports_cancellation(server),
            None => tree.spans.duration[client as usize] < MIN_TIMEOUT_NANOS,
        };
        is_callee_blameless && !attributes.has_response(client) && reports_cancellation(client)
    }

    fn client_outcome(&self, client: u32, server: Option<u32>) -> CallOutcome {
        let has_server_failed = server.is_some_and(|it| self.tree.has_failed(it));
        // Some libraries do not mark their client spans as failed. Browsers report a network error as status 0.
        let has_failed = self.tree.has_failed(client)
            || match self.attributes.http_status.number(client) {
                Some(0) => true,
                Some(1..500) => false,
                _ => has_server_failed,
            };
        if !has_failed {
            CallOutcome::Succeeded
        } else if self.attributes.has_caller_error_status(client)
            || self.is_cancelled(client, server)
        {
            CallOutcome::Declined
        } else if has_server_failed || self.attributes.has_response(client) {
            CallOutcome::Failed
        } else {
            CallOutcome::Unanswered
        }
    }
}
