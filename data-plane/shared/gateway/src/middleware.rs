//! The gateway's middleware for the HTTP and gRPC API.

use std::sync::Arc;

use axum::body::{Body, HttpBody as _};
use axum::extract::Request;
use axum::middleware::Next;
use axum::response::Response;
use futures::FutureExt as _;
use http::header::{CONNECTION, CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Version};
use takt_endpoints::table::TENANT_METRICS;
use takt_http::{Peer, RevocableBody, discard_body};
use takt_kit::{ApiError, ErrorCode, ReadCaller};
use takt_model::TenantId;
use takt_policy::scope::Scope;

use crate::caller::{AuthenticationError, CallerIdentity};
use crate::rejections::{describe_caller, requested_tenants};
use crate::routes::{self, RouteAccess};
use crate::{AuthMode, Gateway, mask_auth_failure_reason};

/// The extension of a response that rejects a read by a known caller. The query log records it.
#[derive(Debug, Clone)]
pub struct RejectedRead {
    pub caller: ReadCaller,
    /// The tenants that the caller named, which need not exist.
    pub tenants: Vec<TenantId>,
    pub message: String,
}

impl Gateway {
    fn read_caller(&self, identity: &CallerIdentity, peer: Option<&Peer>) -> ReadCaller {
        ReadCaller {
            name: describe_caller(&self.0.view.load().access, identity),
            address: peer.map(|peer| peer.address),
        }
    }

    fn rejected_read(&self, error: &AuthenticationError, request: &Parts) -> Option<RejectedRead> {
        let identity = error.identity.as_deref()?;
        let tenants = match self.0.settings.multitenancy {
            true => requested_tenants(&self.0.view.load().access, Some(identity), &request.headers),
            false => TenantId::SINGLE.to_owned(),
        };
        let tenants = tenants.split('|');
        Some(RejectedRead {
            caller: self.read_caller(identity, request.extensions.get()),
            tenants: tenants.filter_map(|it| TenantId::new(it).ok()).collect(),
            message: error.reject.to_string(),
        })
    }
}

/// Passes a request on if its caller has the scope that the endpoint requires, and rejects it otherwise.
pub async fn auth_middleware(gateway: Gateway, request: Request, next: Next) -> Response {
    if gateway.0.settings.auth == AuthMode::Off {
        return next.run(request).await;
    }
    let is_grpc = is_grpc(request.headers());
    // A rejection leaves the body unread, so an HTTP/1 connection must close. Announce that, or the client reports an
    // error.
    let ends = request.version() < Version::HTTP_2 && !request.body().is_end_stream();
    let refused = |error: &ApiError| {
        let mut response = rejection_response(error, is_grpc);
        if ends {
            let close = HeaderValue::from_static("close");
            response.headers_mut().insert(CONNECTION, close);
        }
        response
    };
    let path = request.uri().path();
    let prefix = gateway.0.settings.prefix.as_str();
    let path = path.strip_prefix(prefix).unwrap_or(path);
    let scope = match routes::required_access(path, is_grpc) {
        Some(RouteAccess::Public | RouteAccess::ControlPlane) => return next.run(request).await,
        Some(RouteAccess::RequiresScope(scope)) => scope,
        None => {
            let text = format!("path `{path}` not found");
            let unknown = ApiError::new(ErrorCode::NotFound, "PATH_UNKNOWN", text);
            if !ends {
                discard_body(request.into_body()).await;
            }
            return refused(&unknown);
        }
    };
    // Scrapers set no tenant header, so this endpoint has the tenant in its path.
    let named = TENANT_METRICS.path_value(path).map(HeaderValue::from_str);
    let reads_spans = matches!(scope, Scope::TracesRead | Scope::MetricsRead) && named.is_none();
    let (mut head, body) = request.into_parts();
    if let Some(Ok(tenant)) = named {
        head.headers.insert("x-scope-orgid", tenant);
    }
    let peer = head.extensions.get::<Peer>();
    match gateway
        .admit_or_identify(&mut head.headers, peer, scope)
        .await
    {
        Ok(admitted) => {
            if let Some(credentials) = &admitted.request {
                let caller = gateway.read_caller(&credentials.identity, peer);
                head.extensions.insert(caller);
            }
            if let Some(credential) = admitted.credential {
                head.extensions.insert(credential);
            }
            if let Some(sight) = &admitted.access_filter {
                head.extensions.insert(Arc::clone(sight));
            }
            let answering = next.run(Request::from_parts(head, body));
            respond_until_revoked(gateway.wait_for_revocation(admitted), is_grpc, answering).await
        }
        Err(error) => {
            if !ends {
                discard_body(body).await;
            }
            let read = gateway.rejected_read(&error, &head).filter(|_| reads_spans);
            let mut response = refused(&mask_auth_failure_reason(error.reject));
            if let Some(read) = read {
                response.extensions_mut().insert(read);
            }
            response
        }
    }
}

/// Awaits the handler `answering` and returns its response, unless the caller loses access first. The future `ended`
/// yields an error when access is lost. If the response has not begun by then, the caller gets that error. Otherwise
/// the response body ends early.
async fn respond_until_revoked(
    ended: impl Future<Output = ApiError> + Send + 'static,
    is_grpc: bool,
    answering: impl Future<Output = Response>,
) -> Response {
    let mut ended = ended.boxed();
    let response = tokio::select! {
        biased;
        response = answering => response,
        reject = &mut ended => return rejection_response(&reject, is_grpc),
    };
    // For gRPC, the trailers give the reason.
    let trailers = ended.map(move |reject| reject.to_grpc_trailers().filter(|_| is_grpc));
    response.map(|body| Body::new(RevocableBody::new(body, trailers)))
}

/// Returns whether a request's content type is gRPC.
#[must_use]
pub fn is_grpc(headers: &HeaderMap) -> bool {
    let content = headers.get(CONTENT_TYPE).map(HeaderValue::as_bytes);
    content.is_some_and(|content| content.starts_with(b"application/grpc"))
}

fn rejection_response(error: &ApiError, is_grpc: bool) -> Response {
    if is_grpc {
        return error.to_grpc_status().into_http();
    }
    let mut response = Response::new(Body::from(error.to_string()));
    *response.status_mut() = error.code.to_http();
    if error.code == ErrorCode::Unauthenticated {
        let basic = HeaderValue::from_static("Basic realm=\"takt\"");
        response.headers_mut().insert(WWW_AUTHENTICATE, basic);
    }
    if let Some(wait) = error.retry_after {
        let seconds = HeaderValue::from(wait.as_secs().max(1));
        response.headers_mut().insert(RETRY_AFTER, seconds);
    }
    response
}
