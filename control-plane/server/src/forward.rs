//! Forwards changes to the Raft leader, whichever node receives them.
//!
//! Commands have no wire format, so a node forwards the original request with its headers over the peer connection.
//! The node has already authorised the caller, and names the caller in a header. The leader trusts that header because
//! only voters may send it on the peer port, where [`Forward::receive`] runs. Nodes also send their own reports there.

mod once;

use std::sync::Arc;
use std::time::Duration;

use axum::extract::Request;
use axum::middleware::Next;
use axum::response::Response;
use http::header::AUTHORIZATION;
use http::{HeaderMap, HeaderName, HeaderValue};
use takt_kit::{Clock, Code, Reject};
use takt_log::{Handle, Leader};
use takt_wire::methods::AdminMethod;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tonic::{ConnectError, Status};
use tonic_types::StatusExt as _;
use tower::ServiceExt as _;

use crate::refusal::{NOT_LEADER, STOPPED};
use crate::request::{Actor, fresh};

pub(crate) use once::is_dry_run;

/// Header that names the forwarding node. A request is forwarded only once, so that it cannot loop between two nodes
/// that each consider the other to be the leader.
const BY: HeaderName = HeaderName::from_static("takt-forwarded-by");
/// Header that names the caller, as authenticated by the forwarding node.
const FOR: HeaderName = HeaderName::from_static("takt-forwarded-for");
const TIMEOUT: HeaderName = HeaderName::from_static("grpc-timeout");

const NO_LEADER: &str = "CONTROL_NO_LEADER";

/// Maximum number of concurrent requests that need the leader.
const CALLS_MAX: usize = 256;
/// Maximum time that a request waits for a leader. An election takes less time.
const LEADER_WITHIN: Duration = Duration::from_secs(2);
/// Delay between attempts to reach the leader.
const PAUSE: Duration = Duration::from_millis(50);
/// Maximum size of a forwarded request. No valid request is this large.
const REQUEST_MAX_BYTES: usize = 16 << 20;
/// Timeout for a request whose caller set no deadline.
const CALL_WITHIN: Duration = Duration::from_secs(30);

/// Middleware that forwards requests to the leader. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct Forward {
    log: Handle,
    clock: Arc<dyn Clock>,
    room: Arc<Semaphore>,
}

impl Forward {
    pub(crate) fn new(log: Handle, clock: Arc<dyn Clock>) -> Self {
        Self {
            log,
            clock,
            room: Arc::new(Semaphore::new(CALLS_MAX)),
        }
    }

    /// Runs the middleware for a public port: sends requests that need the leader to it, and serves the rest locally.
    pub(crate) async fn pass(self, mut request: Request, next: Next) -> Response {
        // Only nodes may set these headers, and only on the peer port.
        request.headers_mut().remove(BY);
        request.headers_mut().remove(FOR);
        let method = AdminMethod::of_path(request.uri().path());
        let Some(method) = method.filter(|method| leads(*method)) else {
            return next.run(request).await;
        };
        let deadline = Instant::now() + patience(request.headers());
        match self.leader(deadline).await {
            Leader::Unknown if self.log.belongs() => nobody_leads().into_http(),
            // This node belongs to no cluster. The handler's error explains what to do.
            Leader::Unknown => next.run(request).await,
            Leader::Here | Leader::At { .. } => self.on(method, request, next, deadline).await,
        }
    }

    /// Runs the middleware for the peer port. Serves forwarded requests if this node is the leader, and routes the
    /// nodes' own reports as `pass` does.
    pub(crate) async fn receive(self, mut request: Request, next: Next) -> Response {
        // Only a node's own report already has an actor.
        if request.extensions().get::<Actor>().is_some() {
            return self.pass(request, next).await;
        }
        let Some(_by) = request.headers_mut().remove(BY) else {
            let text = "this port is only for traffic between nodes; send API requests to the HTTP or gRPC port";
            return Status::permission_denied(text).into_http();
        };
        if self.log.leader() != Leader::Here {
            return nobody_leads().into_http();
        }
        let actor = request.headers_mut().remove(FOR);
        restore(&mut request, actor.as_ref());
        next.run(request).await
    }

