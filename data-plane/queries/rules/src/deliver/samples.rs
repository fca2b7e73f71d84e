//! The queue of recorded samples. Remote write needs the samples of a series in order, so the
//! worker retries each request for a limited time, and then counts its samples as lost.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use takt_kit::Tasks;
use takt_kit::rate::Throttle;
use takt_model::TenantId;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, sleep, timeout_at};

use super::failure::{DeliveryFailure, FailingReceivers};
use super::remote_write::NAME;
use super::{BACKOFF, DeliveryClient, LOSS_WARNING_INTERVAL, QueueFull, REQUEST_ITEMS_MAX};
use crate::labels::METRIC;
use crate::metrics::{QueueCounters, QueueMetrics};
use crate::record::RecordedSample;
use crate::settings::Settings;

/// How long a failure counts as a problem of the process if its rule sends nothing more, for
/// example because the rule was deleted.
const PROBLEM_LASTS: Duration = Duration::from_secs(15 * 60);
/// How long a failure is kept for the next evaluation of its rule.
const FAILURE_RETENTION: Duration = Duration::from_secs(25 * 3600);
/// Interval at which an idle worker checks whether failures have expired.
const EXPIRY_CHECK_INTERVAL: Duration = Duration::from_secs(60);

/// The failure and its time for each tenant and metric name whose latest request failed.
type MetricFailures = Arc<Mutex<BTreeMap<(TenantId, String), (DeliveryFailure, Instant)>>>;

/// The producer side of the queue.
#[derive(Debug)]
pub(crate) struct SampleQueue {
    capacity: Arc<Semaphore>,
    sender: mpsc::Sender<SampleBatch>,
    counters: QueueCounters,
    loss_warnings: Throttle,
    failures: MetricFailures,
}

#[derive(Debug)]
pub(crate) struct SampleBatch {
    tenant: TenantId,
    pub(crate) samples: Vec<RecordedSample>,
    /// Reserves queue capacity for the samples until they are delivered or lost.
    _permit: OwnedSemaphorePermit,
}

impl SampleQueue {
    /// Creates a queue and spawns its worker in `tasks`. At shutdown, the worker makes one last
    /// attempt to deliver the queued samples.
    pub(super) fn spawn(
        client: DeliveryClient<RecordedSample>,
        settings: &Settings,
        metrics: &QueueMetrics,
        failing: FailingReceivers,
        tasks: &Tasks,
    ) -> Self {
        let (queue, batches) = Self::channel(settings.queue_capacity, metrics);
        let worker = SampleWorker {
            client,
            retry_for: settings.retry_for,
            counters: queue.counters.clone(),
            failures: Arc::clone(&queue.failures),
            failing,
            tasks: tasks.clone(),
        };
        tasks.spawn("rules_courier", worker.run(batches));
        queue
    }

    /// Creates a queue and its receiver, without a worker that sends the samples.
    pub(crate) fn channel(
        capacity: usize,
        metrics: &QueueMetrics,
    ) -> (Self, mpsc::Receiver<SampleBatch>) {
        let (sender, batches) = mpsc::channel(capacity);
        let queue = Self {
            capacity: Arc::new(Semaphore::new(capacity)),
            sender,
            counters: metrics.counters(NAME),
            loss_warnings: Throttle::once_per(LOSS_WARNING_INTERVAL),
            failures: Arc::default(),
        };
        (queue, batches)
    }

    /// Queues all of `samples`, or none of them.
    ///
    /// # Errors
    /// Fails if the queue does not have enough free capacity. The samples then count as lost.
    pub(crate) fn try_push(
        &self,
        tenant: &TenantId,
        samples: Vec<RecordedSample>,
    ) -> Result<(), QueueFull> {
        if samples.is_empty() {
            return Ok(());
        }
        let count = u32::try_from(samples.len()).unwrap_or(u32::MAX);
        let permit = Arc::clone(&self.capacity).try_acquire_many_owned(count);
        let queued = permit.ok().and_then(|permit| {
            let batch = SampleBatch {
                tenant: tenant.clone(),
                samples,
                _permit: permit,
            };
            self.sender.try_send(batch).ok()
        });
        if queued.is_none() {
            self.counters.lost.inc_by(u64::from(count));
            if self.loss_warnings.allow() {
                tracing::warn!(
                    queue = NAME,
                    %tenant,
                    count,
                    "the queue is full; dropping recorded samples"
                );
            }
            return Err(QueueFull(NAME.to_owned()));
        }
        self.counters.waiting.inc_by(i64::from(count));
        Ok(())
    }

