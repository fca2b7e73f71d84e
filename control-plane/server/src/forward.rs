//! Forwards changes to the Raft leader, whichever node receives them.
//!
//! A node forwards the original gRPC request to the leader's *peer port*, the port for traffic between nodes. The node
//! has already authorised the caller, and names the caller in a header. The leader trusts that header, because only
//! voters may send it on that port. [`LeaderForwarder::handle_peer_request`] receives such requests.
//!
//! Both nodes check the request's feature level, because either may be too old to know its fields.

mod command_id;

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::middleware::Next;
use axum::response::Response;
use bytes::Bytes;
use http::header::{AUTHORIZATION, CONTENT_LENGTH};
use http::{HeaderMap, HeaderName, HeaderValue};
use http_body_util::BodyExt as _;
use takt_control_wire::methods::AdminMethod;
use takt_kit::{ApiError, Clock, ErrorCode};
use takt_log::{Leader, LogHandle};
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tonic::{ConnectError, Status};
use tonic_types::StatusExt as _;
use tower::{BoxError, ServiceExt as _};

use crate::errors::{NOT_LEADER, STOPPED, level_to_api_error};
use crate::method_options::MethodOptions;
use crate::request::{AuditActorName, new_uuid, single_grpc_message};

pub(crate) use command_id::is_dry_run;

/// Header that names the forwarding node. A request is forwarded only once, so that it cannot loop between two nodes
/// that each consider the other to be the leader.
const FORWARDED_BY: HeaderName = HeaderName::from_static("takt-forwarded-by");
/// Header that names the caller, as authenticated by the forwarding node.
const FORWARDED_FOR: HeaderName = HeaderName::from_static("takt-forwarded-for");
const TIMEOUT: HeaderName = HeaderName::from_static("grpc-timeout");

const NO_LEADER: &str = "CONTROL_NO_LEADER";

/// Maximum number of concurrent requests that need the leader.
const CALLS_MAX: usize = 256;
/// Maximum time that a request waits for a leader. An election takes less time.
const LEADER_WAIT: Duration = Duration::from_secs(2);
/// Delay between attempts to reach the leader.
const PAUSE: Duration = Duration::from_millis(50);
/// Maximum size of a forwarded request. No valid request is this large.
const REQUEST_MAX_BYTES: usize = 16 << 20;
/// Timeout for a request whose caller set no deadline.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);

/// Middleware that forwards requests to the leader. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct LeaderForwarder {
    log: LogHandle,
    clock: Arc<dyn Clock>,
    permits: Arc<Semaphore>,
}

impl LeaderForwarder {
    pub(crate) fn new(log: LogHandle, clock: Arc<dyn Clock>) -> Self {
        Self {
            log,
            clock,
            permits: Arc::new(Semaphore::new(CALLS_MAX)),
        }
    }

    /// Handles a request on a public port. Forwards the request if only the leader can serve it, and otherwise serves
    /// the request locally.
    pub(crate) async fn handle_public_request(self, mut request: Request, next: Next) -> Response {
        // Only nodes may set these headers, and only on the peer port.
        request.headers_mut().remove(FORWARDED_BY);
        request.headers_mut().remove(FORWARDED_FOR);
        let method = AdminMethod::of_path(request.uri().path());
        let Some(method) = method.filter(|method| MethodOptions::of(*method).needs_leader) else {
            return next.run(request).await;
        };
        let deadline = Instant::now() + request_timeout(request.headers());
        match self.wait_for_leader(deadline).await {
            Leader::Unknown if self.log.is_cluster_member() => no_leader_error().into_http(),
            // This node belongs to no cluster. The handler's error explains what to do.
            Leader::Unknown => next.run(request).await,
            Leader::Here | Leader::At { .. } => {
                self.forward_with_retries(method, request, next, deadline)
                    .await
            }
        }
    }

