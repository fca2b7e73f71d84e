//! Test fixture that runs several nodes in one process, each with its own file.

use std::future::Future;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::FutureExt as _;
use prometheus_client::registry::Registry;
use takt_control_wire::takt::control::raft::v1::peer_service_client::PeerServiceClient;
use takt_domain::{Command, CommandId, tenants};
use takt_kit::{ManualClock, Tasks};
use takt_log::{
    ClientTls, Dialer as _, Disk, LogDependencies, LogHandle, OpenError, Proposal, Settings,
    StartMode, TcpDialer, TlsCredentials, open,
};
use takt_model::{NodeId, TenantId, UnixNano};
use takt_test_network::{Host, Link};
use tempfile::TempDir;
use tokio::time::Instant;
use tonic::body::Body;
use tonic::codegen::http::Request;
use tonic::transport::server::TcpIncoming;
use tonic::transport::{Certificate, Channel, Identity, Server, ServerTlsConfig};
use tower::util::MapRequestLayer;
use uuid::Uuid;

pub(crate) const NOW: UnixNano = UnixNano(1_700_000_000_000_000_000);
/// Ends a test that hangs.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);

/// How a node connects to the others.
pub(crate) enum Transport {
    InMemory,
    Tcp,
    Tls(TlsCredentials),
}

/// The parts of a test node that survive a restart: its address, its disk and its settings.
pub(crate) struct Place {
    pub(crate) node: NodeId,
    pub(crate) host: Host,
    pub(crate) address: String,
    pub(crate) transport: Transport,
    pub(crate) dir: TempDir,
    pub(crate) level: Option<u32>,
    pub(crate) seed: u64,
    pub(crate) snapshot_every: u64,
    pub(crate) history_keep: u64,
    pub(crate) election_timeout: Duration,
    pub(crate) timeout: Duration,
    /// Storage for the log. A simulated disk replaces the file in `dir`.
    pub(crate) disk: Disk,
    /// Whether the node starts with the default settings of a single server, which knows no other nodes.
    pub(crate) alone: bool,
}

/// A running node.
pub(crate) struct Node {
    pub(crate) log: LogHandle,
    pub(crate) place: Place,
    tasks: Tasks,
    join_requests: Arc<AtomicUsize>,
    status_requests: Arc<AtomicUsize>,
}

impl Place {
    /// Returns a node with the default settings.
    pub(crate) fn new(node: u64) -> Self {
        let defaults = Settings::new(PathBuf::new());
        let host = Host::add();
        Self {
            node: NodeId(node),
            address: host.address().to_owned(),
            host,
            transport: Transport::InMemory,
            dir: tempfile::tempdir().unwrap(),
            level: None,
            seed: node,
            snapshot_every: defaults.snapshot_every,
            history_keep: defaults.history_keep,
            election_timeout: defaults.election_timeout,
            timeout: defaults.timeout,
            disk: Disk::File,
            alone: false,
        }
    }

    fn settings(&self, join: &[&str]) -> Settings {
        if self.alone {
            return Settings::new(self.dir.path().to_owned());
        }
        Settings {
            node: self.node,
            address: Some(self.address.clone()),
            snapshot_every: self.snapshot_every,
            history_keep: self.history_keep,
            election_timeout: self.election_timeout,
            timeout: self.timeout,
            digest_every: 10,
            start: StartMode::Wait {
                join: join.iter().map(|&at| at.to_owned()).collect(),
            },
            ..Settings::new(self.dir.path().to_owned())
        }
    }

    fn parts(&self) -> LogDependencies {
        let mut parts = LogDependencies::new(Arc::new(ManualClock::new(NOW)));
        parts.dial = match &self.transport {
            Transport::InMemory => Arc::new(self.host.clone()),
            Transport::Tcp => Arc::new(TcpDialer::default()),
            Transport::Tls(tls) => Arc::new(TcpDialer::with_tls(ClientTls::new(tls).unwrap())),
        };
        parts.disk = self.disk.clone();
        parts.level = self.level.unwrap_or(parts.level);
        parts.seed = self.seed;
        parts
    }

    pub(crate) async fn start(self, join: &[&str]) -> Node {
        self.try_start(join).await.unwrap()
    }

    pub(crate) async fn try_start(self, join: &[&str]) -> Result<Node, OpenError> {
        self.host.set_link(Link::Up);
        let tasks = Tasks::default();
        let registry = &mut Registry::default();
        let log = open(self.settings(join), self.parts(), &tasks, registry).await?;

        let mut server = Server::builder();
        if let Transport::Tls(tls) = &self.transport {
            let tls = ServerTlsConfig::new()
                .identity(Identity::from_pem(&tls.certificate, &tls.key))
                .client_ca_root(Certificate::from_pem(&tls.authority));
            server = server.tls_config(tls).unwrap();
        }
        let join_requests = Arc::new(AtomicUsize::new(0));
        let status_requests = Arc::new(AtomicUsize::new(0));
        let counters = [
            ("/Join", Arc::clone(&join_requests)),
            ("/Describe", Arc::clone(&status_requests)),
        ];
        let count_requests = move |request: Request<Body>| {
            for (method, counter) in &counters {
                if request.uri().path().ends_with(*method) {
                    counter.fetch_add(1, Ordering::SeqCst);
                }
            }
            request
        };
        let server = server
            .layer(MapRequestLayer::new(count_requests))
            .add_service(log.peer_server());
        let serving = match self.transport {
            Transport::InMemory => server.serve_with_incoming(self.host.listen()).boxed(),
            Transport::Tcp | Transport::Tls(_) => {
                let listener = TcpIncoming::bind(self.address.parse().unwrap()).unwrap();
                server
                    .serve_with_incoming(listener.with_nodelay(Some(true)))
                    .boxed()
            }
        };
        tasks.spawn_until_stopped("server", serving.map(Result::unwrap));
        Ok(Node {
            log,
            place: self,
            tasks,
            join_requests,
            status_requests,
        })
    }
}

