//! Ends a long-running response when its caller loses access.
//!
//! Streams can stay open for days. The guard therefore repeats its checks for as long as a request lasts: the
//! credentials must still be valid, and their access policy must still allow the request.

use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use bytes::Bytes;
use futures::FutureExt as _;
use http::HeaderMap;
use takt_control_wire::methods::AdminMethod;
use takt_http::{Peer, RevocableBody};
use takt_kit::{ApiError, ErrorCode};
use takt_oidc::{KEYS_UNAVAILABLE, keys_unavailable_error};

use super::{AuthGuard, RequestAuditDetails, rule_for};
use crate::auth::{Caller, PermissionVerb};
use crate::errors::STOPPED;
use crate::method_options::MethodOptions;

/// Interval between checks, chosen so that a change of access takes effect within a second.
const RECHECK_INTERVAL: Duration = Duration::from_millis(500);

/// The credentials and other parts of a request that are needed to check it again.
#[derive(Debug)]
pub(super) struct RequestToReauthorise {
    method: AdminMethod,
    headers: HeaderMap,
    peer: Option<Peer>,
    /// The request body, unless the client streams messages.
    frame: Option<Bytes>,
    /// Whether the response contains secrets, which the caller must remain allowed to receive.
    has_secrets: bool,
}

impl RequestToReauthorise {
    pub(super) fn from_request(method: AdminMethod, request: &Request) -> Self {
        Self {
            method,
            headers: request.headers().clone(),
            peer: request.extensions().get().cloned(),
            frame: None,
            has_secrets: false,
        }
    }

    pub(super) fn with_body(self, frame: Option<Bytes>) -> Self {
        Self { frame, ..self }
    }

    pub(super) fn with_caller(self, caller: Option<&Caller>) -> Self {
        let has_secrets = self.method == AdminMethod::ControlSubscribe
            && caller.is_some_and(Caller::may_receive_secrets);
        Self {
            has_secrets,
            ..self
        }
    }
}

impl AuthGuard {
    /// Runs `handler` while periodically authorising the request `saved` again. If the caller loses access, ends the
    /// response with an error. A handler that makes a change is allowed to finish first.
    pub(super) async fn serve_while_allowed(
        &self,
        saved: RequestToReauthorise,
        handler: impl Future<Output = Response>,
    ) -> Response {
        let guard = self.clone();
        // Interrupt only reads. A write must not be cancelled halfway.
        let only_reads = rule_for(saved.method).verb == PermissionVerb::Read;
        let is_endless = MethodOptions::of(saved.method).is_endless;
        let mut denied = async move {
            tokio::select! {
                reject = guard.wait_until_access_lost(&saved) => reject,
                () = guard.0.tasks.stopped(), if is_endless => shutting_down_error(),
            }
        }
        .boxed();
        let response = tokio::select! {
            biased;
            response = handler => response,
            reject = &mut denied, if only_reads => return reject.to_grpc_status().into_http(),
        };
        let trailers = denied.map(|reject| reject.to_grpc_trailers());
        response.map(|body| Body::new(RevocableBody::new(body, trailers)))
    }

    async fn wait_until_access_lost(&self, saved: &RequestToReauthorise) -> ApiError {
        loop {
            tokio::time::sleep(RECHECK_INTERVAL).await;
            let state = self.0.log.local_state();
            let (access, peer) = (&state.access, saved.peer.as_ref());
            let mut call = RequestAuditDetails::new(saved.method);
            let caller = self.authenticate(&state, &saved.headers, peer, &mut call);
            let allowed = caller.await.and_then(|caller| {
                let rule = rule_for(saved.method);
                self.authorise(access, &caller, rule, saved.frame.as_ref(), &mut call)?;
                Ok(caller)
            });
            match allowed {
                Ok(caller) if saved.has_secrets && !caller.may_receive_secrets() => {
                    return access_ended_error(tonic::Code::PermissionDenied);
                }
                Ok(_) => {}
                Err((status, reason)) => {
                    self.record_rejection(call, status.code(), reason.to_owned());
                    return match reason {
                        KEYS_UNAVAILABLE => keys_unavailable_error(),
                        _ => access_ended_error(status.code()),
                    };
                }
            }
        }
    }
}

fn shutting_down_error() -> ApiError {
    let text = "this node is stopping; retry the request";
    ApiError::new(ErrorCode::Unavailable, STOPPED, text).with_retry_after(RECHECK_INTERVAL)
}

fn access_ended_error(code: tonic::Code) -> ApiError {
    let (code, text) = if code == tonic::Code::Unauthenticated {
        let text = "the token that opened this stream was revoked or has expired";
        (ErrorCode::Unauthenticated, text)
    } else {
        (
            ErrorCode::Denied,
            "your access policy no longer allows this request",
        )
    };
    ApiError::new(code, "ACCESS_ENDED", text)
}
