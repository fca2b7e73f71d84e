//! `control`: the control plane, and this process's connection to it.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use takt_domain::licences::TrustAnchors;
use takt_domain::licences::trust::VerifyingKey;
use takt_domain::nodes::{NodeName, Zone};
use takt_log::StartMode;
use takt_model::NodeId;
use takt_policy::shards::partition_number_for_node;
use takt_reconcile::{ReconcileTimeouts, budgets};
use takt_server::auth::{self, Role};

use super::{DeploymentMode, sign_in};
use crate::config::fields::SectionReader;
use crate::config::name_rules::{NameValueRules, RuleValue};
use crate::config::secrets::{PathOrUrl, PublicAddress, PublicAddresses, UrlWithUserInfo};
use crate::config::value::{InDays, Value as _, words};

/// A public key that verifies licences, as bytes and as its Base64 text.
#[derive(Debug, Clone, PartialEq, Eq)]
struct LicencePublicKey([u8; 32], String);

impl RuleValue for LicencePublicKey {
    const UNIT: &'static str = "NAME=KEY, …";
    const EXAMPLE: &'static str = "acme-2026=…, as `takt ctl licence make-key` prints it";

    fn parse(text: &str) -> Result<Self, String> {
        let bytes = URL_SAFE_NO_PAD.decode(text).ok();
        let bytes = bytes.and_then(|bytes| bytes.try_into().ok());
        let bytes = bytes.ok_or_else(|| {
            format!("`{text}` is not a public key created by `takt ctl licence make-key`")
        })?;
        Ok(Self(bytes, text.to_owned()))
    }

    fn print(&self) -> &str {
        &self.1
    }
}

/// Reads the product name and the public keys against which licences are verified.
fn read_licence_trust_anchors(fields: &mut SectionReader<'_>) -> TrustAnchors {
    let built_in = TrustAnchors::default();
    let product = fields.value(
        "product",
        built_in.product,
        "Product name that licences must be issued for. Change it only if you distribute Takt under another name.",
    );
    let keys: Option<NameValueRules<LicencePublicKey>> = fields.optional_value("licence_keys", "Takt's built-in keys", "Public keys that verify licences, if you distribute Takt under your own name. Create one with `takt ctl licence make-key`. Use the same value on all voters.");
    let roots = keys.map(|keys| {
        let keys = keys.0.into_iter();
        keys.map(|key| VerifyingKey::ed25519(key.name, key.value.0))
            .collect()
    });
    TrustAnchors {
        roots: roots.unwrap_or(built_in.roots),
        product,
    }
}

/// Minimum of `control.waits.lost_after`. A node stops its work if the control plane has not responded for two thirds
/// of `lost_after`. Heartbeats are two seconds apart, so with this minimum one lost heartbeat does not stop the work.
const LOST_AFTER_MIN: Duration = Duration::from_secs(9);

/// Settings for both the server side and the client side of the control plane.
#[derive(Debug, Clone)]
pub(crate) struct ControlConfig {
    /// Name of this installation in the admin API v3.
    pub(crate) cluster_name: String,
    pub(crate) log: takt_log::Settings,
    /// Path or URL of the archive for old audit events.
    pub(crate) audit_archive: Option<String>,
    pub(crate) reconciler: takt_reconcile::Settings,
    pub(crate) budgets: Option<budgets::Settings>,
    pub(crate) nodes: NodePortConfig,
    /// Directory in which this process saves its view: its latest copy of the control plane's settings.
    pub(crate) view_dir: PathBuf,
    /// Authentication that works before any policy or token is created. The admin token is not loaded yet.
    pub(crate) auth: auth::Settings,
    pub(crate) admin_token_file: PathBuf,
    /// Addresses of the remote control plane. Empty if the control plane runs in this process.
    pub(crate) addresses: Vec<String>,
    /// Name under which this node registers with the control plane.
    pub(crate) node: Option<String>,
    pub(crate) zone: String,
    pub(crate) trust: TrustAnchors,
}

/// Settings for connections between this node and the other nodes.
#[derive(Debug, Clone)]
pub(crate) struct NodePortConfig {
    /// Address of the port for other nodes. `None` for a single node.
    pub(crate) listen: Option<SocketAddr>,
    pub(crate) tls: Option<NodeTlsConfig>,
}

