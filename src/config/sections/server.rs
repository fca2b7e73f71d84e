//! `server` and `multitenancy`: API ports, the memory limit, and how requests select a tenant.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use takt_follower::UnknownTenantPolicy;
use takt_model::{ByteSize, public_address};

use super::CorsConfig;
use crate::config::fields::SectionReader;
use crate::config::value::words;

#[derive(Debug, Clone)]
pub(crate) struct ServerConfig {
    pub(crate) http_listen_address: SocketAddr,
    pub(crate) grpc_listen_address: SocketAddr,
    /// `None` if the key is not set. The default depends on the process's roles.
    pub(crate) shutdown_delay: Option<Duration>,
    pub(crate) drain_budget: Duration,
    pub(crate) max_memory: ByteSize,
    /// TLS settings of the HTTP and gRPC ports, or `None` if they are unencrypted.
    pub(crate) tls: Option<ListenerTlsConfig>,
    /// CORS settings, or `None` if browsers may not call the API from other origins.
    pub(crate) cors: Option<CorsConfig>,
    /// Patterns for the public host names that browsers may use without credentials.
    pub(crate) allowed_hosts: Vec<String>,
}

/// TLS settings of a listener. The paths name PEM files.
#[derive(Debug, Clone)]
pub(crate) struct ListenerTlsConfig {
    pub(crate) certificate: PathBuf,
    pub(crate) key: PathBuf,
    /// The CA that verifies client certificates. If `None`, the server does not request client certificates.
    pub(crate) client_authority: Option<PathBuf>,
    pub(crate) client_auth: ClientAuth,
}

/// Whether a client must present a certificate when the server requests one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ClientAuth {
    Optional,
    Required,
}

words!(ClientAuth, "`optional` or `required`": ClientAuth::Optional => "optional", ClientAuth::Required => "required");

const GIB: u64 = 1 << 30;
const MIN_MEMORY: ByteSize = ByteSize::mib(256);

impl ServerConfig {
    /// Returns `max_memory` divided by `parts`.
    pub(super) fn memory_divided_by(&self, parts: u64) -> ByteSize {
        ByteSize(self.max_memory.0 / parts)
    }

    pub(super) fn read(fields: &mut SectionReader<'_>) -> Self {
        fields.section("server", "Listen addresses, memory limit and shutdown of the process.", |fields| {
            let half = fields.context().memory_bytes.map_or(GIB, |all| all / 2);
            let mut server = Self {
                tls: None,
                cors: None,
                http_listen_address: fields.value(
                    "http_listen_address",
                    "127.0.0.1:3200",
                    "Address for the HTTP API, gRPC over h2c, `/metrics` and `/ready`. It defaults to localhost because authentication is off by default.",
                ),
                grpc_listen_address: fields.value(
                    "grpc_listen_address",
                    "127.0.0.1:9095",
                    "Address for gRPC only, for proxies that cannot use one port for both gRPC and HTTP.",
                ),
                shutdown_delay: fields.optional_value(
                    "shutdown_delay",
                    "`3s` in a cluster's distributors and query frontends, and otherwise `0s`",
                    "How long the process keeps serving after SIGTERM while `/ready` fails, so that load balancers stop using it. `drain_budget` begins afterwards. A second signal ends the delay.",
                ),
                drain_budget: fields.value(
                    "drain_budget",
                    "30s",
                    "How long a graceful shutdown can take to finish accepted work. After that, Takt logs the tasks that are still running and exits.",
                ),
                max_memory: fields.value_or(
                    "max_memory",
                    ByteSize(half.max(MIN_MEMORY.0)),
                    "half of the machine's memory, or of the cgroup's memory limit if that is lower",
                    "Memory limit for recent spans, caches and queries together. When it is reached, writes and queries are rejected with a retry hint.",
                ),
                allowed_hosts: read_allowed_hosts(fields),
            };
            if server.max_memory < MIN_MEMORY {
                fields.reject_field(
                    "max_memory",
                    format!("`{}` is not enough memory to run Takt; use at least {MIN_MEMORY}", server.max_memory),
                );
            }
            if server.grpc_listen_address == server.http_listen_address && server.grpc_listen_address.port() != 0 {
                fields.reject_field(
                    "grpc_listen_address",
                    "is the same as `http_listen_address`; use a different port (the HTTP port also serves gRPC)",
                );
            }
            server.tls = ListenerTlsConfig::read(
                fields,
                "TLS for the HTTP and gRPC ports. Without it, tokens and spans travel unencrypted.",
                "PEM file with the CA that verifies client certificates. `certificates` maps them to access policies, and `control.auth.certificates` to control plane roles.",
            );
            server.cors = CorsConfig::read(fields, "Which web origins may call the HTTP API from a browser (CORS). By default, only the server's own origin may.");
            server
        })
    }
}

