//! The placement of a cluster whose journals are in a bucket (ADR 55).
//!
//! Each process opens a journal of its own. If another process *fences* that journal (takes it over, so that this
//! process can no longer write to it), this process opens a new one. At shutdown, a process writes the journal's spans
//! to blocks and marks the journal as ended. The `adopt` module does this work for the journals of failed processes,
//! and the `standby` module serves those journals to queries meanwhile.

mod adopt;
mod isolation;
mod metrics;
mod slow_link;
mod spool;
mod standby;

use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use takt_generator::Generators;
use takt_journal::OpenError;
use takt_journal::bucket::BucketJournals;
use takt_journal::bucket::JournalName;
use takt_kit::Tasks;
use takt_lane::{FlushScope, JournalTopics, Lane, Lanes};
use takt_meter::Meter;
use takt_peers::{JournalEpoch, JournalRegistry, Peers};
use tokio::time::{sleep, timeout};

use self::isolation::IsolationDetector;
pub use self::metrics::Metrics;
pub use self::spool::Spool;
use self::standby::Standbys;
use crate::leases::JournalLeases;
use crate::lifecycle::{JournalWithTasks, LaneTasks, RETRY};
use crate::{ControlClient, LaneError};

const TICK: Duration = Duration::from_millis(500);
/// How often a process that is cut off from the cluster checks whether spans are waiting for it to open a journal.
const ISOLATED_TICK: Duration = Duration::from_millis(20);
/// How long to wait for the results of pending appends after another process has taken over their journal.
const IN_FLIGHT_TIMEOUT: Duration = Duration::from_secs(10);
const FLUSH_TIMEOUT: Duration = Duration::from_secs(60);
const SWEEP_EVERY: Duration = Duration::from_hours(12);

#[derive(Debug, Clone)]
pub struct Settings {
    /// Maximum number of journals that this process takes over from other processes at one time. Each of their lanes
    /// gets `1 / max_adopted` of the memory limits of the live stores and block builders in `lane`. Standbys share
    /// the lanes that are left.
    pub max_adopted: usize,
    pub max_request_bytes: usize,
    /// The file in which the meter of the process's own journal remembers the billed spans during a restart.
    pub recent_spans_path: Option<PathBuf>,
    pub lane: takt_lane::Settings,
}

#[derive(Debug)]
pub struct BucketClusterDeps {
    pub peers: Peers,
    pub bucket: BucketJournals,
    pub registry: JournalRegistry,
    pub control: Arc<dyn ControlClient>,
    pub lane: takt_lane::LaneDeps,
    pub spool: Option<Spool>,
    /// Computes span metrics from each journal, if present.
    pub generators: Option<Generators>,
    pub meters: takt_meter::Metrics,
    pub metrics: Metrics,
}

/// Runs this process's own lane, and the lanes of the journals that it has taken over.
#[derive(Debug)]
pub struct BucketCluster {
    pub(crate) settings: Settings,
    pub(crate) deps: BucketClusterDeps,
    pub(crate) lanes: Lanes,
    leases: JournalLeases,
    isolation: IsolationDetector,
    standbys: Standbys,
}

/// A fatal error: ingestion from the process's own journal has failed.
#[derive(Debug, thiserror::Error)]
#[error("ingestion from journal `{0}` failed; see the earlier errors")]
pub struct OwnLaneFailed(JournalName);

/// An open journal with its lane (the tasks that read the journal). Dropping this value stops the lane.
#[derive(Debug)]
struct RunningJournal {
    lifecycle: JournalWithTasks,
    lane: Arc<Lane>,
    meter: Meter,
    generator: Option<takt_generator::GeneratorHandle>,
}

/// Why a process replaces its own journal.
#[derive(Debug, Clone, Copy)]
enum ReplacementReason {
    Fenced,
    Unreachable,
}

impl BucketCluster {
    /// Creates the cluster state without opening a journal.
    ///
    /// Call [`Self::run`], which opens a journal, only after the process has joined the cluster. Before that, queriers
    /// cannot reach the process, so an open journal would make their results partial.
    #[must_use]
    pub fn new(settings: Settings, deps: BucketClusterDeps) -> Arc<Self> {
        Arc::new(Self {
            leases: JournalLeases::new(Arc::clone(&deps.control)),
            isolation: IsolationDetector::new(Arc::clone(&deps.control)),
            lanes: Lanes::default(),
            standbys: Standbys::default(),
            settings,
            deps,
        })
    }

    #[must_use]
    pub fn peers(&self) -> &Peers {
        &self.deps.peers
    }

    #[must_use]
    pub fn lanes(&self) -> &Lanes {
        &self.lanes
    }

