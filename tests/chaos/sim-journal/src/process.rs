//! One simulated process: the shipped components, and replacements for the control plane and for greetings between processes.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use parking_lot::Mutex;
use prometheus_client::registry::Registry;
use takt_control_wire::takt::control::v1::PartitionReport;
use takt_distributor::Distributor;
use takt_follower::ViewHandle;
use takt_journal::bucket::{self, JournalName};
use takt_kit::{Clock, Tasks};
use takt_lane::{Lanes, LiveAndBuilderSettings, builder};
use takt_meter::Meter;
use takt_model::UnixNano;
use takt_peers::{
    HEALTH_CHECK_INTERVAL, JournalRegistry, JournalTracker, KafkaPartitionTracker, LossRegistry,
    NodeIdentity, Peers,
};
use takt_placement::bucket::{self as placement, BucketCluster};
use takt_placement::{ControlClient, Placement};
use takt_store::{Catalogue, Store, catalogue};
use tokio::time::{Instant, sleep, timeout};

use crate::Deployment;
use crate::broker::{PARTITIONS, Partition};
use crate::link::{BucketLink, ProcessState, SimBucket};

/// The control plane ends the leases of a process after this time without a heartbeat.
pub(crate) const LOST_AFTER: Duration = Duration::from_secs(9);
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
pub(crate) const MAX_LANES: usize = 2;
pub(crate) const MAX_REQUEST_BYTES: usize = 1 << 20;
// These limits are small, so that a run reaches them.
pub(crate) const QUEUE_BYTES: usize = 1500;
pub(crate) const CACHE_BYTES: usize = 600;
const CHECKPOINTS_KEPT: u64 = 8;

/// The state that all processes share.
#[derive(Debug)]
pub(crate) struct World {
    pub(crate) deployment: Deployment,
    pub(crate) bucket: Arc<SimBucket>,
    pub(crate) began: Instant,
    pub(crate) processes: Mutex<Vec<Arc<Process>>>,
    /// The number of the process that was last granted each lease.
    leases: Mutex<BTreeMap<JournalName, usize>>,
    pub(crate) partitions: [Arc<Partition>; PARTITIONS as usize],
    /// The ring consists of the partitions below this number.
    pub(crate) ring_size: Mutex<u32>,
}

impl Clock for World {
    fn now(&self) -> UnixNano {
        UnixNano::from_secs(crate::link::START_SECONDS).plus(self.began.elapsed())
    }
}

#[derive(Debug)]
pub(crate) struct Process {
    pub(crate) node: String,
    pub(crate) link: BucketLink,
    pub(crate) bucket: bucket::BucketJournals,
    pub(crate) journals: JournalTracker,
    pub(crate) catalogue: Catalogue,
    pub(crate) metrics: takt_journal::Metrics,
    /// Set when the process has started.
    pub(crate) serving: Mutex<Option<(Lanes, Arc<Distributor>)>>,
    /// Set when a process of a bucket cluster has started.
    pub(crate) cluster: Mutex<Option<Arc<BucketCluster>>>,
    /// Until this time, the process reaches only the bucket and Kafka.
    pub(crate) cut_off: Mutex<Instant>,
    last_heartbeat: Mutex<Instant>,
    /// The view as of the last heartbeat. With a bucket it stays empty, so every span stays in the process that receives it.
    pub(crate) view: ViewHandle,
    /// The lease holders as of the last heartbeat.
    lease_holders: Mutex<BTreeMap<JournalName, String>>,
    /// The partitions that this process has opened as their owner since their lease was last granted to it, and whether it has
    /// learned since then that it is fenced.
    pub(crate) owned_since_grant: Mutex<BTreeMap<JournalName, Arc<AtomicBool>>>,
    /// Stopping these tasks shuts the process down gracefully.
    pub(crate) tasks: Tasks,
}

impl World {
    pub(crate) fn new(deployment: Deployment, seed: u64) -> Arc<Self> {
        Arc::new(Self {
            deployment,
            bucket: Arc::new(SimBucket::new(seed)),
            began: Instant::now(),
            processes: Mutex::default(),
            leases: Mutex::default(),
            partitions: Default::default(),
            ring_size: Mutex::new(PARTITIONS),
        })
    }

