//! The sampler reads acknowledged spans from the *arrivals* journal, and copies the kept ones to the *spans* journal.
//!
//! ```text
//! arrivals ──read──► Window ──decisions──► decisions ──then──► arrivals, read again ──kept spans──► spans
//! ```
//! The sampler saves a decision before it copies any span because of that decision, and each copy names its source
//! record. After a restart, the sampler therefore continues after the last copy and reuses its saved decisions (ADR
//! 49). Spans that are certain to be kept are copied on the first read (ADR 53). Traces that wait for their root span
//! are copied in a third pass (ADR 53). [`takt_sampling`] makes the decisions.
//!
//! The steps form a pipeline: the sampler reads on (`reading`) while the decisions and copies of
//! earlier rounds are being written (`writing`). If it still falls behind, `admission` rejects spans.

mod admission;
mod arriving;
mod backlog;
mod checkpoints;
mod copy;
mod handle;
mod metrics;
mod reading;
mod repeats;
mod round;
mod standby;
mod stats_file;
mod time_budgets;
mod warnings;
mod writing;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use futures::FutureExt as _;
use parking_lot::Mutex;
use takt_follower::{View, ViewHandle};
use takt_journal::{NewRecord, Offset, OpenedLog, ReadError};
use takt_kit::{Clock, Tasks};
use takt_meter::Meter;
use takt_model::TenantId;
use takt_peers::ShardSizes;
use takt_recent::{SamplerLag, SamplerProgress, SamplerReader, UncopiedRecords};
use takt_sampling::{ResumeOffsets, SamplingWindow, SpanCopyOffsets, TrafficStatsByTenant};
use tokio::sync::{Semaphore, watch};
use tokio::time::Instant;

use crate::QueryAdapter;
use admission::Admission;
use backlog::Backlog;
use checkpoints::{DecisionRecordEncoder, LatestStatsCheckpoints};
use copy::{SpanCopier, SpanCopyPass};
pub use handle::{CompletedOffsets, SamplerHandle};
pub use metrics::Metrics;
use repeats::RepeatedArrivals;
use round::Handoff;
pub use standby::StandbySampler;
use time_budgets::PolicyTimeBudgets;
pub use warnings::SamplingWarnings;
use writing::append_with_retries;

/// Maximum size of one read from a journal.
const BATCH_BYTES: usize = 8 << 20;
/// Maximum memory for the rounds that are read but not completely written.
const MAX_ROUNDS_BYTES: usize = 32 << 20;
/// How often the journals are truncated.
const TRUNCATE_EVERY: Duration = Duration::from_secs(2);

/// The dependencies of a sampler.
#[derive(Debug)]
pub struct SamplerDeps {
    pub arrivals: OpenedLog,
    pub decisions: OpenedLog,
    /// The journal for kept spans. Its checkpoints record how far the sampler has copied from `arrivals`.
    pub spans: OpenedLog,
    /// The journal for dropped spans, which are stored for a limited time.
    pub dropped: OpenedLog,
    /// The file for the traffic statistics that sampling policies have learned. `None` in a bucket cluster if the
    /// journal was taken over from another process.
    pub learned: Option<PathBuf>,
    pub view: ViewHandle,
    pub clock: Arc<dyn Clock>,
    /// Counts the tenants' usage, if present.
    pub meter: Option<Meter>,
    pub samplers: SamplerGroup,
    pub metrics: Metrics,
    pub warnings: SamplingWarnings,
}

/// The samplers among which a tenant's traces and sampling budgets are divided.
#[derive(Debug, Clone)]
pub enum SamplerGroup {
    /// One for each process in the tenant's shard.
    Processes(ShardSizes),
    /// One for each of the tenant's Kafka partitions.
    Partitions,
}

impl SamplerGroup {
    fn count(&self, view: &View, tenant: &TenantId) -> usize {
        match self {
            Self::Processes(sizes) => sizes.tenant_members(view, tenant, |_| true).len(),
            Self::Partitions => view.tenant_partitions(tenant, u32::MAX).len(),
        }
    }
}

