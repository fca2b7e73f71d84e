//! The task that generates metrics from the spans of one journal. It counts spans and saves the counts in a checkpoint.
//! It then queues samples for remote write, and lets the journal discard the counted records.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::select_all;
use parking_lot::Mutex;
use takt_follower::View;
use takt_journal::{AppendError, Log, NewRecord, Offset, OpenedLog, ReadError};
use takt_kit::Tasks;
use takt_model::{TenantId, UnixNano};
use tokio::sync::{Notify, mpsc, oneshot, watch};
use tokio::time::{Instant, sleep, timeout};

use crate::guarded_log::{LogReaderRequests, TruncationGuardedLog};
use crate::removal::RemovalRequest;
use crate::state::GeneratorCheckpoint;
use crate::tenant::{duration_millis, unix_millis};
use crate::{GeneratorState, GeneratorsInner};

/// Maximum number of bytes to read from a log at once.
const BATCH_BYTES: usize = 4 << 20;
/// Interval at which the generator advances its clock to expire old state, even if no records arrive.
const TICK: Duration = Duration::from_millis(250);
/// Delay before retrying a failed checkpoint.
const RETRY: Duration = Duration::from_secs(1);
/// Time for which a generator keeps reading during shutdown. The remaining records are read after the next start.
const SHUTDOWN_READ_TIMEOUT: Duration = Duration::from_secs(2);

/// The task that derives metrics from the spans of one lane (a journal and its readers).
#[derive(Debug)]
pub struct Generator {
    shared: Arc<GeneratorsInner>,
    state: Arc<Mutex<GeneratorState>>,
    checkpoints: OpenedLog,
    sources: Vec<SpanLogReader>,
    /// The offset up to which the last checkpoint covers each log of spans, by log ID.
    offsets: BTreeMap<String, u64>,
    was_used: bool,
    /// Whether a tenant's overrides have changed since the last checkpoint. A change forces a new checkpoint. Otherwise
    /// a replay after a crash would apply the new overrides to spans that were already reported under the old ones.
    is_reconfigured: bool,
    /// The control plane's settings that the generator currently applies. `is_used` is whether they enable metrics for
    /// any tenant.
    view: Arc<View>,
    is_used: bool,
    /// Milliseconds by which the collection intervals are shifted, so that generators do not all send at once.
    phase: u64,
    /// The collection interval in which the generator last saved its state, numbered from the Unix epoch.
    interval: u64,
    checkpoint_failed_at: Option<Instant>,
    advanced_at: Instant,
    wake: Arc<Notify>,
    removals: mpsc::Receiver<RemovalRequest>,
    /// Whether the last checkpoint has series that were removed since then.
    has_unsaved_removal: bool,
    finishing: Tasks,
    unread: watch::Sender<u64>,
}

/// A handle to stop a generator gracefully, and to get the number of records that it has not read yet.
#[derive(Debug, Clone)]
pub struct GeneratorHandle {
    finishing: Tasks,
    /// The number of unread records. The channel closes when the generator ends.
    unread: watch::Receiver<u64>,
}

#[derive(Debug)]
struct SpanLogReader {
    log: Arc<dyn Log>,
    /// The offset after the last counted record. `received` is that record's arrival time.
    next: Offset,
    received: UnixNano,
    /// The offset before which records are skipped at startup. It is ignored if the last checkpoint shows that metrics
    /// were already enabled.
    recent: Offset,
    /// The end offset of the log at startup. Until the generator has read this far, its counters may be lower than the
    /// values that it reported before the restart.
    end_at_startup: Offset,
    saved: watch::Sender<Offset>,
    truncated_to: Offset,
    requests: Arc<LogReaderRequests>,
}

impl GeneratorHandle {
    /// Makes the generator count the remaining records, queue the final samples and exit. Returns when the generator
    /// has exited. Call this only if the logs get no more records.
    pub async fn finish(&self) {
        self.finishing.stop();
        let _ended = self.unread.clone().wait_for(|_| false).await.is_err();
    }

