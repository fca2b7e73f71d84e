//! `canary`: the monitor with which a server sends test traces and reads them back.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use takt_gateway::AuthMode;
use takt_model::{Secret, SecretUrl, TenantId};

use super::{
    MultitenancyConfig, ProcessRole, ReceiversConfig, ServerConfig, TargetRoles,
    connectable_address,
};
use crate::config::fields::SectionReader;

#[derive(Debug, Clone)]
pub(crate) struct CanaryConfig {
    pub(crate) tenant: TenantId,
    pub(crate) stranger: Option<TenantId>,
    pub(crate) metered: bool,
    pub(crate) token: Option<Secret>,
    pub(crate) api_url: SecretUrl,
    pub(crate) otlp_url: SecretUrl,
    pub(crate) ca_file: Option<PathBuf>,
    pub(crate) pause: Duration,
    pub(crate) patience: Duration,
}

/// Reads the `canary` section. Returns `None` if this process does not run the canary.
pub(super) fn read_section(
    fields: &mut SectionReader<'_>,
    server: &ServerConfig,
    receivers: &ReceiversConfig,
    target: &TargetRoles,
) -> Option<CanaryConfig> {
    let api = local_url(server.http_listen_address, server.tls.is_some());
    let otlp = local_url(receivers.http, receivers.tls.is_some());
    let seconds = |count: u32| Duration::from_secs(count.into());
    let doc = "The canary sends test traces and checks that queries return them, as `takt canary` does. Results appear in `/metrics`, and failures are logged. In a cluster, one of the processes with the `canary` role is elected to run it.";
    fields.section("canary", doc, |fields| {
        let tenant: Option<TenantId> = fields.optional_value("tenant", "none: the canary is off", "Tenant for the canary's traces. They are stored and billed like any others, so use a dedicated tenant.");
        let stranger = fields.optional_value("stranger", "not checked", "A second tenant used to check isolation: it must not see the canary's traces.");
        let metered = fields.value("metered", "false", "Whether to check the tenant's metered usage. Requires the `cost_attribution.dimensions` override, and the canary must be the tenant's only sender.");
        let token = fields.optional_value("token", "none", "Token with the scopes `traces:write` and `traces:read` for the tenant. Needed when `auth` is `required`.");
        let api_url = fields.value_or("api_url", api.clone(), "this process", "URL of the query API. Use a load balancer's address to test the load balancer too.");
        let otlp_url = fields.value_or("otlp_url", otlp.clone(), "this process", "URL of the OTLP/HTTP endpoint to which the canary sends spans.");
        let ca_file = fields.optional_value("ca_file", "the system's CA certificates", "PEM file with the CA that verifies `api_url` and `otlp_url`.");
        let pause: Duration = fields.value("pause", seconds(CanaryConfig::DEFAULT_PAUSE_SECONDS), "Pause before each round. A round sends five traces with about 5,000 spans.");
        let patience = fields.value("patience", seconds(CanaryConfig::DEFAULT_PATIENCE_SECONDS), "How long a check can take to pass. Set it higher than `ingest.decision_wait`.");
        if pause < Duration::from_secs(1) {
            fields.reject_field("pause", "expected at least `1s`");
        }
        target.has(ProcessRole::Canary).then_some(())?;
        let lacking = [
            ("tenant", tenant.is_none() && !target.has_all_roles(), "is required for the `canary` role; set the tenant for the canary's traces"),
            ("api_url", api_url == api && !target.has(ProcessRole::QueryFrontend), "points to this process, which does not have the `query-frontend` role; set the URL of a query frontend"),
            ("otlp_url", otlp_url == otlp && !target.has(ProcessRole::Distributor), "points to this process, which does not have the `distributor` role; set the URL of a distributor"),
        ];
        for (name, _, reason) in lacking.into_iter().filter(|(_, lacks, _)| *lacks) {
            fields.reject_field(name, reason);
        }
        Some(CanaryConfig { tenant: tenant?, stranger, metered, token, api_url, otlp_url, ca_file, pause, patience })
    })
}

impl CanaryConfig {
    // The flags of `takt canary` have the same defaults.
    pub(crate) const DEFAULT_PAUSE_SECONDS: u32 = 30;
    pub(crate) const DEFAULT_PATIENCE_SECONDS: u32 = 60;

    /// Rejects canary settings that cannot work: a tenant isolation check without multi-tenancy, or no token although
    /// `auth` is `required`.
    pub(super) fn check(
        &self,
        fields: &mut SectionReader<'_>,
        auth: AuthMode,
        multitenancy: &MultitenancyConfig,
    ) {
        if self.stranger.is_some() && !multitenancy.enabled {
            fields.reject_field(
                "canary.stranger",
                "cannot check tenant isolation while multi-tenancy is off; set `multitenancy.enabled`",
            );
        }
        if self.token.is_none() && auth == AuthMode::Required {
            fields.reject_field(
                "canary.tenant",
                "the canary needs a token when `auth` is `required`; set `canary.token`",
            );
        }
    }
}

fn local_url(listening: SocketAddr, has_tls: bool) -> SecretUrl {
    let scheme = if has_tls { "https" } else { "http" };
    let url = format!("{scheme}://{}", connectable_address(listening));
    url.parse()
        .expect("a socket address is the authority of a URL")
}