/// Applies tail sampling to one journal of arrivals (acknowledged spans that wait for a sampling decision).
#[derive(Debug)]
pub struct Sampler {
    deps: SamplerDeps,
    window: Arc<Mutex<SamplingWindow>>,
    /// The offset after the last record that was read from the journal of arrivals.
    read: watch::Sender<Offset>,
    copied: watch::Sender<SpanCopyOffsets>,
    backlog: Mutex<Backlog>,
    repeats: RepeatedArrivals,
    admission: Arc<Admission>,
    /// One permit for each unused byte of `MAX_ROUNDS_BYTES`.
    round_memory: Semaphore,
    /// The number of rounds whose decisions are durable.
    saved_rounds: watch::Sender<u64>,
    completed: watch::Sender<CompletedOffsets>,
    /// Whether the sampler may truncate the journal of arrivals.
    owns_arrivals: bool,
    truncated_to: watch::Sender<Offset>,
    /// The offset before which the journal of decisions is no longer needed.
    expired_decisions: AtomicU64,
    started_at: Instant,
    lag: watch::Sender<SamplerLag>,
    uncopied: watch::Sender<UncopiedRecords>,
    /// The offset in the journal of arrivals up to which the meter has saved the tenants' usage.
    metered: AtomicU64,
    allowances: Arc<Mutex<PolicyTimeBudgets>>,
    checkpoints: Arc<Mutex<DecisionRecordEncoder>>,
}

