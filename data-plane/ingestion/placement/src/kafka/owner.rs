//! The jobs that one process at a time does for a partition: building blocks, sampling, and generating metrics.

use std::sync::Arc;
use std::time::Duration;

use futures::future::select_all;
use takt_follower::Role;
use takt_journal::bucket::{JournalName, PartitionRole};
use takt_journal::{JournalEngine as _, Log, Topic};
use takt_kafka::PartitionCheckpoints;
use takt_kit::Tasks;
use takt_lane::{JournalTopics, Lane};
use takt_meter::Meter;
use takt_peers::LocalOrPeer;
use tokio::time::sleep;

use super::{DRAIN_TIMEOUT, KafkaCluster, LINGER, PartitionJob, PartitionJobKind, random_epoch};
use crate::LaneError;
use crate::faults::PlacementFault;
use crate::lifecycle::{JournalWithTasks, LaneTasks};

/// How far back the first metrics generator of a partition starts. The topic may contain days of spans.
const GENERATE_FROM: Duration = Duration::from_secs(60);
const OBSERVE_EVERY: Duration = Duration::from_millis(500);

/// A topic of the partition that a metrics generator reads.
struct GeneratorSource {
    log: Arc<dyn Log>,
    /// The journal under whose name a loss of the topic's records is reported.
    reported_as: JournalName,
    /// Stops if Kafka loses records of the topic.
    tasks: Tasks,
}

impl KafkaCluster {
    /// Runs a job that needs a lease, and returns its result. Returns `None` if this process does not get the lease.
    pub(super) async fn run_with_lease(
        &self,
        job: PartitionJob,
        partition_role: PartitionRole,
        stop: &Tasks,
    ) -> Option<Result<(), LaneError>> {
        let name = self
            .deps
            .partitions
            .journal_name(partition_role, job.partition);
        let result = match (self.acquire_lease(&name).await, partition_role) {
            (false, _) => None,
            (true, PartitionRole::Generate) => Some(self.run_generator(&name, stop).await),
            (true, PartitionRole::Build | PartitionRole::Sample) => {
                Some(self.run_lane(job, &name, stop).await)
            }
        };
        self.leases.unmark_desired(&name);
        if matches!(result, Some(Err(LaneError::Fenced))) {
            self.state.lock().fenced.insert(name);
        }
        result
    }

    /// Requests the lease of a journal, and returns whether this process may act as the lease holder.
    ///
    /// If the request fails, the result is still true under two conditions: this process's copy of the settings shows
    /// it as the holder, and it has not noticed a takeover of the journal since its last grant.
    async fn acquire_lease(&self, name: &JournalName) -> bool {
        if self.leases.acquire(name).await {
            self.state.lock().fenced.remove(name);
            return true;
        }
        let is_fenced =
            self.state.lock().fenced.contains(name) && !PlacementFault::TrustStaleView.is_enabled();
        !is_fenced && self.deps.control.lease_holder(name).as_deref() == Some(self.node())
    }

    /// Takes over the bucket journal that stores a partition's checkpoints. The previous owner can no longer write to a
    /// topic of that journal once this process has opened the topic.
    async fn fence_previous_owner(
        &self,
        name: &JournalName,
    ) -> Result<JournalWithTasks, LaneError> {
        let (tasks, bucket) = (LaneTasks::default(), &self.deps.checkpoints);
        let journal = bucket.take_over_or_create(name.clone(), self.node(), &tasks.journal);
        let journal = journal.await?;
        Ok(JournalWithTasks { journal, tasks })
    }

    /// Lets a job finish its pending work and report its usage, and then releases the job's lease.
    async fn drain_and_release_lease(
        &self,
        life: &JournalWithTasks,
        meter: Option<&Meter>,
        stop: &Tasks,
    ) -> Result<(), LaneError> {
        let control = &*self.deps.control;
        match life.drain(control, meter, DRAIN_TIMEOUT, stop).await {
            // The usage is in the checkpoints, so the next owner reports it.
            Ok(()) | Err(LaneError::Unbilled) => {}
            Err(error) => return Err(error),
        }
        self.leases.unmark_desired(life.journal.name());
        self.leases.release_undesired().await;
        Ok(())
    }

