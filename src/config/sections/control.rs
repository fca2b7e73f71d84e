//! `control`: the log of decisions.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use takt_domain::licences::Trust;
use takt_domain::licences::trust::Key;
use takt_domain::nodes::{NodeName, Zone};
use takt_http::CertificateRule;
use takt_log::Start;
use takt_model::NodeId;
use takt_policy::shards::number_of;
use takt_reconcile::{Waits, budgets};
use takt_server::auth::Role;

use super::Company;
use crate::config::certificates::{Certificates, Given};
use crate::config::fields::Fields;
use crate::config::value::words;

/// The public half of a key that signs licences.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Public([u8; 32], String);

impl Given for Public {
    const UNIT: &'static str = "NAME=KEY, …";
    const EXAMPLE: &'static str = "acme-2026=…, as `takt ctl licence make-key` prints it";

    fn parse(text: &str) -> Result<Self, String> {
        let bytes = URL_SAFE_NO_PAD.decode(text).ok();
        let bytes = bytes.and_then(|bytes| bytes.try_into().ok());
        let bytes =
            bytes.ok_or_else(|| format!("`{text}` is no key of `takt ctl licence make-key`"))?;
        Ok(Self(bytes, text.to_owned()))
    }

    fn print(&self) -> &str {
        &self.1
    }
}

/// Whose licences are believed.
fn trust(fields: &mut Fields<'_, '_, '_>) -> Trust {
    let built_in = Trust::default();
    let product = fields.value(
        "product",
        "takt",
        "What licences must be for: the name under which this is distributed.",
    );
    let keys: Option<Certificates<Public>> = fields.optional("licence_keys", "those of Takt", "Keys whose licences count, for whoever distributes Takt under a name of their own: `takt ctl licence make-key` makes one. Set them alike on all voters.");
    let roots = keys.map(|keys| {
        let keys = keys.0.into_iter();
        keys.map(|key| Key::ed25519(key.name, key.gives.0))
            .collect()
    });
    Trust {
        roots: roots.unwrap_or(built_in.roots),
        product,
    }
}

/// Nodes say every two seconds that they live and act for two thirds of this on what they were told: two messages may be
/// lost without costing a node its work.
const LOST_AFTER_MIN: Duration = Duration::from_secs(9);

/// Both ends of the control plane in one process.
#[derive(Debug, Clone)]
pub(crate) struct Control {
    /// What this installation is called.
    pub(crate) cluster_name: String,
    pub(crate) log: takt_log::Settings,
    /// A path or a URL for decisions of long ago.
    pub(crate) audit_archive: Option<String>,
    pub(crate) reconciler: takt_reconcile::Settings,
    pub(crate) budgets: Option<budgets::Settings>,
    pub(crate) nodes: Nodes,
    /// Where the data plane keeps the last view it followed.
    pub(crate) view_dir: PathBuf,
    pub(crate) auth: Auth,
    /// Where the control plane is; empty when it is in this process.
    pub(crate) addresses: Vec<String>,
    /// What this node calls itself to the control plane.
    pub(crate) node: Option<String>,
    pub(crate) zone: String,
    pub(crate) trust: Trust,
}

/// How this node meets the other nodes of the control plane.
#[derive(Debug, Clone)]
pub(crate) struct Nodes {
    /// `None`: it is alone.
    pub(crate) listen: Option<SocketAddr>,
    pub(crate) tls: Option<Tls>,
}

/// Files of PEM.
#[derive(Debug, Clone)]
pub(crate) struct Tls {
    pub(crate) certificate: PathBuf,
    pub(crate) key: PathBuf,
    pub(crate) authority: PathBuf,
    /// Names in the certificates of voters; of all if there are none.
    pub(crate) voters: Vec<String>,
}

/// Who may call the control plane before anything is decided.
#[derive(Debug, Clone)]
pub(crate) struct Auth {
    pub(crate) admin_token_file: PathBuf,
    pub(crate) anonymous: Option<Role>,
    pub(crate) certificates: Vec<CertificateRule<Role>>,
    /// What issuers call the console, by their names.
    pub(crate) sign_in: BTreeMap<String, String>,
}

/// What an issuer calls the console.
#[derive(Debug, Clone, PartialEq, Eq)]
struct ClientId(String);

impl Given for ClientId {
    const UNIT: &'static str = "ISSUER=CLIENT ID, …";
    const EXAMPLE: &'static str = "corp=takt-console";

    fn parse(text: &str) -> Result<Self, String> {
        Ok(Self(text.to_owned()))
    }

    fn print(&self) -> &str {
        &self.0
    }
}

