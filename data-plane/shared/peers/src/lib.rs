//! Tracks which other processes of a cluster respond, and which journals they serve (ADR 56).
//!
//! The control plane lists the members, and so determines which process owns a trace. But it notices a failure half a
//! minute late, and may itself be unavailable. Each process therefore also sends a health check (`GreetRequest`) to the
//! other processes every two seconds. A peer that does not respond gets no spans and no queries, and standbys read
//! its journals until another process takes them over. A peer that reports a slow link to the bucket gets no spans and
//! no work, but still serves its journals.
//!
//! `placement` uses this crate to route spans and take over journals, and `query` to distribute queries and detect
//! partial results. Start reading at [`Peers`], then [`JournalRegistry`] for journals in a bucket or
//! [`KafkaPartitionTracker`] for Kafka.

mod journal_registry;
mod live_traces;
mod losses;
mod partitions;
mod sampler_gaps;
mod shard_sizes;

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use takt_follower::{Member, Role, View, ViewHandle};
use takt_kit::Tasks;
use takt_model::TenantId;
use takt_model::journal::JournalName;
use takt_policy::shards;
use takt_wire::takt::ingest::v1::ingest_service_client::IngestServiceClient;
use takt_wire::takt::ingest::v1::{
    GreetRequest, GreetResponse, OversizedTrace, ProbeBucketRequest,
};
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};
use tonic::Status;
use tonic::transport::Channel;

pub use journal_registry::{JournalEpoch, JournalLister, JournalRegistry, QueryJournalCoverage};
use live_traces::LiveTraceReports;
pub use losses::{LossRegistry, SpanLoss};
pub use partitions::KafkaPartitionTracker;
pub use sampler_gaps::SamplerGaps;
pub use shard_sizes::ShardSizes;

pub const HEALTH_CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// Minimum time between two rounds of health checks, if a shard grows before the next one is due.
const MIN_HEALTH_CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// Timeout of a health check. A peer that does not respond in time is marked as unresponsive.
const HEALTH_CHECK_TIMEOUT: Duration = Duration::from_secs(3);
/// Time after which an unresponsive peer is forgotten, unless the control plane lists it as a member. If the peer
/// returns, its own health check makes it known again.
const FORGET_AFTER: Duration = Duration::from_secs(60);
const MAX_PEERS: usize = 1024;
/// Maximum number of peers with which a process compares the latency of the bucket.
const MAX_PROBED_PEERS: usize = 5;

/// Creates a lazily connecting channel to `host:port`, or returns `None` if the address is invalid.
pub type PeerDialer = Box<dyn Fn(&str) -> Option<Channel> + Send + Sync>;

/// The identity of this process in the cluster.
#[derive(Debug, Clone)]
pub struct NodeIdentity {
    pub node: String,
    pub zone: String,
    /// The address of this process's peer port.
    pub address: String,
}

/// Tracks which journals a cluster has. The variant depends on whether the journals are in a bucket or in Kafka.
#[derive(Debug, Clone)]
pub enum JournalTracker {
    Bucket(JournalRegistry),
    Kafka(KafkaPartitionTracker),
}

impl JournalTracker {
    fn registry(&self) -> Option<&JournalRegistry> {
        match self {
            Self::Bucket(census) => Some(census),
            Self::Kafka(_) => None,
        }
    }

    /// Returns the processes to treat as peers: the live stores if the journals are in a bucket, or all nodes with
    /// Kafka.
    fn members<'a>(&self, view: &'a View) -> &'a Arc<[Member]> {
        match self {
            Self::Bucket(_) => &view.members,
            Self::Kafka(_) => &view.nodes,
        }
    }
}

/// The other processes of the cluster and their health. Clones share their state.
#[derive(Debug, Clone)]
pub struct Peers(Arc<PeersInner>);

#[derive(derive_more::Debug)]
#[debug("{own:?}")]
struct PeersInner {
    own: NodeIdentity,
    view: ViewHandle,
    journals: JournalTracker,
    dial: PeerDialer,
    known: Mutex<PeerTable>,
    live_traces: Mutex<LiveTraceReports>,
    has_slow_link: watch::Sender<bool>,
    shard_sizes: ShardSizes,
    answering: Gauge,
    silent: Gauge,
}