    /// Returns the time since this process last detected that the cluster is working without it, for example after a
    /// network partition. Returns `None` if the process is not isolated in this way.
    #[must_use]
    pub fn isolation_duration(&self) -> Option<Duration> {
        self.isolation.isolation_duration()
    }

    /// Runs the lanes until `tasks` stop. Then writes their spans to blocks and ends their journals.
    ///
    /// # Errors
    /// Fails if the process's own lane fails for a reason other than fencing.
    pub async fn run(self: Arc<Self>, tasks: Tasks) -> Result<(), OwnLaneFailed> {
        let Some(own) = Box::pin(self.open_own_journal(&tasks)).await else {
            return Ok(());
        };
        let run_own = async {
            let result = self.run_own_journal(own, &tasks).await;
            tasks.stop();
            result
        };
        let lanes = async { futures::join!(run_own, self.adopt_orphaned_journals(&tasks)).0 };
        let result = tokio::select! {
            biased;
            result = lanes => result,
            never = self.leases.maintain() => match never {},
            never = self.run_journal_cleanup() => match never {},
            never = self.monitor_link() => match never {},
        };
        self.standbys.tasks.stop();
        result
    }

    fn node(&self) -> &str {
        &self.deps.peers.identity().node
    }

    /// Registers `log` as a journal that this process serves to queries, and keeps the journal's lease from now on.
    fn claim_journal(&self, log: &JournalName) {
        self.deps.registry.register(log);
        self.leases.mark_desired(log);
    }

    fn release_journal(&self, log: &JournalName) {
        self.deps.registry.unregister(log);
        self.leases.unmark_desired(log);
    }

    /// Opens a journal and starts the process's own lane on it. Returns `None` if `tasks` stop first.
    ///
    /// A process that is cut off from the cluster first waits until it has spans to write, because its open journal
    /// would make the other processes' query results partial.
    async fn open_own_journal(&self, tasks: &Tasks) -> Option<RunningJournal> {
        let is_isolated = || self.isolation_duration().is_some();
        while is_isolated() && !self.lanes.has_waiting_appends() {
            if tasks.is_stopped() {
                return None;
            }
            sleep(ISOLATED_TICK).await;
        }
        let own = loop {
            match self.create_journal().await {
                Ok(own) => break own,
                Err(_) if tasks.is_stopped() => return None,
                Err(error) => tracing::warn!(%error, "cannot start a new journal; retrying"),
            }
            sleep(RETRY).await;
        };
        if let Some(path) = self.settings.recent_spans_path.clone() {
            let meter = own.meter.clone();
            takt_kit::blocking(move || meter.keep_recent_spans_in(path)).await;
        }
        let (control, stages) = (&self.deps.control, &own.lifecycle.tasks.stages);
        control.report_usage(own.meter.clone(), &stages.build);
        tracing::info!(log = %own.lifecycle.journal.name(), "started a new journal");
        control.announce_journals(self.peers()).await;
        self.lanes.set_own_lane(Some(Arc::clone(&own.lane)));
        Some(own)
    }

    async fn create_journal(&self) -> Result<RunningJournal, OpenError> {
        let (tasks, parts) = (LaneTasks::default(), &self.deps);
        let (bucket, now) = (&parts.bucket, parts.lane.clock.now());
        let journal = bucket
            .create_journal(self.node(), now, &tasks.journal)
            .await?;
        let topics = JournalTopics::open(&journal, &journal).await?;
        let (life, settings) = (
            JournalWithTasks { journal, tasks },
            self.settings.lane.clone(),
        );
        self.start_lane(life, topics, settings, &parts.lane).await
    }

    async fn start_lane(
        &self,
        lifecycle: JournalWithTasks,
        mut topics: JournalTopics,
        settings: takt_lane::Settings,
        parts: &takt_lane::LaneDeps,
    ) -> Result<RunningJournal, OpenError> {
        let JournalWithTasks { journal, tasks } = &lifecycle;
        let (log, term) = (journal.name().clone(), journal.takeover_count());
        let mut generator = None;
        if let Some(generators) = &self.deps.generators {
            let instance = log.to_string();
            let started = topics.start_generator(generators, &instance, journal, &tasks.stages);
            generator = Some(started.await?);
        }
        // The ledger keeps state for each usage source forever, so all journals with the same node and slot share one
        // source.
        let (source, meters) = (format!("{}/{}", log.node, log.slot), &self.deps.meters);
        let meter =
            Meter::open_in_journal(&topics.spans, &topics.arrivals, &source, meters.clone());
        meter.claim_spans_in(self.deps.bucket.store(), self.deps.bucket.root());
        self.claim_journal(&log);
        let cx = tasks.lane_context(parts, JournalEpoch { log, term });
        Ok(RunningJournal {
            lane: Arc::new(Lane::start_all_stages(topics, &meter, settings, &cx)),
            lifecycle,
            meter,
            generator,
        })
    }

