//! The lane of one partition, from its start to its end.

use std::sync::Arc;
use std::time::Duration;

use takt_journal::bucket::{Duty, Follower, Held, Missed, Name};
use takt_journal::{Log, Logs as _, Note, OpenError, Taken, Topic};
use takt_kafka::{Generations, Opened};
use takt_kit::Tasks;
use takt_live::Live;
use takt_meter::Meter;
use takt_peers::Tenure;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, timeout};

use super::{Job, Keeper, Work, rescue};
use crate::Lane;
use crate::keeper::Groups;
use crate::pipeline::{self, Topics};

/// How often a live store looks for the notes of the block builder.
const FOLLOW_EVERY: Duration = Duration::from_millis(500);
/// Its segments are cut by those notes. It seals one by itself only when it has so many times the size of a block.
const SEGMENT_TIMES: usize = 4;
/// So long a lane goes on answering when it is another's: a frontend may hear of that later.
const LINGER: Duration = Duration::from_secs(2);
/// So long a stage is given to write what it has. What it does not write, the next one reads again.
const DRAIN_WITHIN: Duration = Duration::from_secs(30);
/// How long a live store leaves it to the block builder to store spans that Kafka has lost.
const RESCUE_AFTER: Duration = Duration::from_secs(15);
/// A generator that is the first on its partition begins so long ago: the topic may hold days.
const GENERATE_FROM: Duration = Duration::from_secs(60);