/// Mutual TLS between nodes. The paths name PEM files.
#[derive(Debug, Clone)]
pub(crate) struct NodeTlsConfig {
    pub(crate) certificate: PathBuf,
    pub(crate) key: PathBuf,
    pub(crate) authority: PathBuf,
    /// Patterns for the certificate names of the nodes that may use the port. If empty, a cluster admits the
    /// certificates that are recorded in its bucket.
    pub(crate) members: Vec<String>,
    /// Certificate names of the nodes that may be Raft voters. If empty, any member qualifies.
    pub(crate) voters: Vec<String>,
}

impl ControlConfig {
    pub(super) fn read(
        fields: &mut SectionReader<'_>,
        data: &Path,
        deployment: DeploymentMode,
    ) -> Self {
        let is_cluster = deployment != DeploymentMode::Standalone;
        fields.section("control", "The control plane, which stores tenants, overrides and the history of changes.", |fields| {
            let dir = fields.value_or("dir", data.join("control"), "`control` in `data_dir`", "Directory for the control log (the control plane's record of changes), and for this process's local copy of tenants, limits and policies.");
            let listen: Option<SocketAddr> = fields.optional_value("listen_address", "none: single node", "Address on which other control plane nodes reach this one, for Raft and forwarded changes. When it is set, the node waits for `takt ctl cluster bootstrap` or to be added to a cluster. With `cluster.enabled`, processes discover each other instead, and also forward spans and queries over this port. Without `tls`, any caller on this port is trusted, so set `tls` or keep the port private.");
            let advertise: Option<PublicAddress> = fields.optional_value("advertise_address", "`listen_address`; in a cluster, the host name replaces `0.0.0.0`", "The `host:port` that other nodes use to reach this one, if it differs from `listen_address`.");
            let advertise = advertise.map(|address| address.0);
            if advertise.as_deref().is_some_and(|address| address.matches(':').count() > 1 && !address.starts_with('[')) {
                fields.reject_field("advertise_address", "must be `host:port`; put an IPv6 address in brackets and quotes, such as `\"[fd00::1]:9096\"`");
            }
            let join: Option<PublicAddresses> = fields.optional_value("join", "none", "Existing nodes to contact in order to join their cluster, such as `control-1:9096,control-2:9096`. The node retries until it is a voter, and rejoins after losing its disk.");
            let join = join.map_or_else(Vec::new, |list| list.0);
            if listen.is_none() && (advertise.is_some() || !join.is_empty()) {
                let name = if join.is_empty() { "advertise_address" } else { "join" };
                fields.reject_field(name, "requires `control.listen_address`, so that other nodes can reach this one");
            }
            let addresses = read_control_plane_addresses(fields, deployment, listen);
            let node: Option<String> = fields.optional_value("node", "none; in a cluster, the host name", "Name under which this node registers with the control plane. Do not change the name as long as the node uses the same disk. A node without a name gets no partitions or leases, and is not counted when rate limits are divided among nodes.");
            let host = fields.context().host.clone().filter(|_| is_cluster);
            let node = node.or_else(|| host.clone());
            let everywhere = listen.filter(|listen| listen.ip().is_unspecified());
            let advertise = advertise.or_else(|| Some(format!("{}:{}", host?, everywhere?.port())));
            if is_cluster {
                check_cluster_node_settings(fields, listen, node.as_deref(), &join);
            }
            let number = node.as_deref().filter(|_| is_cluster).map_or(1, partition_number_for_node);
            let zone: String = fields.value("zone", "default", "Availability zone of this node. Takt assumes that zones fail independently.");
            if let Err(error) = node.as_deref().map_or(Ok(()), |node| NodeName::new(node).map(drop)) {
                fields.reject_field("node", error.to_string());
            }
            if let Err(error) = Zone::new(&zone) {
                fields.reject_field("zone", error.to_string());
            }
            let defaults = takt_log::Settings::new(dir.clone());
            let log = takt_log::Settings {
                dir: dir.clone(),
                node: NodeId(fields.value_or("node_id", number.into(), "`1`; in a cluster, derived from `node`", "Numeric ID of this node among the voters. It must never change.")),
                queue: fields.positive_value("queue", defaults.queue, "Maximum number of queued change requests. Further requests are rejected with a retry hint."),
                timeout: fields.positive_value("timeout", defaults.timeout, "Timeout for a change to be committed and written to disk."),
                snapshot_every: fields.positive_value("snapshot_every", defaults.snapshot_every, "Minimum number of log entries between two snapshots. Takt also waits until the total size of the new entries reaches the size of the control plane's state, so a large state gets fewer snapshots."),
                history_keep: fields.value("history_keep", defaults.history_keep, "Number of recent control log events to keep, for the history and for processes that reconnect."),
                audit_keep: fields.value("audit_keep", InDays(defaults.audit_keep), "How long user actions and billing events stay in the audit log (`takt ctl audit`). Routine reports from nodes, such as usage and job status, do not shorten this time; `history_keep` limits those reports."),
                audit_bytes: fields.value("audit_bytes", defaults.audit_bytes, "Disk space for audit events that are no longer among the most recent `history_keep` events. When this space is full, the oldest events are removed first."),
                election_timeout: fields.positive_value("election_timeout", defaults.election_timeout, "How long voters wait without a leader before they start an election."),
                lease_reads: fields.value("lease_reads", defaults.lease_reads, "Whether the control plane leader skips contacting the other voters for consistent reads, for a short time after a majority has confirmed it as leader. This is faster, but correct only if the clocks of all voters run at about the same rate."),
                digest_every: fields.value("digest_every", defaults.digest_every, "Number of control log events after which the control plane's voters compare their state. A voter stops if its state differs from that of all other voters. 0 disables the check."),
                elastic: is_cluster,
                address: advertise.or_else(|| listen.map(|listen| listen.to_string())),
                start: match listen {
                    None => StartMode::Alone,
                    Some(_) => StartMode::Wait { join },
                },
            };
            let audit_archive: Option<PathOrUrl> = fields.optional_value("audit_archive", "none: old audit events are deleted", "Where audit events are archived before they are removed from disk: an `s3://`, `gs://` or `az://` URL such as `s3://bucket/takt-audit`, or a directory shared by all voters. Credentials come from the environment. `takt ctl audit list-entries` also reads the archive. While the archive is unavailable, events stay on disk, up to twice `audit_bytes`. Use the same value on all voters.");
            let audit_archive = audit_archive.map(|location| location.0);
            let trust = read_licence_trust_anchors(fields);
            if log.node.0 == 0 {
                fields.reject_field("node_id", "must be greater than zero");
            }
            let cluster_name = fields.value("cluster_name", takt_server::CLUSTER_NAME, "Cluster name of this installation in the admin API v3. In that API, tenants and access policies can refer to a cluster by name. If your scripts already use a cluster name, set it here.");
            let nodes = NodePortConfig { listen, tls: NodeTlsConfig::read(fields) };
            let reconciler = takt_reconcile::Settings { waits: read_reconcile_timeouts(fields), ..takt_reconcile::Settings::default() };
            let budgets = read_budget_notifications(fields);
            let (auth, admin_token_file) = read_auth(fields, &dir);
            Self { cluster_name, log, audit_archive, reconciler, budgets, nodes, view_dir: dir.join("view"), addresses, node, zone, trust, auth, admin_token_file }
        })
    }
}

