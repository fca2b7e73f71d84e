//! OAuth protected resource metadata (RFC 9728), from which MCP clients learn where their users sign in.

use std::collections::BTreeMap;

use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use axum::{Json, Router};
use http::header::{CACHE_CONTROL, WWW_AUTHENTICATE};
use http::uri::Authority;
use http::{HeaderValue, StatusCode};
use serde_json::json;
use takt_endpoints::table::{MCP, OAUTH_METADATA};
use takt_gateway::{AuthMode, EndpointRouter as _};
use takt_query::Executor;

use crate::config::Settings;

/// The scopes for an issuer that has none in the configuration. The console has the same default.
const DEFAULT_SCOPES: [&str; 3] = ["openid", "profile", "email"];

/// Publishes the OIDC issuers whose tokens the API accepts.
#[derive(Debug, Clone)]
pub(super) struct OAuthDiscovery {
    executor: Executor,
    requires_auth: bool,
    has_tls: bool,
    /// The path of the MCP endpoint, or `None` if it is disabled.
    mcp_path: Option<String>,
    /// The scopes of the issuers at which users sign in to the console, by issuer name.
    sign_in_scopes: BTreeMap<String, Vec<String>>,
}

/// The issuers at which a client can get a token, and the scopes that it should request.
struct SignInOptions {
    issuer_urls: Vec<String>,
    scopes: Vec<String>,
}

impl OAuthDiscovery {
    pub(super) fn new(executor: &Executor, settings: &Settings) -> Self {
        let mcp_path = format!("{}{}", settings.gateway.prefix, MCP.path);
        let clients = settings.control.auth.sign_in.iter();
        let scopes =
            clients.map(|(name, it)| (name.clone(), published_scopes(it.scope.as_deref())));
        Self {
            executor: executor.clone(),
            requires_auth: settings.gateway.auth == AuthMode::Required,
            has_tls: settings.server.tls.is_some(),
            mcp_path: settings.query.mcp_server_enabled.then_some(mcp_path),
            sign_in_scopes: scopes.collect(),
        }
    }

    /// Returns the routes of the metadata.
    pub(super) fn router(&self) -> Router {
        let mut router = Router::new().endpoint(&OAUTH_METADATA, serve_metadata);
        if let Some(path) = &self.mcp_path {
            router = router.route(&metadata_path(path), get(serve_metadata));
        }
        router.with_state(self.clone())
    }

    /// Makes the 401 responses of the MCP endpoint refer to its metadata. `api` must already require authentication.
    pub(super) fn with_challenge(self, api: Router) -> Router {
        api.layer(from_fn_with_state(self, add_challenge))
    }

    /// Returns `None` if there is no active issuer.
    ///
    /// Issuers for users come first, because most clients pick the first one. The scopes are those
    /// of that issuer only: a client requests all of them, and providers reject unknown scopes.
    fn sign_in_options(&self) -> Option<SignInOptions> {
        if !self.requires_auth {
            return None;
        }
        let mut issuers = self.executor.view().access.issuer_urls_by_name();
        issuers.sort_by_key(|(name, _)| !self.sign_in_scopes.contains_key(name));

        let (first, _) = issuers.first()?;
        let scopes = self.sign_in_scopes.get(first).cloned();
        Some(SignInOptions {
            scopes: scopes.unwrap_or_else(|| published_scopes(None)),
            issuer_urls: issuers.into_iter().map(|(_, url)| url).collect(),
        })
    }

    /// Returns the scheme and host that the client used. A client that forges these headers misleads only itself.
    fn origin(&self, request: &Request) -> Option<String> {
        let header = |name: &str| {
            let values = request.headers().get(name)?.to_str().ok()?;
            // Each proxy in a chain appends its value.
            values.split(',').next().map(str::trim)
        };
        let host = header("x-forwarded-host").or_else(|| header("host"));
        let host = match host {
            Some(host) => host.parse::<Authority>().ok()?,
            // An HTTP/2 request has its host in the URI.
            None => request.uri().authority()?.clone(),
        };
        let is_https = self.has_tls || header("x-forwarded-proto") == Some("https");
        let scheme = if is_https { "https" } else { "http" };
        Some(format!("{scheme}://{host}"))
    }