fn read_allowed_hosts(fields: &mut SectionReader<'_>) -> Vec<String> {
    let doc = "Host names that browsers may use for Takt without credentials, such as `takt.example.com` or `*.example.com`. IP addresses, names without a dot and cluster-internal names are always allowed. This prevents DNS rebinding.";
    let hosts: Vec<String> = fields.value_or("allowed_hosts", Vec::new(), "none", doc);
    if let Some(host) = hosts.iter().find(|host| !is_host_pattern(host)) {
        let host = public_address(host);
        let message = format!(
            "invalid host `{host}`: write a name such as `takt.example.com`, without a scheme, a port or a final dot, or `*.example.com` for all subdomains"
        );
        fields.reject_field("allowed_hosts", message);
    }
    hosts
}

/// Whether `pattern` is a host name with an optional leading `*.`, or only `*`. Any other wildcard could match
/// unrelated domains.
fn is_host_pattern(pattern: &str) -> bool {
    let is_legal = |c: char| c.is_ascii_alphanumeric() || "-_".contains(c);
    let is_label = |label: &str| !label.is_empty() && label.chars().all(is_legal);
    let name = pattern.strip_prefix("*.").unwrap_or(pattern);
    pattern == "*" || name.split('.').all(is_label)
}

impl ListenerTlsConfig {
    /// Reads a `tls` section. `about` is the documentation of the section, and `clients` is the documentation of its
    /// field `client_ca_file`.
    pub(super) fn read(
        fields: &mut SectionReader<'_>,
        about: &'static str,
        clients: &'static str,
    ) -> Option<Self> {
        fields.section("tls", about, |fields| {
            let certificate: Option<PathBuf> = fields.optional_value("cert_file", "none", "PEM file with the server certificate and its chain. Takt reloads the files of this section when they change.");
            let key: Option<PathBuf> = fields.optional_value("key_file", "none", "PEM file with the server's private key.");
            let client_authority: Option<PathBuf> = fields.optional_value("client_ca_file", "none: client certificates are not requested", clients);
            let client_auth = fields.value("client_auth", "optional", "Whether clients must present a certificate. With `optional`, a client can use a token instead.");
            match (certificate, key) {
                (Some(certificate), Some(key)) => Some(Self { certificate, key, client_authority, client_auth }),
                (None, None) if client_authority.is_none() => None,
                (None, None) => {
                    fields.reject_field("client_ca_file", "requires `cert_file` and `key_file`, because client certificates work only over TLS");
                    None
                }
                (Some(_), None) | (None, Some(_)) => {
                    fields.reject_field("cert_file", "`cert_file` and `key_file` must be set together");
                    None
                }
            }
        })
    }
}

words!(UnknownTenantPolicy, "`accept` or `refuse`": UnknownTenantPolicy::Accept => "accept", UnknownTenantPolicy::Reject => "refuse");

#[derive(Debug, Clone)]
pub(crate) struct MultitenancyConfig {
    pub(crate) enabled: bool,
    pub(crate) unknown_tenants: UnknownTenantPolicy,
}

impl MultitenancyConfig {
    pub(super) fn read(fields: &mut SectionReader<'_>) -> Self {
        fields.section("multitenancy", "How Takt determines the tenant of a request.", |fields| Self {
            enabled: fields.value(
                "enabled",
                "false",
                "Whether each request must name its tenant in `X-Scope-OrgID`. Otherwise all data belongs to the tenant `single-tenant`.",
            ),
            unknown_tenants: fields.value(
                "unknown_tenants",
                UnknownTenantPolicy::default(),
                "How to handle a tenant that has not been created: `accept` serves it with the default limits, and `refuse` rejects its requests.",
            ),
        })
    }
}

/// Returns the address at which this machine can reach a listener, replacing a wildcard address with loopback.
pub(crate) fn connectable_address(listening: SocketAddr) -> SocketAddr {
    match listening.ip() {
        ip if ip.is_unspecified() => (IpAddr::V4(Ipv4Addr::LOCALHOST), listening.port()).into(),
        _ => listening,
    }
}