impl Node {
    pub(crate) fn is_stopped(&self) -> bool {
        self.tasks.is_stopped()
    }

    /// Returns the number of requests to join that this node has received.
    pub(crate) fn join_requests(&self) -> usize {
        self.join_requests.load(Ordering::SeqCst)
    }

    /// Returns how often other nodes have requested this node's status.
    pub(crate) fn status_requests(&self) -> usize {
        self.status_requests.load(Ordering::SeqCst)
    }

    /// Returns a client with which a test acts as another node.
    pub(crate) fn peer_client(&self) -> PeerServiceClient<Channel> {
        PeerServiceClient::new(Host::add().dial(&self.place.address).unwrap())
    }

    pub(crate) async fn stop(self) -> Place {
        self.tasks.stop();
        drop(self.log);
        assert_eq!(self.tasks.drain(Duration::from_secs(10)).await, [""; 0]);
        self.place.host.set_link(Link::Down);
        // The connections refer to the log's file. On a paused clock, they close before this ends.
        tokio::time::sleep(Duration::from_millis(1)).await;
        self.place
    }
}

/// Starts a cluster of `count` nodes. The first node creates the cluster, and the others join it.
pub(crate) async fn cluster(count: u64) -> Vec<Node> {
    cluster_of((1..=count).map(Place::new)).await
}

pub(crate) async fn cluster_of(places: impl IntoIterator<Item = Place>) -> Vec<Node> {
    let mut nodes: Vec<Node> = Vec::new();
    for place in places {
        match nodes.first() {
            None => {
                let first = place.start(&[]).await;
                first.log.bootstrap().await.unwrap();
                nodes.push(first);
            }
            Some(first) => {
                let at = first.place.address.clone();
                nodes.push(place.start(&[&at]).await);
            }
        }
    }
    let all: Vec<u64> = nodes.iter().map(|node| node.place.node.0).collect();
    for node in &nodes {
        voters(&node.log, &all).await;
    }
    if let [_, .., last] = nodes.as_slice() {
        // All nodes see the last node as a voter, but that change may not be committed yet. It is committed once
        // another membership change succeeds.
        let last = last.place.node;
        eventually("the last change of members", || async {
            let leads = &nodes[leader(&nodes).await].log;
            leads.promote_member(last).await.is_ok()
        })
        .await;
    }
    nodes
}

/// Waits until the node of `log` sees exactly the `expected` voters.
pub(crate) async fn voters(log: &LogHandle, expected: &[u64]) {
    let expected: Vec<NodeId> = expected.iter().copied().map(NodeId).collect();
    eventually("voters", || async { log.status().voters == expected }).await;
}

/// Waits for a leader, and returns its index in `nodes`.
pub(crate) async fn leader(nodes: &[Node]) -> usize {
    let mut found = None;
    eventually("a leader", || {
        found = nodes.iter().position(|node| {
            let status = node.log.status();
            status.leader == Some(node.place.node)
        });
        std::future::ready(found.is_some())
    })
    .await;
    found.unwrap()
}

/// Creates tenant `number` through the current leader, retrying until the command succeeds.
pub(crate) async fn write(nodes: &[Node], number: u64) {
    propose(nodes, &create(number)).await;
}

pub(crate) async fn propose(nodes: &[Node], proposal: &Proposal) {
    let deadline = Instant::now() + PATIENCE;
    loop {
        for node in nodes {
            if node.log.propose(proposal.clone()).await.is_ok() {
                return;
            }
        }
        assert!(Instant::now() < deadline, "nobody takes {proposal:?}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// Checks a condition until it is true. On a paused clock, each check follows all work that was due.
pub(crate) async fn eventually<F: Future<Output = bool>>(what: &str, mut holds: impl FnMut() -> F) {
    let deadline = Instant::now() + PATIENCE;
    while !holds().await {
        assert!(Instant::now() < deadline, "never: {what}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

pub(crate) fn tenant(number: u64) -> TenantId {
    TenantId::new(&format!("t{number}")).unwrap()
}

pub(crate) fn create(number: u64) -> Proposal {
    Proposal {
        id: CommandId(Uuid::from_u128(u128::from(number))),
        actor: "test".into(),
        fingerprint: None,
        command: Command::Tenant(tenants::Command::create(tenant(number))),
        dry_run: false,
    }
}
