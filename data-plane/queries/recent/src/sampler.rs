//! Lets queries read the progress and the decisions of a running tail sampler.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use parking_lot::Mutex;
use takt_model::journal::Offset;
use takt_model::{TenantId, TraceId};
use takt_sampling::{
    DecisionTiming, SamplerCounts, SamplingDecision, SamplingWindow, SpanCopyOffsets, TrafficStats,
};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

/// Maximum lag of a sampler before results are marked as partial. Sampling always adds some delay.
pub const MAX_SAMPLER_LAG: Duration = Duration::from_secs(15);
/// How long [`SamplerReader::sampling_delay`] waits for a sampler to read its newest records.
const READ_WAIT: Duration = Duration::from_secs(1);

/// Reports where a sampler's input journal ends, and how far the sampler is behind that end.
#[async_trait]
pub trait JournalEndReader: std::fmt::Debug + Send + Sync {
    /// Returns the offset after the last acknowledged record.
    async fn end(&self) -> Offset;

    /// Returns the age of the last journal record that the sampler has read, if newer records may exist.
    fn lag(&self) -> Duration;
}

/// The progress that a running sampler publishes.
#[derive(Debug, Clone)]
pub struct SamplerProgress {
    /// The offset after the last record that the sampler has read.
    pub read: watch::Receiver<Offset>,
    /// The offsets in the sampler's input journal up to which it has copied spans to its output.
    pub copied: watch::Receiver<SpanCopyOffsets>,
    pub lag: watch::Receiver<SamplerLag>,
    /// Includes a record before `read` does.
    pub uncopied: watch::Receiver<UncopiedRecords>,
}

/// The ages of the oldest records that a sampler has read, but has not copied.
#[derive(Debug, Clone, Copy)]
pub struct UncopiedRecords {
    /// The age of the oldest record whose usual wait has not ended, or whose copies are not written.
    pub due_age: Option<Duration>,
    /// The age of the oldest record that is uncopied, or may have spans of a trace that has waited
    /// for its root span.
    pub held_age: Option<Duration>,
    /// The offset up to which the spans of such traces are copied.
    pub held_offset: u64,
    pub measured_at: Instant,
}

/// How much later than normal a sampler writes its copies. The lag grows until the next update.
#[derive(Debug, Clone, Copy)]
pub struct SamplerLag {
    /// `None` while a new sampler does not know the age of its backlog.
    measured: Option<Duration>,
    measured_at: Instant,
    /// The time of the last update that replaced a lag above [`MAX_SAMPLER_LAG`].
    excessive_at: Option<Instant>,
}

impl SamplerLag {
    #[must_use]
    pub fn new(measured: Option<Duration>) -> Self {
        Self {
            measured,
            measured_at: Instant::now(),
            excessive_at: None,
        }
    }

    pub fn update(&mut self, measured: Option<Duration>) {
        if self.current().is_some_and(|lag| lag > MAX_SAMPLER_LAG) {
            self.excessive_at = Some(Instant::now());
        }
        self.measured = measured;
        self.measured_at = Instant::now();
    }

    fn current(&self) -> Option<Duration> {
        Some(self.measured? + self.measured_at.elapsed())
    }
}

/// Reads the progress and the decisions of a sampler. Clones refer to the same sampler.
#[derive(Debug, Clone)]
pub struct SamplerReader {
    log: Arc<dyn JournalEndReader>,
    window: Arc<Mutex<SamplingWindow>>,
    progress: SamplerProgress,
}

impl SamplerReader {
    /// Creates a reader. `log` is the sampler's input journal, and `window` has the sampler's undecided traces and
    /// recent decisions.
    #[must_use]
    pub fn new(
        log: Arc<dyn JournalEndReader>,
        window: Arc<Mutex<SamplingWindow>>,
        progress: SamplerProgress,
    ) -> Self {
        Self {
            log,
            window,
            progress,
        }
    }

    #[must_use]
    pub fn progress(&self) -> &SamplerProgress {
        &self.progress
    }

    /// Returns how far the sampler is behind in reading its input journal or in writing its copies,
    /// whichever is longer. For a new sampler, this is a lower limit until its
    /// [lag is known](Self::wait_until_lag_is_known).
    #[must_use]
    pub fn lag(&self) -> Duration {
        let lag = *self.progress.lag.borrow();
        self.log.lag().max(lag.current().unwrap_or_default())
    }

    /// Waits until the sampler knows the age of the backlog with which it started. Returns false if
    /// `max_wait` passes first, or the sampler stops.
    pub async fn wait_until_lag_is_known(&self, max_wait: Duration) -> bool {
        let mut lag = self.progress.lag.clone();
        let known = lag.wait_for(|lag| lag.measured.is_some());
        matches!(timeout(max_wait, known).await, Ok(Ok(_)))
    }

