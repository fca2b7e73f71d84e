//! Sees to it that this process has a log in the bucket, and that those of processes which are gone come into blocks (ADR 55).
//!
//! ```text
//! own:    begun ──fenced by another──► dropped, and another begun
//!           └────the process stops───► flushed ► billed ► ended
//! other:  nobody answers ► lease ► fenced ► replayed and answered for ► flushed ► billed ► ended
//! ```
//! Whatever is cut short leaves the log open, and somebody begins at "nobody answers" again.

mod control;
mod isolation;
mod metrics;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::{join_all, select_all};
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use takt_generator::Generators;
use takt_journal::bucket::{Held, Name};
use takt_journal::{AppendError, OpenError};
use takt_kit::Tasks;
use takt_meter::Meter;
use takt_peers::{Census, Tenure};
use tokio::time::{sleep, timeout};

pub use self::control::{Control, ControlPlane};
pub use self::isolation::Isolation;
pub use self::metrics::Metrics;
use crate::pipeline::{self, LaneSettings, Stages, Topics};
use crate::{Lane, Lanes};

const TICK: Duration = Duration::from_millis(500);
/// How often an isolated process checks whether it needs a journal.
const ISOLATED_TICK: Duration = Duration::from_millis(20);
/// A log that nobody has answered for so long is taken, if its lease can be had: that ends with its holder.
pub const UNANSWERED_FOR: Duration = Duration::from_secs(5);
/// Between two attempts at what the bucket or the control plane did not do.
const RETRY: Duration = Duration::from_secs(1);
/// A log that could not be finished here is left to others for so long.
const LEAVE_FOR: Duration = Duration::from_secs(10);
const FLUSH_TURN: Duration = Duration::from_secs(60);
const SWEEP_EVERY: Duration = Duration::from_hours(12);

/// What a keeper is told at start.
#[derive(Debug, Clone)]
pub struct Settings {
    pub node: String,
    /// So many logs of others are read at once; together they may take as much memory as the own one.
    pub max_lanes: usize,
    pub pipeline: pipeline::Settings,
}

/// What it works with.
#[derive(Debug)]
pub struct Parts {
    pub census: Census,
    pub control: Arc<dyn Control>,
    pub pipeline: pipeline::Parts,
    /// Make metrics from the spans of each log, if somebody may want them.
    pub generators: Option<Generators>,
    pub meters: takt_meter::Metrics,
    pub metrics: Metrics,
}

/// One for each process.
#[derive(Debug)]
pub struct Keeper {
    shared: Shared,
    /// `None` if [`Keeper::run`] is to open the journal.
    own: Option<Running>,
    lanes: Lanes,
}

/// Why a process cannot go on.
#[derive(Debug, thiserror::Error)]
#[error("ingestion from journal `{0}` failed; see the earlier errors")]
pub struct LaneFailed(Name);

#[derive(Debug)]
struct Shared {
    settings: Settings,
    parts: Parts,
    isolation: Option<Isolation>,
    /// The logs that are being taken over, or about to be.
    taking: Mutex<BTreeSet<Name>>,
}

/// A pipeline over logs in the bucket. It stops when it is dropped.
#[derive(Debug)]
struct Running {
    held: Held,
    lane: Arc<Lane>,
    meter: Meter,
    generator: Option<takt_generator::Handle>,
    groups: Groups,
}

/// The tasks of one pipeline and its logs. They stop when this is dropped.
#[derive(Debug, Default)]
pub(crate) struct Groups {
    pub(crate) stages: Stages,
    pub(crate) logs: Tasks,
}

impl Drop for Groups {
    fn drop(&mut self) {
        self.all().into_iter().for_each(Tasks::stop);
    }
}