    /// Handles a request on the port for traffic between nodes. A request that another node forwarded is served only if
    /// this node is the leader. A node's report on its own state or work is forwarded to the leader if necessary. Other
    /// requests are rejected.
    pub(crate) async fn handle_peer_request(self, mut request: Request, next: Next) -> Response {
        // On the peer port, a request already has an actor only if it is a node's own report.
        if request.extensions().get::<AuditActorName>().is_some() {
            return self.handle_public_request(request, next).await;
        }
        let Some(_by) = request.headers_mut().remove(FORWARDED_BY) else {
            let text = "this port is only for traffic between nodes; send API requests to the HTTP or gRPC port";
            return Status::permission_denied(text).into_http();
        };
        if self.log.leader() != Leader::Here {
            return no_leader_error().into_http();
        }
        let actor = request.headers_mut().remove(FORWARDED_FOR);
        set_actor_from_header(&mut request, actor.as_ref());

        let Some(method) = AdminMethod::of_path(request.uri().path()) else {
            return next.run(request).await;
        };
        let (head, body) = request.into_parts();
        match self.read_supported_body(method, body).await {
            Ok(body) => next.run(Request::from_parts(head, body.into())).await,
            Err(status) => status.into_http(),
        }
    }

    /// Reads the body of a request, and checks that every process of the cluster understands it.
    async fn read_supported_body(&self, method: AdminMethod, body: Body) -> Result<Bytes, Status> {
        let body = axum::body::to_bytes(body, REQUEST_MAX_BYTES).await;
        let body = body.map_err(|_| too_large_error())?;

        // The handler has the errors for a compressed or malformed body.
        if let Some(message) = single_grpc_message(&body) {
            let checked = self.log.check_request(method, message);
            checked.map_err(|error| level_to_api_error(&error).to_grpc_status())?;
        }
        Ok(body)
    }

    async fn wait_for_leader(&self, deadline: Instant) -> Leader {
        if !self.log.is_cluster_member() {
            return Leader::Unknown;
        }
        let within = deadline.min(Instant::now() + LEADER_WAIT);
        self.log.wait_for_leader(within).await
    }

