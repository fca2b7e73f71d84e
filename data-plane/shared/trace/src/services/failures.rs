//! Finds the calls that made requests fail, and the spans in which failures began.

use hashbrown::{HashMap, HashSet};
use takt_model::semconv::RpcStatus;

use super::attributes::SpanAttributes;
use super::rejections::HTTP_DENIALS;
use super::requests::RequestClassification;
use super::tree::CallTree;
use super::{CallFailureEffect, CallOutcome, ServiceCall, url_parts};
use crate::SpanKind;

/// The statuses of a remote call whose request was wrong, or that its caller cancelled.
const RPC_DECLINED: [RpcStatus; 6] = [
    RpcStatus::Cancelled,
    RpcStatus::InvalidArgument,
    RpcStatus::NotFound,
    RpcStatus::AlreadyExists,
    RpcStatus::FailedPrecondition,
    RpcStatus::OutOfRange,
];
/// The HTTP statuses that a proxy returns if the callee does not answer.
const HTTP_UNANSWERED: [u64; 3] = [502, 503, 504];
const RPC_UNANSWERED: [RpcStatus; 2] = [RpcStatus::DeadlineExceeded, RpcStatus::Unavailable];
/// Substrings of the error types that libraries report for a cancelled call.
const CANCELLATIONS: [&str; 2] = ["Cancel", "Abort"];
/// A call counts as cancelled by another call's failure only if it ends at most this many nanoseconds after that
/// failure.
const MAX_CANCELLATION_NANOS: u64 = 10_000_000;
/// Envoy's flag for a request whose client closed the connection.
const CLIENT_DISCONNECTED: &str = "DC";
/// The operations with which the name of a span starts if it describes its statement.
const SQL_OPERATIONS: [&str; 6] = ["SELECT", "INSERT", "UPDATE", "DELETE", "MERGE", "CALL"];

/// A span in which a failure began: the span failed, and did not inherit the failure from a descendant.
#[derive(Debug)]
pub struct FailureOrigin {
    pub row: u32,
    /// The text of an [`ErrorDescription`](super::ErrorDescription).
    pub description: String,
}

impl SpanAttributes<'_> {
    /// Returns whether the span has a 5xx status or the attribute `error`, and its caller is not to
    /// blame for that.
    pub(super) fn report_failure(&self, row: u32) -> bool {
        (matches!(self.http_status.number(row), Some(500..600)) || self.is_error.is_true(row))
            && !self.has_caller_error_status(row)
            && !self.has_client_disconnected(row)
    }

    pub(super) fn has_client_disconnected(&self, row: u32) -> bool {
        let flags = self.proxy_flags.text(row).unwrap_or_default();
        flags.split(',').any(|it| it == CLIENT_DISCONNECTED)
    }

    /// Returns whether the span's HTTP or RPC status means that the request was wrong or cancelled, as 404 does, so
    /// that the callee is not at fault.
    pub(super) fn has_caller_error_status(&self, row: u32) -> bool {
        let is_client_error =
            |status| (400..500).contains(&status) && HTTP_DENIALS.iter().all(|it| it.0 != status);
        self.http_status.number(row).is_some_and(is_client_error)
            || self
                .rpc_status(row)
                .is_some_and(|it| RPC_DECLINED.contains(&it))
    }

    /// Returns whether the span's HTTP or RPC status shows that the callee responded. Statuses such as 503, which a
    /// proxy or the client can produce, do not.
    pub(super) fn has_response(&self, row: u32) -> bool {
        let status = self.http_status.number(row);
        status.is_some_and(|it| it > 0 && !HTTP_UNANSWERED.contains(&it))
            || self
                .rpc_status(row)
                .is_some_and(|it| !RPC_UNANSWERED.contains(&it))
    }
}

