//! `canary`: known traces, sent and read back by the server itself.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use reqwest::Url;
use takt_gateway::Auth;
use takt_model::TenantId;

use super::{Multitenancy, Receivers, Role, Server, Target, reachable};
use crate::config::Secret;
use crate::config::fields::Fields;

#[derive(Debug, Clone)]
pub(crate) struct Canary {
    pub(crate) tenant: TenantId,
    pub(crate) stranger: Option<TenantId>,
    pub(crate) metered: bool,
    pub(crate) token: Option<Secret>,
    pub(crate) api_url: Url,
    pub(crate) otlp_url: Url,
    pub(crate) ca_file: Option<PathBuf>,
    pub(crate) pause: Duration,
    pub(crate) patience: Duration,
}

/// `None` when this process runs none.
pub(super) fn read(
    fields: &mut Fields<'_, '_, '_>,
    server: &Server,
    receivers: &Receivers,
    target: &Target,
) -> Option<Canary> {
    let api = own(server.http_listen_address, server.tls.is_some());
    let otlp = own(receivers.http, receivers.tls.is_some());
    let doc = "Sends known traces and reads them back, as `takt canary` does. What it finds is in `/metrics` and, if it is wrong, in the log.";
    fields.section("canary", doc, |fields| {
        let tenant: Option<TenantId> = fields.optional("tenant", "no canary runs", "Whose its traces are. They are stored and billed like others, so give it a tenant of its own.");
        let stranger = fields.optional("stranger", "not checked", "Another tenant, who must see none of them.");
        let metered = fields.value("metered", "false", "Whether the tenant's usage is checked; it needs `cost_attribution.dimensions`, and no other sender.");
        let token = fields.optional("token", "none", "With `traces:write` and `traces:read` for the tenant, where `auth` is `required`.");
        let api_url = fields.value_or("api_url", api.clone(), "this process", "Where it asks; a load balancer's address has that checked, too.");
        let otlp_url = fields.value_or("otlp_url", otlp.clone(), "this process", "Where it sends, by OTLP over HTTP.");
        let ca_file = fields.optional("ca_file", "those of the system", "PEM of the authority that signed the certificates at these addresses.");
        let pause: Duration = fields.value("pause", "30s", "Before each round of five traces with some 5,000 spans.");
        let patience = fields.value("patience", "1m", "How long a check may take to pass; more than `ingest.decision_wait`.");
        if pause < Duration::from_secs(1) {
            fields.refuse("pause", "expected at least `1s`");
        }
        target.has(Role::Canary).then_some(())?;
        let lacking = [
            ("tenant", tenant.is_none() && !target.is_all(), "says whose traces the role `canary` sends; give it"),
            ("api_url", api_url == api && !target.has(Role::QueryFrontend), "is this process, which is no `query-frontend`; name one"),
            ("otlp_url", otlp_url == otlp && !target.has(Role::Distributor), "is this process, which is no `distributor`; name one"),
        ];
        for (name, _, why) in lacking.into_iter().filter(|(_, lacks, _)| *lacks) {
            fields.refuse(name, why);
        }
        Some(Canary { tenant: tenant?, stranger, metered, token, api_url, otlp_url, ca_file, pause, patience })
    })
}

impl Canary {
    /// Refuses one that would fail in every round.
    pub(super) fn check(
        &self,
        fields: &mut Fields<'_, '_, '_>,
        auth: Auth,
        multitenancy: &Multitenancy,
    ) {
        if self.stranger.is_some() && !multitenancy.enabled {
            fields.refuse(
                "canary.stranger",
                "sees all spans as long as tenants are not told apart: set `multitenancy.enabled`",
            );
        }
        if self.token.is_none() && auth == Auth::Required {
            fields.refuse(
                "canary.tenant",
                "takes no spans without a token where `auth` is `required`: set `canary.token`",
            );
        }
    }
}

fn own(listening: SocketAddr, has_tls: bool) -> Url {
    let scheme = if has_tls { "https" } else { "http" };
    let url = format!("{scheme}://{}", reachable(listening));
    url.parse()
        .expect("a socket address is the authority of a URL")
}
