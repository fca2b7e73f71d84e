//! Sends samples from a queue on the local disk to Prometheus remote write endpoints.
//!
//! Each pair of tenant and endpoint has its own queue, called a *shard*, which sends one request at a time. The samples
//! of a series therefore arrive in order, and the retries of one shard do not hold up the others. The position of each
//! shard is saved on disk. After a crash, the requests of the last seconds are sent again, and the receiver ignores or
//! rejects them.

mod encode;
mod removal;
mod send;

use std::collections::{BTreeMap, VecDeque};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use http::header::{CONTENT_ENCODING, CONTENT_TYPE};
use http::{HeaderMap, HeaderName, HeaderValue};
use reqwest::Client;
use serde::{Deserialize, Serialize};
use takt_follower::ViewHandle;
use takt_journal::{Checkpoint, Offset, OpenedLog};
use takt_kit::rate::Throttle;
use takt_kit::{Backoff, Tasks};
use takt_lifecycle::SendGate;
use takt_model::{SecretUrl, TenantId};
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

pub use self::encode::WriteRequest;
pub use self::removal::QueuedSamples;
use self::send::{DeliveryError, EndpointSender};
pub use self::send::{SendError, client_builder, send_once};
use crate::{Metrics, metrics};

const VERSION: HeaderName = HeaderName::from_static("x-prometheus-remote-write-version");
const BATCH_BYTES: usize = 4 << 20;
/// Interval at which the queue saves how far it has sent each tenant's samples to each endpoint.
const CHECKPOINT_EVERY: Duration = Duration::from_secs(1);
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(10));
/// The longest `Retry-After` delay that is honoured.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(60);
/// Maximum time for which the queue keeps sending during shutdown. The rest is sent after the next start.
const SHUTDOWN_SEND_TIMEOUT: Duration = Duration::from_secs(5);
/// Minimum interval between warnings about one endpoint.
const WARN_EVERY: Duration = Duration::from_secs(60);

/// A remote write receiver.
#[derive(Debug, Clone)]
pub struct Endpoint {
    /// Identifies the endpoint in metrics and in the saved progress.
    pub name: String,
    pub url: SecretUrl,
    pub version: Version,
    pub authorization: Option<HeaderValue>,
    /// `Authorization` values by tenant ID. They take precedence over `authorization`.
    pub tenant_authorization: BTreeMap<String, HeaderValue>,
    /// Timeout of one request.
    pub timeout: Duration,
}

/// The version of the remote write protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Version {
    One,
    Two,
}

impl Version {
    /// Returns the request headers that the protocol requires.
    #[must_use]
    pub fn headers(self) -> HeaderMap {
        let (content_type, version) = match self {
            Self::One => ("application/x-protobuf", "0.1.0"),
            Self::Two => (
                "application/x-protobuf;proto=io.prometheus.write.v2.Request",
                "2.0.0",
            ),
        };
        HeaderMap::from_iter([
            (CONTENT_TYPE, HeaderValue::from_static(content_type)),
            (CONTENT_ENCODING, HeaderValue::from_static("snappy")),
            (VERSION, HeaderValue::from_static(version)),
        ])
    }
}

/// The remote write queue of a process.
#[derive(Debug)]
pub struct Queue {
    opened: OpenedLog,
    queued: QueuedSamples,
    senders: Vec<Arc<EndpointSender>>,
    max_bytes: usize,
    metrics: Metrics,
    /// The shards (pairs of endpoint and tenant) that have pending requests. Each has one attempt in progress.
    shards: BTreeMap<EndpointTenantKey, TenantEndpointQueue>,
    /// The offset and size of each record, starting at the oldest unsent one, and the total size of these records.
    pending: (VecDeque<(Offset, usize)>, usize),
    /// The offset after the last record that was added to `shards`.
    next: Offset,
    /// The sending progress that was loaded at startup. `saved` is the progress that was saved most recently.
    earlier: QueueProgress,
    saved: QueueProgress,
    /// One warning throttle for each endpoint.
    warnings: Vec<Throttle>,
}

/// The key of a send queue: an index into the list of endpoints, and a tenant.
type EndpointTenantKey = (usize, TenantId);
type PendingSends =
    FuturesUnordered<BoxFuture<'static, (EndpointTenantKey, Offset, Result<(), DeliveryError>)>>;

#[derive(Debug)]
struct TenantEndpointQueue {
    records: VecDeque<Offset>,
    /// Delay before the next attempt. Zero unless the last attempt failed and is retried.
    pause: Duration,
    backoff: Backoff,
}

impl Default for TenantEndpointQueue {
    fn default() -> Self {
        Self {
            records: VecDeque::new(),
            pause: Duration::ZERO,
            backoff: BACKOFF,
        }
    }
}