impl Control {
    pub(super) fn read(fields: &mut Fields<'_, '_, '_>, data: &Path, company: Company) -> Self {
        let is_cluster = company != Company::Alone;
        fields.section("control", "The control plane: tenants, overrides and who changed them.", |fields| {
            let dir = fields.value_or("dir", data.join("control"), "`control` in `data_dir`", "Where the control log and the last view are.");
            let listen: Option<SocketAddr> = fields.optional("listen_address", "none: this node is alone", "Where other nodes of the control plane reach this one, for Raft and for changes they pass on. With it, the node waits for `takt ctl cluster bootstrap` or to be taken in, unless `cluster.enabled`: then the processes find each other, and hand spans and questions on by this port, too. Whoever reaches it is believed, so set `tls` or keep it private.");
            let advertise: Option<String> = fields.optional("advertise_address", "`listen_address`; in a cluster, the name of the machine for `0.0.0.0`", "What the others call it, when that is another address: `host:port`.");
            let join: Option<Vec<String>> = fields.optional("join", "none", "Nodes of the cluster to ask to be taken in, such as `control-1:9096,control-2:9096`. Asked until this node is a voter, after its disk was lost, too.");
            let join = join.unwrap_or_default();
            if listen.is_none() && (advertise.is_some() || !join.is_empty()) {
                let name = if join.is_empty() { "advertise_address" } else { "join" };
                fields.refuse(name, "needs `control.listen_address`, where the others reach this node");
            }
            let addresses = addresses(fields, company, listen);
            let node: Option<String> = fields.optional("node", "none; in a cluster, the name of the machine", "What this node calls itself to the control plane, for as long as it keeps its disk. Without a name it is given no partitions and no leases, and is not counted among those that share rates.");
            let host = fields.surroundings().host.clone().filter(|_| is_cluster);
            let node = node.or_else(|| host.clone());
            let everywhere = listen.filter(|listen| listen.ip().is_unspecified());
            let advertise = advertise.or_else(|| Some(format!("{}:{}", host?, everywhere?.port())));
            if is_cluster {
                in_cluster(fields, listen, node.as_deref(), &join);
            }
            let number = node.as_deref().filter(|_| is_cluster).map_or(1, number_of);
            let zone: String = fields.value("zone", "default", "Where this node stands. Two zones do not fail together.");
            if let Err(error) = node.as_deref().map_or(Ok(()), |node| NodeName::new(node).map(drop)) {
                fields.refuse("node", error.to_string());
            }
            if let Err(error) = Zone::new(&zone) {
                fields.refuse("zone", error.to_string());
            }
            let log = takt_log::Settings {
                dir: dir.clone(),
                node: NodeId(fields.value_or("node_id", number.into(), "`1`; in a cluster it follows from `node`", "This node's number among the voters; it must never change.")),
                queue: fields.value("queue", "256", "Commands that may wait for their turn; further ones are refused with a retry hint."),
                timeout: fields.value("timeout", "5s", "How long a command may take until it is decided and on disk."),
                snapshot_every: fields.value("snapshot_every", "1000", "Decisions before which the state is not written down again; a large state waits until the decisions since are as large as it."),
                history_keep: fields.value("history_keep", "100000", "Events kept for followers that were away and for looking back, whatever they are about."),
                audit_keep: fields.value("audit_keep", "400d", "How long `takt ctl audit` shows what people decided and what is about money. What nodes report (usage, jobs, presence) goes with `history_keep`, and does not push this out."),
                audit_bytes: fields.value("audit_bytes", "1GiB", "How much disk that may take beyond `history_keep`; the oldest goes first."),
                election_timeout: fields.value("election_timeout", "300ms", "How long nobody leads before an election; a single voter waits this long at its start."),
                lease_reads: fields.value("lease_reads", "false", "Whether the leader answers current reads while its lease lasts, without asking a majority. Faster; right only while the clocks of all voters run at about the same speed."),
                digest_every: fields.value("digest_every", "10000", "Events after which the voters compare what they have come to; whoever is alone with its answer stops. 0: never."),
                elastic: is_cluster,
                address: advertise.or_else(|| listen.map(|listen| listen.to_string())),
                start: match listen {
                    None => Start::Alone,
                    Some(_) => Start::Wait { join },
                },
            };
            let audit_archive = fields.optional("audit_archive", "none: they are forgotten", "Where these decisions go before they leave the disk, such as `s3://bucket/takt-audit`, a `gs://` or `az://` URL or a directory that all voters share; credentials are taken from the environment. `takt ctl audit list-entries` shows them from there. While it does not answer they stay, up to twice `audit_bytes`. Set it alike on all voters.");
            let trust = trust(fields);
            if log.node.0 == 0 {
                fields.refuse("node_id", "must be greater than zero");
            }
            for (name, zero) in [
                ("queue", log.queue == 0),
                ("snapshot_every", log.snapshot_every == 0),
                ("timeout", log.timeout.is_zero()),
                ("election_timeout", log.election_timeout.is_zero()),
            ] {
                if zero {
                    fields.refuse(name, "must be greater than zero");
                }
            }
            let nodes = Nodes { listen, tls: Tls::read(fields) };
            let reconciler = takt_reconcile::Settings { waits: waits(fields), ..takt_reconcile::Settings::default() };
            let budgets = budgets(fields);
            let auth = Auth::read(fields, &dir);
            let cluster_name = fields.value("cluster_name", takt_server::CLUSTER_NAME, "What this installation is called in the admin API v3, where tenants and realms may name their cluster; that of your scripts, if they have one.");
            Self { cluster_name, log, audit_archive, reconciler, budgets, nodes, view_dir: dir.join("view"), addresses, node, zone, trust, auth }
        })
    }
}