/// Records in a failed call whether the request that waited for it failed or succeeded ([`CallFailureEffect`]). For
/// each request and callee, only the last failed call is marked.
///
/// A failed call is skipped if the request later repeated it with success.
pub(super) fn record_request_outcomes(
    tree: &CallTree<'_>,
    attributes: &SpanAttributes<'_>,
    requests: &RequestClassification,
    calls: &mut [ServiceCall],
) {
    let has_failed =
        |call: &ServiceCall| matches!(call.outcome, CallOutcome::Failed | CallOutcome::Unanswered);
    let waiting_request = |call: &ServiceCall| {
        let request = requests.enclosing_request(call.waiting_span?)?;
        // A request that gives up on a hanging callee may leave the call open.
        let is_hanging = call.outcome == CallOutcome::Unanswered
            && tree.start(call.row) <= tree.start(request).midpoint(tree.end(request));
        (is_hanging || tree.may_be_awaited_by(call.row, request)).then_some(request)
    };
    let failed_calls = calls.iter().filter(|call| has_failed(call));
    let affected: HashSet<u32> = failed_calls.filter_map(waiting_request).collect();
    if affected.is_empty() {
        return;
    }
    let with_target = calls.iter_mut().filter_map(|call| {
        let request = waiting_request(call).filter(|it| affected.contains(it))?;
        Some((request, call.address.unwrap_or(call.callee), call))
    });
    let mut awaited = Vec::from_iter(with_target);
    awaited.sort_unstable_by_key(|(request, _, call)| {
        (*request, tree.end(call.row), tree.time_sort_key(call.row))
    });
    for group in awaited.chunk_by_mut(|a, b| a.0 == b.0) {
        mark_cancelled_calls(tree, attributes, group);
    }
    awaited.sort_unstable_by_key(|(request, target, call)| {
        (*request, *target, tree.time_sort_key(call.row))
    });
    for group in awaited.chunk_by_mut(|a, b| (a.0, a.1) == (b.0, b.1)) {
        // The start of the last successful call with each name, and URL path or database operation.
        let mut successes = HashMap::new();
        for (request, _, call) in group.iter_mut().rev() {
            let row = call.row;
            let path = attributes
                .url
                .text(row)
                .and_then(url_parts)
                .map(|(_, path)| path);
            let operation = (
                tree.name(row),
                path.or_else(|| attributes.database_operation.text(row)),
            );
            if !has_failed(call) {
                if !is_unspecific_statement(tree, attributes, row) {
                    successes
                        .entry(operation)
                        .or_insert_with(|| tree.start(row));
                }
            } else if successes
                .get(&operation)
                .is_none_or(|start| *start < tree.end(row))
            {
                call.effect = match tree.has_failed(*request) {
                    true => CallFailureEffect::RequestFailed,
                    false => CallFailureEffect::RequestSucceeded,
                };
                break;
            }
        }
    }
}

/// Whether a span is a call to a database that names no operation. Some drivers give all statements
/// one name, so such a call cannot count as a retry: it is usually the `ROLLBACK` after the failure.
/// The text of the statement would tell, but is too large to read for every report.
fn is_unspecific_statement(tree: &CallTree<'_>, attributes: &SpanAttributes<'_>, row: u32) -> bool {
    let mut words = tree.name(row).split([' ', ':']);
    attributes.database_system.text(row).is_some()
        && attributes.database_operation.text(row).is_none()
        && !words.any(|it| SQL_OPERATIONS.contains(&it))
}

/// Changes the outcome to `Declined` for the calls that a request cancelled because its call to another callee had just
/// failed. Their callees are not at fault.
///
/// `calls` has the calls of one request, sorted by end time. Each comes with the request's row and the called node.
fn mark_cancelled_calls(
    tree: &CallTree<'_>,
    attributes: &SpanAttributes<'_>,
    calls: &mut [(u32, u32, &mut ServiceCall)],
) {
    let mut last_failure: Option<(u32, ServiceCall)> = None;
    for (_, target, call) in calls {
        let error_type = || attributes.error_type.text(call.row).unwrap_or_default();
        let is_cancelled_by = |(other, failure): (u32, ServiceCall)| {
            let failed_at = tree.end(failure.row);
            other != *target
                && tree.start(call.row) < failed_at
                && tree.end(call.row) - failed_at <= MAX_CANCELLATION_NANOS
                && (failure.outcome == CallOutcome::Failed
                    || CANCELLATIONS.iter().any(|it| error_type().contains(it)))
        };
        match call.outcome {
            CallOutcome::Unanswered if last_failure.is_some_and(is_cancelled_by) => {
                call.outcome = CallOutcome::Declined
            }
            CallOutcome::Unanswered | CallOutcome::Failed => last_failure = Some((*target, **call)),
            CallOutcome::Succeeded | CallOutcome::Declined => {}
        }
    }
}

pub(super) fn find_failure_origins<'a>(
    tree: &CallTree<'a>,
    attributes: &SpanAttributes<'a>,
) -> Vec<FailureOrigin> {
    let spans = tree.spans;
    // During an outage, most failures have the same stack trace.
    let mut descriptions = HashMap::new();
    let mut describe = |row: u32| {
        let error = tree.exceptions.error(row, attributes);
        let description = descriptions.entry(error);
        description.or_insert_with(|| error.describe()).clone()
    };
    let (mut has_failure_below, mut origins) = (vec![false; spans.len()], Vec::new());
    for &row in tree.top_down.iter().rev() {
        let has_failed = tree.has_failed(row) && !attributes.has_caller_error_status(row);
        let is_inherited = has_failure_below[row as usize];
        if has_failed && !is_inherited {
            let description = describe(row);
            origins.push(FailureOrigin { row, description });
        }
        if let Some(parent) = tree.parent(row).filter(|_| has_failed || is_inherited) {
            has_failure_below[parent as usize] |= tree.kind(row) != SpanKind::CONSUMER;
        }
    }
    origins
}
