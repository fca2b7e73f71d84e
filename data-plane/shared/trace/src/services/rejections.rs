//! Finds the requests that a server refuses without failing, as with HTTP status 401.

use std::iter::successors;

use hashbrown::HashSet;
use takt_model::semconv::RpcStatus;

use super::attributes::SpanAttributes;
use super::requests::RequestClassification;
use super::tree::CallTree;
use super::{CallOutcome, HandledRequest, ServiceCall};
use crate::SpanKind;

/// The HTTP 4xx statuses which mean that the server did not serve the caller, with their names.
/// Other 4xx statuses mean that the request was wrong.
pub(super) const HTTP_DENIALS: [(u64, &str); 5] = [
    (401, "HTTP 401"),
    (403, "HTTP 403"),
    (407, "HTTP 407"),
    (408, "HTTP 408"),
    (429, "HTTP 429"),
];
const RPC_DENIALS: [RpcStatus; 3] = [
    RpcStatus::PermissionDenied,
    RpcStatus::ResourceExhausted,
    RpcStatus::Unauthenticated,
];
/// The number of spans that a sidecar can record above a request.
const MAX_SIDECAR_SPANS: usize = 2;

/// Sets the [rejection](HandledRequest::rejection) of each request that has one.
pub(super) fn mark_rejections(
    tree: &CallTree<'_>,
    attributes: &SpanAttributes<'_>,
    classification: &RequestClassification,
    calls: &[ServiceCall],
    requests: &mut [HandledRequest],
) {
    let denial = |row: u32| {
        let is_server = tree.kind(row) == SpanKind::SERVER;
        is_server.then(|| denial_status(attributes, row))?
    };
    let mut denied = Vec::new();
    for request in requests.iter_mut().filter(|it| !tree.has_failed(it.row)) {
        denied.extend(denial(request.row).map(|status| (request, status)));
    }
    if denied.is_empty() {
        return;
    }

    let mut counted_elsewhere = HashSet::new();
    for call in calls {
        let has_failed = matches!(call.outcome, CallOutcome::Failed | CallOutcome::Unanswered);
        if has_failed {
            counted_elsewhere.extend(call.answer);
        }
        if has_failed || denial(call.answer.unwrap_or(call.row)).is_some() {
            let waiting = call.waiting_span;
            counted_elsewhere.extend(waiting.and_then(|it| classification.enclosing_request(it)));
        }
    }

    for (request, status) in denied {
        // Behind a sidecar, a call is answered by an ancestor of the request.
        let ancestors = successors(Some(request.row), |it| tree.same_service_parent(*it));
        let mut rows = ancestors.take(1 + MAX_SIDECAR_SPANS);
        if !rows.any(|it| counted_elsewhere.contains(&it)) {
            request.rejection = Some(status);
        }
    }
}

fn denial_status(attributes: &SpanAttributes<'_>, row: u32) -> Option<&'static str> {
    let status = attributes.http_status.number(row);
    let http = HTTP_DENIALS.into_iter().find(|it| Some(it.0) == status);
    http.map(|(_, name)| name).or_else(|| {
        let status = attributes.rpc_status(row)?;
        RPC_DENIALS.contains(&status).then_some(status.name())
    })
}