    /// Returns the failure of the latest request with samples of `metric`, if it failed.
    pub(super) fn rule_failure(&self, tenant: &TenantId, metric: &str) -> Option<DeliveryFailure> {
        let failures = self.failures.lock();
        let (failure, _) = failures.get(&(tenant.clone(), metric.to_owned()))?;
        Some(*failure)
    }
}

struct SampleWorker {
    client: DeliveryClient<RecordedSample>,
    retry_for: Duration,
    counters: QueueCounters,
    failures: MetricFailures,
    failing: FailingReceivers,
    tasks: Tasks,
}

impl SampleWorker {
    async fn run(self, mut batches: mpsc::Receiver<SampleBatch>) -> Result<(), Infallible> {
        loop {
            let batch = tokio::select! {
                biased;
                batch = batches.recv() => batch,
                () = self.tasks.stopped() => batches.try_recv().ok(),
                () = sleep(EXPIRY_CHECK_INTERVAL) => {
                    self.report_problem();
                    continue;
                }
            };
            let Some(batch) = batch else { return Ok(()) };

            for part in batch.samples.chunks(REQUEST_ITEMS_MAX) {
                self.send_with_retries(&batch.tenant, part).await;
            }
            let count = i64::try_from(batch.samples.len()).unwrap_or(i64::MAX);
            self.counters.waiting.dec_by(count);
        }
    }

    /// Sends `samples` in one request, and retries temporary failures for up to `retry_for`, but
    /// not during shutdown. Counts the samples as delivered or lost.
    async fn send_with_retries(&self, tenant: &TenantId, samples: &[RecordedSample]) {
        let count = samples.len() as u64;
        let deadline = Instant::now() + self.retry_for;
        let mut backoff = BACKOFF;
        loop {
            let Err(error) = self.client.send(tenant, samples).await else {
                self.record_outcome(tenant, samples, None);
                self.counters.delivered.inc_by(count);
                return;
            };
            let failure = DeliveryFailure::from(&error);
            self.record_outcome(tenant, samples, Some(failure));

            let requested = failure.retry_after.unwrap_or_default();
            let wait = requested.max(backoff.next_delay());
            let has_time = wait < deadline.saturating_duration_since(Instant::now());
            if !failure.is_temporary() || !has_time || self.tasks.is_stopped() {
                self.counters.lost.inc_by(count);
                tracing::warn!(
                    error = takt_kit::root_cause(&error),
                    queue = NAME,
                    %tenant,
                    count,
                    "cannot deliver recorded samples; dropping them"
                );
                return;
            }
            self.counters.retries.inc();
            // Shutdown ends the wait early, for one last attempt.
            let _stopped_or_waited = timeout_at(Instant::now() + wait, self.tasks.stopped()).await;
        }
    }

    /// Sets or clears the failure of the rules that recorded `samples`.
    fn record_outcome(
        &self,
        tenant: &TenantId,
        samples: &[RecordedSample],
        failure: Option<DeliveryFailure>,
    ) {
        let names = samples.iter().filter_map(|it| it.labels.get(METRIC));
        let mut failures = self.failures.lock();
        for name in BTreeSet::from_iter(names) {
            let key = (tenant.clone(), name.to_owned());
            match failure {
                Some(failure) => failures.insert(key, (failure, Instant::now())),
                None => failures.remove(&key),
            };
        }
        drop(failures);
        self.report_problem();
    }

    fn report_problem(&self) {
        let mut failures = self.failures.lock();
        failures.retain(|_, (_, at)| at.elapsed() < FAILURE_RETENTION);
        let mut all = failures.values();
        let recent = all.find(|(_, at)| at.elapsed() < PROBLEM_LASTS);
        self.failing
            .report(NAME, recent.map(|(failure, _)| *failure));
    }
}