/// Why a lane is not there, or no longer.
#[derive(Debug, thiserror::Error)]
pub(super) enum Ended {
    #[error(transparent)]
    Notes(#[from] OpenError),
    #[error(transparent)]
    Kafka(#[from] takt_kafka::Error),
    #[error(transparent)]
    Missed(#[from] Missed),
    #[error("another process has taken over the partition")]
    Fenced,
    #[error("ingestion from the partition failed")]
    Failed,
    #[error("Kafka has lost records of the partition")]
    RecordsLost,
}

/// The result of following a partition that has to be reopened.
struct Reopen {
    /// Whether the block builder has skipped records whose spans this live store may hold.
    needs_rescue: bool,
    /// A redaction that waits until this is dropped.
    _purge: Option<oneshot::Sender<()>>,
}

impl Keeper {
    /// Opens the partition that a block builder, live store or sampler reads. `source` stops if it loses records later.
    async fn open_partition(
        &self,
        name: &Name,
        topic: Topic,
        opened: Opened,
        source: &Tasks,
    ) -> Result<Taken, Ended> {
        let resume = self.parts.kafka.resume((topic, name.slot), opened).await?;
        if resume.has_lost_records() {
            self.report_loss(name).await?;
        }
        Ok(resume.open(source).await?)
    }

    /// Has a partition's spans at hand for questions, and lets go of those that are in blocks.
    pub(super) async fn read(&self, partition: u32, stop: &Tasks) -> Result<(), Ended> {
        let (groups, name) = (
            Groups::default(),
            self.parts.partitions.name(Duty::Build, partition),
        );
        let source = groups.logs.child();
        let open = async {
            let notes = self.parts.partitions.notes().follow(&name).await?;
            let opened = Opened::Followed(name.id(Topic::SPANS), notes.cuts().clone());
            let taken = self.open_partition(&name, Topic::SPANS, opened, &source);
            Ok::<_, Ended>((taken.await?, notes))
        };
        let (taken, notes) = tokio::select! {
            () = stop.stopped() => return Ok(()),
            opened = open => opened?,
        };
        let mut settings = self.settings.kept.live;
        settings.max_segment_spans = settings.max_segment_spans.saturating_mul(SEGMENT_TIMES);
        settings.max_segment_bytes = settings.max_segment_bytes.saturating_mul(SEGMENT_TIMES);
        let mut lane =
            pipeline::start_reading(taken, settings, &self.parts.pipeline, &groups.stages);
        let (live, (purge, mut purges)) = (lane.live.clone(), mpsc::channel(1));
        lane.purge = Some(purge);
        self.add((Work::Read, partition), name.clone(), lane);
        let failed = async {
            groups.failed().await;
            // The consumer fails when records are lost, and the spans that it has read must stay.
            if source.is_stopped() {
                std::future::pending::<()>().await;
            }
        };
        let ended = tokio::select! {
            () = self.relieved(stop) => Ok(None),
            () = failed => Err(Ended::Failed),
            followed = self.follow(notes, &live, &mut purges, &source) => followed.map(Some).map_err(Ended::from),
        };
        let is_lost = source.is_stopped();
        if is_lost || matches!(&ended, Ok(Some(reopen)) if reopen.needs_rescue) {
            stop_consumer(&groups).await;
            self.rescue(&live).await;
        }
        if is_lost {
            self.report_loss_with_retries(&name).await;
        }
        ended.map(drop)
    }

    /// Ends when the partition is to be read anew.
    async fn follow(
        &self,
        mut notes: Follower,
        live: &Live,
        purges: &mut mpsc::Receiver<oneshot::Sender<()>>,
        source: &Tasks,
    ) -> Result<Reopen, Missed> {
        // The checkpoints up to a loss. After a loss, the builder's mark also passes records that are in no block.
        let mut cuts = notes.cuts().clone();
        let (at_start, mut lost_at) = (Generations::of(&cuts), None);
        // Whether spans may be here, or may yet be read, that the notes have in blocks.
        let mut is_due = false;
        loop {
            let purge = timeout(FOLLOW_EVERY, purges.recv()).await.ok().flatten();
            let mut after_loss = None;
            while let Some(new) = notes.next().await? {
                after_loss = Some(Generations::of(notes.cuts())).filter(|now| *now != at_start);
                if after_loss.is_some() {
                    break;
                }
                new.iter().for_each(|note| cuts.apply(note));
                new.into_iter().for_each(|note| match note {
                    Note::Stored(tenant, block) => {
                        self.parts.pipeline.kept.tell(tenant, block);
                        is_due = true;
                    }
                    Note::Mark(_) | Note::All(_) => is_due = true,
                    _ => {}
                });
            }
            if is_due {
                let (live, cuts) = (live.clone(), cuts.clone());
                is_due = live.consumed() < cuts.end();
                takt_kit::blocking(move || live.release_covered(&cuts)).await;
            }
            let held = live.low_watermark()..live.consumed();
            let has_waited = source.is_stopped()
                && (purge.is_some()
                    || held.is_empty()
                    || lost_at.get_or_insert_with(Instant::now).elapsed() >= RESCUE_AFTER);
            // A trace that has grown stays whole, and a redaction must not leave its earlier spans here.
            let must_purge = purge.is_some() && held.start < cuts.mark();
            if after_loss.is_some() || has_waited || must_purge {
                return Ok(Reopen {
                    needs_rescue: after_loss.is_some_and(|now| !now.retains(&held)),
                    _purge: purge,
                });
            }
        }
    }

    /// Fences whoever had a duty before, and does it.
    pub(super) async fn own(&self, job: Job, name: Name, stop: &Tasks) -> Result<(), Ended> {
        let groups = Groups::default();
        let source = groups.logs.child();
        let open = async {
            let notes = self.parts.partitions.notes();
            let held = notes
                .take_notes(name.clone(), &self.node, &groups.logs)
                .await?;
            let started = match job.0 {
                Work::Sample => self.sample(&held, &groups, &source).await?,
                _ => self.build(&held, &groups, &source).await?,
            };
            Ok::<_, Ended>((held, started))
        };
        let (held, (lane, meter)) = tokio::select! {
            () = stop.stopped() => return Ok(()),
            opened = open => opened?,
        };
        let control = &self.parts.control;
        control.report(meter.clone(), &groups.stages.build);
        let built = (job.0 == Work::Build).then(|| lane.live.clone());
        self.add(job, name.clone(), lane);
        tokio::select! {
            biased;
            () = held.lost() => return Err(Ended::Fenced),
            () = source.stopped() => {
                self.end_after_loss(&held, built, &groups).await;
                return Err(Ended::RecordsLost);
            }
            () = groups.failed() => return Err(Ended::Failed),
            () = stop.stopped() => {}
        }
        let finish = async {
            for stage in [&groups.stages.sample, &groups.stages.build] {
                stage.stop();
                stage.drain(DRAIN_WITHIN).await;
            }
            // Otherwise the next one does: it is in the notes.
            let _reported = control.report_rest(&meter).await;
        };
        tokio::select! {
            () = held.lost() => return Err(Ended::Fenced),
            () = finish => {}
        }
        self.state.lock().leases.remove(&name);
        self.release().await;
        self.relieved(stop).await;
        Ok(())
    }

    /// Reports that a partition has lost records. A block builder also stores the spans that it still holds in `built`.
    async fn end_after_loss(&self, held: &Held, built: Option<Live>, groups: &Groups) {
        let flush = async {
            if let Some(live) = built {
                stop_consumer(groups).await;
                rescue::flush_builder(&live).await;
            }
        };
        let finish = async { futures::join!(flush, self.report_loss_with_retries(held.name())) };
        let shutdown = async {
            self.tasks.stopped().await;
            sleep(DRAIN_WITHIN).await;
        };
        tokio::select! {
            ((), ()) = finish => {}
            () = held.lost() => {}
            () = shutdown => {}
        }
    }

    async fn build(
        &self,
        held: &Held,
        groups: &Groups,
        source: &Tasks,
    ) -> Result<(Lane, Meter), Ended> {
        let notes = Opened::Own(held.take(Topic::SPANS).await?);
        let spans = self
            .open_partition(held.name(), Topic::SPANS, notes, source)
            .await?;
        let meter = Meter::within(
            &spans,
            &spans,
            &held.name().to_string(),
            self.parts.meters.clone(),
        );
        let (settings, parts) = (self.settings.kept.clone(), &self.parts.pipeline);
        let lane = pipeline::start_building(spans, meter.clone(), settings, parts, &groups.stages);
        Ok((lane, meter))
    }

    /// Arrivals and what is kept are in Kafka; decisions and what is dropped are in the bucket.
    async fn sample(
        &self,
        held: &Held,
        groups: &Groups,
        source: &Tasks,
    ) -> Result<(Lane, Meter), Ended> {
        let (kafka, partition) = (&self.parts.kafka, held.name().slot);
        let notes = Topics::take(held, held).await?;
        let arrivals = Opened::Own(notes.arrivals);
        let arrivals = self.open_partition(held.name(), Topic::ARRIVALS, arrivals, source);
        let topics = Topics {
            arrivals: arrivals.await?,
            spans: kafka.copying(partition, notes.spans),
            ..notes
        };
        let meter = Meter::within(
            &topics.spans,
            &topics.arrivals,
            &held.name().to_string(),
            self.parts.meters.clone(),
        );
        let mut settings = self.settings.clone();
        settings.learned = settings
            .learned
            .map(|file| file.with_extension(format!("{partition}.json")));
        let lane = pipeline::start_sampling(
            topics,
            meter.clone(),
            settings,
            &self.parts.pipeline,
            &groups.stages,
        );
        Ok((lane, meter))
    }

    /// Fences whoever has made metrics from a partition, and goes on with their counts.
    pub(super) async fn generate(&self, name: Name, stop: &Tasks) -> Result<(), Ended> {
        let (groups, partition) = (Groups::default(), name.slot);
        let has_arrivals = || partition < self.parts.kafka.partitions(Topic::ARRIVALS);
        let topics = [Topic::SPANS, Topic::ARRIVALS];
        let topics = &topics[..1 + usize::from(has_arrivals())];
        let open = async {
            let notes = self.parts.partitions.notes();
            let held = notes
                .take_notes(name.clone(), &self.node, &groups.logs)
                .await?;
            let started = self.start_generator(&held, topics, &groups).await?;
            Ok::<_, Ended>((held, started))
        };
        let (held, (generator, logs)) = tokio::select! {
            () = stop.stopped() => return Ok(()),
            opened = open => opened?,
        };
        // When arrivals come to be, it begins anew with both.
        let observe = async {
            while topics.contains(&Topic::ARRIVALS) || !has_arrivals() {
                let lag = logs.iter().map(|log| log.lag()).max().unwrap_or_default();
                self.parts
                    .metrics
                    .observe((Work::Generate, partition), generator.unread(), lag);
                sleep(FOLLOW_EVERY).await;
            }
        };
        tokio::select! {
            biased;
            () = held.lost() => return Err(Ended::Fenced),
            () = groups.failed() => return Err(Ended::Failed),
            () = stop.stopped() => {}
            () = observe => {}
        }
        groups.stages.live.stop();
        groups.stages.live.drain(DRAIN_WITHIN).await;
        self.state.lock().leases.remove(&name);
        self.release().await;
        Ok(())
    }

    async fn start_generator(
        &self,
        held: &Held,
        topics: &[Topic],
        groups: &Groups,
    ) -> Result<(takt_generator::Handle, Vec<Arc<dyn Log>>), Ended> {
        let (kafka, partition) = (&self.parts.of_generators, held.name().slot);
        let checkpoints = held.take(Topic::SERIES).await?;
        let (mut generator, handle) = self
            .parts
            .generators
            .add(&kafka.label(partition), checkpoints);
        let (since, mut logs) = (
            self.parts.pipeline.clock.now().minus(GENERATE_FROM),
            Vec::new(),
        );
        for at in topics.iter().map(|topic| (*topic, partition)) {
            let notes = Opened::Own(held.take(at.0).await?);
            let taken = kafka.resume(at, notes).await?.open(&groups.logs).await?;
            generator.own(&taken, kafka.first_since(at, &*taken.log, since).await?);
            logs.push(taken.log);
        }
        let tasks = &groups.stages.live;
        tasks.spawn("metrics_generator", generator.run(tasks.clone()));
        Ok((handle, logs))
    }

    fn add(&self, job: Job, log: Name, mut lane: Lane) {
        let term = takt_kit::ids::seed();
        lane.tenure = Some(Tenure { log, term });
        let lane = Arc::new(lane);
        self.lanes.add(Arc::clone(&lane));
        self.state.lock().lanes.insert(job, lane);
    }

    /// Completes a little after a lane is not wanted any more, or as soon as the process stops.
    async fn relieved(&self, stop: &Tasks) {
        stop.stopped().await;
        let _over = timeout(LINGER, self.tasks.stopped()).await;
    }
}

/// Stops adding spans to the live store of a lane.
async fn stop_consumer(groups: &Groups) {
    groups.stages.live.stop();
    groups.stages.live.drain(DRAIN_WITHIN).await;
}