/// The saved position of the queue. The records before the offset `next` need not be sent again, except to the
/// endpoints and for the tenants listed in `behind`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct QueueProgress {
    next: u64,
    /// The offset of the first pending record, by endpoint and tenant.
    behind: BTreeMap<String, BTreeMap<String, u64>>,
}

impl Queue {
    /// Creates a queue on the log in `open_log`. When the queue exceeds `max_bytes`, it drops the oldest samples.
    /// Each attempt uses the endpoint's current client.
    pub fn new(
        open_log: OpenedLog,
        endpoints: Vec<(Endpoint, watch::Receiver<Client>)>,
        max_bytes: usize,
        view: &ViewHandle,
        gate: &SendGate,
        metrics: Metrics,
    ) -> Self {
        let sender = |(endpoint, client)| {
            let log = Arc::clone(&open_log.log);
            Arc::new(EndpointSender::new(
                endpoint,
                client,
                log,
                view.clone(),
                gate.clone(),
            ))
        };
        let senders: Vec<_> = endpoints.into_iter().map(sender).collect();
        let earlier = open_log
            .checkpoints
            .serialized_meter_state()
            .and_then(|json| serde_json::from_str(json).ok());
        let earlier: QueueProgress = earlier.unwrap_or_default();
        Self {
            warnings: senders
                .iter()
                .map(|_| Throttle::once_per(WARN_EVERY))
                .collect(),
            senders,
            max_bytes,
            metrics,
            shards: BTreeMap::new(),
            pending: Default::default(),
            next: open_log.checkpoints.low_watermark(),
            saved: earlier.clone(),
            earlier,
            queued: QueuedSamples::new(Arc::clone(&open_log.log)),
            opened: open_log,
        }
    }

    #[must_use]
    pub fn holder(&self) -> QueuedSamples {
        self.queued.clone()
    }

