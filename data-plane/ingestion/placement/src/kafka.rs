//! The placement of a cluster whose journals are Kafka partitions (ADR 59).
//!
//! Four times a second, each process computes its jobs from the view (its copy of the settings). A job is one kind of
//! work on one partition. A live store runs a reading job (module `reader`), normally for the partitions that the
//! control plane assigns to it. Jobs that build blocks, sample or generate metrics (module `owner`) need a lease, and
//! first stop the partition's previous owner from writing checkpoints. A sampler that is unavailable gets a
//! standby (module `standby`). A failed job is restarted, and does not stop the others.

mod broker;
mod live_traces;
mod losses;
mod metrics;
mod owner;
mod plan;
mod reader;
mod rescue;
mod standby;
mod strays;

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use takt_follower::{FirstViewGate, Role, View};
use takt_generator::Generators;
use takt_journal::bucket::BucketJournals;
use takt_journal::bucket::{JournalName, PartitionRole};
use takt_kit::Tasks;
use takt_lane::{Lane, Lanes};
use takt_meter::Meter;
use takt_peers::{JournalEpoch, KafkaPartitionTracker, Peers};
use takt_policy::shards::PartitionStatus;
use takt_wire::takt::control::v1::{PartitionReport, RingPurpose};
use tokio::time::{MissedTickBehavior, interval, timeout};

pub use self::broker::Broker;
pub use self::losses::DataLossReports;
pub use self::metrics::Metrics;
use self::standby::Standbys;
use self::strays::UnassignedPartitions;
use crate::leases::JournalLeases;
use crate::lifecycle::RETRY;
use crate::{ControlClient, LaneError};

const TICK: Duration = Duration::from_millis(250);
/// How long a lane keeps serving queries after its job has moved to another process. Query frontends may learn of the
/// move late.
const LINGER: Duration = Duration::from_secs(2);
/// How long each stage of a lane, such as the block builder, may take to stop. The partition's next owner reads the
/// unfinished records again.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum PartitionJobKind {
    Read,
    Build,
    Sample,
    Generate,
    StandBy,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct PartitionJob {
    work: PartitionJobKind,
    partition: u32,
}

#[derive(Debug, Clone)]
pub struct Settings {
    pub roles: Vec<Role>,
    pub max_request_bytes: usize,
    /// All lanes of the process share the memory budget in these settings.
    pub lane: takt_lane::Settings,
}

#[derive(Debug)]
pub struct KafkaClusterDeps {
    pub peers: Peers,
    pub broker: Arc<dyn Broker>,
    /// A client for the same Kafka cluster as `broker`, but with the consumer group of the metrics generators.
    pub generator_broker: Arc<dyn Broker>,
    pub partitions: KafkaPartitionTracker,
    /// Stores the checkpoints of the partitions.
    pub checkpoints: BucketJournals,
    pub losses: DataLossReports,
    pub control: Arc<dyn ControlClient>,
    pub lane: takt_lane::LaneDeps,
    pub generators: Generators,
    /// Counts the billable usage that belongs to no Kafka partition, such as queries and rejected requests.
    pub meter: Meter,
    pub metrics: Metrics,
}

/// Runs this process's jobs on Kafka partitions: reading, building blocks, sampling and generating metrics.
#[derive(Debug)]
pub struct KafkaCluster {
    pub(crate) settings: Settings,
    pub(crate) deps: KafkaClusterDeps,
    pub(crate) lanes: Lanes,
    leases: JournalLeases,
    state: Mutex<PartitionJobsState>,
    tasks: Tasks,
}

#[derive(Debug, Default)]
struct PartitionJobsState {
    lanes: BTreeMap<PartitionJob, Arc<Lane>>,
    /// The journals that another process has taken over from this process. This process works on such a journal again
    /// only after a new lease grant, because its copy of the settings may still show it as the lease holder.
    fenced: BTreeSet<JournalName>,
    strays: UnassignedPartitions,
    standbys: Standbys,
    /// The last error of each job that has failed. The entry stays after the job restarts, until this process should no
    /// longer run the job.
    errors: BTreeMap<PartitionJob, String>,
}