    /// Returns the number of records that the generator has yet to count.
    #[must_use]
    pub fn unread_records(&self) -> u64 {
        *self.unread.borrow()
    }
}

impl Generator {
    pub(crate) fn new(
        shared: Arc<GeneratorsInner>,
        instance: &str,
        checkpoints: OpenedLog,
    ) -> (Self, GeneratorHandle) {
        let state = GeneratorState::new(
            instance,
            shared.settings.clone(),
            shared.deps.metrics.clone(),
        );
        let state = Arc::new(Mutex::new(state));
        shared.scrapes.register(&state);
        let (unread, finishing) = (watch::Sender::new(0), Tasks::default());
        let handle = GeneratorHandle {
            finishing: finishing.clone(),
            unread: unread.subscribe(),
        };
        let view = shared.deps.view.load();
        let wake = Arc::<Notify>::default();
        let generator = Self {
            state,
            checkpoints,
            sources: Vec::new(),
            offsets: BTreeMap::new(),
            was_used: false,
            is_reconfigured: false,
            is_used: view.has_metrics_generator(),
            view,
            phase: takt_trace::dict::hash(instance.as_bytes()) >> 32,
            interval: 0,
            checkpoint_failed_at: None,
            advanced_at: Instant::now(),
            removals: shared.removals.register(Arc::clone(&wake)),
            has_unsaved_removal: false,
            wake,
            finishing,
            unread,
            shared,
        };
        (generator, handle)
    }

    /// Adds a log of spans that other components read too. Replaces `open_log.log` with a wrapper. The wrapper lets the
    /// log discard a record only after both this generator and the other readers have processed that record.
    pub fn add_multi_reader_log(&mut self, open_log: &mut OpenedLog) {
        let source = SpanLogReader::new(open_log, Offset(0));
        open_log.log = Arc::new(TruncationGuardedLog {
            log: Arc::clone(&open_log.log),
            saved: source.saved.subscribe(),
            requests: Arc::clone(&source.requests),
            wake: Arc::clone(&self.wake),
        });
        self.sources.push(source);
    }

    /// Adds a log of spans that only this generator reads. Records before the offset `recent` are skipped, unless the
    /// last checkpoint shows that metrics were already enabled.
    pub fn add_generator_only_log(&mut self, open_log: &OpenedLog, recent: Offset) {
        let source = SpanLogReader::new(open_log, recent);
        source
            .requests
            .truncate_before
            .store(u64::MAX, Ordering::Relaxed);
        self.sources.push(source);
    }

    /// Counts spans until `tasks` stop, the generator is [finished](GeneratorHandle::finish), or its checkpoint log is
    /// closed or taken over by another process.
    ///
    /// # Errors
    /// Fails if a log of spans cannot be read.
    pub async fn run(mut self, tasks: Tasks) -> Result<(), ReadError> {
        self.restore_checkpoint().await;
        let mut ends: Vec<_> = self.sources.iter().map(|it| it.log.watch_end()).collect();
        let mut is_caught_up = false;
        while !tasks.is_stopped() && !self.finishing.is_stopped() {
            let has_read = self.process_next_batches().await?;
            if !is_caught_up && self.sources.iter().all(|it| it.next >= it.end_at_startup) {
                self.with_state_off_thread(|state| state.is_current = true)
                    .await;
                is_caught_up = true;
            }
            let is_saved = self.apply_next_removal().await;
            if let Err(AppendError::Fenced | AppendError::Closed) =
                self.checkpoint_if_due(false).await
            {
                return Ok(());
            }
            if let Some(is_saved) = is_saved {
                let _no_longer_awaited = is_saved.send(!self.has_unsaved_removal);
            }
            if !has_read {
                tokio::select! {
                    () = tasks.stopped() => {}
                    () = self.finishing.stopped() => {}
                    () = self.wake.notified() => {}
                    () = sleep(TICK) => {}
                    _ = select_all(ends.iter_mut().map(|it| Box::pin(it.changed()))), if self.is_used => {}
                }
            }
        }
        self.shut_down(&tasks).await
    }

