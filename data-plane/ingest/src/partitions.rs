//! Over Kafka: sees to it that this process has a lane for each partition that it is to read, to write blocks of, to sample, or to make metrics from (ADR 59).
//!
//! ```text
//! read:     a seat in the ring ► follows the partition, and the notes of its builder ► lets go of what is in blocks
//! build:    the lease ► fences the notes ► replays from their mark ► writes blocks
//! sample:   the lease ► fences the notes ► decides arrivals ► writes what is kept into the partition of that number
//! generate: the lease ► fences the notes ► goes on from its checkpoint ► counts spans and arrivals
//! ```
//! What is wanted follows from the view, four times a second. A lane that fails is begun anew, and stops no other. Leases say who should
//! write; the bucket says who does.

mod lanes;
mod metrics;
mod plan;
mod rescue;

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use takt_follower::{Following, Role, View};
use takt_generator::Generators;
use takt_journal::Topic;
use takt_journal::bucket::{Duty, Name};
use takt_kafka::Kafka;
use takt_kit::Tasks;
use takt_peers::Partitions;
use takt_policy::shards::Standing;
use takt_wire::takt::control::v1::{PartitionReport, RingPurpose};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};

use self::lanes::Ended;
pub use self::metrics::Metrics;
use crate::keeper::Control;
use crate::{FirstView, Lane, Lanes, pipeline};

const TICK: Duration = Duration::from_millis(250);
/// Between two attempts at what Kafka, the bucket or the control plane did not do.
const RETRY: Duration = Duration::from_secs(1);
/// How often partitions outside the ring are looked at for records.
const SURVEY_EVERY: Duration = Duration::from_secs(2);
/// So long one of those is still worked on after it had none: more may come, and others may not know yet.
const STRAY_FOR: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Work {
    Read,
    Build,
    Sample,
    Generate,
}

/// With its partition.
type Job = (Work, u32);

/// What a keeper works with.
#[derive(Debug)]
pub struct Parts {
    pub kafka: Kafka,
    pub partitions: Partitions,
    pub following: Following,
    pub first_view: FirstView,
    pub control: Arc<dyn Control>,
    pub pipeline: pipeline::Parts,
    pub generators: Generators,
    /// The same Kafka, in their consumer group.
    pub of_generators: Kafka,
    pub meters: takt_meter::Metrics,
    pub metrics: Metrics,
}

/// One for each process.
#[derive(Debug)]
pub struct Keeper {
    node: String,
    roles: Vec<Role>,
    settings: pipeline::Settings,
    parts: Parts,
    lanes: Lanes,
    state: Mutex<State>,
    tasks: Tasks,
}

#[derive(Debug, Default)]
struct State {
    lanes: BTreeMap<Job, Arc<Lane>>,
    /// The logs whose leases this process wants to keep.
    leases: BTreeSet<Name>,
    /// Those that were taken from it. Its view may be old, so it takes them back on nothing but the control plane's word.
    fenced: BTreeSet<Name>,
    /// Partitions outside the ring, and when records were last found in them.
    strays: BTreeMap<(Duty, u32), Instant>,
    /// Why jobs have no lane.
    troubles: BTreeMap<Job, String>,
}

impl Work {
    fn duty(self) -> Option<Duty> {
        match self {
            Self::Read => None,
            Self::Build => Some(Duty::Build),
            Self::Sample => Some(Duty::Sample),
            Self::Generate => Some(Duty::Generate),
        }
    }
}

impl Keeper {
    /// Keeps the lanes of a `node` with some `roles` among `lanes`, until `tasks` stop. Together they may take the memory of one.
    #[must_use]
    pub fn start(
        (node, roles): (String, Vec<Role>),
        settings: pipeline::Settings,
        parts: Parts,
        lanes: Lanes,
        tasks: &Tasks,
    ) -> Arc<Self> {
        let keeper = Arc::new(Self {
            node,
            roles,
            settings,
            parts,
            lanes,
            state: Mutex::default(),
            tasks: tasks.clone(),
        });
        let running = Arc::clone(&keeper);
        let first_view = &keeper.parts.first_view;
        first_view.spawn(tasks, "partitions", async move {
            tokio::select! {
                () = running.run() => running.release().await,
                () = running.tend_leases() => {}
                () = running.survey() => {}
            }
            Ok::<_, Infallible>(())
        });
        keeper
    }

    /// Whether all that had been written to this live store's partitions when it got them can be found.
    ///
    /// # Errors
    /// Which of them it is still reading, and how far that is.
    pub fn is_read(&self) -> Result<(), String> {
        let (view, state) = (self.view(), self.state.lock());
        for partition in self.seats(&view) {
            let lanes = state.answering(partition).map(|lane| lane.is_read());
            let best = lanes.min_by_key(Result::is_err).unwrap_or_else(|| {
                let why = state.troubles.get(&(Work::Read, partition)).cloned();
                Err(why.unwrap_or_else(|| "still opening".to_owned()))
            });
            best.map_err(|why| format!("partition {partition}: {why}"))?;
        }
        Ok(())
    }