impl PartitionJobKind {
    fn job_for_partition(self, partition: u32) -> PartitionJob {
        PartitionJob {
            work: self,
            partition,
        }
    }

    fn role_requiring_lease(self) -> Option<PartitionRole> {
        match self {
            Self::Read | Self::StandBy => None,
            Self::Build => Some(PartitionRole::Build),
            Self::Sample => Some(PartitionRole::Sample),
            Self::Generate => Some(PartitionRole::Generate),
        }
    }
}

impl KafkaCluster {
    /// Starts a task that runs this process's jobs until `tasks` stop. The task first waits until the process has
    /// received the control plane's settings.
    #[must_use]
    pub fn start(
        settings: Settings,
        deps: KafkaClusterDeps,
        first_view: &FirstViewGate,
        tasks: &Tasks,
    ) -> Arc<Self> {
        deps.control.report_usage(deps.meter.clone(), tasks);
        let cluster = Arc::new(Self {
            leases: JournalLeases::new(Arc::clone(&deps.control)),
            lanes: Lanes::default(),
            state: Mutex::default(),
            tasks: tasks.clone(),
            settings,
            deps,
        });
        let this = Arc::clone(&cluster);
        first_view.spawn(tasks, "partitions", async move {
            tokio::select! {
                () = this.run_jobs() => this.leases.release_undesired().await,
                never = this.leases.maintain() => match never {},
                never = this.watch_unassigned_partitions() => match never {},
            }
            Ok::<_, Infallible>(())
        });
        cluster
    }

    #[must_use]
    pub fn broker(&self) -> &dyn Broker {
        &*self.deps.broker
    }

    #[must_use]
    pub fn data_loss_reports(&self) -> &DataLossReports {
        &self.deps.losses
    }

    /// Checks that this process's live store has read the backlog that each assigned partition had when it was opened.
    ///
    /// # Errors
    /// Fails with a message that names the first partition that is not ready, and gives its progress or last error.
    pub fn check_ready(&self) -> Result<(), String> {
        let (view, state) = (self.view(), self.state.lock());
        for partition in self.assigned_partitions(&view) {
            let lanes = state
                .lanes_for_partition(partition)
                .map(|lane| lane.check_ready());
            let best = lanes.min_by_key(Result::is_err).unwrap_or_else(|| {
                let why = state
                    .errors
                    .get(&PartitionJobKind::Read.job_for_partition(partition))
                    .cloned();
                Err(why.unwrap_or_else(|| "still opening".to_owned()))
            });
            best.map_err(|why| format!("partition {partition}: {why}"))?;
        }
        Ok(())
    }

    /// Checks that this process has a lane for each partition that it should read, build or sample.
    pub(crate) fn check_partitions_served(&self) -> Result<(), String> {
        let view = self.view();
        let state = self.state.lock();
        for partition in self.assigned_partitions(&view) {
            if state.lanes_for_partition(partition).next().is_none() {
                return Err(format!("partition {partition} has no live store yet"));
            }
        }

        for (work, role) in [
            (PartitionJobKind::Build, PartitionRole::Build),
            (PartitionJobKind::Sample, PartitionRole::Sample),
        ] {
            let strays = state.strays.partitions_for_role(role);
            for partition in plan::owned_partitions(&view, role, self.node(), &strays) {
                if !state.lanes.contains_key(&work.job_for_partition(partition)) {
                    return Err(format!("partition {partition} has no {} yet", role.name()));
                }
            }
        }
        Ok(())
    }

    pub(crate) fn view(&self) -> Arc<View> {
        self.deps.lane.view.load()
    }

    fn node(&self) -> &str {
        &self.deps.peers.identity().node
    }

    fn has_role(&self, role: Role) -> bool {
        self.settings.roles.contains(&role)
    }