    /// Applies a waiting removal to the state, and returns the channel for its result.
    async fn apply_next_removal(&mut self) -> Option<oneshot::Sender<bool>> {
        let RemovalRequest { removal, is_saved } = self.removals.try_recv().ok()?;
        let apply = move |state: &mut GeneratorState| state.apply_removal(&removal);
        self.has_unsaved_removal |= self.with_state_off_thread(apply).await;
        Some(is_saved)
    }

    async fn shut_down(mut self, tasks: &Tasks) -> Result<(), ReadError> {
        let began = Instant::now();
        let goes_on = |finishing: &Tasks| finishing.is_stopped() && !tasks.is_stopped();
        while self.process_next_batches().await?
            && (goes_on(&self.finishing) || began.elapsed() < SHUTDOWN_READ_TIMEOUT)
        {}
        if self.finishing.is_stopped() {
            self.with_state_off_thread(GeneratorState::expire_all_half_edges)
                .await;
        }
        while let Err(AppendError::Busy | AppendError::Failed(_)) =
            self.checkpoint_if_due(true).await
            && goes_on(&self.finishing)
        {
            let _over = timeout(RETRY, tasks.stopped()).await;
        }
        Ok(())
    }

    /// Restores the series and the log offsets from the last checkpoint.
    async fn restore_checkpoint(&mut self) {
        let checkpoint = self.last_checkpoint().await.unwrap_or_else(|error| {
            tracing::error!(%error, "cannot read the metrics generator's last checkpoint (its saved counter values); counters restart at 0 and count only new spans");
            self.sources.iter_mut().for_each(|it| it.recent = it.end_at_startup);
            GeneratorCheckpoint::default()
        });
        for source in &mut self.sources {
            source.resume(&checkpoint);
        }
        (self.offsets, self.was_used) = (checkpoint.offsets, checkpoint.is_used);
        let view = Arc::clone(&self.view);
        self.with_state_off_thread(move |state| state.restore(checkpoint.tenants, &view))
            .await;
    }

    async fn last_checkpoint(&self) -> std::io::Result<GeneratorCheckpoint> {
        let OpenedLog {
            log, checkpoints, ..
        } = &self.checkpoints;
        let end = *log.watch_end().borrow();
        if end <= checkpoints.low_watermark() {
            return Ok(GeneratorCheckpoint::default());
        }
        let batch = log
            .read(Offset(end.0 - 1), 1)
            .await
            .map_err(std::io::Error::other)?;
        let last = batch
            .records
            .into_iter()
            .next_back()
            .ok_or(std::io::ErrorKind::NotFound)?;
        takt_kit::blocking(move || GeneratorCheckpoint::from_compressed(&last.body)).await
    }

    /// Adds the next batch of records from each log to the metrics. Returns whether it read any records.
    async fn process_next_batches(&mut self) -> Result<bool, ReadError> {
        // Read the log ends before the view. A span sent after an override changed is then either beyond these ends, or
        // the view has the change.
        let ends: Vec<Offset> = self
            .sources
            .iter()
            .map(|it| *it.log.watch_end().borrow())
            .collect();
        let (now, view) = (self.shared.deps.clock.now(), self.shared.deps.view.load());
        if !Arc::ptr_eq(&view, &self.view) {
            (self.is_used, self.view) = (view.has_metrics_generator(), Arc::clone(&view));
            let view = Arc::clone(&view);
            self.is_reconfigured |= self
                .with_state_off_thread(move |state| state.apply_overrides(&view))
                .await;
        }
        let (mut has_read, mut complete_to) = (false, now);
        for (at, end) in ends.into_iter().enumerate() {
            let source = &mut self.sources[at];
            if self.is_used && source.next < end {
                let batch = source.log.read(source.next, BATCH_BYTES).await?;
                has_read |= batch.next > source.next;
                source.next = batch.next;
                source.received = batch
                    .records
                    .last()
                    .map_or(source.received, |it| it.received);
                let view = Arc::clone(&view);
                self.with_state_off_thread(move |state| {
                    batch
                        .records
                        .iter()
                        .for_each(|it| state.process_record(it, &view))
                })
                .await;
            } else {
                source.next = source.next.max(end);
            }
            let source = &self.sources[at];
            complete_to = complete_to.min(match source.next < end {
                true => source.received,
                false => now.minus(source.log.lag()),
            });
        }
        if self.is_used && self.advanced_at.elapsed() >= TICK && complete_to > UnixNano::MIN {
            self.advanced_at = Instant::now();
            self.with_state_off_thread(move |state| state.advance_time(complete_to))
                .await;
        }
        let unread = self
            .sources
            .iter()
            .map(|it| it.log.watch_end().borrow().0.saturating_sub(it.next.0));
        self.unread.send_replace(unread.sum());
        Ok(has_read)
    }