    async fn leader(&self, deadline: Instant) -> Leader {
        if !self.log.belongs() {
            return Leader::Unknown;
        }
        let within = deadline.min(Instant::now() + LEADER_WITHIN);
        self.log.leader_within(within).await
    }

    /// Sends the request to the leader, which may be this node, and retries if the leader has just failed or changed.
    /// A change is safe to retry because it has a command ID. Other requests are retried only if they were never sent.
    async fn on(
        &self,
        method: AdminMethod,
        request: Request,
        next: Next,
        deadline: Instant,
    ) -> Response {
        let Ok(_place) = self.room.try_acquire() else {
            return busy().into_http();
        };
        let (head, body) = request.into_parts();
        let Ok(body) = axum::body::to_bytes(body, REQUEST_MAX_BYTES).await else {
            return too_large().into_http();
        };
        let id = || fresh(self.clock.as_ref()).to_string();
        let named = method.has_change().then(|| once::identified(&body, id));
        let (body, may_repeat) = match named.flatten() {
            Some(body) => (body, true),
            None => (body, false),
        };
        let again = || Request::from_parts(head.clone(), axum::body::Body::from(body.clone()));
        let patient = deadline.min(Instant::now() + LEADER_WITHIN);
        loop {
            let (response, is_open) = match self.log.leader_within(patient).await {
                Leader::Here => {
                    let response = next.clone().run(again()).await;
                    let is_open = is_for(&response, &[NO_LEADER, NOT_LEADER]);
                    (response, is_open)
                }
                Leader::At { address, .. } => {
                    let mut request = again();
                    carry(&mut request, self.log.status().node.0);
                    match self.call(request, &address, deadline).await {
                        Ok(response) => {
                            let is_open = is_for(&response, &[NO_LEADER, NOT_LEADER, STOPPED]);
                            (response, is_open)
                        }
                        Err(Broken::Before) if Instant::now() < patient => {
                            tokio::time::sleep(PAUSE).await;
                            continue;
                        }
                        Err(_) => (unreachable().into_http(), true),
                    }
                }
                Leader::Unknown => return nobody_leads().into_http(),
            };
            if !(is_open && may_repeat && Instant::now() < patient) {
                return response;
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn call(
        &self,
        request: Request,
        address: &str,
        deadline: Instant,
    ) -> Result<Response, Broken> {
        let channel = match self.log.line(address) {
            Ok(channel) => channel,
            Err(error) => return Ok(Status::internal(error.to_string()).into_http()),
        };
        let call = channel.oneshot(request.map(tonic::body::Body::new));
        match tokio::time::timeout_at(deadline, call).await {
            Ok(Ok(response)) => Ok(response.map(axum::body::Body::new)),
            Ok(Err(error)) => {
                tracing::debug!(%address, %error, "cannot forward the request to the leader");
                Err(if unsent(&error) {
                    Broken::Before
                } else {
                    Broken::Meanwhile
                })
            }
            Err(_elapsed) => Ok(late().into_http()),
        }
    }
}

/// When a connection failed: before the request left this node, or when the leader may already have applied it.
enum Broken {
    Before,
    Meanwhile,
}

/// Returns whether the response is an error with one of these reason codes. Used to detect that a node was not or
/// is no longer the leader, which leaves the request's outcome unknown.
fn is_for(response: &Response, reasons: &[&str]) -> bool {
    let status = Status::from_header_map(response.headers());
    let info = status.and_then(|status| status.get_details_error_info());
    info.is_some_and(|info| reasons.contains(&info.reason.as_str()))
}

fn unsent(error: &(dyn std::error::Error + 'static)) -> bool {
    let chain = std::iter::successors(Some(error), |error| error.source());
    chain.into_iter().any(|error| error.is::<ConnectError>())
}

/// Returns whether the headers mark the request as forwarded by another node.
pub(crate) fn is_passed_on(headers: &HeaderMap) -> bool {
    headers.contains_key(BY)
}

/// Returns whether only the leader can serve the method.
fn leads(method: AdminMethod) -> bool {
    match method {
        AdminMethod::ClusterAddMember
        | AdminMethod::ClusterPromoteMember
        | AdminMethod::ClusterRemoveMember
        | AdminMethod::ClusterTransferLeader => true,
        other => other.mutates(),
    }
}

fn carry(request: &mut Request, node: u64) {
    let actor = request.extensions().get::<Actor>();
    let actor = actor.and_then(|Actor(actor)| HeaderValue::from_bytes(actor.as_bytes()).ok());
    let headers = request.headers_mut();
    // This node has authenticated the caller, so the leader does not need the credentials.
    headers.remove(AUTHORIZATION);
    headers.insert(BY, HeaderValue::from(node));
    if let Some(actor) = actor {
        headers.insert(FOR, actor);
    }
}

/// Sets the request's actor from the forwarded header, because the connection identifies only the forwarding node.
fn restore(request: &mut Request, actor: Option<&HeaderValue>) {
    let actor = actor.map(|actor| String::from_utf8_lossy(actor.as_bytes()).into_owned());
    let actor = actor.unwrap_or_else(|| "unknown".to_owned());
    request.extensions_mut().insert(Actor(actor));
}

/// Returns the caller's timeout, or the default timeout.
fn patience(headers: &HeaderMap) -> Duration {
    let named = headers.get(TIMEOUT).and_then(|value| value.to_str().ok());
    named.and_then(timeout).unwrap_or(CALL_WITHIN)
}

/// Parses a `grpc-timeout` header, which has at most eight digits and a unit.
fn timeout(text: &str) -> Option<Duration> {
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let count: u64 = digits.parse().ok().filter(|_| digits.len() <= 8)?;
    Some(match unit {
        "H" => Duration::from_secs(count * 3600),
        "M" => Duration::from_secs(count * 60),
        "S" => Duration::from_secs(count),
        "m" => Duration::from_millis(count),
        "u" => Duration::from_micros(count),
        "n" => Duration::from_nanos(count),
        _ => return None,
    })
}

fn nobody_leads() -> Status {
    let text = "the control plane has no leader at the moment; try again";
    retry(Code::Unavailable, NO_LEADER, text)
}

fn unreachable() -> Status {
    let text = "the control plane leader cannot be reached; the change may still take effect";
    retry(Code::Unavailable, "CONTROL_LEADER_UNREACHABLE", text)
}

fn late() -> Status {
    let text =
        "the request to the control plane leader timed out; the change may still take effect";
    retry(Code::Unavailable, "CONTROL_TIMEOUT", text)
}

fn too_large() -> Status {
    let text =
        format!("the request is incomplete or larger than the limit of {REQUEST_MAX_BYTES} bytes");
    Reject::new(Code::Invalid, "REQUEST_TOO_LARGE", text).status()
}

fn busy() -> Status {
    let text = "too many requests are being forwarded to the control plane leader; try again";
    retry(Code::Exhausted, "CONTROL_BUSY", text)
}

fn retry(code: Code, reason: &'static str, text: &str) -> Status {
    Reject::new(code, reason, text)
        .retry_after(Duration::from_millis(200))
        .status()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_deadline_of_the_caller_is_understood() {
        assert_eq!(timeout("150m"), Some(Duration::from_millis(150)));
        assert_eq!(timeout("2S"), Some(Duration::from_secs(2)));
        for nonsense in ["", "S", "1", "123456789S", "1x", "-1S", "é"] {
            assert_eq!(timeout(nonsense), None, "{nonsense}");
        }
    }
}
