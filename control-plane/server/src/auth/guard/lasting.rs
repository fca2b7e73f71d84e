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
use takt_http::{Lasting, Peer};
use takt_kit::{Code, Reject};
use takt_oidc::{KEYS_UNAVAILABLE, keys_unavailable};
use takt_wire::methods::AdminMethod;

use super::{Call, Guard, rule};
use crate::auth::Verb;
use crate::refusal::STOPPED;

/// Interval between checks, chosen so that a change of access takes effect within a second.
const ASK_EVERY: Duration = Duration::from_millis(500);

/// The credentials and other parts of a request that are needed to check it again.
#[derive(Debug)]
pub(super) struct Shown {
    method: AdminMethod,
    headers: HeaderMap,
    peer: Option<Peer>,
    /// The request body, unless the client streams messages.
    frame: Option<Bytes>,
}

impl Shown {
    pub(super) fn of(method: AdminMethod, request: &Request) -> Self {
        Self {
            method,
            headers: request.headers().clone(),
            peer: request.extensions().get().cloned(),
            frame: None,
        }
    }

    pub(super) fn with(self, frame: Option<Bytes>) -> Self {
        Self { frame, ..self }
    }
}

impl Guard {
    /// Awaits the response, and ends it with an error once the caller is no longer allowed to make the request.
    pub(super) async fn while_allowed(
        &self,
        shown: Shown,
        answering: impl Future<Output = Response>,
    ) -> Response {
        let guard = self.clone();
        // Interrupt only reads. A write must not be cancelled halfway.
        let only_reads = rule(shown.method).verb == Verb::Read;
        let is_endless = is_endless(shown.method);
        let mut refused = async move {
            tokio::select! {
                reject = guard.refused(&shown) => reject,
                () = guard.0.tasks.stopped(), if is_endless => stopping(),
            }
        }
        .boxed();
        let response = tokio::select! {
            biased;
            response = answering => response,
            reject = &mut refused, if only_reads => return reject.status().into_http(),
        };
        let trailers = refused.map(|reject| reject.trailers());
        response.map(|body| Body::new(Lasting::new(body, trailers)))
    }

    async fn refused(&self, shown: &Shown) -> Reject {
        loop {
            tokio::time::sleep(ASK_EVERY).await;
            let state = self.0.log.state();
            let (access, peer) = (&state.access, shown.peer.as_ref());
            let mut call = Call::of(shown.method);
            let caller = self.identify(access, &shown.headers, peer, &mut call);
            let allowed = caller.await.and_then(|caller| {
                let rule = rule(shown.method);
                self.authorise(access, &caller, rule, shown.frame.as_ref(), &mut call)
            });
            if let Err((status, reason)) = allowed {
                self.record(call, status.code(), reason.to_owned());
                return match reason {
                    KEYS_UNAVAILABLE => keys_unavailable(),
                    _ => ended(status.code()),
                };
            }
        }
    }
}

/// Returns whether the method's stream can stay open indefinitely, so that shutdown must end it.
fn is_endless(method: AdminMethod) -> bool {
    matches!(
        method,
        AdminMethod::ControlSubscribe | AdminMethod::ResourceWatch | AdminMethod::LogShowLog
    )
}

fn stopping() -> Reject {
    let text = "this node is stopping; retry the request";
    Reject::new(Code::Unavailable, STOPPED, text).retry_after(ASK_EVERY)
}

fn ended(code: tonic::Code) -> Reject {
    let (code, text) = if code == tonic::Code::Unauthenticated {
        let text = "the token that opened this stream was revoked or has expired";
        (Code::Unauthenticated, text)
    } else {
        (
            Code::Denied,
            "your access policy no longer allows this request",
        )
    };
    Reject::new(code, "ACCESS_ENDED", text)
}