/// Checks that a cluster member has a fixed port and a valid node name, and does not set `join`.
fn check_cluster_node_settings(
    fields: &mut SectionReader<'_>,
    listen: Option<SocketAddr>,
    node: Option<&str>,
    join: &[String],
) {
    if listen.is_none_or(|listen| listen.port() == 0) {
        fields.reject_field("listen_address", "is required in a cluster, so that other processes can reach this one; set a fixed port, such as `0.0.0.0:9096`");
    }
    if node.is_none_or(|node| node.contains('/')) {
        fields.reject_field(
            "node",
            "is required in a cluster and must not contain `/`, because Takt uses it in the path of this process's journals",
        );
    }
    if !join.is_empty() {
        fields.reject_field("join", NO_EFFECT_IN_CLUSTER);
    }
}

const NO_EFFECT_IN_CLUSTER: &str =
    "has no effect in a cluster, where processes discover each other through the bucket; remove it";

/// Reads `control.addresses`. The result is empty if this process runs the control plane itself.
fn read_control_plane_addresses(
    fields: &mut SectionReader<'_>,
    deployment: DeploymentMode,
    listen: Option<SocketAddr>,
) -> Vec<String> {
    let addresses: Option<PublicAddresses> = fields.optional_value("addresses", "none: the control plane is in this process", "Addresses of a remote control plane: the `control.listen_address` of its nodes, such as `control-1:9096,control-2:9096`. Connections use `control.tls`. Unreachable nodes are skipped; if all are unreachable, this process keeps using the tenants, limits and policies that it last received. With Kafka, only processes without the `control-plane` role use this setting.");
    let addresses = addresses.map_or_else(Vec::new, |list| list.0);
    let problem = match (deployment, addresses.is_empty()) {
        (DeploymentMode::Kafka { has_control: true }, _) => return Vec::new(),
        (DeploymentMode::Kafka { .. }, true) => {
            "is required because this process does not have the `control-plane` role; list the nodes that do, such as `control-1:9096`"
        }
        (DeploymentMode::Bucket, false) => NO_EFFECT_IN_CLUSTER,
        (DeploymentMode::Standalone, false) if listen.is_some() => {
            "selects a remote control plane, but `control.listen_address` selects a local one; set only one of them"
        }
        _ => return addresses,
    };
    fields.reject_field("addresses", problem);
    addresses
}