    /// Returns the `WWW-Authenticate` value for a request to the MCP endpoint, if there is an issuer.
    fn challenge(&self, request: &Request) -> Option<HeaderValue> {
        let path = self.mcp_path.as_deref()?;
        if request.uri().path() != path {
            return None;
        }
        let scope = self.sign_in_options()?.scopes.join(" ");
        let origin = self.origin(request)?;
        let path = metadata_path(path);
        let challenge = format!("Bearer resource_metadata=\"{origin}{path}\", scope=\"{scope}\"");
        HeaderValue::from_str(&challenge).ok()
    }
}

/// Returns the path of the metadata of the endpoint at `path`.
fn metadata_path(path: &str) -> String {
    format!("{}{path}", OAUTH_METADATA.path)
}

/// Returns the scopes that clients should request, from those that the console requests.
fn published_scopes(console: Option<&str>) -> Vec<String> {
    // RFC 6749 allows no other characters in a scope, and they would break the challenge.
    let is_legal = |c: char| c.is_ascii_graphic() && !matches!(c, '"' | '\\');
    let scopes: Vec<String> = console
        .unwrap_or_default()
        .split_whitespace()
        // Takt needs no refresh token. A client that wants one adds this scope itself.
        .filter(|scope| *scope != "offline_access" && scope.chars().all(is_legal))
        .map(str::to_owned)
        .collect();

    // An empty `scope` parameter is invalid.
    if scopes.is_empty() {
        return DEFAULT_SCOPES.map(str::to_owned).into();
    }
    scopes
}

async fn serve_metadata(State(discovery): State<OAuthDiscovery>, request: Request) -> Response {
    let Some(options) = discovery.sign_in_options() else {
        let text = "this server accepts no OAuth tokens; set `auth: required` and register an issuer with `takt ctl oidc-issuer create`\n";
        return (StatusCode::NOT_FOUND, text).into_response();
    };
    let Some(origin) = discovery.origin(&request) else {
        let text = "the request has no valid `Host` or `X-Forwarded-Host` header\n";
        return (StatusCode::BAD_REQUEST, text).into_response();
    };
    let path = request.uri().path().trim_start_matches(OAUTH_METADATA.path);
    let metadata = json!({
        "resource": format!("{origin}{path}"),
        "resource_name": "Takt",
        "authorization_servers": options.issuer_urls,
        "scopes_supported": options.scopes,
        "bearer_methods_supported": ["header"],
    });
    // The response depends on the request's headers, so a cache must not give it to other clients.
    ([(CACHE_CONTROL, "no-store")], Json(metadata)).into_response()
}

async fn add_challenge(
    State(discovery): State<OAuthDiscovery>,
    request: Request,
    next: Next,
) -> Response {
    let challenge = discovery.challenge(&request);
    let mut response = next.run(request).await;
    if let Some(challenge) = challenge
        && response.status() == StatusCode::UNAUTHORIZED
    {
        // MCP clients read only the first challenge, so this one goes before the gateway's `Basic` challenge.
        let headers = response.headers_mut();
        if let Some(basic) = headers.insert(WWW_AUTHENTICATE, challenge) {
            headers.append(WWW_AUTHENTICATE, basic);
        }
    }
    response
}

#[cfg(test)]
mod tests {
    use super::published_scopes;

    #[test]
    fn clients_get_the_scopes_of_the_console_without_offline_access() {
        assert_eq!(published_scopes(None), ["openid", "profile", "email"]);
        assert_eq!(
            published_scopes(Some("offline_access")),
            published_scopes(None)
        );
        let console = r#"openid  offline_access api://takt/read a"b"#;
        assert_eq!(
            published_scopes(Some(console)),
            ["openid", "api://takt/read"]
        );
    }
}