    /// If a checkpoint is due, writes it and queues samples for remote write. Then discards the span records that
    /// neither this generator nor other readers still need. `is_last` is for shutdown: if metrics are in use, it makes
    /// the checkpoint and the samples of all tenants due now.
    async fn checkpoint_if_due(&mut self, is_last: bool) -> Result<(), AppendError> {
        let now = self.shared.deps.clock.now();
        let interval = (unix_millis(now) + self.phase)
            / duration_millis(self.shared.settings.collection_interval).max(1);
        let is_requested = |it: &SpanLogReader| {
            (it.saved.borrow().0 + 1..=it.next.0)
                .contains(&it.requests.checkpoint_before.load(Ordering::Relaxed))
        };
        let is_due = interval != self.interval
            || self.is_used != self.was_used
            || self.is_reconfigured
            || self.has_unsaved_removal
            || self.sources.iter().any(is_requested)
            || self
                .state
                .try_lock()
                .is_some_and(|it| it.is_collection_due(now, self.phase));
        let may_try = self
            .checkpoint_failed_at
            .is_none_or(|at| at.elapsed() >= RETRY);
        if !self.is_used && !self.was_used {
            self.has_unsaved_removal = false;
            self.sources
                .iter()
                .for_each(SpanLogReader::mark_checkpointed);
        } else if is_last || is_due && may_try {
            match self.checkpoint_and_queue_samples(now, is_last).await {
                Ok(()) => {
                    self.interval = interval;
                    self.is_reconfigured = false;
                    self.has_unsaved_removal = false;
                }
                Err(error) => self.handle_checkpoint_error(error)?,
            }
        }
        for source in &mut self.sources {
            source.truncate().await;
        }
        Ok(())
    }

    fn handle_checkpoint_error(&mut self, error: AppendError) -> Result<(), AppendError> {
        self.shared.deps.metrics.failed_checkpoints.inc();
        if self.checkpoint_failed_at.replace(Instant::now()).is_none() {
            tracing::warn!(%error, "cannot write the metrics generator's checkpoint; no samples are sent until a write succeeds");
        }
        if error != AppendError::Full {
            return Err(error);
        }
        // Release the records anyway, so that the full disk can drain. A crash then loses their counts.
        self.sources
            .iter()
            .for_each(SpanLogReader::mark_checkpointed);
        Ok(())
    }