    /// Keeps a journal open for this process until `tasks` stop. Opens a new journal if another process takes the
    /// current one over, or if the current one is idle while other processes cannot reach this process.
    async fn run_own_journal(
        &self,
        mut own: RunningJournal,
        tasks: &Tasks,
    ) -> Result<(), OwnLaneFailed> {
        loop {
            let log = own.lifecycle.journal.name().clone();
            let is_unreachable = own.lifecycle.run_until_fenced(async {
                tokio::select! {
                    biased;
                    never = self.keep_journal_marked_open(&own) => match never {},
                    () = tasks.stopped() => false,
                    () = self.isolation.wait_for_idle_isolation(&log, &own.lane) => true,
                }
            });
            let reason = match is_unreachable.await {
                Ok(true) => ReplacementReason::Unreachable,
                Ok(false) => {
                    self.close_journal(&own, tasks).await;
                    self.release_journal(&log);
                    return Ok(());
                }
                Err(LaneError::Fenced) => ReplacementReason::Fenced,
                Err(_) => return Err(OwnLaneFailed(log)),
            };
            self.isolation.mark_isolated();
            self.lanes.set_own_lane(None);
            let retire = self.retire_own_journal(own, reason, tasks);
            let (Some(next), ()) = futures::join!(self.open_own_journal(tasks), retire) else {
                return Ok(());
            };
            own = next;
        }
    }

    async fn retire_own_journal(
        &self,
        own: RunningJournal,
        reason: ReplacementReason,
        tasks: &Tasks,
    ) {
        let log = own.lifecycle.journal.name();
        match reason {
            ReplacementReason::Fenced => {
                tracing::warn!(%log, "another process took over this process's journal");
                self.deps.metrics.fenced.inc();
                self.release_journal(log);
                // An append that is in flight must learn its outcome. Repeating it in the next journal could duplicate
                // its spans.
                let _settled =
                    timeout(IN_FLIGHT_TIMEOUT, own.lifecycle.journal.stop_appends()).await;
            }
            ReplacementReason::Unreachable => {
                tracing::warn!(%log, "other processes cannot reach this process; this process is closing its journal so that queries can read the spans from blocks");
                self.lanes.add(Arc::clone(&own.lane));
                let _or_adopted =
                    timeout(FLUSH_TIMEOUT, Box::pin(self.close_journal(&own, tasks))).await;
                self.lanes.remove(&own.lane);
                self.release_journal(log);
            }
        }
    }

    /// Recreates the object that marks the journal as open whenever that object is missing from the bucket. Other
    /// processes find open journals by listing these objects.
    async fn keep_journal_marked_open(&self, own: &RunningJournal) -> Infallible {
        let (census, held) = (&self.deps.registry, &own.lifecycle.journal);
        loop {
            if !census.is_open(held.name()) && held.restore_open_marker().await.is_ok() {
                tracing::warn!(log = %held.name(), "the object that marks this journal as open was deleted from the bucket; Takt has created the object again");
                census.register(held.name());
            }
            sleep(TICK).await;
        }
    }

    async fn close_journal(&self, own: &RunningJournal, tasks: &Tasks) {
        let log = own.lifecycle.journal.name();
        match self.flush_and_finalize(own, tasks).await {
            Ok(()) => tracing::info!(%log, "journal closed"),
            Err(why) => {
                tracing::warn!(%log, %why, "cannot close the journal; leaving it for another process to take over");
            }
        }
    }

    /// Writes a journal's remaining spans to blocks, reports their usage for billing, and marks the journal as ended.
    async fn flush_and_finalize(
        &self,
        journal: &RunningJournal,
        tasks: &Tasks,
    ) -> Result<(), LaneError> {
        let (life, meter) = (&journal.lifecycle, Some(&journal.meter));
        life.run_until_fenced(async {
            life.journal.stop_appends().await;
            while !journal.lane.flush(&FlushScope::All, FLUSH_TIMEOUT).await {
                sleep(RETRY).await;
            }
            if let Some(generator) = &journal.generator {
                generator.finish().await;
            }
        })
        .await?;
        life.drain(&*self.deps.control, meter, FLUSH_TIMEOUT, tasks)
            .await?;
        Ok(life.journal.finalize().await?)
    }

    /// Periodically deletes the objects that remain in the bucket from journals that ended long ago.
    async fn run_journal_cleanup(&self) -> Infallible {
        loop {
            sleep(SWEEP_EVERY).await;
            let now = self.deps.lane.clock.now();
            if let Err(error) = self.deps.bucket.delete_expired_journals(now).await {
                tracing::warn!(%error, "cannot delete the remaining objects of old journals");
            }
        }
    }
}