    /// Returns whether the sampler's copies were over [`MAX_SAMPLER_LAG`] late in the last `period`.
    #[must_use]
    pub fn has_lagged_within(&self, period: Duration) -> bool {
        let excessive_at = self.progress.lag.borrow().excessive_at;
        excessive_at.is_some_and(|at| at.elapsed() < period)
    }

    /// Returns whether the sampler has copied all spans that were acknowledged before this call.
    pub async fn has_copied_all_spans(&self) -> bool {
        let end = self.log.end().await;
        self.progress.copied.borrow().held >= end.0
    }

    /// Waits until the sampler has read the spans that were acknowledged before this call, or has stopped. Returns
    /// false if `max_wait` passes first.
    pub async fn catch_up(&self, max_wait: Duration) -> bool {
        timeout(max_wait, self.wait_until_read()).await.is_ok()
    }

    /// Waits until the sampler has read the spans that were acknowledged before this call. Returns
    /// false if it stops first.
    async fn wait_until_read(&self) -> bool {
        let end = self.log.end().await;
        let mut read = self.progress.read.clone();
        read.wait_for(|read| *read >= end).await.is_ok()
    }

    /// Returns the age of the oldest spans of `tenant` that the sampler may still copy. It is zero
    /// if all spans that were acknowledged before this call are copied.
    ///
    /// Traces that wait for their root span count only if the tenant has some.
    pub async fn sampling_delay(&self, tenant: &TenantId) -> Duration {
        let has_read_all = timeout(READ_WAIT, self.wait_until_read()).await == Ok(true);
        // The window comes second, so that it knows of every span that these copies have skipped.
        let uncopied = *self.progress.uncopied.borrow();
        let held_offset = uncopied.held_offset;
        let age = if self.window.lock().has_skipped_spans(tenant, held_offset) {
            uncopied.held_age
        } else {
            uncopied.due_age
        };

        match age {
            Some(age) => age + uncopied.measured_at.elapsed(),
            None if has_read_all => Duration::ZERO,
            None => self.lag(),
        }
    }

    /// Returns whether a trace still waits for its sampling decision. Also returns the trace's last decision, if the
    /// sampler still remembers it.
    #[must_use]
    pub fn trace_status(
        &self,
        tenant: &TenantId,
        trace: TraceId,
    ) -> (bool, Option<SamplingDecision>) {
        let window = self.window.lock();
        (
            window.is_waiting(tenant, trace),
            window.decisions(tenant).get(trace),
        )
    }

    /// Returns whether the sampler has delayed its decision on a trace beyond the usual wait, because the trace's root
    /// span has not arrived.
    #[must_use]
    pub fn waits_for_root(&self, tenant: &TenantId, trace: TraceId) -> bool {
        self.window.lock().is_waiting_for_root(tenant, trace)
    }

    /// Returns whether the sampler has copied to its output the spans of a trace that arrived before `decision` was
    /// made.
    #[must_use]
    pub fn has_copied_spans_of(&self, decision: &SamplingDecision) -> bool {
        decision.are_earlier_spans_copied(*self.progress.copied.borrow())
    }

    /// Returns whether the sampler has decided on a trace, but has not yet copied to its output all of the trace's
    /// spans that arrived before the decision.
    #[must_use]
    pub fn has_uncopied_spans(&self, tenant: &TenantId, trace: TraceId) -> bool {
        let (_, decision) = self.trace_status(tenant, trace);
        decision.is_some_and(|decision| match decision.timing {
            DecisionTiming::Due => decision.held_until > self.progress.copied.borrow().held,
            DecisionTiming::Restored => false,
            DecisionTiming::Early => !self.has_copied_spans_of(&decision),
            DecisionTiming::Restoring => !decision.is_user_restore,
        })
    }

    /// Returns the sampler's daily counts of a tenant's decisions. Those of past days may be only in the object store.
    #[must_use]
    pub fn decision_counts(&self, tenant: &TenantId) -> Vec<SamplerCounts> {
        self.window.lock().counts_mut().for_tenant(tenant)
    }

    /// Calls `read` with the statistics of a tenant's traffic, if the sampler has any.
    pub fn with_traffic_stats<T>(
        &self,
        tenant: &TenantId,
        read: impl FnOnce(&TrafficStats) -> T,
    ) -> Option<T> {
        self.window.lock().traffic_stats_mut().get(tenant).map(read)
    }
}