    async fn checkpoint_and_queue_samples(
        &mut self,
        now: UnixNano,
        is_of_all: bool,
    ) -> Result<(), AppendError> {
        let mut head = GeneratorCheckpoint {
            offsets: self.offsets.clone(),
            is_used: self.is_used,
            tenants: Vec::new(),
        };
        head.offsets.extend(
            self.sources
                .iter()
                .map(|it| (it.log.id().to_string(), it.next.0)),
        );
        let has_moved = head.offsets != self.offsets
            || self.is_used != self.was_used
            || self.checkpoint_failed_at.is_some();
        let (phase, queue) = (
            (!is_of_all).then_some(self.phase),
            self.shared.deps.samples.clone(),
        );
        let (has_queue, offsets) = (queue.is_some(), head.offsets.clone());
        let (samples, packed) = self
            .with_state_off_thread(move |state| {
                let samples = state.collect(now, phase, has_queue);
                let is_needed = std::mem::take(&mut state.has_changed) || has_moved;
                (samples, is_needed.then(|| state.encode_checkpoint(&head)))
            })
            .await;
        if let Some(packed) = packed {
            let packed = packed.map_err(|error| AppendError::Failed(error.to_string()))?;
            let OpenedLog { log, appender, .. } = &self.checkpoints;
            let at = log.roll().await?;
            appender
                .append_all(vec![NewRecord::new(
                    &TenantId::for_single_tenant_mode(),
                    now,
                    packed.into(),
                )])
                .await?;
            if let Err(error) = log.truncate(at).await {
                tracing::debug!(%error, "cannot delete old metrics generator checkpoints; retrying after the next checkpoint");
            }
        }
        (self.offsets, self.was_used, self.checkpoint_failed_at) = (offsets, self.is_used, None);
        self.sources
            .iter()
            .for_each(SpanLogReader::mark_checkpointed);
        let count = samples.len() as u64;
        if let Some(queue) = queue.filter(|_| count > 0)
            && let Err(error) = queue.append_all(samples).await
        {
            self.shared.deps.metrics.unqueued.inc_by(count);
            tracing::warn!(%error, "cannot queue samples for remote write; these samples are skipped, but counters are cumulative, so the next samples will have the correct totals");
        }
        Ok(())
    }

    fn with_state_off_thread<
        T: Send + 'static,
        F: FnOnce(&mut GeneratorState) -> T + Send + 'static,
    >(
        &self,
        work: F,
    ) -> impl Future<Output = T> + use<T, F> {
        let state = Arc::clone(&self.state);
        takt_kit::blocking(move || work(&mut state.lock()))
    }
}

impl SpanLogReader {
    fn new(open_log: &OpenedLog, recent: Offset) -> Self {
        let mark = open_log.checkpoints.low_watermark();
        Self {
            log: Arc::clone(&open_log.log),
            next: mark,
            received: UnixNano::MIN,
            recent,
            end_at_startup: *open_log.log.watch_end().borrow(),
            saved: watch::Sender::new(mark),
            truncated_to: mark,
            requests: Arc::default(),
        }
    }

    fn resume(&mut self, checkpoint: &GeneratorCheckpoint) {
        let (mark, end) = (self.next, *self.log.watch_end().borrow());
        let counted = checkpoint
            .offsets
            .get(&self.log.id().to_string())
            .copied()
            .map(Offset);
        self.next = match counted {
            // The log's topic was recreated.
            Some(counted) if counted > end && self.log.may_have_stale_owner() => mark,
            // The checkpoint can also be past the end because the log's last records were not synced.
            Some(counted) => counted.min(end).max(mark),
            None => mark,
        };
        if !checkpoint.is_used {
            self.next = self.next.max(self.recent);
        } else if let Some(counted) = counted.filter(|it| *it < mark) {
            let records = mark.0 - counted.0;
            tracing::warn!(
                records,
                "journal records were deleted before the metrics generator read them; their spans are missing from the metrics"
            );
        }
        self.mark_checkpointed();
    }

    /// Allows the log to discard all counted records.
    fn mark_checkpointed(&self) {
        self.saved.send_replace(self.next);
    }

    /// Truncates the log up to the first record that this generator or another reader still needs. A failed truncation
    /// is not retried until more records can be discarded.
    async fn truncate(&mut self) {
        let requested = Offset(self.requests.truncate_before.load(Ordering::Relaxed));
        let before = requested.min(*self.saved.borrow());
        if std::mem::replace(&mut self.truncated_to, before) < before
            && let Err(error) = self.log.truncate(before).await
        {
            tracing::debug!(%error, "cannot mark journal records as processed by the metrics generator; the journal keeps these records for now");
        }
    }
}