/// Why a log has not ended here.
#[derive(Debug, thiserror::Error)]
enum Unfinished {
    #[error(transparent)]
    Take(#[from] OpenError),
    #[error(transparent)]
    End(#[from] AppendError),
    #[error("ingestion from the journal failed")]
    Failed,
    #[error("the control plane has not accepted the journal's usage report")]
    Unbilled,
}

impl Keeper {
    /// Begins the log of this process.
    ///
    /// # Errors
    /// When the bucket cannot be asked.
    pub async fn start(settings: Settings, parts: Parts) -> Result<(Self, Lanes), OpenError> {
        let shared = Shared::new(settings, parts, None);
        let own = shared.begin().await?;
        let lanes = Lanes::from(Lane::clone(&own.lane));
        let keeper = Self {
            shared,
            own: Some(own),
            lanes: lanes.clone(),
        };
        Ok((keeper, lanes))
    }

    /// Returns a keeper that opens its journal only when it runs. Results are partial while an unreachable process has an
    /// open journal, so a process should run its keeper only after it has joined the cluster.
    #[must_use]
    pub fn new(
        settings: Settings,
        parts: Parts,
        isolation: Isolation,
        max_request_bytes: usize,
    ) -> (Self, Lanes) {
        let lanes = Lanes::empty(max_request_bytes);
        let keeper = Self {
            shared: Shared::new(settings, parts, Some(isolation)),
            own: None,
            lanes: lanes.clone(),
        };
        (keeper, lanes)
    }

    #[must_use]
    pub fn lanes(&self) -> Lanes {
        self.lanes.clone()
    }

    #[must_use]
    pub fn isolation(&self) -> Option<Isolation> {
        self.shared.isolation.clone()
    }

    /// Keeps until stopped. Then brings everything into blocks and ends its logs, as long as the process is given time.
    ///
    /// # Errors
    /// When the own lane has failed, though its log is still its own.
    pub async fn run(self, tasks: Tasks) -> Result<(), LaneFailed> {
        let Self { shared, own, lanes } = self;
        let own = match own {
            Some(own) => Some(own),
            None => Box::pin(shared.open_own(&lanes, &tasks)).await,
        };
        let Some(own) = own else {
            return Ok(());
        };
        let keep = async {
            let kept = shared.keep_own(own, &lanes, &tasks).await;
            tasks.stop();
            kept
        };
        let both = async { futures::join!(keep, shared.adopt(&lanes, &tasks)).0 };
        tokio::select! {
            biased;
            kept = both => kept,
            () = shared.tend() => Ok(()),
        }
    }
}

impl Shared {
    fn new(settings: Settings, parts: Parts, isolation: Option<Isolation>) -> Self {
        Self {
            settings,
            parts,
            isolation,
            taking: Mutex::default(),
        }
    }

    /// Opens a journal and makes it the own lane. Returns `None` if `tasks` stop first.
    ///
    /// An isolated process opens a journal only when it has spans to write.
    async fn open_own(&self, lanes: &Lanes, tasks: &Tasks) -> Option<Running> {
        let is_isolated = || {
            self.isolation
                .as_ref()
                .and_then(Isolation::duration)
                .is_some()
        };
        while is_isolated() && !lanes.is_own_awaited() {
            if tasks.is_stopped() {
                return None;
            }
            sleep(ISOLATED_TICK).await;
        }
        let own = loop {
            match self.begin().await {
                Ok(own) => break own,
                Err(_) if tasks.is_stopped() => return None,
                Err(error) => tracing::warn!(%error, "cannot start a new journal; retrying"),
            }
            sleep(RETRY).await;
        };
        self.parts.control.announce().await;
        lanes.set_own(Some(Arc::clone(&own.lane)));
        Some(own)
    }

    async fn begin(&self) -> Result<Running, OpenError> {
        let (groups, now) = (Groups::default(), self.parts.pipeline.clock.now());
        let held = self
            .parts
            .census
            .bucket()
            .begin(&self.settings.node, now, &groups.logs)
            .await?;
        let topics = Topics::take(&held, &held).await?;
        let own = self
            .follow(
                held,
                topics,
                groups,
                self.settings.pipeline.clone(),
                &self.parts.pipeline,
            )
            .await?;
        self.parts
            .control
            .report(own.meter.clone(), &own.groups.stages.build);
        tracing::info!(log = %own.held.name(), "started a new journal");
        Ok(own)
    }

    async fn follow(
        &self,
        held: Held,
        mut topics: Topics,
        groups: Groups,
        settings: pipeline::Settings,
        parts: &pipeline::Parts,
    ) -> Result<Running, OpenError> {
        let log = held.name().clone();
        let generator = match &self.parts.generators {
            Some(all) => Some(
                topics
                    .generate((all, &log.to_string()), &held, &groups.stages)
                    .await?,
            ),
            None => None,
        };
        // The ledger keeps something of each source for good, so the next log in this slot is the same one.
        let source = format!("{}/{}", log.node, log.slot);
        let meter = Meter::within(
            &topics.spans,
            &topics.arrivals,
            &source,
            self.parts.meters.clone(),
        );
        let mut lane = pipeline::start(topics, meter.clone(), settings, parts, &groups.stages);
        self.parts.census.hold(&log);
        lane.tenure = Some(Tenure {
            log,
            term: held.term(),
        });
        Ok(Running {
            held,
            lane: Arc::new(lane),
            meter,
            generator,
            groups,
        })
    }

    async fn keep_own(
        &self,
        mut own: Running,
        lanes: &Lanes,
        tasks: &Tasks,
    ) -> Result<(), LaneFailed> {
        let census = &self.parts.census;
        loop {
            let log = own.held.name().clone();
            // Who writes nothing is refused nothing.
            let reopen = async {
                loop {
                    if !census.is_open(&log) && own.held.reopen().await.is_ok() {
                        tracing::warn!(%log, "the object that marks this journal as open was deleted from the bucket; Takt has created the object again");
                        census.hold(&log);
                    }
                    sleep(TICK).await;
                }
            };
            let is_taken_over = tokio::select! {
                biased;
                () = own.held.lost() => true,
                () = reopen => true,
                () = own.groups.failed() => return Err(LaneFailed(log)),
                () = tasks.stopped() => {
                    self.close(&own, tasks).await;
                    census.let_go(&log);
                    return Ok(());
                }
                () = self.unreachable_and_idle(&own) => false,
            };
            self.isolation.iter().for_each(Isolation::note);
            lanes.set_own(None);
            let retire = async move {
                if is_taken_over {
                    tracing::warn!(%log, "another process took over this process's journal");
                    self.parts.metrics.fenced.inc();
                    census.let_go(&log);
                    // Requests whose entry is under way hear what became of it: in the next log they might be a second time.
                    let _settled = timeout(LEAVE_FOR, own.held.stop_intake()).await;
                } else {
                    tracing::warn!(%log, "other processes cannot reach this process; this process is closing its journal so that queries can read the spans from blocks");
                    lanes.add(Arc::clone(&own.lane));
                    let _or_taken_over =
                        timeout(FLUSH_TURN, Box::pin(self.close(&own, tasks))).await;
                    lanes.remove(&own.lane);
                    census.let_go(&log);
                }
                drop(own);
            };
            let (Some(next), ()) = futures::join!(self.open_own(lanes, tasks), retire) else {
                return Ok(());
            };
            own = next;
        }
    }

    async fn close(&self, own: &Running, tasks: &Tasks) {
        let log = own.held.name();
        match self.finish(own, tasks).await {
            Ok(()) => tracing::info!(%log, "journal closed"),
            Err(why) => {
                tracing::warn!(%log, %why, "cannot close the journal; leaving it for another process to take over");
            }
        }
    }

    /// Completes when other processes cannot reach this one and its journal receives no spans. Such a process keeps its
    /// lease, so no other process takes the journal over.
    async fn unreachable_and_idle(&self, own: &Running) {
        let Some(isolation) = &self.isolation else {
            return std::future::pending().await;
        };
        let arrivals = own.lane.arrivals.as_ref().map(|it| &it.log);
        let ends =
            || [Some(own.lane.live.log()), arrivals].map(|log| log.map(|it| *it.watch().borrow()));
        loop {
            let before = ends();
            if isolation
                .is_unreachable(&*self.parts.control, own.held.name())
                .await
            {
                isolation.note();
                if ends() == before {
                    return;
                }
            }
        }
    }

    /// Takes over what nobody answers for, until stopped; then finishes those.
    async fn adopt(&self, lanes: &Lanes, tasks: &Tasks) {
        let (mut busy, mut adopting) = (BTreeSet::new(), FuturesUnordered::new());
        let own = lanes.own().and_then(|own| Some(own.tenure.clone()?.log));
        let mut tick = tokio::time::interval(TICK);
        tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                biased;
                () = tasks.stopped() => break,
                Some(log) = adopting.next() => {
                    busy.remove(&log);
                    continue;
                }
                _ = tick.tick() => {}
            }
            let elsewhere = self.parts.census.elsewhere();
            let unanswered = elsewhere
                .iter()
                .filter(|(_, silent)| *silent >= UNANSWERED_FOR);
            self.parts
                .metrics
                .unanswered
                .set(i64::try_from(unanswered.count()).unwrap_or(0));
            for (log, silent) in elsewhere {
                // Of an earlier process of this node: that one is gone for sure, and no control plane is needed to say so.
                let is_earlier = own
                    .as_ref()
                    .is_some_and(|own| log.node == own.node && log.began < own.began)
                    && !self.parts.census.was_answered(&log);
                let is_due =
                    is_earlier || silent >= UNANSWERED_FOR && self.parts.control.is_free(&log);
                if is_due && busy.len() < self.settings.max_lanes && busy.insert(log.clone()) {
                    self.taking.lock().insert(log.clone());
                    adopting.push(async move {
                        if is_earlier || self.parts.control.acquire(&log).await {
                            self.take_over(&log, lanes, tasks).await;
                        }
                        self.taking.lock().remove(&log);
                        log
                    });
                }
            }
        }
        adopting.count().await;
    }

