//! The job of a sampler that stands in for an unavailable one, until the partition's lease has
//! moved. It only serves queries, so it needs no lease and does not fence the partition's owner.

use std::collections::BTreeMap;
use std::time::Duration;

use takt_follower::{Role, View};
use takt_journal::Topic;
use takt_journal::bucket::PartitionRole;
use takt_kafka::PartitionCheckpoints;
use takt_kit::Tasks;
use takt_lane::JournalTopics;
use takt_lane::sampler::StandbySampler;
use takt_model::UnixNano;
use takt_peers::LocalOrPeer;
use takt_policy::shards::{choose_by_rendezvous_hash, partition_number_for_node};
use takt_recent::LaneReader;
use tokio::time::{Instant, sleep};

use super::{KafkaCluster, TICK, random_epoch};
use crate::LaneError;
use crate::lifecycle::LaneTasks;

/// How long a standby continues once the partition has an available owner again. That owner must
/// first sample the backlog.
const OVERLAP: Duration = Duration::from_secs(20);

/// The standby samplers of this process, by partition.
#[derive(Debug, Default)]
pub(super) struct Standbys {
    /// When each partition last needed this process as its standby.
    needed_at: BTreeMap<u32, Instant>,
    running: BTreeMap<u32, RunningStandby>,
}

#[derive(Debug)]
struct RunningStandby {
    sampler: StandbySampler,
    /// The time of the last finished redaction when the standby started. After another redaction,
    /// it may have spans that are deleted.
    redacted_at: UnixNano,
}

impl Standbys {
    pub(super) fn divide_memory(&self, max_bytes: usize) {
        for standby in self.running.values() {
            standby
                .sampler
                .set_max_bytes(max_bytes / self.running.len());
        }
    }
}

impl KafkaCluster {
    /// Returns the partitions for which this process should run a standby sampler.
    pub(super) fn standby_partitions(&self, view: &View) -> Vec<u32> {
        if !self.has_role(Role::Sampler) {
            return Vec::new();
        }
        let available = self.deps.peers.available_members(view, Role::Sampler);
        let journals = self
            .deps
            .partitions
            .open_journals(view, PartitionRole::Sample);
        let needed = journals.iter().filter(|journal| {
            let is_unavailable = |owner: String| {
                owner != self.node() && !available.contains_key(&partition_number_for_node(&owner))
            };
            let key = journal.slot.to_be_bytes();
            let standby = choose_by_rendezvous_hash(&key, available.keys().copied());
            let owner = self.deps.control.lease_holder(journal);
            owner.is_some_and(is_unavailable)
                && standby.is_some_and(|number| matches!(available[&number], LocalOrPeer::Local))
        });
        let needed: Vec<_> = needed.map(|it| (it.slot, Instant::now())).collect();

        let needed_at = &mut self.state.lock().standbys.needed_at;
        needed_at.extend(needed);
        needed_at.retain(|_, at| at.elapsed() < OVERLAP);
        needed_at.keys().copied().collect()
    }

    /// Returns the lanes of this process's standby samplers.
    pub(crate) fn standby_lanes(&self) -> Vec<LaneReader> {
        let redacted_at = self.view().redacted_at;
        let state = self.state.lock();
        let running = state.standbys.running.values();
        let current = running.filter(|it| it.redacted_at == redacted_at);
        current.map(|it| it.sampler.to_query_reader()).collect()
    }

    /// Runs a standby sampler until `stop` is stopped, or a redaction requires a new snapshot.
    pub(super) async fn run_standby(&self, partition: u32, stop: &Tasks) -> Result<(), LaneError> {
        let tasks = LaneTasks::default();
        let redacted_at = self.view().redacted_at;
        let sampler = tokio::select! {
            () = stop.stopped() => return Ok(()),
            started = Box::pin(self.start_standby(partition, &tasks)) => started?,
        };
        tracing::info!(
            partition,
            "the sampler of a Kafka partition is unavailable; serving its recent spans as a standby"
        );
        let standby = RunningStandby {
            sampler,
            redacted_at,
        };
        self.state
            .lock()
            .standbys
            .running
            .insert(partition, standby);

        let redacted = async {
            while self.view().redacted_at == redacted_at {
                sleep(TICK).await;
            }
        };
        let result = tokio::select! {
            () = stop.stopped() => Ok(()),
            () = redacted => Ok(()),
            () = tasks.wait_for_failure() => Err(LaneError::Failed),
        };
        self.state.lock().standbys.running.remove(&partition);
        result
    }

    async fn start_standby(
        &self,
        partition: u32,
        tasks: &LaneTasks,
    ) -> Result<StandbySampler, LaneError> {
        let name = self
            .deps
            .partitions
            .journal_name(PartitionRole::Sample, partition);
        let snapshot = self.deps.checkpoints.snapshot(&name).await?;
        let mut topics = JournalTopics::open(&snapshot, &snapshot).await?;
        let checkpoints =
            PartitionCheckpoints::Followed(topics.arrivals.log.id(), topics.arrivals.checkpoints);
        topics.arrivals = self
            .open_partition(&name, Topic::ARRIVALS, checkpoints, &tasks.journal)
            .await?;
        Ok(StandbySampler::start(
            topics,
            random_epoch(&name),
            &self.settings.lane,
            &self.deps.lane,
            &tasks.stages.sample,
        ))
    }
}
