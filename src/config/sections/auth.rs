//! `auth`: whether callers have to say who they are.

use std::net::SocketAddr;

use http::HeaderName;
use takt_gateway::{Auth, forward};
use takt_http::CertificateRule;

use super::{Control, Receivers, Server};
use crate::config::certificates::Certificates;
use crate::config::fields::Fields;
use crate::config::value::words;

words!(Auth, "`off` or `required`": Auth::Off = "off", Auth::Required = "required");

/// A company's own service that knows callers.
fn forward(fields: &mut Fields<'_, '_, '_>) -> Option<forward::Settings> {
    fields.section("forward_auth", "A service of your own that is asked who a caller is whom nobody here knows, as nginx (`auth_request`) and Traefik (`ForwardAuth`) ask.", |fields| {
        let url: Option<String> = fields.optional("url", "none: nobody is asked", "Gets `Authorization` and `Cookie` of the caller. Answers 200 for somebody it knows, and 401 or 403 for others; anything else refuses the request with a retry hint.");
        let header: String = fields.value("policies_header", "x-takt-policies", "The header of its answers that names access policies, with commas between.");
        let keep = fields.value("keep", "10s", "How long an answer holds: as long may somebody come in whom it no longer knows.");
        let timeout = fields.value("timeout", "2s", "How long it may take to answer.");
        let name: Option<String> = fields.optional("name_header", "none: by policies and address", "The header of its answers that says who the caller is, such as `x-auth-request-user`: by it callers are told apart in limits and in the log.");
        let mut named = |field, text: String| {
            let name = HeaderName::try_from(&text);
            if name.is_err() {
                fields.refuse(field, format!("`{text}` is not the name of a header"));
            }
            name.ok()
        };
        let (policies, name) = (named("policies_header", header), name.map(|name| named("name_header", name)));
        if let Some(url) = &url && !(url.starts_with("http://") || url.starts_with("https://")) {
            fields.refuse("url", format!("`{url}` is not a URL: write `https://{url}`"));
        }
        Some(forward::Settings { url: url?, policies: policies?, name: name.flatten(), keep, timeout })
    })
}

/// What is said of callers.
#[derive(Debug, Clone)]
pub(super) struct Callers {
    pub(super) auth: Auth,
    pub(super) certificates: Vec<CertificateRule<String>>,
    pub(super) forward: Option<forward::Settings>,
    pub(super) requests_per_second: u64,
    /// Said a second time, where it opens a port to other machines.
    is_open: bool,
}

impl Callers {
    pub(super) fn read(fields: &mut Fields<'_, '_, '_>) -> Self {
        let auth = fields.value(
            "auth",
            "off",
            "Whether callers have to say who they are: with `required`, who sends spans or asks for them shows a token, see docs/access.md. The control plane always asks.",
        );
        let certificates: Certificates<String> = fields.value(
            "certificates",
            "",
            "Which access policies the client certificates stand for that TLS has verified (`client_ca_file` of `server.tls` and `receivers.otlp.tls`), by URI, DNS name or `CN=…`; a `*` at the end stands for anything, the first that fits counts.",
        );
        let requests_per_second = fields.value(
            "requests_per_second",
            "0",
            "Requests that may come with the same credentials, whatever their tenant may do, and ten times as many after a pause; more are refused with a retry hint. Processes that take spans in share it. 0 is no bound.",
        );
        let is_open = fields.value(
            "open_to_everybody",
            "false",
            "Says a second time what opens a port to whoever reaches it from another machine: `auth: off`, `control.listen_address` without `control.tls`, or `control.auth.anonymous`. Only for networks where everybody may do everything.",
        );
        Self {
            auth,
            certificates: certificates.0,
            is_open,
            requests_per_second,
            forward: forward(fields),
        }
    }

    /// Refuses what opens a port to other machines and was said once.
    pub(super) fn check(
        &self,
        fields: &mut Fields<'_, '_, '_>,
        server: &Server,
        receivers: &Receivers,
        control: &Control,
    ) {
        let mut tls = [
            &server.tls,
            &receivers.tls,
            &receivers.inlets.jaeger_tls,
            &receivers.inlets.zipkin_tls,
        ]
        .into_iter()
        .flatten();
        if !self.certificates.is_empty() && tls.all(|tls| tls.client_authority.is_none()) {
            fields.refuse(
                "certificates",
                "are asked from nobody: set `client_ca_file` in `server.tls`, `receivers.otlp.tls` or both",
            );
        }
        if self.auth == Auth::Off {
            let nobody =
                "is of no use while `auth` is `off`, for nobody is asked: set `auth: required`";
            if !self.certificates.is_empty() {
                fields.refuse("certificates", nobody);
            }
            if self.forward.is_some() {
                fields.refuse("forward_auth", nobody);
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
        if self.auth != Auth::Off
            && let Some((_, field, port)) = datagrams.find(|(.., at)| reachable(&at))
        {
            fields.refuse(
                "open_to_everybody",
                format!("must be `true` for `{field}`: UDP has no credentials, so whoever reaches {port} sends with those of `receivers.jaeger.authorization`"),
            );
        }
        if self.auth == Auth::Off
            && let Some(port) = all.into_iter().find(reachable)
        {
            fields.refuse(
                "auth",
                format!("is `off`, and whoever reaches {port} may read and write everything: set `auth: required`, or `open_to_everybody: true` if that is meant"),
            );
        }
        if control.auth.anonymous.is_some()
            && let Some(port) = api.into_iter().find(reachable)
        {
            fields.refuse(
                "control.auth.anonymous",
                format!("opens the control plane to whoever reaches {port}: leave it out, or set `open_to_everybody: true` if that is meant"),
            );
        }
        if control.nodes.tls.is_none()
            && let Some(port) = control.nodes.listen.as_ref().filter(reachable)
        {
            fields.refuse(
                "control.listen_address",
                format!("is not encrypted, and whoever reaches {port} is believed to be a voter: set `control.tls`, or `open_to_everybody: true` if that is meant"),
            );
        }
    }
}