#[derive(Debug, Default)]
struct PeerTable {
    /// The peers by address, each with the time at which it was last heard from.
    peers: BTreeMap<String, (Peer, Instant)>,
    /// The cluster's members according to the view from which this table was last updated.
    members: Arc<[Member]>,
    /// The addresses at which the last health check from this process failed.
    unreachable: BTreeSet<String>,
}

/// Another process of the cluster, with a gRPC channel to it.
#[derive(Debug, Clone)]
pub struct Peer {
    pub address: Arc<str>,
    pub channel: Channel,
    /// The control plane's last description of this peer, if any.
    pub member: Option<Arc<Member>>,
    is_unresponsive: watch::Sender<bool>,
    has_slow_link: Arc<AtomicBool>,
}

impl Peer {
    #[must_use]
    pub fn has_role(&self, role: Role) -> bool {
        self.member.as_ref().is_some_and(|it| it.has_role(role))
    }

    /// Returns whether the peer reports that the bucket is much slower for it than for others.
    #[must_use]
    pub fn has_slow_link(&self) -> bool {
        self.has_slow_link.load(Ordering::Relaxed)
    }

    fn is_responsive(&self) -> bool {
        !*self.is_unresponsive.borrow()
    }

    /// Awaits a call to this peer, and aborts it if the peer is marked as unresponsive. Otherwise a paused peer would
    /// block the caller for as long as it is paused.
    ///
    /// # Errors
    /// Fails with the call's error, or with the gRPC status `Unavailable` if the peer is unresponsive.
    pub async fn call<T>(
        &self,
        call: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        let mut is_silent = self.is_unresponsive.subscribe();
        tokio::select! {
            biased;
            answer = Box::pin(call) => answer,
            _ = is_silent.wait_for(|is| *is) => Err(Status::unavailable("the peer process is not responding")),
        }
    }
}

/// The process that does a piece of work: this one or a peer.
#[derive(Debug, Clone)]
pub enum LocalOrPeer {
    Local,
    /// A peer, and whether it is in another zone.
    Remote(Peer, bool),
}

impl Peers {
    pub fn new(
        own: NodeIdentity,
        view: ViewHandle,
        journals: JournalTracker,
        dial: PeerDialer,
        registry: &mut Registry,
    ) -> Self {
        let (answering, silent) = (Gauge::default(), Gauge::default());
        registry.register(
            "takt_peers_answering",
            "Other processes in the cluster that are responding",
            answering.clone(),
        );
        registry.register(
            "takt_peers_silent",
            "Other processes in the cluster that are not responding",
            silent.clone(),
        );
        Self(Arc::new(PeersInner {
            own,
            view,
            journals,
            dial,
            known: Mutex::default(),
            live_traces: Mutex::default(),
            has_slow_link: watch::Sender::new(false),
            shard_sizes: ShardSizes::default(),
            answering,
            silent,
        }))
    }

    #[must_use]
    pub fn identity(&self) -> &NodeIdentity {
        &self.0.own
    }

    #[must_use]
    pub fn journals(&self) -> &JournalTracker {
        &self.0.journals
    }

    #[must_use]
    pub fn shard_sizes(&self) -> &ShardSizes {
        &self.0.shard_sizes
    }

    /// Returns all peers that are not marked as unresponsive. This includes peers that the control plane does not list,
    /// because a process that cannot reach the control plane still has spans.
    #[must_use]
    pub fn responsive_peers(&self) -> Vec<Peer> {
        let known = self.lock_table(&self.0.view.load());
        let peers = known.peers.values().map(|(peer, _)| peer);
        peers.filter(|peer| peer.is_responsive()).cloned().collect()
    }

    /// Returns the members that have `role` and are neither draining nor unresponsive, by member number. Omits those
    /// with a slow link to the bucket.
    #[must_use]
    pub fn available_members(&self, view: &View, role: Role) -> BTreeMap<u32, LocalOrPeer> {
        let (known, own) = (self.lock_table(view), &self.0.own);
        let work_target = |member: &Member| {
            if member.node == own.node {
                return (!self.has_slow_link()).then_some((member.number, LocalOrPeer::Local));
            }
            let (peer, _) = known.peers.get(&member.address)?;
            let work_target = LocalOrPeer::Remote(peer.clone(), member.zone != own.zone);
            let is_available = peer.is_responsive() && !peer.has_slow_link();
            is_available.then_some((member.number, work_target))
        };
        let members = self.0.journals.members(view).iter();
        let members = members.filter(|member| member.has_role(role) && !member.is_draining);
        members.filter_map(work_target).collect()
    }