/// Reads the settings for budget notifications. Returns `None` if no webhook is set.
fn read_budget_notifications(fields: &mut SectionReader<'_>) -> Option<budgets::Settings> {
    fields.section("budgets", "Notifications for when a month's usage exceeds the `budget.*` overrides. See docs/billing.md.", |fields| {
        let webhook: Option<UrlWithUserInfo> = fields.optional_value("webhook", "none: no notifications", "URL that receives a JSON POST each time actual or forecast usage crosses a threshold in `shares`.");
        let shares: Vec<String> = fields.value("shares", "80, 100", "Notification thresholds, as percentages of the budget.");
        let percent = |text: &String| text.trim_end_matches('%').trim_end().parse().ok().filter(|share| *share > 0);
        let read: Option<Vec<u64>> = shares.iter().map(percent).collect();
        if read.is_none() {
            fields.reject_field("shares", "expected whole percentages above zero, such as `50, 80, 100`");
        }
        Some(budgets::Settings { webhook: webhook?.0, thresholds: read? })
    })
}

fn read_reconcile_timeouts(fields: &mut SectionReader<'_>) -> ReconcileTimeouts {
    let defaults = ReconcileTimeouts::default();
    fields.section("waits", "Timeouts for nodes and retention of job records. Takt uses the values of the current control plane leader. Any voter can become the leader, so use the same values on all voters.", |fields| {
        let lost_after: Duration = fields.value("lost_after", defaults.lost_after, "Time without a heartbeat after which a node counts as lost. The control plane then reassigns the node's partitions and ends its leases and jobs. A node that cannot reach the control plane stops this work by itself after two thirds of this time. The clocks of the machines do not need to be synchronized.");
        if lost_after < LOST_AFTER_MIN {
            fields.reject_field("lost_after", format!("must be {} s or more: nodes send a heartbeat every 2 s, and a shorter time could mark a node as lost after one missed heartbeat", LOST_AFTER_MIN.as_secs()));
        }
        ReconcileTimeouts {
            lost_after,
            forget_left_after: fields.value("forget_left_after", defaults.forget_left_after, "How long a node stays in the node list after it has left the cluster and has no more work assigned."),
            forget_lost_after: fields.value("forget_lost_after", defaults.forget_lost_after, "How long a lost node stays in the node list. Until then it can rejoin under the same name."),
            jobs_kept: fields.value("jobs_kept", defaults.jobs_kept, "How long records of finished jobs are kept."),
            poisoned_kept: fields.value("poisoned_kept", defaults.poisoned_kept, "How long records of repeatedly failed jobs are kept for investigation."),
            proofs_kept: fields.value("proofs_kept", defaults.proofs_kept, "How long records of jobs that removed traces or deleted a tenant are kept as proof of deletion."),
        }
    })
}

