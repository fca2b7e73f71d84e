//! Applies `server.allowed_hosts` to the requests of browsers (ADR 44).

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse as _, Response};
use takt_gateway::AuthMode;
use takt_gateway::routes::{RouteAccess, required_access};
use takt_http::BrowserPolicy;
use takt_policy::credentials::Credentials;

use crate::config::{CorsConfig, Settings};

/// Whether a request without credentials can read or change anything.
fn allows_anonymous_access(settings: &Settings) -> bool {
    settings.gateway.auth == AuthMode::Off || settings.control.auth.anonymous.is_some()
}

/// Returns the policy of a port whose CORS settings are `cors`.
pub(super) fn browser_policy(settings: &Settings, cors: Option<&CorsConfig>) -> BrowserPolicy {
    let origins = cors.map(|it| it.allowed_origins.clone());
    BrowserPolicy {
        allowed_hosts: settings.server.allowed_hosts.clone(),
        allowed_origins: origins.unwrap_or_default(),
    }
}

/// Makes the API check the requests of browsers, unless every route with data requires credentials.
pub(super) fn with_browser_check(api: Router, settings: &Settings) -> Router {
    if !allows_anonymous_access(settings) {
        return api;
    }
    let policy = browser_policy(settings, settings.server.cors.as_ref());
    let state = (Arc::new(policy), settings.gateway.auth);
    api.layer(from_fn_with_state(state, check_browser))
}

async fn check_browser(
    State((policy, auth)): State<(Arc<BrowserPolicy>, AuthMode)>,
    request: Request,
    next: Next,
) -> Response {
    if !has_checked_credentials(&request, auth)
        && let Err(error) = policy.check(&request)
    {
        return (error.code.to_http(), error.message).into_response();
    }
    next.run(request).await
}

/// Whether a request has credentials that its route will verify. On other routes, a page could make up a token.
fn has_checked_credentials(request: &Request, auth: AuthMode) -> bool {
    let headers = request.headers();
    let access = required_access(request.uri().path(), takt_gateway::is_grpc(headers));
    (auth == AuthMode::Required || access == Some(RouteAccess::ControlPlane))
        && !matches!(Credentials::from_headers(headers), Ok(Credentials::Nothing))
}
