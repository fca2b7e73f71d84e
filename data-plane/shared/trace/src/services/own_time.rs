//! Computes the *own time* of each request: the part of its duration in which it waits for no call.

use super::requests::{RequestClassification, SpanWorkKind};
use super::tree::CallTree;
use crate::SpanKind;

/// A request that a service handled.
#[derive(Debug, Clone, Copy)]
pub struct HandledRequest {
    pub row: u32,
    /// The nanoseconds of the request during which none of its calls to a service, database or queue runs.
    pub own_nanos: u64,
    /// The status with which the server refused the request, such as `HTTP 401`. It is `None` if a
    /// failed call already counts the refusal, or if the request only passes on that of a callee.
    pub rejection: Option<&'static str>,
}

/// Returns all requests in the order of their rows.
pub(super) fn measure_requests(
    tree: &CallTree<'_>,
    requests: &RequestClassification,
) -> Vec<HandledRequest> {
    let rows = || (0..).take(tree.spans.len());
    // Some libraries create no client span. The callee's span then stands for the call.
    let caller_without_client_span = |row| {
        let caller = tree.other_service_parent(row)?;
        (!tree.is_outgoing(caller) && tree.kind(row) != SpanKind::CONSUMER).then_some(caller)
    };
    let waiting_request = |row| {
        let client = || Some(row).filter(|it| tree.is_outgoing(*it));
        let request =
            requests.enclosing_request(caller_without_client_span(row).or_else(client)?)?;
        (request != row).then(|| (request, tree.start(row), tree.end(row)))
    };
    let mut calls = Vec::from_iter(rows().filter_map(waiting_request));
    calls.sort_unstable();
    let mut calls = calls.into_iter().peekable();
    let measure = |row| {
        let (mut own_nanos, mut covered_until, end) = (0, tree.start(row), tree.end(row));
        while let Some((_, call_start, call_end)) = calls.next_if(|call| call.0 == row) {
            own_nanos += call_start.min(end).saturating_sub(covered_until);
            covered_until = covered_until.max(call_end.min(end));
        }
        own_nanos += end - covered_until;
        HandledRequest {
            row,
            own_nanos,
            rejection: None,
        }
    };
    let is_request = |row: &u32| requests.roles[*row as usize] == SpanWorkKind::Request;
    rows().filter(is_request).map(measure).collect()
}