/// What a process of a cluster needs, and what is of no use to it.
fn in_cluster(
    fields: &mut Fields<'_, '_, '_>,
    listen: Option<SocketAddr>,
    node: Option<&str>,
    join: &[String],
) {
    if listen.is_none_or(|listen| listen.port() == 0) {
        fields.refuse("listen_address", "is where the other processes of a cluster reach this one; give it, such as `0.0.0.0:9096`");
    }
    if node.is_none_or(|node| node.contains('/')) {
        fields.refuse(
            "node",
            "names the journals of this process in a cluster; give one without `/`",
        );
    }
    if !join.is_empty() {
        fields.refuse("join", NO_USE);
    }
}

const NO_USE: &str =
    "is of no use in a cluster, whose processes find each other in the bucket; take it out";

/// None for a process that has the control plane itself.
fn addresses(
    fields: &mut Fields<'_, '_, '_>,
    company: Company,
    listen: Option<SocketAddr>,
) -> Vec<String> {
    let addresses: Option<Vec<String>> = fields.optional("addresses", "none: the control plane is in this process", "Where the control plane is when it is elsewhere, such as `control-1:9096,control-2:9096`: the `control.listen_address` of its nodes, which are told by `control.tls`. One that does not answer is passed over; while none does, the last view stands. Over Kafka it is for processes without the role `control-plane`, and the others pass it over.");
    let addresses = addresses.unwrap_or_default();
    let problem = match (company, addresses.is_empty()) {
        (Company::Kafka { has_control: true }, _) => return Vec::new(),
        (Company::Kafka { .. }, true) => {
            "is missing: this process has not the role `control-plane`, and has to be told where those are that have, such as `control-1:9096`"
        }
        (Company::Bucket, false) => NO_USE,
        (Company::Alone, false) if listen.is_some() => {
            "says that the control plane is elsewhere, and `control.listen_address` that it is here; keep one"
        }
        _ => return addresses,
    };
    fields.refuse("addresses", problem);
    addresses
}

/// Nothing if nobody is told.
fn budgets(fields: &mut Fields<'_, '_, '_>) -> Option<budgets::Settings> {
    fields.section("budgets", "Who is told when a month goes beyond what the overrides `budget.*` expect of it, see docs/billing.md.", |fields| {
        let webhook: Option<String> = fields.optional("webhook", "none: nobody is told", "Gets a POST with JSON for each share that is passed, by what was used or by what is forecast.");
        let shares: Vec<String> = fields.value("shares", "80, 100", "Parts of a budget, in percent.");
        let percent = |text: &String| text.trim_end_matches('%').trim_end().parse().ok().filter(|share| *share > 0);
        let read: Option<Vec<u64>> = shares.iter().map(percent).collect();
        if read.is_none() {
            fields.refuse("shares", "are whole numbers of percent, such as `50, 80, 100`");
        }
        if let Some(url) = &webhook && !(url.starts_with("http://") || url.starts_with("https://")) {
            fields.refuse("webhook", format!("`{url}` is not a URL: write `https://{url}`"));
        }
        Some(budgets::Settings { webhook: webhook?, shares: read? })
    })
}

fn waits(fields: &mut Fields<'_, '_, '_>) -> Waits {
    fields.section("waits", "How long the control plane waits for nodes and remembers work. The leader's count; set them alike on all voters.", |fields| {
        let lost_after: Duration = fields.value("lost_after", "30s", "Silence after which a node is lost: its partitions go to others, its leases and jobs end. It stops by itself after two thirds of it. Both are measured, so it does not matter what the clocks show.");
        if lost_after < LOST_AFTER_MIN {
            fields.refuse("lost_after", format!("must be {} s or more: nodes say every 2 s that they live, and one lost message is not to cost them their work", LOST_AFTER_MIN.as_secs()));
        }
        Waits {
            lost_after,
            forget_left_after: fields.value("forget_left_after", "10m", "After which a node that left is forgotten, if it owns nothing."),
            forget_lost_after: fields.value("forget_lost_after", "1h", "After which a lost node is forgotten; until then it may come back under its name."),
            jobs_kept: fields.value("jobs_kept", "1h", "How long finished jobs are remembered."),
            poisoned_kept: fields.value("poisoned_kept", "168h", "How long jobs are remembered that failed too often: somebody should look at them."),
            proofs_kept: fields.value("proofs_kept", "2160h", "How long jobs are remembered that took traces out or deleted a tenant: somebody may ask for a proof."),
        }
    })
}