    /// Assigns `key` to one of the available processes with `role` by rendezvous hashing, for example to choose the
    /// process that caches a block. Returns this process if none is available.
    #[must_use]
    pub fn owner_of(&self, role: Role, key: &[u8]) -> LocalOrPeer {
        let owner = self.candidates_for(role, key).next();
        owner.unwrap_or(LocalOrPeer::Local)
    }

    /// Returns the available processes with `role`, starting with the [owner](Self::owner_of) of
    /// `key`. Each would be the owner without those before it.
    pub fn candidates_for(&self, role: Role, key: &[u8]) -> impl Iterator<Item = LocalOrPeer> {
        let mut members = self.available_members(&self.0.view.load(), role);
        std::iter::from_fn(move || {
            let number = shards::choose_by_rendezvous_hash(key, members.keys().copied())?;
            members.remove(&number)
        })
    }

    /// Returns whether the bucket is much slower for this process than for its peers.
    #[must_use]
    pub fn has_slow_link(&self) -> bool {
        *self.0.has_slow_link.borrow()
    }

    /// Subscribes to [`Self::has_slow_link`].
    #[must_use]
    pub fn watch_slow_link(&self) -> watch::Receiver<bool> {
        self.0.has_slow_link.subscribe()
    }

    /// Sets [`Self::has_slow_link`]. The peers learn of it with the next health check.
    pub fn set_slow_link(&self, is_slow: bool) {
        self.0.has_slow_link.send_replace(is_slow);
    }

    /// Makes a few peers measure the latency of the bucket now. Returns one result for each peer
    /// that responds, which is `Duration::MAX` if the bucket did not respond to that peer.
    pub async fn probe_bucket(&self) -> Vec<Duration> {
        // Spread the sample over all addresses, because neighbours may share a slow network. Include
        // the peers with a slow link, so that only a minority can differ from the median.
        let peers = self.responsive_peers();
        let step = peers.len().div_ceil(MAX_PROBED_PEERS).max(1);
        let probes = peers.into_iter().step_by(step).map(|peer| async move {
            let mut client = IngestServiceClient::new(peer.channel.clone());
            let call = peer.call(client.probe_bucket(ProbeBucketRequest {}));
            let response = timeout(HEALTH_CHECK_TIMEOUT, call).await.ok()?.ok()?;
            let latency = response.into_inner().latency_nanoseconds;
            Some(latency.map_or(Duration::MAX, Duration::from_nanos))
        });
        join_all(probes).await.into_iter().flatten().collect()
    }

    /// Returns the lowest number of a tenant's live traces that a peer has recently reported for a Kafka partition.
    #[must_use]
    pub fn lowest_live_trace_count(&self, tenant: &TenantId, partition: u32) -> Option<u64> {
        let reports = self.0.live_traces.lock();
        reports.lowest(tenant, partition, Instant::now())
    }

    /// Returns the tenant's traces that the readers of Kafka partitions in peers have recently reported as oversized.
    #[must_use]
    pub fn oversized_traces(&self, tenant: &TenantId) -> Vec<OversizedTrace> {
        self.0.live_traces.lock().oversized(tenant, Instant::now())
    }

    /// Handles a health check from another process. The response lists the journals that this process serves.
    #[must_use]
    pub fn handle_health_check(&self, greeting: &GreetRequest) -> GreetResponse {
        let mut logs = parse_journal_names(&greeting.logs);
        let mut known = self.0.known.lock();
        self.add_peer(&mut known, &greeting.address);
        let is_unreachable = known.unreachable.contains(&greeting.address);
        drop(known);
        // Queries cannot read the journals of a peer that only connects outwards, so its claim must not prevent a
        // takeover.
        if let Some(census) = self.0.journals.registry().filter(|_| is_unreachable) {
            logs.retain(|log| !census.is_open(log));
        }
        self.record_contact(&greeting.address, &logs, greeting.has_slow_link);
        if let Some(report) = &greeting.shard_sizes {
            self.0.shard_sizes.merge(report);
        }
        GreetResponse {
            logs: self.local_journal_names(),
            live_traces: Vec::new(),
            has_slow_link: self.has_slow_link(),
            shard_sizes: Some(self.0.shard_sizes.report()),
        }
    }

