//! Delivers the output of rules. Each Alertmanager and webhook has an [`Outbox`], and recorded
//! samples have a [`SampleQueue`]. Each of them has its own worker task, so a failing receiver
//! delays no other (ADR 138).

mod alertmanager;
mod failure;
mod outbox;
mod receipts;
mod remote_write;
mod sample_backlog;
mod samples;
mod webhook;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::ops::Bound;
use std::time::Duration;

use http::HeaderMap;
use http::header::AUTHORIZATION;
use reqwest::Client;
use takt_generator::remote_write::{SendError, client_builder, send_once};
use takt_kit::{Backoff, Problems, Tasks};
use takt_lifecycle::SendGate;
use takt_model::TenantId;
use takt_model::rules::Rule;

use crate::alert::AlertNotification;
use crate::group::RuleState;
use crate::metrics::QueueMetrics;
use crate::settings::{Endpoint, Settings};
use crate::state_store::RuleGroupKey;
use failure::{DeliveryFailure, FailingReceivers};
pub(crate) use outbox::{Outbox, ReceiverKind};
pub(crate) use receipts::StoredReceipt;
pub(crate) use samples::SampleQueue;

const BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(5));
/// Minimum time between a failed request and the next one. It limits the load on a failing
/// receiver, however many items are waiting.
const MIN_PAUSE: Duration = Duration::from_millis(100);
/// Maximum number of items in one request.
const REQUEST_ITEMS_MAX: usize = 500;
/// Minimum time between two warnings that a queue has no room for an item.
const LOSS_WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// The delivery queues of a ruler.
#[derive(Debug)]
pub(crate) struct Deliveries {
    pub(crate) outboxes: Vec<Outbox>,
    /// The queue for remote write, if an endpoint is configured.
    pub(crate) samples: Option<SampleQueue>,
}

/// The error for a full queue. Contains the queue's name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct QueueFull(pub(crate) String);

impl Deliveries {
    /// Creates a queue for each receiver in `settings`, and spawns its worker in `tasks`.
    ///
    /// # Errors
    /// Fails if TLS cannot be set up, for example because the machine has no root certificates.
    pub(crate) fn spawn(
        settings: &Settings,
        metrics: &QueueMetrics,
        problems: &Problems,
        gate: &SendGate,
        tasks: &Tasks,
    ) -> Result<Self, reqwest::Error> {
        let failing = FailingReceivers::new(problems.clone());

        let alertmanagers = settings.alertmanagers.iter().map(|(name, endpoint)| {
            let target = alertmanager::delivery_target(endpoint, settings);
            (name, ReceiverKind::Alertmanager, target)
        });
        let webhooks = settings.webhooks.iter().map(|(name, receiver)| {
            let target = webhook::delivery_target(name, &receiver.endpoint, settings);
            let tenant = receiver.tenant.clone();
            (name, ReceiverKind::Webhook { tenant }, target)
        });
        let mut outboxes = Vec::new();
        for (name, kind, target) in alertmanagers.chain(webhooks) {
            let client = DeliveryClient::new(target, settings, gate)?;
            let outbox = Outbox::new(name, kind, settings, metrics);
            let worker = send_notifications(outbox.clone(), client, failing.clone(), tasks.clone());
            tasks.spawn("rules_courier", worker);
            outboxes.push(outbox);
        }

        let mut samples = None;
        if let Some(endpoint) = &settings.remote_write {
            let target = remote_write::delivery_target(endpoint, settings);
            let client = DeliveryClient::new(target, settings, gate)?;
            let queue = SampleQueue::spawn(client, settings, metrics, failing, tasks);
            samples = Some(queue);
        }
        Ok(Self { outboxes, samples })
    }