    async fn run_lane(
        &self,
        job: PartitionJob,
        name: &JournalName,
        stop: &Tasks,
    ) -> Result<(), LaneError> {
        let open = async {
            let life = self.fence_previous_owner(name).await?;
            let source = life.tasks.journal.child();
            let (lane, meter) = match job.work {
                PartitionJobKind::Sample => self.start_sampler(&life, &source).await?,
                _ => self.start_builder(&life, &source).await?,
            };
            Ok::<_, LaneError>((life, source, lane, meter))
        };
        let (life, source, lane, meter) = tokio::select! {
            () = stop.stopped() => return Ok(()),
            opened = open => opened?,
        };
        let control = &self.deps.control;
        control.report_usage(meter.clone(), &life.tasks.stages.build);
        let unstored = (job.work == PartitionJobKind::Build).then(|| lane.live.clone());
        self.expose_lane_to_queries(job, lane);
        let served = life.run_until_fenced(async {
            tokio::select! {
                () = source.stopped() => {}
                () = stop.stopped() => {}
            }
        });
        let served = served.await;
        if source.is_stopped() && !matches!(served, Err(LaneError::Fenced)) {
            self.handle_data_loss(&life, unstored).await;
            return Err(LaneError::RecordsLost);
        }
        served?;
        self.drain_and_release_lease(&life, Some(&meter), stop)
            .await?;
        if job.work == PartitionJobKind::Sample && self.has_other_sampler() {
            // No other zone serves this lane, so even a stopping process waits for the next owner.
            sleep(LINGER).await;
        } else {
            self.linger_after_stop(stop).await;
        }
        Ok(())
    }

    fn has_other_sampler(&self) -> bool {
        let peers = &self.deps.peers;
        let samplers = peers.available_members(&self.view(), Role::Sampler);
        let mut samplers = samplers.values();
        samplers.any(|it| matches!(it, LocalOrPeer::Remote(..)))
    }

    async fn start_builder(
        &self,
        JournalWithTasks { journal, tasks }: &JournalWithTasks,
        source: &Tasks,
    ) -> Result<(Lane, Meter), LaneError> {
        let (name, checkpoints) = (
            journal.name(),
            PartitionCheckpoints::Own(journal.open(Topic::SPANS).await?),
        );
        let spans = self.open_partition(name, Topic::SPANS, checkpoints, source);
        let (spans, metrics) = (spans.await?, self.deps.meter.metrics());
        let meter = Meter::open_in_journal(&spans, &spans, &name.to_string(), metrics);
        meter.claim_spans_in(self.deps.checkpoints.store(), self.deps.checkpoints.root());
        meter.reread_recent_spans(&spans).await;
        let settings = self.settings.lane.kept.clone();
        let cx = tasks.lane_context(&self.deps.lane, random_epoch(name));
        let lane = Lane::start_builder(spans, Some(meter.clone()), settings, &cx);
        Ok((lane, meter))
    }

    /// Starts the sampler of a partition. The sampler reads undecided spans from Kafka and writes the kept ones back to
    /// Kafka. It stores its decisions and the dropped spans in the bucket.
    async fn start_sampler(
        &self,
        JournalWithTasks { journal, tasks }: &JournalWithTasks,
        source: &Tasks,
    ) -> Result<(Lane, Meter), LaneError> {
        let (name, partition) = (journal.name(), journal.name().slot);
        let in_bucket = JournalTopics::open(journal, journal).await?;
        let checkpoints = PartitionCheckpoints::Own(in_bucket.arrivals);
        let arrivals = self.open_partition(name, Topic::ARRIVALS, checkpoints, source);
        let topics = JournalTopics {
            arrivals: arrivals.await?,
            spans: self
                .deps
                .broker
                .with_partition_appender(partition, in_bucket.spans),
            ..in_bucket
        };
        let metrics = self.deps.meter.metrics();
        let meter =
            Meter::open_in_journal(&topics.spans, &topics.arrivals, &name.to_string(), metrics);
        meter.claim_spans_in(self.deps.checkpoints.store(), self.deps.checkpoints.root());
        meter.reread_recent_spans(&topics.arrivals).await;
        let mut settings = self.settings.lane.clone();
        let extension = format!("{partition}.json");
        settings.learned_state_path = settings
            .learned_state_path
            .map(|it| it.with_extension(extension));
        let cx = tasks.lane_context(&self.deps.lane, random_epoch(name));
        Ok((Lane::start_sampler(topics, &meter, settings, &cx), meter))
    }