impl NodeTlsConfig {
    fn read(fields: &mut SectionReader<'_>) -> Option<Self> {
        fields.section("tls", "Mutual TLS between control plane nodes. Set all three files or none. Takt reloads them when they change.", |fields| {
            let file = |fields: &mut SectionReader<'_>, name, doc| fields.optional_value::<PathBuf>(name, "none", doc);
            let certificate = file(fields, "cert_file", "PEM file with this node's certificate. It must be valid for the name or address that other nodes use to reach it.");
            let key = file(fields, "key_file", "PEM file with this node's private key.");
            let authority = file(fields, "ca_file", "PEM file with the CA that verifies node certificates.");
            let members: Option<Vec<String>> = fields.optional_value("members", "`$TAKT_CONTROL_MEMBERS`, or else the certificates that a cluster's processes record in its bucket", "Names in the certificates of all of this installation's processes, including the voters. The internal port rejects other certificates. Each entry is a DNS name, a URI, or a common name written as `CN=NAME`. A leading `*.` matches one label of a DNS name, and a trailing `*` matches any suffix. Without this list and without `cluster.enabled`, the port admits every certificate signed by the CA, and Takt reports a problem.");
            if members.is_some() && authority.is_none() {
                fields.reject_field("members", "requires TLS, but `cert_file`, `key_file` and `ca_file` are missing");
            }
            let variable = (fields.context().variable)("TAKT_CONTROL_MEMBERS");
            let from_variable = variable.and_then(|list| Vec::<String>::parse(&list).ok());
            let members = members.or(from_variable).unwrap_or_default();
            let voters: Option<Vec<String>> = fields.optional_value("voters", "none: every member", "Names in the certificates of the voters, such as `control-1,control-2,control-3`. Each entry is a DNS name, a URI, or a common name written as `CN=NAME`. Set this if some members do not run the control plane, because a voter can act on behalf of any caller. In the control plane, other members can only follow the log and report their own usage, jobs and leases.");
            let voters = voters.unwrap_or_default();
            if !voters.is_empty() && authority.is_none() {
                fields.reject_field("voters", "requires TLS, but `cert_file`, `key_file` and `ca_file` are missing");
            }
            match (certificate, key, authority) {
                (Some(certificate), Some(key), Some(authority)) => Some(Self { certificate, key, authority, members, voters }),
                (None, None, None) => None,
                (Some(_), _, _) | (_, Some(_), _) | (_, _, Some(_)) => {
                    fields.reject_field("cert_file", "`cert_file`, `key_file` and `ca_file` must be set together");
                    None
                }
            }
        })
    }
}

// The role of callers without credentials.
words!(Option<Role>, "`none`, `viewer`, `operator` or `admin`": None => "none", Some(Role::Viewer) => "viewer", Some(Role::Operator) => "operator", Some(Role::Admin) => "admin"; Some(role) => role.name());

impl RuleValue for Role {
    const UNIT: &'static str = "NAME=ROLE, …";
    const EXAMPLE: &'static str = "spiffe://takt/node/*=node";

    fn parse(text: &str) -> Result<Self, String> {
        let known = Self::ALL.into_iter().find(|known| known.name() == text);
        known.ok_or_else(|| {
            let roles: Vec<&str> = Self::ALL.into_iter().map(Self::name).collect();
            format!(
                "`{text}` is not a valid role; expected one of: {}",
                roles.join(", ")
            )
        })
    }

    fn print(&self) -> &str {
        self.name()
    }
}

/// Reads `control.auth`. Returns its settings and the path of the admin token file.
fn read_auth(fields: &mut SectionReader<'_>, dir: &Path) -> (auth::Settings, PathBuf) {
    let defaults = auth::Settings::default();
    fields.section("auth", "Authentication for the control plane. Access policies, tokens and OIDC issuers are stored in the control log, not in this file.", |fields| {
        let anonymous = fields.value("anonymous", defaults.anonymous, "Role of callers that present no token or certificate. Requests from a browser get this role only if they come from a page that this server serves.");
        let certificates: NameValueRules<Role> = fields.value("certificates", "", "Maps verified TLS client certificates to control plane roles, by URI, DNS name or `CN=…`. A trailing `*` is a wildcard, and the first match wins.");
        let admin_token_file = fields.value_or("admin_token_file", dir.join("admin.token"), "`admin.token` in `control.dir`", "File with the initial admin token. Anyone who can read it has admin access. Takt creates it at startup if it is missing, and reloads it when it changes. `takt ctl` finds it automatically in `./takt-data`.");
        let settings = auth::Settings {
            anonymous,
            certificates: certificates.0,
            sign_in: sign_in::read_clients(fields),
            ..defaults
        };
        (settings, admin_token_file)
    })
}
