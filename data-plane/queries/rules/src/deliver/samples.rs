//! The queue of recorded samples. Remote write needs the samples of a series in order, so the
//! worker retries each request for a limited time, and then counts its samples as lost.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use http::StatusCode;
use parking_lot::Mutex;
use takt_kit::Tasks;
use takt_kit::rate::Throttle;
use takt_lifecycle::{Erasure, Holder, HolderError, Retention, async_trait};
use takt_model::TenantId;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::failure::{DeliveryFailure, FailingReceivers};
use super::remote_write::NAME;
use super::sample_backlog::{SampleBacklog, SampleRequest};
use super::{DeliveryClient, LOSS_WARNING_INTERVAL, MIN_PAUSE, QueueFull};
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
type MetricFailures = BTreeMap<(TenantId, String), (DeliveryFailure, Instant)>;

/// The queue that the ruler fills and a worker empties. Clones share it.
#[derive(Debug, Clone)]
pub(crate) struct SampleQueue {
    backlog: Arc<Mutex<SampleBacklog>>,
    wake_worker: Arc<Notify>,
    counters: QueueCounters,
    loss_warnings: Arc<Throttle>,
    failures: Arc<Mutex<MetricFailures>>,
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
        let queue = Self::new(settings.queue_capacity, metrics);
        let worker = SampleWorker {
            client,
            retry_for: settings.retry_for,
            queue: queue.clone(),
            failing,
            tasks: tasks.clone(),
        };
        tasks.spawn("rules_courier", worker.run());
        queue
    }

    /// Creates a queue without a worker that sends the samples.
    pub(crate) fn new(capacity: usize, metrics: &QueueMetrics) -> Self {
        Self {
            backlog: Arc::new(Mutex::new(SampleBacklog::new(capacity))),
            wake_worker: Arc::default(),
            counters: metrics.counters(NAME),
            loss_warnings: Arc::new(Throttle::once_per(LOSS_WARNING_INTERVAL)),
            failures: Arc::default(),
        }
    }

    /// Queues all of `samples`, or none of them. If the queue is full, they displace the samples of
    /// a tenant that has more.
    ///
    /// # Errors
    /// Fails if the samples do not fit. They then count as lost.
    pub(crate) fn try_push(
        &self,
        tenant: &TenantId,
        samples: Vec<RecordedSample>,
    ) -> Result<(), QueueFull> {
        if samples.is_empty() {
            return Ok(());
        }
        let dropped = self.update_backlog(|backlog| backlog.push(tenant, &samples));
        self.wake_worker.notify_one();
        let Some(dropped) = dropped else {
            return Ok(());
        };

        self.counters.lost.inc_by(dropped.count as u64);
        if self.loss_warnings.allow() {
            tracing::warn!(
                queue = NAME,
                tenant = %dropped.tenant,
                count = dropped.count,
                "the queue is full; dropping recorded samples"
            );
        }
        if dropped.tenant == *tenant {
            return Err(QueueFull(NAME.to_owned()));
        }
        Ok(())
    }

    /// Changes the backlog, and updates the metric of its length.
    fn update_backlog<T>(&self, change: impl FnOnce(&mut SampleBacklog) -> T) -> T {
        let mut backlog = self.backlog.lock();
        let output = change(&mut backlog);
        let length = i64::try_from(backlog.len()).unwrap_or(i64::MAX);
        self.counters.waiting.set(length);
        output
    }

    /// Empties the queue, and returns its samples.
    #[cfg(test)]
    pub(crate) fn accept_all(&self) -> Vec<RecordedSample> {
        let mut accepted = Vec::new();
        let mut backlog = self.backlog.lock();
        while let Some(request) = backlog.take_due(Instant::now()) {
            backlog.finish(&request);
            accepted.extend(request.samples);
        }
        accepted
    }

    /// Returns the failure of the latest request with samples of `metric`, if it failed.
    pub(super) fn rule_failure(&self, tenant: &TenantId, metric: &str) -> Option<DeliveryFailure> {
        let failures = self.failures.lock();
        let (failure, _) = failures.get(&(tenant.clone(), metric.to_owned()))?;
        Some(*failure)
    }
}

#[async_trait]
impl Holder for SampleQueue {
    /// Does nothing, because the worker soon gives up on each sample.
    async fn expire(&self, _: &Retention) -> Result<(), HolderError> {
        Ok(())
    }