    /// Sends the request to the leader, which may be this node, and retries if the leader has just failed or changed.
    /// A change is safe to retry because it has a command ID. Other requests are retried only if they were never sent.
    async fn forward_with_retries(
        &self,
        method: AdminMethod,
        request: Request,
        next: Next,
        deadline: Instant,
    ) -> Response {
        let Ok(_permit) = self.permits.try_acquire() else {
            return busy_error().into_http();
        };
        let (mut head, body) = request.into_parts();
        // Adding a command ID changes the length.
        head.headers.remove(CONTENT_LENGTH);
        let body = match self.read_supported_body(method, body).await {
            Ok(body) => body,
            Err(status) => return status.into_http(),
        };
        let id = || new_uuid(self.clock.as_ref()).to_string();
        let named = method
            .has_change()
            .then(|| command_id::with_command_id(&body, id));
        let (body, may_repeat) = match named.flatten() {
            Some(body) => (body, true),
            None => (body, false),
        };
        let again = || Request::from_parts(head.clone(), Body::from(body.clone()));
        let retry_until = deadline.min(Instant::now() + LEADER_WAIT);
        loop {
            let leader = self.log.wait_for_leader(retry_until).await;
            let (response, is_undecided) = match leader {
                Leader::Here => {
                    let response = next.clone().run(again()).await;
                    let is_undecided = has_error_reason(&response, &[NO_LEADER, NOT_LEADER]);
                    (response, is_undecided)
                }
                Leader::At { address, .. } => {
                    let mut request = again();
                    set_forwarding_headers(&mut request, self.log.status().node.0);
                    match self.send_to_leader(request, &address, deadline).await {
                        Ok(response) => {
                            let is_undecided =
                                has_error_reason(&response, &[NO_LEADER, NOT_LEADER, STOPPED]);
                            (response, is_undecided)
                        }
                        Err(ForwardError::NotSent) if Instant::now() < retry_until => {
                            tokio::time::sleep(PAUSE).await;
                            continue;
                        }
                        Err(_) => (leader_unreachable_error().into_http(), true),
                    }
                }
                Leader::Unknown => return no_leader_error().into_http(),
            };
            if !(is_undecided && may_repeat && Instant::now() < retry_until) {
                return response;
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn send_to_leader(
        &self,
        request: Request,
        address: &str,
        deadline: Instant,
    ) -> Result<Response, ForwardError> {
        let channel = match self.log.channel_to(address) {
            Ok(channel) => channel,
            Err(error) => return Ok(Status::internal(error.to_string()).into_http()),
        };
        let call = channel.oneshot(request.map(tonic::body::Body::new));
        receive_response(call, deadline).await.map_err(|error| {
            tracing::debug!(%address, %error, "cannot forward the request to the leader");
            if is_connect_error(&*error) {
                ForwardError::NotSent
            } else {
                ForwardError::OutcomeUnknown
            }
        })
    }
}

/// Receives the leader's whole response, or returns a timeout error at `deadline`.
///
/// The link can fail after the headers. If they had already reached the caller, the request could
/// not be retried, and it would outlast its deadline and delay a shutdown.
async fn receive_response<E: Into<BoxError>>(
    call: impl Future<Output = Result<http::Response<tonic::body::Body>, E>>,
    deadline: Instant,
) -> Result<Response, BoxError> {
    let receive = async {
        let response = call.await.map_err(Into::<BoxError>::into)?;
        // An error has only headers, and gRPC requires them to end the stream.
        if response.headers().contains_key("grpc-status") {
            return Ok(response.map(|_| Body::empty()));
        }

        let (head, body) = response.into_parts();
        let body = body.collect().await?;
        Ok(Response::from_parts(head, Body::new(body)))
    };
    let received = tokio::time::timeout_at(deadline, receive).await;
    received.unwrap_or_else(|_elapsed| Ok(timeout_error().into_http()))
}

/// Failure to forward a request: either it never left this node, or the leader may already have applied it.
enum ForwardError {
    NotSent,
    OutcomeUnknown,
}

/// Returns whether `response` is a gRPC error whose reason code is one of `reasons`.
fn has_error_reason(response: &Response, reasons: &[&str]) -> bool {
    let status = Status::from_header_map(response.headers());
    let info = status.and_then(|status| status.get_details_error_info());
    info.is_some_and(|info| reasons.contains(&info.reason.as_str()))
}

fn is_connect_error(error: &(dyn std::error::Error + 'static)) -> bool {
    let chain = std::iter::successors(Some(error), |error| error.source());
    chain.into_iter().any(|error| error.is::<ConnectError>())
}

/// Returns whether the headers mark the request as forwarded by another node.
pub(crate) fn is_forwarded(headers: &HeaderMap) -> bool {
    headers.contains_key(FORWARDED_BY)
}

fn set_forwarding_headers(request: &mut Request, node: u64) {
    let actor = request.extensions().get::<AuditActorName>();
    let actor =
        actor.and_then(|AuditActorName(actor)| HeaderValue::from_bytes(actor.as_bytes()).ok());
    let headers = request.headers_mut();
    // This node has authenticated the caller, so the leader does not need the credentials.
    headers.remove(AUTHORIZATION);
    headers.insert(FORWARDED_BY, HeaderValue::from(node));
    if let Some(actor) = actor {
        headers.insert(FORWARDED_FOR, actor);
    }
}

/// Attaches the caller's name to a forwarded request, for the control log. The name comes from the header value
/// `actor`, because the connection identifies only the forwarding node.
fn set_actor_from_header(request: &mut Request, actor: Option<&HeaderValue>) {
    let actor = actor.map(|actor| String::from_utf8_lossy(actor.as_bytes()).into_owned());
    let actor = actor.unwrap_or_else(|| "unknown".to_owned());
    request.extensions_mut().insert(AuditActorName(actor));
}

/// Returns the caller's timeout, or the default timeout.
fn request_timeout(headers: &HeaderMap) -> Duration {
    let named = headers.get(TIMEOUT).and_then(|value| value.to_str().ok());
    named
        .and_then(parse_grpc_timeout)
        .unwrap_or(DEFAULT_TIMEOUT)
}

/// Parses a `grpc-timeout` header, which has at most eight digits and a unit.
fn parse_grpc_timeout(text: &str) -> Option<Duration> {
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

fn no_leader_error() -> Status {
    let text = "the control plane has no leader at the moment; try again";
    retryable_error(ErrorCode::Unavailable, NO_LEADER, text)
}

fn leader_unreachable_error() -> Status {
    let text = "the control plane leader cannot be reached; the change may still take effect";
    retryable_error(ErrorCode::Unavailable, "CONTROL_LEADER_UNREACHABLE", text)
}

fn timeout_error() -> Status {
    let text =
        "the request to the control plane leader timed out; the change may still take effect";
    retryable_error(ErrorCode::Unavailable, "CONTROL_TIMEOUT", text)
}

fn too_large_error() -> Status {
    let text =
        format!("the request is incomplete or larger than the limit of {REQUEST_MAX_BYTES} bytes");
    ApiError::new(ErrorCode::Invalid, "REQUEST_TOO_LARGE", text).to_grpc_status()
}

fn busy_error() -> Status {
    let text = "too many requests are being forwarded to the control plane leader; try again";
    retryable_error(ErrorCode::Exhausted, "CONTROL_BUSY", text)
}

fn retryable_error(code: ErrorCode, reason: &'static str, text: &str) -> Status {
    ApiError::new(code, reason, text)
        .with_retry_after(Duration::from_millis(200))
        .to_grpc_status()
}

#[cfg(test)]
mod tests {
    use futures::{Stream, StreamExt as _, stream};

    use super::*;

    const PATIENCE: Duration = Duration::from_secs(1);

    /// Forwards a response whose headers arrive at once, followed by `chunks`.
    async fn forward_body(
        chunks: impl Stream<Item = Result<Bytes, Status>> + Send + 'static,
    ) -> Result<Response, BoxError> {
        let body = tonic::body::Body::new(Body::from_stream(chunks));
        let call = async { Ok::<_, Status>(http::Response::new(body)) };
        receive_response(call, Instant::now() + PATIENCE).await
    }

    #[tokio::test(start_paused = true)]
    async fn a_response_that_stalls_after_its_headers_times_out_at_the_deadline() {
        let began = Instant::now();
        let chunks = stream::iter([Ok(Bytes::from("start"))]).chain(stream::pending());
        let response = forward_body(chunks).await.unwrap();

        assert!(has_error_reason(&response, &["CONTROL_TIMEOUT"]));
        assert_eq!(began.elapsed(), PATIENCE);
    }

    #[tokio::test(start_paused = true)]
    async fn a_response_that_breaks_after_its_headers_is_a_failure_to_forward() {
        let chunks = [Ok(Bytes::from("start")), Err(Status::unknown("reset"))];
        let error = forward_body(stream::iter(chunks)).await.unwrap_err();

        assert!(!is_connect_error(&*error), "{error}");
    }

    #[tokio::test(start_paused = true)]
    async fn a_whole_response_is_passed_on() {
        let chunks = [Ok(Bytes::from("start")), Ok(Bytes::from("end"))];
        let response = forward_body(stream::iter(chunks)).await.unwrap();

        let body = response.into_body().collect().await.unwrap();
        assert_eq!(body.to_bytes(), "startend");
    }

    #[test]
    fn the_deadline_of_the_caller_is_understood() {
        assert_eq!(parse_grpc_timeout("150m"), Some(Duration::from_millis(150)));
        assert_eq!(parse_grpc_timeout("2S"), Some(Duration::from_secs(2)));
        for nonsense in ["", "S", "1", "123456789S", "1x", "-1S", "é"] {
            assert_eq!(parse_grpc_timeout(nonsense), None, "{nonsense}");
        }
    }
}