    /// Sends one health check to every peer. The check also tells the peer which journals this process serves, so peers
    /// learn that without the control plane.
    pub async fn check_all_peers(&self) {
        join_all(
            self.prune_and_list_peers()
                .into_iter()
                .map(|peer| self.check_health(peer)),
        )
        .await;
    }

    /// Sends periodic health checks to the peers and keeps the list of journals up to date, until `tasks` stop.
    ///
    /// # Errors
    /// Never fails. The return type is the one that [`Tasks::spawn`] requires.
    pub async fn run(self, tasks: Tasks) -> Result<(), Infallible> {
        let greet = async {
            let (mut every, mut greetings) =
                (interval(HEALTH_CHECK_INTERVAL), FuturesUnordered::new());
            every.set_missed_tick_behavior(MissedTickBehavior::Delay);
            let mut last_round = Instant::now();
            loop {
                tokio::select! {
                    _ = every.tick() => {
                        last_round = Instant::now();
                        self.0.shard_sizes.forget_idle_tenants();
                        let peers = self.prune_and_list_peers().into_iter();
                        greetings.extend(peers.map(|peer| self.check_health(peer)));
                    }
                    () = self.0.shard_sizes.wait_for_growth() => {
                        every.reset_at(last_round + MIN_HEALTH_CHECK_INTERVAL);
                    }
                    Some(()) = greetings.next() => {}
                }
            }
        };
        let tend = async {
            loop {
                match &self.0.journals {
                    JournalTracker::Bucket(census) => census.refresh_if_due().await,
                    JournalTracker::Kafka(partitions) => {
                        partitions.refresh();
                        partitions.losses().refresh_if_due().await;
                    }
                }
                tokio::time::sleep(HEALTH_CHECK_INTERVAL / 2).await;
            }
        };
        tokio::select! {
            () = tasks.stopped() => {}
            () = greet => {}
            () = tend => {}
        }
        Ok(())
    }

    async fn check_health(&self, peer: Peer) {
        let greeting = GreetRequest {
            address: self.0.own.address.clone(),
            logs: self.local_journal_names(),
            has_slow_link: self.has_slow_link(),
            shard_sizes: Some(self.0.shard_sizes.report()),
        };
        let (mut client, began) = (
            IngestServiceClient::new(peer.channel.clone()),
            Instant::now(),
        );
        let why = match timeout(HEALTH_CHECK_TIMEOUT, client.greet(greeting)).await {
            Ok(Ok(answer)) => {
                self.0.known.lock().unreachable.remove(&*peer.address);
                let GreetResponse {
                    logs,
                    live_traces,
                    has_slow_link,
                    shard_sizes,
                } = answer.into_inner();
                if let Some(report) = &shard_sizes {
                    self.0.shard_sizes.merge(report);
                }
                self.0
                    .live_traces
                    .lock()
                    .record(&peer.address, live_traces, Instant::now());
                let logs = parse_journal_names(&logs);
                return self.record_contact(&peer.address, &logs, has_slow_link);
            }
            Ok(Err(status)) => status.message().to_owned(),
            Err(_) => "request timed out".to_owned(),
        };
        let mut known = self.0.known.lock();
        known.unreachable.insert(peer.address.to_string());
        // Do not mark the peer as unresponsive if it has made contact since the check began (it restarted), or if this
        // process was suspended.
        let is_back = known
            .peers
            .get(&*peer.address)
            .is_some_and(|(_, heard)| *heard > began);
        let was_asleep = began.elapsed() > 2 * HEALTH_CHECK_TIMEOUT;
        if !is_back && !was_asleep && !peer.is_unresponsive.send_replace(true) {
            tracing::warn!(
                address = &*peer.address,
                why,
                "a process in the cluster is not responding"
            );
        }
    }

    fn record_contact(&self, address: &str, logs: &[JournalName], has_slow_link: bool) {
        if let Some(census) = self.0.journals.registry() {
            census.record_served_by_peer(logs);
        }
        if let Some((peer, heard)) = self.0.known.lock().peers.get_mut(address) {
            *heard = Instant::now();
            peer.has_slow_link.store(has_slow_link, Ordering::Relaxed);
            if peer.is_unresponsive.send_replace(false) {
                tracing::info!(address, "a process in the cluster is responding again");
            }
        }
    }