    pub(crate) fn catalogue(self: &Arc<Self>, link: &BucketLink, prefix: &str) -> Catalogue {
        let metrics = takt_store::Metrics::default;
        let store = Store::from_client(Arc::new(link.clone()), prefix.into(), 0, metrics());
        Catalogue::new(
            store,
            catalogue::Settings::default(),
            self.clone(),
            metrics(),
        )
    }

    pub(crate) fn journal(
        &self,
        link: &BucketLink,
        metrics: takt_journal::Metrics,
    ) -> bucket::BucketJournals {
        let settings = bucket::Settings {
            entry_bytes: QUEUE_BYTES / 2,
            queue_bytes: QUEUE_BYTES,
            cache_bytes: CACHE_BYTES,
            checkpoints_kept: match self.deployment {
                Deployment::Bucket => 0,
                Deployment::Kafka => CHECKPOINTS_KEPT,
            },
            ..bucket::Settings::default()
        };
        bucket::BucketJournals::new(Arc::new(link.clone()), "journal".into(), settings, metrics)
    }

    pub(crate) fn live_processes(&self) -> Vec<Arc<Process>> {
        let all = self.processes.lock();
        all.iter()
            .filter(|it| !it.link.is_in_state(ProcessState::Dead))
            .cloned()
            .collect()
    }

    /// Returns the processes that the control plane considers alive. A restart replaces the node's earlier process.
    pub(crate) fn members(&self) -> Vec<Arc<Process>> {
        let all = self.processes.lock();
        let newest: BTreeMap<_, _> = all.iter().map(|it| (&it.node, it)).collect();
        let newest = newest.into_values();
        let alive = newest.filter(|it| it.last_heartbeat.lock().elapsed() < LOST_AFTER);
        alive.cloned().collect()
    }

    /// Returns the node that holds each valid lease.
    pub(crate) fn lease_holders(&self) -> BTreeMap<JournalName, String> {
        let (members, leases) = (self.members(), self.leases.lock());
        let valid = leases.iter().filter_map(|(journal, holder)| {
            let member = members.iter().find(|it| it.link.process == *holder)?;
            Some((journal.clone(), member.node.clone()))
        });
        valid.collect()
    }

    pub(crate) fn start(self: &Arc<Self>, node: String) {
        let link = BucketLink::new(&self.bucket, self.processes.lock().len() + 1);
        let (metrics, view) = (takt_journal::Metrics::default(), ViewHandle::default());
        let catalogue = self.catalogue(&link, "blocks");
        let (bucket, catalogues) = (
            self.journal(&link, metrics.clone()),
            vec![catalogue.reader()],
        );
        let journals = match self.deployment {
            Deployment::Bucket => JournalTracker::Bucket(JournalRegistry::new(
                takt_lane::QueryAdapter(bucket.clone()),
                catalogues,
            )),
            Deployment::Kafka => {
                let losses = LossRegistry::new(Arc::new(link.clone()), "losses".into(), None);
                let (topic, view) = (crate::kafka::TOPIC.to_owned(), view.clone());
                JournalTracker::Kafka(KafkaPartitionTracker::new(topic, losses, view, catalogues))
            }
        };
        let process = Arc::new(Process {
            node,
            link,
            bucket,
            journals,
            catalogue,
            metrics,
            serving: Mutex::default(),
            cluster: Mutex::default(),
            cut_off: Mutex::new(Instant::now()),
            last_heartbeat: Mutex::new(Instant::now()),
            view,
            lease_holders: Mutex::default(),
            owned_since_grant: Mutex::default(),
            tasks: Tasks::default(),
        });
        self.processes.lock().push(Arc::clone(&process));
        let world = Arc::clone(self);
        let environment = Environment { world, process };
        self.bucket.tasks.spawn("process", environment.run());
    }
}

impl Process {
    /// Returns peers that know no other process.
    pub(crate) fn peers(&self) -> Peers {
        let own = NodeIdentity {
            node: self.node.clone(),
            zone: String::new(),
            address: self.node.clone(),
        };
        let (view, dial) = (ViewHandle::default(), Box::new(|_: &str| None));
        let journals = self.journals.clone();
        Peers::new(own, view, journals, dial, &mut Registry::default())
    }