    async fn take_over(&self, log: &Name, lanes: &Lanes, tasks: &Tasks) {
        tracing::info!(%log, "taking over the journal of another process");
        self.parts.metrics.lanes.inc();
        // At once, or another could begin the same meanwhile.
        self.parts.census.hold(log);
        self.parts.control.announce().await;
        let taken = self.replay(log, lanes, tasks).await;
        self.parts.metrics.lanes.dec();
        self.parts.census.let_go(log);
        self.taking.lock().remove(log);
        match taken {
            Ok(()) => {
                self.parts.metrics.takeovers.inc();
                tracing::info!(%log, "stored the remaining spans of a journal taken over from another process, and closed the journal");
            }
            Err(why) => {
                tracing::warn!(%log, %why, "cannot store the remaining spans of a journal taken over from another process; the journal stays open");
                // For a lane that has failed here will fail again, and two are not to take it from each other in turns.
                let pause = match why {
                    Unfinished::Take(OpenError::Store(_))
                    | Unfinished::End(AppendError::Failed(_)) => RETRY,
                    _ => LEAVE_FOR,
                };
                let _over = timeout(pause, tasks.stopped()).await;
            }
        }
    }

    async fn replay(&self, log: &Name, lanes: &Lanes, tasks: &Tasks) -> Result<(), Unfinished> {
        let groups = Groups::default();
        let held =
            self.parts
                .census
                .bucket()
                .take_over(log.clone(), &self.settings.node, &groups.logs);
        let topics = match Topics::take(&held, &held).await {
            Err(OpenError::Ended) => return Ok(held.end().await?),
            topics => topics?,
        };
        let (own, share) = (&self.settings.pipeline, self.settings.max_lanes);
        let settings = pipeline::Settings {
            kept: own.kept.share(share),
            dropped: own.dropped.share(share),
            learned: None,
            ..own.clone()
        };
        let parts = pipeline::Parts {
            metrics: self.parts.pipeline.metrics.beside(),
            ..self.parts.pipeline.clone()
        };
        let running = self.follow(held, topics, groups, settings, &parts).await?;
        lanes.add(Arc::clone(&running.lane));
        let finished = self.finish(&running, tasks).await;
        lanes.remove(&running.lane);
        if finished.is_ok()
            && let Some(meter) = lanes.meter()
        {
            meter.inherit(&running.meter, parts.clock.now());
        }
        finished
    }