/// Why a sampler has failed.
#[derive(Debug, thiserror::Error)]
pub enum SamplerError {
    #[error("the journal cannot be read")]
    Journal(#[from] ReadError),
    #[error("the sampler thread stopped unexpectedly")]
    Thread(#[from] tokio::task::JoinError),
}

impl Sampler {
    #[must_use]
    pub fn new(settings: takt_sampling::Settings, deps: SamplerDeps) -> (Self, SamplerHandle) {
        deps.warnings.add_sampler();
        let arrivals = &deps.arrivals;
        let (source, end) = (arrivals.log.id(), *arrivals.log.watch_end().borrow());
        let copied = |to: &OpenedLog, pass: SpanCopyPass| {
            to.checkpoints
                .next_offset_to_copy(pass.origin_log_id(source))
        };
        let from =
            copied(&deps.spans, SpanCopyPass::Held).max(arrivals.checkpoints.low_watermark());
        if let Some(meter) = &deps.meter {
            meter.track_sampler_input_log(source, end);
        }
        let due = [&deps.spans, &deps.dropped].map(|to| copied(to, SpanCopyPass::Due));
        let resumed = ResumeOffsets {
            ahead: copied(&deps.spans, SpanCopyPass::Ahead).0,
            due: due[0].max(due[1]).0,
            end: end.0,
        };
        let learned = deps.learned.as_deref().map(stats_file::load);
        let window =
            SamplingWindow::new(settings, learned.unwrap_or_default()).with_resume_offsets(resumed);
        let backlog = Backlog::new(settings, from, due[0]..end);
        let admission = Admission::new(arrivals, settings.wait, deps.metrics.clone());
        let sampler = Self {
            window: Arc::new(Mutex::new(window)),
            read: watch::Sender::new(from),
            copied: watch::Sender::new(SpanCopyOffsets {
                due: from.0,
                held: from.0,
            }),
            lag: watch::Sender::new(SamplerLag::new(backlog.lag())),
            uncopied: watch::Sender::new(backlog.uncopied_records()),
            backlog: Mutex::new(backlog),
            repeats: RepeatedArrivals::default(),
            admission: Arc::new(admission),
            round_memory: Semaphore::new(MAX_ROUNDS_BYTES),
            saved_rounds: watch::Sender::new(0),
            completed: watch::Sender::new(CompletedOffsets {
                read: from,
                decided: from,
            }),
            owns_arrivals: true,
            truncated_to: watch::Sender::new(from),
            expired_decisions: AtomicU64::new(0),
            started_at: Instant::now(),
            metered: AtomicU64::new(from.0),
            allowances: Arc::default(),
            checkpoints: Arc::new(Mutex::new(DecisionRecordEncoder::new(
                deps.decisions.appender.max_record_bytes(),
            ))),
            deps,
        };
        let handle = sampler.handle();
        (sampler, handle)
    }

    fn handle(&self) -> SamplerHandle {
        let progress = SamplerProgress {
            read: self.read.subscribe(),
            copied: self.copied.subscribe(),
            lag: self.lag.subscribe(),
            uncopied: self.uncopied.subscribe(),
        };
        let log = Arc::clone(&self.deps.arrivals.log);
        SamplerHandle {
            reader: SamplerReader::new(
                Arc::new(QueryAdapter(Arc::clone(&log))),
                Arc::clone(&self.window),
                progress,
            ),
            log,
            appender: Arc::<Admission>::clone(&self.admission),
            admission: Arc::clone(&self.admission),
            meter: self.deps.meter.clone(),
            completed: self.completed.subscribe(),
            truncated_to: self.truncated_to.subscribe(),
            window: Arc::clone(&self.window),
        }
    }

    /// Samples until `tasks` stop. Undecided traces stay in the journal of arrivals for the next start.
    ///
    /// # Errors
    /// Fails if a journal cannot be read. Continuing would hide the loss of acknowledged spans.
    pub async fn run(self, tasks: Tasks) -> Result<(), SamplerError> {
        self.load_sampling_decisions().await?;
        // An adopted journal repeats the counts in its former owner's file, and that process imports them.
        if self.deps.learned.is_some() {
            self.window.lock().import_earlier_counts();
        }

        let rounds = Handoff::new();
        let saved = Handoff::new();
        let copies = Handoff::new();
        let ((), are_decisions_saved, (), (), ()) = futures::try_join!(
            self.read_arrivals(&rounds, &tasks),
            self.save_decisions(&rounds, &saved, &tasks).map(Ok),
            self.copy_rounds(&saved, &copies, &tasks),
            self.write_copies(&copies, &tasks).map(Ok),
            self.truncate_journals(&tasks).map(Ok),
        )?;
        if !are_decisions_saved {
            // Save nothing, because the learned state includes traces that the next run decides again.
            return Ok(());
        }

        self.save_traffic_stats().await;
        let stats =
            self.encode_decision_records(|encoder, stats| encoder.encode_final_stats(stats));
        append_with_retries(&*self.deps.decisions.appender, stats.await?, &tasks).await;
        if let Err(error) = self.truncate_arrivals().await {
            tracing::debug!(%error, "cannot truncate the sampler's journal; after a restart, the sampler reads some records that it has already processed");
        }
        Ok(())
    }

    async fn save_traffic_stats(&self) {
        let Some(path) = self.deps.learned.clone() else {
            return;
        };
        let (window, view) = (Arc::clone(&self.window), self.deps.view.load());
        if let Err(error) =
            takt_kit::blocking(move || stats_file::save(&path, &window, &view)).await
        {
            tracing::warn!(%error, "cannot save the learned state of sampling policies; after a restart, the policies would have to learn the traffic patterns again");
        }
    }

    /// Loads the sampling decisions and traffic statistics that earlier owners of the journal have saved.
    async fn load_sampling_decisions(&self) -> Result<(), SamplerError> {
        let OpenedLog {
            log, checkpoints, ..
        } = &self.deps.decisions;
        let (mut next, end) = (checkpoints.low_watermark(), *log.watch_end().borrow());
        let mut latest = LatestStatsCheckpoints::default();
        while next < end {
            let batch = log.read(next, BATCH_BYTES).await?;
            let window = Arc::clone(&self.window);
            next = batch.next;
            latest = takt_kit::spawn_blocking(move || {
                let mut window = window.lock();
                for record in batch.records {
                    let (decisions, checkpoint) = takt_sampling::decode(&record.body);
                    window.rotate_decision_cache(record.received, record.offset.0);
                    window.load_decisions(&record.tenant, &decisions);
                    latest.record(&record.tenant, checkpoint);
                }
                if next >= end {
                    latest.restore_into(window.traffic_stats_mut());
                }
                latest
            })
            .await?;
        }
        Ok(())
    }

    /// Changes the backlog, and publishes its lag and its oldest records to queries.
    fn update_backlog(&self, change: impl FnOnce(&mut Backlog)) {
        let mut backlog = self.backlog.lock();
        change(&mut backlog);
        self.lag.send_modify(|lag| lag.update(backlog.lag()));
        self.uncopied.send_replace(backlog.uncopied_records());
    }

    fn new_span_copier(&self, pass: SpanCopyPass) -> SpanCopier {
        let origin = pass.origin_log_id(self.deps.arrivals.log.id());
        SpanCopier {
            window: Arc::clone(&self.window),
            metrics: self.deps.metrics.clone(),
            view: self.deps.view.load(),
            pass,
            origin,
            kept_from: self.deps.spans.checkpoints.next_offset_to_copy(origin),
            dropped_from: self.deps.dropped.checkpoints.next_offset_to_copy(origin),
            now: self.deps.clock.now(),
        }
    }

    /// Returns records for the journal of decisions, whose bodies `encode` computes on a blocking thread.
    async fn encode_decision_records(
        &self,
        encode: impl FnOnce(
            &mut DecisionRecordEncoder,
            &TrafficStatsByTenant,
        ) -> Vec<(TenantId, Vec<u8>)>
        + Send
        + 'static,
    ) -> Result<Vec<NewRecord>, SamplerError> {
        let (checkpoints, window) = (Arc::clone(&self.checkpoints), Arc::clone(&self.window));
        let bodies = move || encode(&mut checkpoints.lock(), window.lock().traffic_stats_mut());
        let bodies = takt_kit::spawn_blocking(bodies).await?;
        let now = self.deps.clock.now();
        let records = bodies
            .into_iter()
            .map(|(tenant, body)| NewRecord::new(&tenant, now, body.into()));
        Ok(records.collect())
    }
}

impl Drop for Sampler {
    fn drop(&mut self) {
        self.deps.warnings.remove_sampler();
    }
}