    pub(crate) fn is_connected(&self) -> bool {
        self.link.is_in_state(ProcessState::Awake) && Instant::now() >= *self.cut_off.lock()
    }

    /// Returns whether a query in this process can read from `other`.
    pub(crate) fn reaches(&self, other: &Self) -> bool {
        std::ptr::eq(self, other) || self.is_connected() && other.is_connected()
    }

    /// Returns the lanes and the distributor, if the process has started and is awake.
    pub(crate) fn serving(&self) -> Option<(Lanes, Arc<Distributor>)> {
        let serving = self.serving.lock().clone();
        serving.filter(|_| self.link.is_in_state(ProcessState::Awake))
    }

    /// Returns whether this process appends new spans to a journal.
    pub(crate) fn appends_to(&self, journal: &JournalName) -> bool {
        let own = self.serving().and_then(|(lanes, _)| lanes.own_lane());
        own.is_some_and(|own| own.epoch.as_ref().is_some_and(|it| it.log == *journal))
    }
}

pub(crate) fn lane_settings() -> takt_lane::Settings {
    let lane = LiveAndBuilderSettings {
        live: takt_live::Settings {
            trace_idle: Duration::from_secs(1),
            max_trace_age: Duration::from_secs(9),
            ..takt_live::Settings::default()
        },
        builder: builder::Settings {
            max_block_age: Duration::from_secs(4),
            check_period: Duration::from_secs(1),
            write_bytes: 64 << 20,
        },
    };
    takt_lane::Settings {
        kept: lane.clone(),
        dropped: lane,
        sampler: takt_sampling::Settings {
            wait: Duration::from_secs(1),
            max_wait: Duration::from_secs(120),
            max_bytes: 1 << 20,
            decision_ttl: Duration::from_secs(60),
        },
        learned_state_path: None,
    }
}

/// Connects one process to the simulated control plane and to Kafka.
#[derive(Clone)]
pub(crate) struct Environment {
    pub(crate) world: Arc<World>,
    pub(crate) process: Arc<Process>,
}

impl std::fmt::Debug for Environment {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.process.node)
    }
}

impl Environment {
    /// Runs the process until it is killed or has shut down.
    async fn run(self) -> Result<(), Infallible> {
        let (life, tasks) = (&self.process.link.life, self.process.tasks.child());
        let serve = async {
            match &self.process.journals {
                JournalTracker::Bucket(census) => self.serve_bucket(census, &tasks).await,
                JournalTracker::Kafka(partitions) => {
                    self.serve_partitions(partitions, &tasks).await
                }
            }
        };
        let mut changes = life.subscribe();
        tokio::select! {
            biased;
            _ = changes.wait_for(|life| *life == ProcessState::Dead) => {}
            () = self.send_heartbeats() => {}
            () = Box::pin(serve) => {}
        }
        life.send_replace(ProcessState::Dead);
        // The remaining tasks have no effect, because new requests of a dead process never arrive. A late PUT that it
        // sent earlier can still arrive.
        tasks.stop();
        Ok(())
    }

    pub(crate) fn lane_parts(&self) -> takt_lane::LaneDeps {
        let Self { world, process } = self;
        takt_lane::LaneDeps {
            kept: process.catalogue.clone(),
            dropped: world.catalogue(&process.link, "dropped"),
            shard_sizes: takt_peers::ShardSizes::default(),
            view: process.view.clone(),
            clock: world.clone(),
            metrics: takt_lane::Metrics::default(),
        }
    }

    pub(crate) fn start_distributor(&self, placement: Placement) {
        let (lanes, view) = (placement.local_lanes().clone(), self.process.view.clone());
        let (clock, registry) = (self.world.clone(), &mut Registry::default());
        let distributor = Distributor::new(placement, view, clock, registry);
        *self.process.serving.lock() = Some((lanes, Arc::new(distributor)));
    }