    /// Returns the error to show in a rule's health while a receiver does not accept its output.
    pub(crate) fn rule_error(
        &self,
        (tenant, _): &RuleGroupKey,
        rule: &Rule,
        state: &RuleState,
    ) -> Option<String> {
        match state {
            RuleState::Alerts(_) => self.outboxes.iter().find_map(|outbox| {
                let failure = outbox.rule_failure(tenant, rule.name())?;
                Some(failure.describe(outbox.name()))
            }),
            // A rule without series sends nothing that could clear an earlier failure.
            RuleState::Recorded(series) if series.0.is_empty() => None,
            RuleState::Recorded(_) => {
                let failure = self.samples.as_ref()?.rule_failure(tenant, rule.name())?;
                Some(failure.describe(remote_write::NAME))
            }
        }
    }
}

/// Returns the entries of `tenants` in round-robin order, starting after `last_served`.
fn in_turn_order<'a, T>(
    tenants: &'a BTreeMap<TenantId, T>,
    last_served: Option<&TenantId>,
) -> impl Iterator<Item = (&'a TenantId, &'a T)> + use<'a, T> {
    let after = last_served.map_or(Bound::Unbounded, Bound::Excluded);
    let later = tenants.range::<TenantId, _>((after, Bound::Unbounded));
    later.chain(tenants).take(tenants.len())
}

/// An endpoint, with the headers and the body encoder for its requests.
struct DeliveryTarget<T> {
    endpoint: Endpoint,
    headers: HeaderMap,
    encode: BodyEncoder<T>,
}

type BodyEncoder<T> = Box<dyn Fn(&TenantId, &[T]) -> Vec<u8> + Send + Sync>;

/// Sends requests to one endpoint.
struct DeliveryClient<T> {
    target: DeliveryTarget<T>,
    client: Client,
    /// A worker waits for it before it takes items from its queue.
    gate: SendGate,
}

impl<T> DeliveryClient<T> {
    fn new(
        mut target: DeliveryTarget<T>,
        settings: &Settings,
        gate: &SendGate,
    ) -> Result<Self, reqwest::Error> {
        if let Some(authorization) = &target.endpoint.authorization {
            target.headers.insert(AUTHORIZATION, authorization.clone());
        }
        let client = client_builder(settings.request_timeout).build()?;
        Ok(Self {
            target,
            client,
            gate: gate.clone(),
        })
    }

    /// Sends `items` in one request, without a retry.
    async fn send(&self, tenant: &TenantId, items: &[T]) -> Result<(), SendError> {
        let request = self
            .client
            .post(self.target.endpoint.url.reveal().clone())
            .headers(self.target.headers.clone())
            .header("X-Scope-OrgID", tenant.as_str())
            .body((self.target.encode)(tenant, items));
        send_once(request).await.map(drop)
    }
}

/// Sends the notifications of `outbox` as they become due. At shutdown, it sends those that are
/// due until a request fails.
async fn send_notifications(
    outbox: Outbox,
    client: DeliveryClient<AlertNotification>,
    failing: FailingReceivers,
    tasks: Tasks,
) -> Result<(), Infallible> {
    loop {
        failing.report(outbox.name(), outbox.any_failure());
        let mut batch = None;
        if !outbox.is_empty() {
            client.gate.wait().await;
            batch = outbox.next_batch();
        }
        let Some(batch) = batch else {
            tokio::select! {
                biased;
                () = outbox.wait_for_work() => continue,
                () = tasks.stopped() => return Ok(()),
            }
        };

        let Err(error) = client.send(&batch.tenant, &batch.notifications).await else {
            outbox.record_success(&batch);
            continue;
        };
        outbox.record_failure(&batch, DeliveryFailure::from(&error));
        if !batch.is_retry {
            tracing::warn!(
                error = takt_kit::root_cause(&error),
                queue = outbox.name(),
                tenant = %batch.tenant,
                count = batch.notifications.len(),
                "cannot deliver alert notifications; retrying"
            );
        }
        if tasks.is_stopped() {
            return Ok(());
        }
    }
}

#[cfg(test)]
mod tests;
