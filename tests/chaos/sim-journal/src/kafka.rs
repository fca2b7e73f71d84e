//! The Kafka deployment: the roles of its processes, its partition ring, and the state in which it must settle.

use std::sync::Arc;
use std::time::Duration;

use takt_follower::{FirstViewGate, Member, Partition, PartitionAssignee, Role, View};
use takt_generator::Generators;
use takt_journal::bucket::{JournalName, PartitionRole};
use takt_journal::{CheckpointState, Topic};
use takt_kafka::PartitionCheckpoints;
use takt_kit::Tasks;
use takt_meter::Meter;
use takt_model::UnixNano;
use takt_peers::KafkaPartitionTracker;
use takt_placement::Placement;
use takt_placement::kafka::{self as placement, KafkaCluster};
use takt_policy::shards::{PartitionStatus, choose_by_rendezvous_hash, partition_number_for_node};

use crate::broker::PARTITIONS;
use crate::process::{Environment, MAX_REQUEST_BYTES, Process, World, lane_settings};

pub(crate) const TOPIC: &str = "spans";
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(45);

/// Returns the name of the journal that contains a partition's checkpoints.
pub(crate) fn journal_name(partition: u32) -> JournalName {
    JournalName::for_partition(PartitionRole::Build, TOPIC, partition)
}

impl Process {
    fn roles(&self) -> Vec<Role> {
        match &*self.node {
            "n2" => vec![Role::LiveStore],
            "n3" => vec![Role::BlockBuilder],
            _ => vec![Role::LiveStore, Role::BlockBuilder],
        }
    }

    fn member(&self) -> Member {
        Member {
            node: self.node.clone(),
            number: partition_number_for_node(&self.node),
            zone: (self.link.process % 2).to_string(),
            address: self.node.clone(),
            is_draining: self.tasks.is_stopped(),
            since: UnixNano(0),
            roles: self.roles(),
        }
    }
}

/// Assigns a partition to one live store in each zone.
fn assign(number: u32, live_stores: &[Member]) -> Partition {
    let holder = |zone: &str| {
        let mut candidates = live_stores.iter().filter(|it| it.zone == zone);
        let numbers = candidates.clone().map(|it| it.number);
        let owner = choose_by_rendezvous_hash(&number.to_be_bytes(), numbers)?;
        Some(PartitionAssignee {
            node: candidates.find(|it| it.number == owner)?.node.clone(),
            zone: zone.to_owned(),
            epoch: 1,
            is_next_owner: false,
        })
    };
    Partition {
        number,
        status: PartitionStatus::Active,
        since: UnixNano(0),
        holders: ["0", "1"].into_iter().filter_map(holder).collect(),
    }
}

impl World {
    /// Returns the control plane's current view of the processes and the ring.
    pub(crate) fn view(&self) -> View {
        let nodes: Arc<[Member]> = self.members().iter().map(|it| it.member()).collect();
        let live_stores = nodes.iter().filter(|it| it.has_role(Role::LiveStore));
        let members: Arc<[Member]> = live_stores.cloned().collect();
        let ring = 0..*self.ring_size.lock();
        View {
            partitions: ring.map(|number| assign(number, &members)).collect(),
            members,
            nodes,
            ..View::default()
        }
    }

    /// Removes the last partition from the ring, or adds it again. Distributors with an old view keep writing to it.
    pub(crate) fn resize_ring(&self) {
        let mut size = self.ring_size.lock();
        *size = PARTITIONS - u32::from(*size == PARTITIONS);
    }

    /// Describes what is still missing from J11, if anything is.
    pub(crate) fn unsettled_partitions(&self) -> Option<String> {
        let mut builders = Vec::new();
        for process in self.live_processes() {
            let lanes = process.serving().into_iter().flat_map(|(it, _)| it.all());
            let building = lanes.filter(|it| it.writes_blocks());
            let journals = building.filter_map(|it| Some(it.epoch.clone()?.log));
            builders.extend(journals.map(|journal| (journal, process.node.clone())));
        }
        builders.sort();
        let (leases, unstored) = (
            self.lease_holders(),
            self.bucket.oracle.state().unstored_count(),
        );
        let is_settled = (0..*self.ring_size.lock())
            .all(|it| leases.contains_key(&journal_name(it)))
            && builders.iter().cloned().eq(leases.clone())
            && unstored == 0;
        (!is_settled).then(|| {
            format!("the builders are {builders:?}, the leases are {leases:?}, and {unstored} spans are in no block")
        })
    }
}

impl Environment {
    /// Runs the jobs of a process in `tasks`, until they have stopped.
    pub(crate) async fn serve_partitions(&self, partitions: &KafkaPartitionTracker, tasks: &Tasks) {
        let Self { world, process } = self;
        let settings = placement::Settings {
            roles: process.roles(),
            max_request_bytes: MAX_REQUEST_BYTES,
            lane: lane_settings(),
        };
        let generators = takt_generator::GeneratorDeps {
            view: process.view.clone(),
            clock: world.clone(),
            samples: None,
            metrics: takt_generator::Metrics::default(),
        };
        // The process's own meter needs a journal or a file, and is never saved here.
        let read_only = PartitionCheckpoints::Followed(
            journal_name(0).log_id(Topic::SPANS),
            CheckpointState::default(),
        );
        let log = self.partition_log(0, read_only);
        let parts = placement::KafkaClusterDeps {
            peers: process.peers(),
            broker: Arc::new(self.clone()),
            generator_broker: Arc::new(self.clone()),
            partitions: partitions.clone(),
            checkpoints: process.bucket.clone(),
            losses: placement::DataLossReports {
                store: Arc::new(process.link.clone()),
                losses: partitions.losses().clone(),
            },
            control: Arc::new(self.clone()),
            lane: self.lane_parts(),
            generators: Generators::new(takt_generator::Settings::default(), generators),
            meter: Meter::open_in_journal(
                &log,
                &log,
                &process.node,
                takt_meter::Metrics::default(),
            ),
            metrics: placement::Metrics::default(),
        };
        let cluster = KafkaCluster::start(settings, parts, &FirstViewGate::default(), tasks);
        self.start_distributor(Placement::Kafka(cluster));
        tasks.stopped().await;
        let (oracle, was_stopped) = (&world.bucket.oracle, process.tasks.is_stopped());
        let failure = || format!("the placement of {} has failed", process.node);
        oracle.state().check_invariant(11, was_stopped, failure);
        tasks.drain(SHUTDOWN_TIMEOUT).await;
    }
}