    /// Returns the partitions that the control plane assigns to this process's live store.
    fn assigned_partitions(&self, view: &View) -> Vec<u32> {
        let all = view.partitions.iter();
        let own = all.filter(|it| {
            self.has_role(Role::LiveStore) && it.assignee_for_node(self.node()).is_some()
        });
        own.map(|it| it.number).collect()
    }

    /// Starts and stops jobs as the view changes. Returns when the process is stopping and all jobs have ended.
    async fn run_jobs(&self) {
        let (mut running, mut jobs) = (
            BTreeMap::<PartitionJob, Tasks>::new(),
            FuturesUnordered::new(),
        );
        let (mut tick, mut reported) = (interval(TICK), Vec::new());
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                biased;
                () = self.tasks.stopped() => break,
                Some(job) = jobs.next() => {
                    running.remove(&job);
                    continue;
                }
                _ = tick.tick() => {}
            }
            let view = self.view();
            let desired = self.desired_jobs(&view);
            let unwanted = running.iter().filter(|(job, _)| !desired.contains(job));
            unwanted.for_each(|(_, stop)| stop.stop());
            self.state
                .lock()
                .errors
                .retain(|it, _| desired.contains(it));
            for job in desired {
                running.entry(job).or_insert_with(|| {
                    let stop = self.tasks.child();
                    jobs.push(Box::pin(self.run_job(job, stop.clone())));
                    stop
                });
            }
            self.divide_memory_among_lanes();
            let reports = self.partition_reports(&view);
            if reports != reported {
                reported.clone_from(&reports);
                self.deps.control.report_partitions(reports);
            }
        }
        jobs.count().await;
    }

    fn desired_jobs(&self, view: &View) -> BTreeSet<PartitionJob> {
        let standbys = self.standby_partitions(view).into_iter();
        let mut desired: BTreeSet<_> = standbys
            .map(|partition| PartitionJobKind::StandBy.job_for_partition(partition))
            .collect();
        let (state, node) = (self.state.lock(), self.node());
        let works = [
            PartitionJobKind::Build,
            PartitionJobKind::Sample,
            PartitionJobKind::Generate,
        ];
        for (work, duty) in works.into_iter().zip(PartitionRole::ALL) {
            for partition in
                plan::owned_partitions(view, duty, node, &state.strays.partitions_for_role(duty))
            {
                let name = self.deps.partitions.journal_name(duty, partition);
                let holder = self.deps.control.lease_holder(&name);
                if holder.is_none_or(|holder| holder == node) {
                    desired.insert(work.job_for_partition(partition));
                }
            }
        }
        let strays = plan::unassigned_partitions_to_read(
            view,
            node,
            &state.strays.partitions_for_role(PartitionRole::Build),
        );
        for partition in self.assigned_partitions(view).into_iter().chain(strays) {
            // A block builder in this process has the same spans in memory.
            let build = PartitionJobKind::Build.job_for_partition(partition);
            let is_built = state
                .lanes
                .get(&build)
                .is_some_and(|it| it.has_replayed_journal());
            if !(is_built && desired.contains(&build)) {
                desired.insert(PartitionJobKind::Read.job_for_partition(partition));
            }
        }
        desired
    }

    /// Runs a job until `stop` is stopped or the job ends. Returns `job`, so that the caller knows which job has ended.
    async fn run_job(&self, job: PartitionJob, stop: Tasks) -> PartitionJob {
        let result = match job.work.role_requiring_lease() {
            None if job.work == PartitionJobKind::StandBy => {
                Some(self.run_standby(job.partition, &stop).await)
            }
            None => Some(self.run_reader(job.partition, &stop).await),
            Some(duty) => self.run_with_lease(job, duty, &stop).await,
        };
        let lane = self.state.lock().lanes.remove(&job);
        lane.iter().for_each(|lane| self.lanes.remove(lane));
        self.deps.metrics.remove_job(job);
        let PartitionJob { work, partition } = job;
        match result {
            Some(Ok(())) => {
                tracing::info!(
                    ?work,
                    partition,
                    "this process stopped reading a Kafka partition"
                );
                return job;
            }
            Some(Err(error)) => self.record_error(job, &error, lane.is_some()),
            None => {}
        }
        let _elapsed = timeout(RETRY, stop.stopped()).await;
        job
    }

    fn record_error(&self, job: PartitionJob, error: &LaneError, had_lane: bool) {
        let why = error.to_string();
        let is_new = self.state.lock().errors.insert(job, why.clone()).as_ref() != Some(&why);
        // The process that creates the partition reports a failure to do so.
        if matches!(
            error,
            LaneError::Kafka(takt_kafka::Error::PartitionMissing(_))
        ) {
            return;
        }
        self.deps.metrics.restarts.inc_by(had_lane.into());
        if is_new || had_lane {
            tracing::warn!(work = ?job.work, partition = job.partition, why, "processing of a Kafka partition failed; retrying");
        }
    }

    /// Makes the lane of a job visible to queries.
    fn expose_lane_to_queries(&self, job: PartitionJob, lane: Lane) {
        let lane = Arc::new(lane);
        self.lanes.add(Arc::clone(&lane));
        self.state.lock().lanes.insert(job, lane);
    }

    /// Waits until a job's `stop` is stopped, and then for `LINGER` more. Skips that delay if the process is stopping.
    async fn linger_after_stop(&self, stop: &Tasks) {
        stop.stopped().await;
        let _elapsed = timeout(LINGER, self.tasks.stopped()).await;
    }

    /// Divides the memory budgets evenly between the lanes, and updates the lag metrics.
    fn divide_memory_among_lanes(&self) {
        let (state, settings) = (self.state.lock(), &self.settings.lane);
        let samplers = state
            .lanes
            .keys()
            .filter(|it| it.work == PartitionJobKind::Sample);
        let samplers = samplers.count();
        for (job, lane) in &state.lanes {
            lane.live.set_max_bytes(match job.work {
                PartitionJobKind::Sample => settings.dropped.live.max_bytes / samplers,
                _ => settings.kept.live.max_bytes / (state.lanes.len() - samplers),
            });
            self.deps.metrics.update_lane_lag(*job, lane);
        }
        // Standbys take no memory from other lanes, so beside those they get only a little.
        let divisor = if state.lanes.len() > samplers { 4 } else { 1 };
        state
            .standbys
            .divide_memory(settings.kept.live.max_bytes / divisor);
    }

    /// Returns the statuses of this process's partitions that the control plane needs before it changes an assignment.
    ///
    /// `ready` means that this process is the partition's next owner and has read its backlog. `flushed` means that the
    /// partition is inactive and its spans are in blocks.
    fn partition_reports(&self, view: &View) -> Vec<PartitionReport> {
        let state = self.state.lock();
        let reports = view.partitions.iter().filter_map(|partition| {
            let holder = partition.assignee_for_node(self.node())?;
            let lane = state
                .lanes_for_partition(partition.number)
                .find(|it| it.has_replayed_journal())?;
            let is_stored = || lane.live.low_watermark() >= *lane.live.log().watch_end().borrow();
            let report = PartitionReport {
                ring: RingPurpose::Ingest.into(),
                partition: partition.number,
                epoch: holder.epoch,
                ready: holder.is_next_owner,
                flushed: partition.status == PartitionStatus::Inactive && is_stored(),
            };
            (report.ready || report.flushed).then_some(report)
        });
        reports.collect()
    }
}

impl PartitionJobsState {
    /// Returns this process's reader and block builder lanes for a partition. They hold the spans that sampling kept.
    fn lanes_for_partition(&self, partition: u32) -> impl Iterator<Item = &Arc<Lane>> {
        let both = [PartitionJobKind::Read, PartitionJobKind::Build].into_iter();
        both.filter_map(move |work| self.lanes.get(&work.job_for_partition(partition)))
    }
}

/// Returns an identity for a new lane of the journal `log`. Its random `term` distinguishes the lane from the other
/// lanes of the same partition.
fn random_epoch(log: &JournalName) -> JournalEpoch {
    JournalEpoch {
        log: log.clone(),
        term: takt_kit::ids::random_seed(),
    }
}