    fn view(&self) -> Arc<View> {
        self.parts.following.view().load()
    }

    fn seats(&self, view: &View) -> Vec<u32> {
        let is_live_store = self.roles.contains(&Role::LiveStore);
        let seats = view.partitions.iter();
        let seats = seats.filter(|it| is_live_store && it.holder(&self.node).is_some());
        seats.map(|it| it.number).collect()
    }

    async fn run(&self) {
        let (mut running, mut jobs) = (BTreeMap::<Job, Tasks>::new(), FuturesUnordered::new());
        let (mut tick, mut told) = (interval(TICK), Vec::new());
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
            let wanted = self.wanted(&view);
            let unwanted = running.iter().filter(|(job, _)| !wanted.contains(job));
            unwanted.for_each(|(_, stop)| stop.stop());
            self.state
                .lock()
                .troubles
                .retain(|job, _| wanted.contains(job));
            for job in wanted {
                running.entry(job).or_insert_with(|| {
                    let stop = self.tasks.child();
                    jobs.push(Box::pin(self.work(job, stop.clone())));
                    stop
                });
            }
            self.share_memory();
            let reports = self.reports(&view);
            if reports != told {
                told.clone_from(&reports);
                self.parts.following.say(|it| it.partitions = reports);
            }
        }
        jobs.count().await;
    }

    fn wanted(&self, view: &View) -> BTreeSet<Job> {
        let (state, mut wanted) = (self.state.lock(), BTreeSet::new());
        let works = [Work::Build, Work::Sample, Work::Generate];
        for (work, duty) in works.into_iter().zip(Duty::ALL) {
            for partition in plan::duties(view, duty, &self.node, &state.strays(duty)) {
                let holder = view.holder_of(&duty.lease(partition));
                if holder.is_none_or(|holder| holder == self.node) {
                    wanted.insert((work, partition));
                }
            }
        }
        let strays = plan::strays_read(view, &self.node, &state.strays(Duty::Build));
        for partition in self.seats(view).into_iter().chain(strays) {
            // A builder has the same columns.
            let builder = state.lanes.get(&(Work::Build, partition));
            let is_built = builder.is_some_and(|lane| lane.has_read());
            if !(is_built && wanted.contains(&(Work::Build, partition))) {
                wanted.insert((Work::Read, partition));
            }
        }
        wanted
    }

    /// Until it is stopped, or cannot go on.
    async fn work(&self, job: Job, stop: Tasks) -> Job {
        let (work, partition) = job;
        let name = work
            .duty()
            .map(|duty| self.parts.partitions.name(duty, partition));
        let ended = match &name {
            None => Some(self.read(partition, &stop).await),
            Some(name) if self.acquire(name).await => Some(match work {
                Work::Generate => self.generate(name.clone(), &stop).await,
                _ => self.own(job, name.clone(), &stop).await,
            }),
            Some(_) => None,
        };
        let is_done = matches!(ended, Some(Ok(())));
        self.note_end(job, name, ended);
        if !is_done {
            let _over = timeout(RETRY, stop.stopped()).await;
        }
        job
    }

    fn note_end(&self, job: Job, name: Option<Name>, ended: Option<Result<(), Ended>>) {
        let ((work, partition), mut state) = (job, self.state.lock());
        let lane = state.lanes.remove(&job);
        lane.iter().for_each(|lane| self.lanes.remove(lane));
        self.parts.metrics.forget(job);
        if let Some(name) = name {
            state.leases.remove(&name);
            if matches!(ended, Some(Err(Ended::Fenced))) {
                state.fenced.insert(name);
            }
        }
        match ended {
            None => {}
            Some(Ok(())) => tracing::info!(
                ?work,
                partition,
                "this process stopped reading a Kafka partition"
            ),
            // It is being made; if it cannot be, that is said by who tries.
            Some(Err(why @ Ended::Kafka(takt_kafka::Error::Absent(_)))) => {
                state.troubles.insert(job, why.to_string());
            }
            Some(Err(why)) => {
                self.parts.metrics.restarts.inc_by(lane.is_some().into());
                let why = why.to_string();
                if state.troubles.insert(job, why.clone()).as_ref() != Some(&why) || lane.is_some()
                {
                    tracing::warn!(
                        ?work,
                        partition,
                        why,
                        "processing of a Kafka partition failed; retrying"
                    );
                }
            }
        }
    }

    /// While the control plane is away, what the last view says is this node's is.
    async fn acquire(&self, name: &Name) -> bool {
        let is_fenced = {
            let mut state = self.state.lock();
            state.leases.insert(name.clone());
            state.fenced.contains(name)
        };
        if self.parts.control.acquire(name).await {
            self.state.lock().fenced.remove(name);
            return true;
        }
        !is_fenced && self.view().holder_of(&name.lease()).as_ref() == Some(&self.node)
    }

    async fn release(&self) {
        let kept = self.state.lock().leases.clone();
        self.parts.control.release_others(&kept).await;
    }

    /// Leases end when the control plane has not heard of this process for a while. Never ends.
    async fn tend_leases(&self) {
        let control = &self.parts.control;
        loop {
            sleep(RETRY).await;
            let kept = self.state.lock().leases.clone();
            let lost = kept.iter().filter(|log| control.is_free(log));
            join_all(lost.map(|log| control.acquire(log))).await;
            self.release().await;
        }
    }

    /// Tempo's distributors write to partitions of their own choice, and one of Takt's with an old view to some that are gone. Never ends.
    async fn survey(&self) {
        let is_live_store = self.roles.contains(&Role::LiveStore);
        let mut surveys = vec![
            (Role::BlockBuilder, Duty::Build, Topic::SPANS),
            (Role::Sampler, Duty::Sample, Topic::ARRIVALS),
        ];
        surveys.retain(|(role, ..)| is_live_store || self.roles.contains(role));
        if self.roles.contains(&Role::MetricsGenerator) {
            let both = [Topic::SPANS, Topic::ARRIVALS];
            surveys.extend(both.map(|topic| (Role::MetricsGenerator, Duty::Generate, topic)));
        }
        let mut found = BTreeMap::new();
        loop {
            for (_, duty, topic) in surveys.iter().copied() {
                let view = self.view();
                let is_stray = |number: &u32| {
                    plan::ring(&view, duty)
                        .iter()
                        .all(|it| it.number != *number)
                };
                let kafka = match duty {
                    Duty::Build | Duty::Sample => &self.parts.kafka,
                    Duty::Generate if view.generates() => &self.parts.of_generators,
                    Duty::Generate => continue,
                };
                match kafka.unread(topic, is_stray).await {
                    Ok(unread) => {
                        let strays = &mut self.state.lock().strays;
                        strays.retain(|(of, _), at| *of != duty || at.elapsed() < STRAY_FOR);
                        strays.extend(unread.iter().map(|it| ((duty, *it), Instant::now())));
                        // No answer needs what generators have yet to read.
                        found.extend((duty != Duty::Generate).then_some((duty, unread)));
                    }
                    Err(error) => {
                        tracing::debug!(%error, "cannot determine which Kafka partitions have unread records")
                    }
                }
            }
            let partitions = &self.parts.partitions;
            let logs = found
                .iter()
                .flat_map(|(duty, all)| all.iter().map(|it| partitions.name(*duty, *it)));
            self.lanes.found_unread(logs.collect());
            sleep(SURVEY_EVERY).await;
        }
    }

    fn share_memory(&self) {
        let state = self.state.lock();
        let kept = state.lanes.keys().filter(|(work, _)| *work != Work::Sample);
        let kept = kept.count();
        for (job, lane) in &state.lanes {
            lane.live.limit(match job.0 {
                Work::Sample => self.settings.dropped.live.max_bytes / (state.lanes.len() - kept),
                Work::Read | Work::Build | Work::Generate => {
                    self.settings.kept.live.max_bytes / kept
                }
            });
            self.parts.metrics.observe_lane(*job, lane);
        }
    }

    /// What the control plane waits for: that an heir has read everything, and that an inactive partition is in blocks.
    fn reports(&self, view: &View) -> Vec<PartitionReport> {
        let state = self.state.lock();
        let reports = view.partitions.iter().filter_map(|partition| {
            let holder = partition.holder(&self.node)?;
            let lane = state.answering(partition.number).find(|it| it.has_read())?;
            let is_stored = || lane.live.low_watermark() >= *lane.live.log().watch().borrow();
            let report = PartitionReport {
                ring: RingPurpose::Ingest.into(),
                partition: partition.number,
                epoch: holder.epoch,
                ready: holder.is_heir,
                flushed: partition.standing == Standing::Inactive && is_stored(),
            };
            (report.ready || report.flushed).then_some(report)
        });
        reports.collect()
    }
}

impl State {
    fn strays(&self, duty: Duty) -> Vec<u32> {
        let strays = self.strays.keys().filter(|(of, _)| *of == duty);
        strays.map(|(_, partition)| *partition).collect()
    }

    /// The lanes that have the spans of a partition.
    fn answering(&self, partition: u32) -> impl Iterator<Item = &Arc<Lane>> {
        let both = [Work::Read, Work::Build].into_iter();
        both.filter_map(move |work| self.lanes.get(&(work, partition)))
    }
}