    async fn serve_bucket(&self, journal_registry: &JournalRegistry, tasks: &Tasks) {
        let settings = placement::Settings {
            max_adopted: MAX_LANES,
            recent_spans_path: None,
            max_request_bytes: MAX_REQUEST_BYTES,
            lane: lane_settings(),
        };
        let parts = placement::BucketClusterDeps {
            peers: self.process.peers(),
            bucket: self.process.bucket.clone(),
            registry: journal_registry.clone(),
            control: Arc::new(self.clone()),
            lane: self.lane_parts(),
            spool: None,
            generators: None,
            meters: takt_meter::Metrics::default(),
            metrics: placement::Metrics::default(),
        };
        let cluster = BucketCluster::new(settings, parts);
        *self.process.cluster.lock() = Some(Arc::clone(&cluster));
        self.start_distributor(Placement::Bucket(Arc::clone(&cluster)));
        let result = tokio::select! {
            biased;
            never = self.refresh_registry(journal_registry) => match never {},
            result = Box::pin(cluster.run(tasks.clone())) => result,
        };
        let oracle = &self.world.bucket.oracle;
        oracle
            .state()
            .check_invariant(9, result.is_ok(), || format!("{result:?}"));
    }

    async fn refresh_registry(&self, journal_registry: &JournalRegistry) -> Infallible {
        loop {
            self.process.link.wait_until_awake().await;
            journal_registry.refresh_if_due().await;
            sleep(HEALTH_CHECK_INTERVAL / 2).await;
        }
    }

    async fn send_heartbeats(&self) {
        let Self { world, process } = self;
        loop {
            if process.is_connected() {
                *process.last_heartbeat.lock() = Instant::now();
                *process.lease_holders.lock() = world.lease_holders();
                if world.deployment == Deployment::Kafka {
                    process.view.publish(world.view());
                }
            }
            self.exchange_greetings();
            sleep(HEALTH_CHECK_INTERVAL).await;
        }
    }

    /// Exchanges the lists of served journals with the other processes. Returns whether it has reached all of them.
    fn exchange_greetings(&self) -> bool {
        let (own, mut others) = (&self.process, self.world.live_processes());
        others.retain(|it| !Arc::ptr_eq(it, own));
        let is_reached = |other: &Arc<Process>| own.is_connected() && other.is_connected();
        for other in others.iter().filter(|it| is_reached(it)) {
            if let (JournalTracker::Bucket(own), JournalTracker::Bucket(other)) =
                (&own.journals, &other.journals)
            {
                other.record_served_by_peer(&own.local_journals());
                own.record_served_by_peer(&other.local_journals());
            }
        }
        others.iter().all(is_reached)
    }

    /// Grants a lease to this process, unless another one holds it.
    fn grant_lease(&self, journal: &JournalName) -> bool {
        let Self { world, process } = self;
        let holder = world.lease_holders().remove(journal);
        let is_granted = process.is_connected() && holder.is_none_or(|it| it == process.node);
        if is_granted {
            let number = process.link.process;
            world.leases.lock().insert(journal.clone(), number);
            process.owned_since_grant.lock().remove(journal);
        }
        is_granted
    }
}

#[async_trait::async_trait]
impl ControlClient for Environment {
    async fn announce_journals(&self, _: &Peers) {
        // A real greeting times out after three seconds. A process that wakes up in that time still responds.
        for _ in 0..300 {
            if self.exchange_greetings() {
                return;
            }
            sleep(Duration::from_millis(10)).await;
        }
    }

    fn view_confirmed_at(&self) -> Option<UnixNano> {
        let age = self.process.last_heartbeat.lock().elapsed();
        Some(self.world.now().minus(age))
    }

    fn lease_holder(&self, log: &JournalName) -> Option<String> {
        self.process.lease_holders.lock().get(log).cloned()
    }

    async fn acquire_lease(&self, log: &JournalName) -> bool {
        let link = &self.process.link;
        let call =
            async { link.transmit().await && self.grant_lease(log) && link.transmit().await };
        timeout(CALL_TIMEOUT, call).await == Ok(true)
    }

    async fn release_leases_except(&self, kept: &BTreeSet<JournalName>) {
        if self.process.is_connected() {
            let (own, mut leases) = (self.process.link.process, self.world.leases.lock());
            leases.retain(|log, holder| *holder != own || kept.contains(log));
        }
    }

    fn report_partitions(&self, _: Vec<PartitionReport>) {}

    fn report_usage(&self, _: Meter, _: &Tasks) {}

    async fn report_remaining_usage(&self, _: &Meter) -> bool {
        self.process.is_connected()
    }
}