    /// Runs the metrics generator of a partition. The generator continues the Prometheus series that the partition's
    /// previous owner saved.
    async fn run_generator(&self, name: &JournalName, stop: &Tasks) -> Result<(), LaneError> {
        let has_arrivals = || name.slot < self.deps.broker.partition_count(Topic::ARRIVALS);
        let topics = [Topic::SPANS, Topic::ARRIVALS];
        let topics = &topics[..1 + usize::from(has_arrivals())];
        let open = async {
            let life = self.fence_previous_owner(name).await?;
            let started = self.start_generator(&life, topics).await?;
            Ok::<_, LaneError>((life, started))
        };
        let (life, (generator, sources)) = tokio::select! {
            () = stop.stopped() => return Ok(()),
            opened = open => opened?,
        };
        // When the topic of arrivals is created, the job restarts with both topics.
        let observe = async {
            while topics.contains(&Topic::ARRIVALS) || !has_arrivals() {
                let lag = sources
                    .iter()
                    .map(|it| it.log.lag())
                    .max()
                    .unwrap_or_default();
                let job = PartitionJobKind::Generate.job_for_partition(name.slot);
                self.deps
                    .metrics
                    .set_lag(job, generator.unread_records(), lag);
                sleep(OBSERVE_EVERY).await;
            }
        };
        let any_loss = select_all(sources.iter().map(|it| Box::pin(it.tasks.stopped())));
        let served = life.run_until_fenced(async {
            tokio::select! {
                () = stop.stopped() => {}
                () = observe => {}
                _ = any_loss => {}
            }
        });
        let served = served.await;
        // The sources also stop with the journal's tasks, which is no sign of a loss.
        if sources.iter().any(|it| it.tasks.is_stopped())
            && !life.tasks.journal.is_stopped()
            && !matches!(served, Err(LaneError::Fenced))
        {
            for source in &sources {
                if source.tasks.is_stopped() {
                    self.report_loss_with_retries(&source.reported_as).await;
                }
            }
            return Err(LaneError::RecordsLost);
        }
        served?;
        self.drain_and_release_lease(&life, None, stop).await
    }

    async fn start_generator(
        &self,
        JournalWithTasks { journal, tasks }: &JournalWithTasks,
        topics: &[Topic],
    ) -> Result<(takt_generator::GeneratorHandle, Vec<GeneratorSource>), LaneError> {
        let (broker, partition) = (&self.deps.generator_broker, journal.name().slot);
        let (instance, series) = (
            broker.partition_name(partition),
            journal.open(Topic::SERIES).await?,
        );
        let (mut generator, handle) = self.deps.generators.create_generator(&instance, series);
        let since = self.deps.lane.clock.now().minus(GENERATE_FROM);
        let mut sources = Vec::new();
        for topic in topics.iter().copied() {
            let (at, checkpoints) = (
                (topic, partition),
                PartitionCheckpoints::Own(journal.open(topic).await?),
            );
            let role = match topic == Topic::ARRIVALS {
                true => PartitionRole::Sample,
                false => PartitionRole::Build,
            };
            let reported_as = self.deps.partitions.journal_name(role, partition);
            let source = tasks.journal.child();
            let report = Box::pin(self.report_data_loss(&reported_as));
            // Records expire unread whenever metrics are disabled for long. The block builder or the sampler reports
            // them if it has not processed them either.
            let taken = broker.open(at, checkpoints, report, false, &source).await?;
            generator.add_generator_only_log(
                &taken,
                broker.first_offset_since(at, &*taken.log, since).await?,
            );
            sources.push(GeneratorSource {
                log: taken.log,
                reported_as,
                tasks: source,
            });
        }
        let tasks = &tasks.stages.build;
        tasks.spawn("metrics_generator", generator.run(tasks.clone()));
        Ok((handle, sources))
    }
}
