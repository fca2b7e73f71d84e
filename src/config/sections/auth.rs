//! `auth` and related settings: whether and how callers authenticate.

use std::net::SocketAddr;

use http::HeaderName;
use takt_gateway::{AuthMode, forward_auth};

use super::{ControlConfig, ReceiversConfig, ServerConfig};
use crate::config::fields::SectionReader;
use crate::config::name_rules::NameValueRules;
use crate::config::secrets::UrlWithUserInfo;
use crate::config::value::words;

words!(AuthMode, "`off` or `required`": AuthMode::Off => "off", AuthMode::Required => "required");

/// Reads `forward_auth`, which configures an external authentication service.
fn read_forward_auth(fields: &mut SectionReader<'_>) -> Option<forward_auth::Settings> {
    fields.section("forward_auth", "An external authentication service for callers whose credentials Takt does not recognize. It works like nginx's `auth_request` and Traefik's `ForwardAuth`.", |fields| {
        let url: Option<UrlWithUserInfo> = fields.optional_value("url", "none: disabled", "URL of the service. It receives the caller's `Authorization` and `Cookie` headers and must return 200 for a known caller, or 401 or 403 otherwise. On any other response, Takt rejects the request with a retry hint.");
        let header: String = fields.value("policies_header", "x-takt-policies", "Response header in which the service lists the caller's access policies, separated by commas.");
        let cache_ttl = fields.value("keep", "10s", "How long a result is cached. A revoked user keeps access for this long.");
        let timeout = fields.value("timeout", "2s", "Timeout for a request to the service.");
        let name: Option<String> = fields.optional_value("name_header", "none: a caller is identified by its access policies and IP address", "Response header that contains the caller's name, such as `x-auth-request-user`. Takt uses the name for rate limits and in log lines.");
        let mut named = |field, text: String| {
            let name = HeaderName::try_from(&text);
            if name.is_err() {
                fields.reject_field(field, format!("`{text}` is not a valid HTTP header name"));
            }
            name.ok()
        };
        let (policies, name) = (named("policies_header", header), name.map(|name| named("name_header", name)));
        Some(forward_auth::Settings { url: url?.0, policies: policies?, name: name.flatten(), cache_ttl, timeout })
    })
}

/// Settings for the authentication and rate limiting of callers.
#[derive(Debug, Clone)]
pub(super) struct CallerAuthSettings {
    pub(super) gateway: takt_gateway::Settings,
    /// Value of `open_to_everybody`, with which the operator allows other machines to reach unauthenticated ports.
    is_open: bool,
}

impl CallerAuthSettings {
    pub(super) fn read(fields: &mut SectionReader<'_>) -> Self {
        let defaults = takt_gateway::Settings::default();
        let auth = fields.value(
            "auth",
            defaults.auth,
            "Whether clients must authenticate. With `required`, sending and querying spans needs a token; see docs/access.md. This setting does not affect the control plane, which has its own authentication.",
        );
        if fields.is_null_field("auth") {
            fields.reject_field("auth", "has no value; write `off` or `required`");
        }
        let certificates: NameValueRules<String> = fields.value(
            "certificates",
            "",
            "Maps verified TLS client certificates to access policies, by URI, DNS name or `CN=…`. A trailing `*` is a wildcard, and the first match wins. Requires `client_ca_file` in `server.tls` or `receivers.otlp.tls`.",
        );
        let requests_per_second = fields.value(
            "requests_per_second",
            defaults.requests_per_second,
            "Rate limit for each credential, independent of tenant limits. A short burst can be ten times this value. Requests above the limit are rejected with a retry hint. The limit is shared among the processes that receive spans. 0 means no limit.",
        );
        let is_open = fields.value(
            "open_to_everybody",
            "false",
            "Allows Takt to listen on an unprotected port that other machines can reach. A port is unprotected in three cases: `auth` is `off`, `control.auth.anonymous` is set, or `control.listen_address` is set without `control.tls`. Use this setting only on a fully trusted network.",
        );
        let gateway = takt_gateway::Settings {
            auth,
            certificates: certificates.0,
            requests_per_second,
            forward: read_forward_auth(fields),
            ..defaults
        };
        Self { gateway, is_open }
    }

    /// Rejects authentication settings that have no effect. Also rejects unprotected ports that other machines can
    /// reach, unless `open_to_everybody` is set.
    pub(super) fn check(
        &self,
        fields: &mut SectionReader<'_>,
        server: &ServerConfig,
        receivers: &ReceiversConfig,
        control: &ControlConfig,
    ) {
        let mut tls = [
            &server.tls,
            &receivers.tls,
            &receivers.extra.jaeger_tls,
            &receivers.extra.zipkin_tls,
        ]
        .into_iter()
        .flatten();
        if !self.gateway.certificates.is_empty() && tls.all(|tls| tls.client_authority.is_none()) {
            fields.reject_field(
                "certificates",
                "has no effect because no port requests client certificates; set `client_ca_file` in `server.tls`, `receivers.otlp.tls` or both",
            );
        }
        if self.gateway.auth == AuthMode::Off {
            let nobody = "has no effect while `auth` is `off`; set `auth: required`";
            if !self.gateway.certificates.is_empty() {
                fields.reject_field("certificates", nobody);
            }
            if self.gateway.forward.is_some() {
                fields.reject_field("forward_auth", nobody);
            }
        }
        if self.is_open {
            return;
        }
        let reachable = |address: &&SocketAddr| !address.ip().is_loopback();
        let api = [&server.http_listen_address, &server.grpc_listen_address];
        let ports: Vec<_> = receivers.ports().collect();
        let all = api.into_iter().chain(ports.iter().map(|(.., at)| at));
        let mut datagrams = ports.iter().filter(|(transport, ..)| transport.is_udp());
        if self.gateway.auth != AuthMode::Off
            && let Some((_, field, port)) = datagrams.find(|(.., at)| reachable(&at))
        {
            fields.reject_field(
                "open_to_everybody",
                format!("must be `true` to use `{field}`: UDP has no credentials to identify a sender, so anyone who can reach {port} can send spans. Takt authorizes those spans with `receivers.jaeger.authorization`"),
            );
        }
        if self.gateway.auth == AuthMode::Off
            && let Some(port) = all.into_iter().find(reachable)
        {
            fields.reject_field(
                "auth",
                format!("is `off`, so anyone who can reach {port} can read and write all traces; set `auth: required`, or confirm with `open_to_everybody: true`"),
            );
        }
        if control.auth.anonymous.is_some()
            && let Some(port) = api.into_iter().find(reachable)
        {
            fields.reject_field(
                "control.auth.anonymous",
                format!("opens the control plane to anyone who can reach {port}; remove this setting, or confirm with `open_to_everybody: true`"),
            );
        }
        if control.nodes.tls.is_none()
            && let Some(port) = control.nodes.listen.as_ref().filter(reachable)
        {
            fields.reject_field(
                "control.listen_address",
                format!("has no TLS, so anyone who can reach {port} is trusted as a control plane voter; set `control.tls`, or confirm with `open_to_everybody: true`"),
            );
        }
    }
}