    async fn erase(&self, tenant: &TenantId, erasure: &Arc<Erasure>) -> Result<(), HolderError> {
        let mut values = self.backlog.lock().label_values(tenant);
        let erasure = Arc::clone(erasure);
        let erased = takt_kit::blocking(move || {
            values.retain(|value| erasure.may_affect(value));
            values
        })
        .await;

        let keep = |sample: &RecordedSample| {
            let mut labels = sample.labels.iter();
            labels.all(|(name, value)| name == METRIC || !erased.contains(value))
        };
        self.update_backlog(|backlog| backlog.retain(tenant, keep));
        Ok(())
    }

    async fn purge(&self, tenant: &TenantId) -> Result<(), HolderError> {
        self.update_backlog(|backlog| backlog.retain(tenant, |_| false));
        Ok(())
    }
}

struct SampleWorker {
    client: DeliveryClient<RecordedSample>,
    retry_for: Duration,
    queue: SampleQueue,
    failing: FailingReceivers,
    tasks: Tasks,
}

impl SampleWorker {
    async fn run(self) -> Result<(), Infallible> {
        loop {
            let is_stopped = self.tasks.is_stopped();
            let next_due = self.queue.backlog.lock().next_due();
            if next_due.is_some() {
                self.client.gate.wait().await;
            }
            // Shutdown ends the wait for a retry early, for one last attempt.
            let now = match next_due {
                Some(due) if is_stopped => due,
                None if is_stopped => return Ok(()),
                _ => Instant::now(),
            };
            let request = self.queue.backlog.lock().take_due(now);
            if let Some(request) = request {
                self.send(request).await;
                continue;
            }

            let expiry_check = now + EXPIRY_CHECK_INTERVAL;
            tokio::select! {
                () = self.queue.wake_worker.notified() => {}
                () = self.tasks.stopped() => {}
                () = sleep_until(next_due.unwrap_or(expiry_check)) => self.report_problem(),
            }
        }
    }

    /// Makes one attempt to send `request`. After a temporary failure, it schedules a retry for up
    /// to `retry_for`, but not during shutdown. Otherwise it counts the samples as delivered or lost.
    async fn send(&self, mut request: SampleRequest) {
        let counters = &self.queue.counters;
        let count = request.samples.len() as u64;
        let deadline = *request.first_attempt.get_or_insert_with(Instant::now) + self.retry_for;

        let Err(error) = self.client.send(&request.tenant, &request.samples).await else {
            self.record_outcome(&request.tenant, &request.samples, None);
            self.queue
                .update_backlog(|backlog| backlog.finish(&request));
            counters.delivered.inc_by(count);
            return;
        };
        let failure = DeliveryFailure::from(&error);
        self.record_outcome(&request.tenant, &request.samples, Some(failure));

        let requested = failure.retry_after.unwrap_or_default();
        let wait = requested.max(request.backoff.next_delay());
        let has_time = wait < deadline.saturating_duration_since(Instant::now());
        if !failure.is_temporary() || !has_time || self.tasks.is_stopped() {
            self.queue
                .update_backlog(|backlog| backlog.finish(&request));
            counters.lost.inc_by(count);
            tracing::warn!(
                error = takt_kit::root_cause(&error),
                queue = NAME,
                tenant = %request.tenant,
                count,
                "cannot deliver recorded samples; dropping them"
            );
            return;
        }

        request.due = Instant::now() + wait;
        self.queue.update_backlog(|backlog| backlog.retry(request));
        counters.retries.inc();
        // A rate limit usually applies to one tenant. Other failures may be an outage of the receiver.
        if failure.status != Some(StatusCode::TOO_MANY_REQUESTS) {
            let _stopped_or_waited =
                timeout_at(Instant::now() + MIN_PAUSE, self.tasks.stopped()).await;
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
        let mut failures = self.queue.failures.lock();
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
        let mut failures = self.queue.failures.lock();
        failures.retain(|_, (_, at)| at.elapsed() < FAILURE_RETENTION);
        let mut all = failures.values();
        let recent = all.find(|(_, at)| at.elapsed() < PROBLEM_LASTS);
        self.failing
            .report(NAME, recent.map(|(failure, _)| *failure));
    }
}