    fn local_journal_names(&self) -> Vec<String> {
        let held = self
            .0
            .journals
            .registry()
            .map(JournalRegistry::local_journals);
        held.iter().flatten().map(JournalName::to_string).collect()
    }

    /// Returns the peers that need a health check, and updates the gauges. First forgets each peer that has been
    /// unresponsive for `FORGET_AFTER` and is not a member of the cluster.
    fn prune_and_list_peers(&self) -> Vec<Peer> {
        let view = self.0.view.load();
        let mut known = self.lock_table(&view);
        known.peers.retain(|address, (peer, heard)| {
            let mut members = self.0.journals.members(&view).iter();
            let is_member = members.any(|it| it.address == *address);
            is_member || peer.is_responsive() || heard.elapsed() < FORGET_AFTER
        });
        let PeerTable {
            peers, unreachable, ..
        } = &mut *known;
        unreachable.retain(|address| peers.contains_key(address));
        let all: Vec<Peer> = known.peers.values().map(|(peer, _)| peer.clone()).collect();
        let count = |answers| {
            all.iter()
                .filter(|peer| peer.is_responsive() == answers)
                .count()
        };
        self.0
            .answering
            .set(i64::try_from(count(true)).unwrap_or(0));
        self.0.silent.set(i64::try_from(count(false)).unwrap_or(0));
        all
    }

    /// Locks the table of peers, and updates it with the members of `view`.
    fn lock_table(&self, view: &View) -> parking_lot::MutexGuard<'_, PeerTable> {
        let mut known = self.0.known.lock();
        let members = self.0.journals.members(view);
        if !Arc::ptr_eq(&known.members, members) {
            known.members = Arc::clone(members);
            match &self.0.journals {
                JournalTracker::Bucket(census) => census.invalidate(),
                JournalTracker::Kafka(partitions) => partitions.invalidate_caches(),
            }
            for member in members.iter() {
                self.add_peer(&mut known, &member.address);
                if let Some((peer, _)) = known.peers.get_mut(&member.address) {
                    peer.member = Some(Arc::new(member.clone()));
                }
            }
        }
        known
    }

    fn add_peer(&self, known: &mut PeerTable, address: &str) {
        if address != self.0.own.address
            && known.peers.len() < MAX_PEERS
            && !known.peers.contains_key(address)
            && let Some(channel) = (self.0.dial)(address)
        {
            let peer = Peer {
                address: address.into(),
                channel,
                member: None,
                is_unresponsive: watch::Sender::new(false),
                has_slow_link: Arc::default(),
            };
            known
                .peers
                .insert(address.to_owned(), (peer, Instant::now()));
        }
    }
}

fn parse_journal_names(logs: &[String]) -> Vec<JournalName> {
    logs.iter().filter_map(|log| log.parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    use takt_model::journal::PartitionRole;

    use super::*;

    #[derive(Debug)]
    struct NoJournals;

    #[async_trait::async_trait]
    impl JournalLister for NoJournals {
        async fn list(&self) -> Option<BTreeSet<JournalName>> {
            Some(BTreeSet::new())
        }
    }

    #[test]
    fn the_claim_of_an_unreachable_process_to_an_open_journal_is_ignored() {
        let journal_registry = JournalRegistry::new(NoJournals, Vec::new());
        let log = JournalName::for_partition(PartitionRole::Build, "spans", 0);
        journal_registry.register(&log);
        let own = NodeIdentity {
            node: "own".to_owned(),
            zone: String::new(),
            address: "own".to_owned(),
        };
        let (view, journals) = (
            ViewHandle::default(),
            JournalTracker::Bucket(journal_registry.clone()),
        );
        let dial: PeerDialer = Box::new(|_: &str| None);
        let peers = Peers::new(own, view, journals, dial, &mut Registry::default());
        peers.0.known.lock().unreachable = BTreeSet::from(["unreachable".to_owned()]);
        for (address, is_believed) in [("unreachable", false), ("reachable", true)] {
            let _response = peers.handle_health_check(&GreetRequest {
                address: address.to_owned(),
                logs: vec![log.to_string()],
                ..GreetRequest::default()
            });
            assert_eq!(
                journal_registry.was_ever_claimed(&log),
                is_believed,
                "{address}"
            );
        }
    }
}