    /// Brings all of a log into blocks and into the ledger, and ends it.
    async fn finish(&self, running: &Running, tasks: &Tasks) -> Result<(), Unfinished> {
        let Running {
            held,
            lane,
            meter,
            generator,
            groups,
        } = running;
        let flushed = async {
            held.stop_intake().await;
            while !lane.flush(FLUSH_TURN).await {
                sleep(RETRY).await;
            }
            if let Some(generator) = generator {
                generator.finish().await;
            }
        };
        tokio::select! {
            biased;
            () = held.lost() => return Err(AppendError::Fenced.into()),
            () = groups.failed() => return Err(Unfinished::Failed),
            () = flushed => {}
        }
        for stage in [&groups.stages.sample, &groups.stages.build] {
            stage.stop();
            stage.drain(FLUSH_TURN).await;
        }
        while !self.parts.control.report_rest(meter).await {
            tokio::select! {
                biased;
                () = held.lost() => return Err(AppendError::Fenced.into()),
                () = tasks.stopped() => return Err(Unfinished::Unbilled),
                () = sleep(RETRY) => {}
            }
        }
        Ok(held.end().await?)
    }

    /// Holds the leases of what this process answers for, and deletes fences whose time is over. Never ends.
    async fn tend(&self) {
        let Parts {
            census, control, ..
        } = &self.parts;
        let leases = async {
            loop {
                let held = census.held();
                join_all(
                    held.iter()
                        .filter(|log| control.is_free(log))
                        .map(|log| control.acquire(log)),
                )
                .await;
                let mut kept = self.taking.lock().clone();
                kept.extend(census.held());
                control.release_others(&kept).await;
                sleep(RETRY).await;
            }
        };
        let sweep = async {
            loop {
                sleep(SWEEP_EVERY).await;
                if let Err(error) = census.bucket().sweep(self.parts.pipeline.clock.now()).await {
                    tracing::warn!(%error, "cannot delete the remaining objects of old journals");
                }
            }
        };
        futures::join!(leases, sweep);
    }
}

impl Groups {
    /// Completes when a task has failed; nobody else stops one before the lane is flushed.
    pub(crate) async fn failed(&self) {
        select_all(self.all().map(|group| Box::pin(group.stopped()))).await;
    }

    fn all(&self) -> [&Tasks; 4] {
        let stages = &self.stages;
        [&stages.sample, &stages.build, &stages.live, &self.logs]
    }
}

impl LaneSettings {
    /// For one of so many lanes that share this one's memory. A segment has to fit.
    fn share(&self, lanes: usize) -> Self {
        let mut share = self.clone();
        share.live.max_bytes /= lanes;
        share.live.max_segment_bytes = share.live.max_segment_bytes.min(share.live.max_bytes / 2);
        share.builder.write_bytes /= lanes;
        share
    }
}