    /// Sends requests until `tasks` stop, and then for a few more seconds while receivers accept them.
    ///
    /// # Errors
    /// Never fails. The return type is the one that [`Tasks::spawn`] requires.
    pub async fn run(mut self, tasks: Tasks) -> Result<(), Infallible> {
        let (mut end, mut attempts) = (self.opened.log.watch_end(), PendingSends::new());
        let (mut tick, mut stopped) = (interval(CHECKPOINT_EVERY), None::<Instant>);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let to = *end.borrow_and_update();
            while self.next < to {
                self.enqueue_next_records(to, &mut attempts).await;
            }
            let all_fail = || self.shards.values().all(|shard| !shard.pause.is_zero());
            if stopped.is_some_and(|at| at.elapsed() >= SHUTDOWN_SEND_TIMEOUT || all_fail()) {
                break;
            }
            tokio::select! {
                () = tasks.stopped(), if stopped.is_none() => stopped = Some(Instant::now()),
                Ok(()) = end.changed() => {}
                Some((key, offset, sent)) = attempts.next() => self.handle_send_result(key, offset, sent, &attempts),
                _ = tick.tick() => self.save_progress().await,
            }
        }
        self.save_progress().await;
        self.opened.log.close().await;
        Ok(())
    }

    /// Reads the next batch of records, and queues each record for every endpoint that still needs it.
    async fn enqueue_next_records(&mut self, end: Offset, attempts: &mut PendingSends) {
        let batch = match self.opened.log.read(self.next, BATCH_BYTES).await {
            Ok(batch) => batch,
            Err(error) => {
                tracing::error!(%error, "cannot read samples from the remote write queue; these samples are lost");
                self.next = end;
                return;
            }
        };
        self.next = batch.next;
        for record in batch.records {
            self.queued.record(&record);
            self.pending.0.push_back((record.offset, record.size()));
            self.pending.1 += record.size();
            for (number, sender) in self.senders.iter().enumerate() {
                let behind = self.earlier.behind.get(&sender.endpoint.name);
                let first = behind.and_then(|it| it.get(record.tenant.as_str()));
                if record.offset.0 < *first.unwrap_or(&self.earlier.next) {
                    continue;
                }
                let key = (number, record.tenant.clone());
                let shard = self.shards.entry(key).or_insert_with_key(|key| {
                    attempts.push(send_after_delay(
                        sender,
                        key.clone(),
                        record.offset,
                        Duration::ZERO,
                    ));
                    TenantEndpointQueue::default()
                });
                shard.records.push_back(record.offset);
            }
        }
    }

    /// Handles the result of a send attempt, and starts the next attempt for the same endpoint and tenant.
    fn handle_send_result(
        &mut self,
        key: EndpointTenantKey,
        offset: Offset,
        sent: Result<(), DeliveryError>,
        attempts: &PendingSends,
    ) {
        let mut shard = self.shards.remove(&key).unwrap_or_default();
        // If the record is no longer at the front, `trim_queue` dropped it during the attempt.
        if shard.records.front() == Some(&offset) {
            let outcome;
            (outcome, shard.pause) = match &sent {
                Ok(()) => ("delivered", Duration::ZERO),
                Err(DeliveryError::Permanent(_)) => ("refused", Duration::ZERO),
                Err(DeliveryError::Retryable(_, asked)) => (
                    "retried",
                    shard.backoff.next_delay().max(MAX_RETRY_AFTER.min(*asked)),
                ),
            };
            if shard.pause.is_zero() {
                shard.records.pop_front();
                shard.backoff.reset();
            }
            self.count_outcome(&key, outcome, 1, sent.err().map(|it| it.to_string()));
        }
        if let Some(next) = shard.records.front() {
            attempts.push(send_after_delay(
                &self.senders[key.0],
                key.clone(),
                *next,
                shard.pause,
            ));
            self.shards.insert(key, shard);
        }
    }

    fn count_outcome(
        &mut self,
        (number, tenant): &EndpointTenantKey,
        outcome: &'static str,
        requests: usize,
        why: Option<String>,
    ) {
        let endpoint = self.senders[*number].endpoint.name.clone();
        if let Some(why) = why.filter(|_| self.warnings[*number].allow()) {
            tracing::warn!(endpoint, %tenant, outcome, why, "remote write did not deliver samples; `takt_generator_requests_total` counts every failure");
        }
        let labels = metrics::OutcomeLabels { endpoint, outcome };
        self.metrics
            .requests
            .get_or_create(&labels)
            .inc_by(requests as u64);
    }

    /// Removes the records that no endpoint still needs, and drops the oldest unsent ones while the queue is too large.
    /// Returns the offset of the first remaining record.
    fn trim_queue(&mut self) -> Offset {
        let fronts = self
            .shards
            .values()
            .filter_map(|shard| shard.records.front());
        let (waiting, (held, bytes)) = (
            fronts.min().copied().unwrap_or(self.next),
            &mut self.pending,
        );
        while let Some((_, size)) =
            held.pop_front_if(|(offset, _)| *offset < waiting || *bytes > self.max_bytes)
        {
            *bytes -= size;
        }
        let first = held.front().map_or(self.next, |(offset, _)| *offset);
        let dropped = self.shards.iter_mut().filter_map(|(key, shard)| {
            let count = shard.records.partition_point(|offset| *offset < first);
            shard.records.drain(..count);
            (count > 0).then(|| (key.clone(), count))
        });
        for (key, count) in dropped.collect::<Vec<_>>() {
            let why = "the queue is full (`metrics_generator.storage.max_bytes`)";
            self.count_outcome(&key, "dropped", count, Some(why.to_owned()));
        }
        first
    }

    /// Trims the queue, updates its gauges, and saves the sending progress if it has changed.
    async fn save_progress(&mut self) {
        let first = self.trim_queue();
        if self.pending.0.is_empty() {
            self.queued.clear();
        }
        let mut progress = QueueProgress {
            next: self.next.0,
            behind: BTreeMap::new(),
        };
        let mut waiting = vec![0; self.senders.len()];
        for ((number, tenant), shard) in &self.shards {
            let behind = progress
                .behind
                .entry(self.senders[*number].endpoint.name.clone());
            behind
                .or_default()
                .extend(shard.records.front().map(|it| (tenant.to_string(), it.0)));
            waiting[*number] += shard.records.len();
        }
        let gauged = |count: usize| i64::try_from(count).unwrap_or(i64::MAX);
        self.metrics.queued_bytes.set(gauged(self.pending.1));
        for (sender, waiting) in self.senders.iter().zip(waiting) {
            let labels = metrics::EndpointLabel {
                endpoint: sender.endpoint.name.clone(),
            };
            self.metrics
                .waiting
                .get_or_create(&labels)
                .set(gauged(waiting));
        }
        if progress == self.saved {
            return;
        }
        let json = serde_json::to_string(&progress).expect("texts and numbers always serialise");
        let noted = self
            .opened
            .log
            .write_checkpoints(vec![Checkpoint::Usage(json.into())])
            .await;
        match noted.and(self.opened.log.truncate(first).await) {
            Ok(()) => self.saved = progress,
            Err(error) => {
                tracing::debug!(%error, "cannot save the remote write progress; retrying")
            }
        }
    }
}

fn send_after_delay(
    sender: &Arc<EndpointSender>,
    key: EndpointTenantKey,
    offset: Offset,
    pause: Duration,
) -> BoxFuture<'static, (EndpointTenantKey, Offset, Result<(), DeliveryError>)> {
    let sender = Arc::clone(sender);
    async move {
        sleep(pause).await;
        let sent = sender.send(&key.1, offset).await;
        (key, offset, sent)
    }
    .boxed()
}

#[cfg(test)]
mod tests;
