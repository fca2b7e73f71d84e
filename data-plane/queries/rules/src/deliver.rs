//! Bounded queues of alerts or recorded samples. Each queue has one worker task that sends its items over HTTP, and
//! counts the items that it gives up on as lost.

pub(crate) mod alertmanager;
pub(crate) mod remote_write;
pub(crate) mod webhook;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fmt;
use std::slice;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::AUTHORIZATION;
use http::{HeaderMap, StatusCode};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use reqwest::{Client, Url};
use takt_generator::remote_write::{SendError, client_builder, send_once};
use takt_kit::{Backoff, Tasks};
use takt_model::TenantId;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, timeout_at};

use crate::metrics::{QueueLabel, QueueMetrics};
use crate::settings::{Endpoint, Settings};

const BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(5));
/// Maximum number of items in one request.
const REQUEST_ITEMS_MAX: usize = 500;
/// Time until a webhook gets an unchanged alert again. It equals the default `repeat_interval` of Alertmanager.
const REPEAT_INTERVAL: Duration = Duration::from_secs(4 * 3600);

/// An endpoint's name and URL, with the headers and the body encoder for its requests.
pub(crate) struct DeliveryTarget<T> {
    pub(crate) name: String,
    pub(crate) url: Url,
    pub(crate) headers: HeaderMap,
    /// The only tenant whose items the endpoint gets. `None` selects all tenants.
    pub(crate) tenant: Option<TenantId>,
    /// Identifies an item and its state, for an endpoint that cannot merge duplicates. Such an endpoint gets one item
    /// per request, and each state once per [`REPEAT_INTERVAL`].
    pub(crate) state_key: Option<fn(&T) -> String>,
    pub(crate) encode: BodyEncoder<T>,
}

type BodyEncoder<T> = Box<dyn Fn(&TenantId, &[T]) -> Vec<u8> + Send + Sync>;

/// The producer side of a delivery queue.
#[derive(Debug)]
pub(crate) struct DeliveryQueue<T> {
    name: String,
    /// If set, the queue ignores the items of other tenants.
    tenant: Option<TenantId>,
    capacity: Arc<Semaphore>,
    sender: mpsc::Sender<DeliveryBatch<T>>,
    lost: Counter,
    waiting: Gauge,
}

/// The error for a full queue. Contains the queue's name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct QueueFull(pub(crate) String);

#[derive(Debug)]
pub(crate) struct DeliveryBatch<T> {
    pub(crate) tenant: TenantId,
    pub(crate) items: Vec<T>,
    /// Reserves queue capacity for the items until they are delivered or lost.
    _permit: OwnedSemaphorePermit,
}

impl<T: Send + Sync + fmt::Debug + 'static> DeliveryQueue<T> {
    /// Creates a queue and spawns its worker in `tasks`. At shutdown, the worker makes one last attempt to deliver the
    /// queued items.
    ///
    /// # Errors
    /// Fails if TLS cannot be set up, for example because the machine has no root certificates.
    pub(crate) fn spawn(
        mut route: DeliveryTarget<T>,
        endpoint: &Endpoint,
        settings: &Settings,
        metrics: &QueueMetrics,
        tasks: &Tasks,
    ) -> Result<Self, reqwest::Error> {
        if let Some(authorization) = &endpoint.authorization {
            route.headers.insert(AUTHORIZATION, authorization.clone());
        }
        let client = client_builder(settings.request_timeout).build()?;
        let (mut queue, batches) = Self::channel(&route.name, settings.queue_capacity, metrics);
        queue.tenant = route.tenant.take();
        let label = QueueLabel {
            queue: route.name.clone(),
        };
        let courier = DeliveryWorker {
            route,
            client,
            delivered_at: BTreeMap::new(),
            retry_for: settings.retry_for,
            waiting: queue.waiting.clone(),
            delivered: metrics.delivered.get_or_create_owned(&label),
            lost: queue.lost.clone(),
            retries: metrics.retries.get_or_create_owned(&label),
        };
        tasks.spawn("rules_courier", courier.run(batches, tasks.clone()));
        Ok(queue)
    }
}

impl<T> DeliveryQueue<T> {
    /// Creates a queue and its receiver, without a worker that sends the items.
    pub(crate) fn channel(
        name: &str,
        capacity: usize,
        metrics: &QueueMetrics,
    ) -> (Self, mpsc::Receiver<DeliveryBatch<T>>) {
        let label = QueueLabel {
            queue: name.to_owned(),
        };
        let (sender, batches) = mpsc::channel(capacity);
        let queue = Self {
            name: name.to_owned(),
            tenant: None,
            capacity: Arc::new(Semaphore::new(capacity)),
            sender,
            lost: metrics.lost.get_or_create_owned(&label),
            waiting: metrics.waiting.get_or_create_owned(&label),
        };
        (queue, batches)
    }