impl Tls {
    fn read(fields: &mut Fields<'_, '_, '_>) -> Option<Self> {
        fields.section("tls", "Certificates between the nodes of the control plane. Each shows its own and accepts those of the authority; all three files or none.", |fields| {
            let file = |fields: &mut Fields<'_, '_, '_>, name, doc| fields.optional::<PathBuf>(name, "none", doc);
            let certificate = file(fields, "cert_file", "The certificate of this node, PEM, for the name or address by which the others reach it.");
            let key = file(fields, "key_file", "Its key, PEM.");
            let authority = file(fields, "ca_file", "Who signs the certificates of the nodes, PEM.");
            let voters: Option<Vec<String>> = fields.optional("voters", "none: every certificate of the authority", "Whose certificates are those of voters, by a URI, a DNS name or `CN=` and the common name, such as `control-1,control-2,control-3`. Whoever shows another one may follow the log and report its own work (usage, jobs, leases), in the name of its certificate. Set it where data planes have certificates of the same authority: a voter is believed who it says is calling.");
            let voters = voters.unwrap_or_default();
            if !voters.is_empty() && authority.is_none() {
                fields.refuse("voters", "names certificates, and there are none: `cert_file`, `key_file` and `ca_file` are missing");
            }
            match (certificate, key, authority) {
                (Some(certificate), Some(key), Some(authority)) => Some(Self { certificate, key, authority, voters }),
                (None, None, None) => None,
                (Some(_), _, _) | (_, Some(_), _) | (_, _, Some(_)) => {
                    fields.refuse("cert_file", "`cert_file`, `key_file` and `ca_file` go together");
                    None
                }
            }
        })
    }
}

/// What those may do who show nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Anonymous {
    Nothing,
    View,
    Operate,
    Administer,
}

words!(Anonymous, "`none`, `viewer`, `operator` or `admin`": Anonymous::Nothing = "none", Anonymous::View = "viewer", Anonymous::Operate = "operator", Anonymous::Administer = "admin");

impl Anonymous {
    fn role(self) -> Option<Role> {
        match self {
            Self::Nothing => None,
            Self::View => Some(Role::Viewer),
            Self::Operate => Some(Role::Operator),
            Self::Administer => Some(Role::Admin),
        }
    }
}

impl Given for Role {
    const UNIT: &'static str = "NAME=ROLE, …";
    const EXAMPLE: &'static str = "spiffe://takt/node/*=node";

    fn parse(text: &str) -> Result<Self, String> {
        let known = Self::ALL.into_iter().find(|known| known.name() == text);
        known.ok_or_else(|| {
            let roles: Vec<&str> = Self::ALL.into_iter().map(Self::name).collect();
            format!("`{text}` is not a role; there are {}", roles.join(", "))
        })
    }

    fn print(&self) -> &str {
        self.name()
    }
}

impl Auth {
    fn read(fields: &mut Fields<'_, '_, '_>, dir: &Path) -> Self {
        fields.section("auth", "Who may call the control plane. Access policies, tokens and OIDC issuers are no configuration: they are kept in the control log.", |fields| {
            let anonymous: Anonymous = fields.value("anonymous", "none", "What callers may do that show neither token nor certificate; in a browser, only from pages of this server.");
            let certificates: Certificates<Role> = fields.value("certificates", "", "What the client certificates that TLS has verified may do, by URI, DNS name or `CN=…`; a `*` at the end stands for anything, the first that fits counts.");
            let sign_in: Certificates<ClientId> = fields.value("sign_in", "", "With whom people can sign in to the console: OIDC issuers by their names here (`takt ctl oidc-issuer list`), and the public client that each has for it. Its redirect address is `/console/signed-in` of this server.");
            Self {
                admin_token_file: fields.value_or("admin_token_file", dir.join("admin.token"), "`admin.token` in `control.dir`", "The first way in: who can read this file is admin. It is made at the first start if it is not there; `takt ctl` finds it by itself in `./takt-data`."),
                anonymous: anonymous.role(),
                certificates: certificates.0,
                sign_in: sign_in.0.into_iter().map(|rule| (rule.name, rule.gives.0)).collect(),
            }
        })
    }
}