    /// Queues all of `items`, or none of them.
    ///
    /// # Errors
    /// Fails if the queue does not have enough free capacity.
    pub(crate) fn try_push(&self, tenant: &TenantId, items: Vec<T>) -> Result<(), QueueFull> {
        let count = items.len();
        let is_selected = self.tenant.as_ref().is_none_or(|only| only == tenant);
        if count == 0 || !is_selected {
            return Ok(());
        }
        let wanted = u32::try_from(count).unwrap_or(u32::MAX);
        let taken = Arc::clone(&self.capacity)
            .try_acquire_many_owned(wanted)
            .ok();
        let handed = taken.and_then(|permit| {
            let parcel = DeliveryBatch {
                tenant: tenant.clone(),
                items,
                _permit: permit,
            };
            self.sender.try_send(parcel).ok()
        });
        if handed.is_none() {
            return Err(QueueFull(self.name.clone()));
        }
        self.waiting.inc_by(i64::from(wanted));
        Ok(())
    }

    /// Counts `count` items as lost. Call this for items that could not be queued and will not be offered again.
    pub(crate) fn record_lost(&self, count: usize) {
        self.lost.inc_by(count as u64);
    }
}

struct DeliveryWorker<T> {
    route: DeliveryTarget<T>,
    client: Client,
    /// The delivery time of each recent state, by tenant and [`DeliveryTarget::state_key`].
    delivered_at: BTreeMap<(TenantId, String), Instant>,
    retry_for: Duration,
    waiting: Gauge,
    delivered: Counter,
    lost: Counter,
    retries: Counter,
}

impl<T: Send + Sync + 'static> DeliveryWorker<T> {
    async fn run(
        mut self,
        mut batches: mpsc::Receiver<DeliveryBatch<T>>,
        tasks: Tasks,
    ) -> Result<(), Infallible> {
        loop {
            let parcel = tokio::select! {
                biased;
                parcel = batches.recv() => parcel,
                () = tasks.stopped() => batches.try_recv().ok(),
            };
            let Some(parcel) = parcel else { break };
            let items = parcel.items.len() as u64;
            self.send_batch(&parcel, &tasks).await;
            self.waiting
                .dec_by(i64::try_from(items).unwrap_or(i64::MAX));
        }
        Ok(())
    }

    async fn send_batch(&mut self, batch: &DeliveryBatch<T>, tasks: &Tasks) {
        let Some(state_key) = self.route.state_key else {
            for part in batch.items.chunks(REQUEST_ITEMS_MAX) {
                self.send_with_retries(&batch.tenant, part, tasks).await;
            }
            return;
        };
        self.delivered_at
            .retain(|_, at| at.elapsed() < REPEAT_INTERVAL);
        for item in &batch.items {
            let key = (batch.tenant.clone(), state_key(item));
            // Only a success is recorded, so the ruler's next resend replaces a lost request.
            if !self.delivered_at.contains_key(&key)
                && self
                    .send_with_retries(&batch.tenant, slice::from_ref(item), tasks)
                    .await
            {
                self.delivered_at.insert(key, Instant::now());
            }
        }
    }

    /// Sends `items` in one request, and retries temporary failures for up to `retry_for`, but not during shutdown.
    /// Counts the items as delivered or lost, and returns whether they were delivered.
    async fn send_with_retries(&self, tenant: &TenantId, items: &[T], tasks: &Tasks) -> bool {
        let count = items.len() as u64;
        let body = Bytes::from((self.route.encode)(tenant, items));
        let deadline = Instant::now() + self.retry_for;
        let mut backoff = BACKOFF;
        loop {
            let Err(error) = self.send(tenant, body.clone()).await else {
                self.delivered.inc_by(count);
                return true;
            };
            let wait = retry_delay(&error, backoff.next_delay());
            let next = wait.map(|wait| Instant::now() + wait);
            let Some(next) = next.filter(|next| *next < deadline && !tasks.is_stopped()) else {
                self.lost.inc_by(count);
                tracing::warn!(
                    error = &error as &dyn std::error::Error,
                    queue = self.route.name,
                    %tenant,
                    count,
                    "cannot deliver alerts or recorded samples; dropping them"
                );
                return false;
            };
            self.retries.inc();
            // Shutdown ends the wait early, for one last attempt.
            let _stopped_or_waited = timeout_at(next, tasks.stopped()).await;
        }
    }

    async fn send(&self, tenant: &TenantId, body: Bytes) -> Result<(), SendError> {
        let request = self
            .client
            .post(self.route.url.clone())
            .headers(self.route.headers.clone())
            .header("X-Scope-OrgID", tenant.as_str())
            .body(body);
        send_once(request).await.map(drop)
    }
}

/// Returns how long to wait before a retry, or `None` if a retry cannot help.
fn retry_delay(error: &SendError, backoff: Duration) -> Option<Duration> {
    match error {
        SendError::NoResponse(_) => Some(backoff),
        SendError::Status {
            status,
            retry_after,
            ..
        } => {
            let is_temporary = status.is_server_error() || *status == StatusCode::TOO_MANY_REQUESTS;
            is_temporary.then(|| retry_after.unwrap_or(backoff).max(backoff))
        }
    }
}

#[cfg(test)]
mod tests;
