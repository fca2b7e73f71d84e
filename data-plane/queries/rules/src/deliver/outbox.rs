//! The notifications that one Alertmanager or webhook has not accepted yet.
//!
//! An outbox stores a few notifications per alert, and a resend replaces the one that it repeats.
//! An outage therefore uses memory for each alert, however long it lasts. The notifications of one
//! alert are sent in order. Different alerts are retried independently, so that a rejected
//! notification blocks no other alert. Tenants take turns, and a full outbox makes room at the
//! expense of the tenant with the most alerts.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use takt_kit::Backoff;
use takt_kit::rate::Throttle;
use takt_model::{TenantId, UnixNano};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use super::failure::DeliveryFailure;
use super::receipts::{Receipts, StoredReceipt};
use super::{
    BACKOFF, LOSS_WARNING_INTERVAL, MIN_PAUSE, QueueFull, REQUEST_ITEMS_MAX, in_turn_order,
};
use crate::alert::AlertNotification;
use crate::labels::Labels;
use crate::metrics::{QueueCounters, QueueMetrics};
use crate::settings::Settings;

/// Limit for the pause that a receiver requests with `Retry-After`.
const MAX_PAUSE: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ReceiverKind {
    /// Gets many alerts per request and every resend, because it lets other alerts expire.
    Alertmanager,
    /// Gets one alert per request, and each state of an alert once every four hours.
    Webhook {
        /// The only tenant whose alerts the webhook gets. `None` selects all tenants.
        tenant: Option<TenantId>,
    },
}

/// The waiting notifications of one receiver. Clones share them.
#[derive(Debug, Clone)]
pub(crate) struct Outbox {
    name: String,
    kind: ReceiverKind,
    /// Maximum number of alerts with waiting notifications.
    capacity: usize,
    retry_for: Duration,
    counters: QueueCounters,
    loss_warnings: Arc<Throttle>,
    state: Arc<Mutex<OutboxState>>,
    wake_worker: Arc<Notify>,
}

type AlertKey = (TenantId, Labels);
/// An alert's start time, and whether it is resolved. A resend repeats both.
type NotifiedState = (UnixNano, bool);

#[derive(Debug, Default)]
struct OutboxState {
    alerts: BTreeMap<AlertKey, WaitingAlert>,
    /// The number of `alerts` of each tenant that has any.
    alert_counts: BTreeMap<TenantId, usize>,
    /// The tenant of the latest request.
    last_served: Option<TenantId>,
    /// Empty unless the receiver is a webhook.
    receipts: Receipts,
    paused_until: Option<Instant>,
    /// Whether the waiting resolutions or the receipts may have changed since they were last saved.
    has_unsaved_changes: bool,
}

#[derive(Debug, Default)]
struct WaitingAlert {
    /// One to four notifications, oldest first.
    notifications: Vec<AlertNotification>,
    /// Set once the first notification has failed.
    retry: Option<NotificationRetry>,
}

#[derive(Debug)]
struct NotificationRetry {
    failure: DeliveryFailure,
    due: Instant,
    backoff: Backoff,
    first_failed_at: Instant,
    /// The number of notifications that the receiver had accepted at the first failure.
    delivered_before: u64,
}

/// The notifications of one request.
#[derive(Debug)]
pub(super) struct NotificationBatch {
    pub(super) tenant: TenantId,
    pub(super) notifications: Vec<AlertNotification>,
    pub(super) is_retry: bool,
}

impl Outbox {
    pub(crate) fn new(
        name: &str,
        kind: ReceiverKind,
        settings: &Settings,
        metrics: &QueueMetrics,
    ) -> Self {
        Self {
            name: name.to_owned(),
            kind,
            capacity: settings.queue_capacity,
            retry_for: settings.retry_for,
            counters: metrics.counters(name),
            loss_warnings: Arc::new(Throttle::once_per(LOSS_WARNING_INTERVAL)),
            state: Arc::default(),
            wake_worker: Arc::default(),
        }
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn is_webhook(&self) -> bool {
        self.kind != ReceiverKind::Alertmanager
    }

    /// Queues as many of `notifications` as fit.
    ///
    /// # Errors
    /// Fails if one does not fit. A resolution that does not fit counts as lost. A firing alert
    /// does not, because the ruler resends it.
    pub(crate) fn push(
        &self,
        tenant: &TenantId,
        notifications: &[AlertNotification],
    ) -> Result<(), QueueFull> {
        let is_for_other_tenant =
            matches!(&self.kind, ReceiverKind::Webhook { tenant: Some(only) } if only != tenant);
        if notifications.is_empty() || is_for_other_tenant {
            return Ok(());
        }

        let mut state = self.state.lock();
        let mut result = Ok(());
        for notification in notifications {
            if state.receipts.check_repeat(tenant, notification) {
                continue;
            }

            let key = (tenant.clone(), notification.labels.clone());
            let fits = state.alerts.len() < self.capacity
                || state.alerts.contains_key(&key)
                || self.make_room(&mut state, tenant, notification);
            if !fits {
                let lost = usize::from(notification.is_resolved);
                self.record_loss(tenant, notification, lost, "the queue is full");
                result = Err(QueueFull(self.name.clone()));
                continue;
            }

            let dropped = state.get_or_insert_alert(key).add(notification);
            self.record_loss(tenant, notification, dropped, "the alert fired again");
            state.has_unsaved_changes |= notification.is_resolved || dropped > 0;
        }
        self.update_length(&state);
        self.wake_worker.notify_one();
        result
    }

    /// Drops a waiting alert in favour of the notification `new` of `tenant`, and returns whether it
    /// did. It prefers alerts that still fire, because the ruler will resend them.
    fn make_room(
        &self,
        state: &mut OutboxState,
        tenant: &TenantId,
        new: &AlertNotification,
    ) -> bool {
        let own_count = state.alert_counts.get(tenant).copied().unwrap_or(0);
        let is_larger = |count: usize| count > own_count + 1;
        let mut tenants = Vec::from_iter(&state.alert_counts);
        tenants.retain(|(_, count)| new.is_resolved || is_larger(**count));
        tenants.sort_by_key(|(_, count)| Reverse(**count));

        let firing = tenants
            .iter()
            .flat_map(|(tenant, _)| state.tenant_entries(tenant))
            .find(|(_, alert)| alert.resolution_count() == 0);
        let of_largest = tenants
            .first()
            .filter(|(_, count)| new.is_resolved && is_larger(**count))
            .and_then(|(tenant, _)| state.tenant_entries(tenant).next());
        let Some((key, alert)) = firing.or(of_largest) else {
            return false;
        };

        let key = key.clone();
        let lost = alert.resolution_count();
        self.record_loss(&key.0, alert.first(), lost, "the queue is full");
        state.has_unsaved_changes |= lost > 0;
        state.remove_alert(&key);
        true
    }

    /// Drops all notifications, because another ruler has taken them over.
    pub(crate) fn clear(&self) {
        let mut state = self.state.lock();
        *state = OutboxState::default();
        self.update_length(&state);
        self.wake_worker.notify_one();
    }

    /// Drops the alerts that have a notification for which `keep` is false. It can also change the
    /// annotations.
    pub(crate) fn retain(&self, keep: impl Fn(&TenantId, &mut AlertNotification) -> bool) {
        let mut state = self.state.lock();
        let mut dropped = Vec::new();
        for (key, alert) in &mut state.alerts {
            if !alert.notifications.iter_mut().all(|it| keep(&key.0, it)) {
                dropped.push(key.clone());
            }
        }
        for key in &dropped {
            state.remove_alert(key);
        }
        self.update_length(&state);
    }

    /// Returns the waiting notifications of each alert up to its last resolution, in order. Unlike
    /// alerts that still fire, the next ruler cannot derive them from its rules.
    pub(crate) fn resolutions(&self) -> Vec<(TenantId, AlertNotification)> {
        let state = self.state.lock();
        let mut resolutions = Vec::new();
        for ((tenant, _), alert) in &state.alerts {
            if let Some(last) = alert.notifications.iter().rposition(|it| it.is_resolved) {
                let ended = alert.notifications[..=last].iter();
                resolutions.extend(ended.map(|it| (tenant.clone(), it.clone())));
            }
        }
        resolutions
    }

    pub(crate) fn receipts(&self, now: UnixNano) -> Vec<StoredReceipt> {
        self.state.lock().receipts.to_stored(now)
    }

    /// Continues from the receipts of the previous ruler.
    pub(crate) fn restore_receipts(&self, stored: &[StoredReceipt], now: UnixNano) {
        self.state.lock().receipts = Receipts::from_stored(stored, now);
    }

    /// Returns whether the resolutions or the receipts may have changed since the last call.
    pub(crate) fn take_unsaved_changes(&self) -> bool {
        std::mem::take(&mut self.state.lock().has_unsaved_changes)
    }

    /// Returns the latest failure of some waiting notification of the alerting rules named `rule`.
    pub(super) fn rule_failure(&self, tenant: &TenantId, rule: &str) -> Option<DeliveryFailure> {
        let state = self.state.lock();
        state
            .tenant_alerts(tenant)
            .filter(|alert| alert.first().labels.get("alertname") == Some(rule))
            .find_map(WaitingAlert::failure)
    }

    /// Returns the latest failure of some waiting notification.
    pub(super) fn any_failure(&self) -> Option<DeliveryFailure> {
        let state = self.state.lock();
        state.alerts.values().find_map(WaitingAlert::failure)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.state.lock().alerts.is_empty()
    }

    /// Returns the notifications to send now. A tenant's new notifications come before its retries.
    pub(super) fn next_batch(&self) -> Option<NotificationBatch> {
        let now = Instant::now();
        let mut state = self.state.lock();
        if state.paused_until.is_some_and(|until| until > now) {
            return None;
        }

        let is_due = |alert: &WaitingAlert| alert.retry_due().is_none_or(|due| due <= now);
        let last_served = state.last_served.as_ref();
        let (tenant, next) =
            in_turn_order(&state.alert_counts, last_served).find_map(|(tenant, _)| {
                let due = state.tenant_alerts(tenant).filter(|alert| is_due(alert));
                Some((tenant.clone(), due.min_by_key(|alert| alert.retry_due())?))
            })?;
        let is_retry = next.retry.is_some();

        let notifications = if self.is_webhook() || next.needs_own_request() {
            vec![next.first().clone()]
        } else {
            state
                .tenant_alerts(&tenant)
                .filter(|alert| alert.retry.is_some() == is_retry)
                .filter(|alert| is_due(alert) && !alert.needs_own_request())
                .take(REQUEST_ITEMS_MAX)
                .map(|alert| alert.first().clone())
                .collect()
        };
        state.last_served = Some(tenant.clone());
        Some(NotificationBatch {
            tenant,
            notifications,
            is_retry,
        })
    }

    /// Waits until the outbox changes or a notification is due.
    pub(super) async fn wait_for_work(&self) {
        let due = self.state.lock().next_due();
        let changed = self.wake_worker.notified();
        match due {
            Some(due) => timeout_at(due, changed).await.unwrap_or_default(),
            None => changed.await,
        }
    }

    /// Removes the notifications that the receiver has accepted.
    pub(super) fn record_success(&self, batch: &NotificationBatch) {
        let mut state = self.state.lock();
        for sent in &batch.notifications {
            let key = (batch.tenant.clone(), sent.labels.clone());
            if self.is_webhook() {
                state.receipts.insert(&batch.tenant, sent);
                state.has_unsaved_changes = true;
            }

            let Some(alert) = state.alert_starting_with(&key, sent) else {
                continue;
            };
            alert.retry = None;
            // A resend during the request extends the alert's validity, which Alertmanager needs.
            if self.is_webhook() || alert.first() == sent {
                state.remove_first(&key);
            }
        }
        let count = batch.notifications.len();
        self.counters.delivered.inc_by(count as u64);
        self.update_length(&state);
    }

    /// Schedules a retry for each notification of a failed request, or drops the notification.
    pub(super) fn record_failure(&self, batch: &NotificationBatch, failure: DeliveryFailure) {
        let now = Instant::now();
        let delivered = self.counters.delivered.get();
        let pause = failure.retry_after.unwrap_or_default();
        let mut state = self.state.lock();
        state.paused_until = Some(now + pause.clamp(MIN_PAUSE, MAX_PAUSE));
        self.counters.retries.inc();

        for sent in &batch.notifications {
            let key = (batch.tenant.clone(), sent.labels.clone());
            let Some(alert) = state.alert_starting_with(&key, sent) else {
                continue;
            };
            let retry = alert.retry.get_or_insert(NotificationRetry {
                failure,
                due: now,
                backoff: BACKOFF,
                first_failed_at: now,
                delivered_before: delivered,
            });
            retry.failure = failure;
            retry.due = now + retry.backoff.next_delay();

            let is_overdue = now - retry.first_failed_at >= self.retry_for;
            if is_overdue && batch.notifications.len() == 1 && alert.may_drop_first(delivered) {
                state.remove_first(&key);
                self.counters.lost.inc();
                tracing::warn!(
                    queue = self.name,
                    tenant = %batch.tenant,
                    group = sent.group,
                    "the receiver rejects an alert notification; dropping it"
                );
            }
        }
        self.update_length(&state);
    }

    /// Counts and logs `count` lost notifications of the same rule group as `example`.
    fn record_loss(
        &self,
        tenant: &TenantId,
        example: &AlertNotification,
        count: usize,
        reason: &str,
    ) {
        self.counters.lost.inc_by(count as u64);
        if count > 0 && self.loss_warnings.allow() {
            tracing::warn!(
                queue = self.name,
                %tenant,
                group = example.group,
                count,
                reason,
                "dropping undelivered alert notifications"
            );
        }
    }

    fn update_length(&self, state: &OutboxState) {
        let length = i64::try_from(state.alerts.len()).unwrap_or(i64::MAX);
        self.counters.waiting.set(length);
    }
}

impl OutboxState {
    fn tenant_entries<'a>(
        &'a self,
        tenant: &TenantId,
    ) -> impl Iterator<Item = (&'a AlertKey, &'a WaitingAlert)> + use<'a> {
        let count = self.alert_counts.get(tenant).copied().unwrap_or(0);
        let first = (tenant.clone(), Labels::default());
        self.alerts.range(first..).take(count)
    }

    fn tenant_alerts<'a>(
        &'a self,
        tenant: &TenantId,
    ) -> impl Iterator<Item = &'a WaitingAlert> + use<'a> {
        self.tenant_entries(tenant).map(|(_, alert)| alert)
    }

    fn get_or_insert_alert(&mut self, key: AlertKey) -> &mut WaitingAlert {
        if !self.alerts.contains_key(&key) {
            *self.alert_counts.entry(key.0.clone()).or_default() += 1;
        }
        self.alerts.entry(key).or_default()
    }

    fn remove_alert(&mut self, key: &AlertKey) {
        if self.alerts.remove(key).is_some()
            && let Some(count) = self.alert_counts.get_mut(&key.0)
        {
            *count -= 1;
            if *count == 0 {
                self.alert_counts.remove(&key.0);
            }
        }
    }

    /// Returns the time of the next request, or `None` if the outbox is empty.
    fn next_due(&self) -> Option<Instant> {
        let earliest = self.alerts.values().map(WaitingAlert::retry_due).min()?;
        Some(earliest.max(self.paused_until).unwrap_or_else(Instant::now))
    }

    /// Returns the alert `key`, unless `sent` was removed from it during the request.
    fn alert_starting_with(
        &mut self,
        key: &AlertKey,
        sent: &AlertNotification,
    ) -> Option<&mut WaitingAlert> {
        let alert = self.alerts.get_mut(key)?;
        (notified_state(alert.first()) == notified_state(sent)).then_some(alert)
    }

    fn remove_first(&mut self, key: &AlertKey) {
        let Some(alert) = self.alerts.get_mut(key) else {
            return;
        };
        self.has_unsaved_changes |= alert.notifications.iter().any(|it| it.is_resolved);
        alert.notifications.remove(0);
        alert.retry = None;
        if alert.notifications.is_empty() {
            self.remove_alert(key);
        }
    }
}

impl WaitingAlert {
    fn first(&self) -> &AlertNotification {
        &self.notifications[0]
    }

    fn failure(&self) -> Option<DeliveryFailure> {
        self.retry.as_ref().map(|retry| retry.failure)
    }

    fn resolution_count(&self) -> usize {
        self.notifications
            .iter()
            .filter(|it| it.is_resolved)
            .count()
    }

    fn retry_due(&self) -> Option<Instant> {
        self.retry.as_ref().map(|retry| retry.due)
    }

    /// Whether the next attempt must be separate, so that it cannot make other alerts fail.
    fn needs_own_request(&self) -> bool {
        self.failure()
            .is_some_and(DeliveryFailure::may_be_caused_by_one_item)
    }

    /// Whether to give up on the first notification, which keeps failing. `delivered` is the number
    /// of notifications that the receiver has accepted so far.
    fn may_drop_first(&self, delivered: u64) -> bool {
        let Some(retry) = &self.retry else {
            return false;
        };
        // A receiver that has accepted nothing since may be having an outage, whatever it responds.
        let accepts_others = delivered > retry.delivered_before;
        let blocks_later_ones = self.notifications.len() > 1;
        if retry.failure.is_invalid_content() {
            blocks_later_ones || (accepts_others && self.first().is_resolved)
        } else {
            blocks_later_ones && accepts_others && self.needs_own_request()
        }
    }

    /// Adds a notification, and returns the number of older ones that it displaces.
    fn add(&mut self, new: &AlertNotification) -> usize {
        let before = self.notifications.len();
        let oldest_start = self.notifications.first().map(|it| it.starts_at);
        self.notifications.retain(|old| {
            if old.starts_at == new.starts_at {
                // A new ruler can find that an alert still fires which the previous one resolved.
                new.is_resolved || !old.is_resolved
            } else {
                // Of an alert that fires repeatedly, keep the period that the receiver may know,
                // and the latest one.
                Some(old.starts_at) == oldest_start || Some(new.starts_at) == oldest_start
            }
        });
        let displaced = before - self.notifications.len();

        let mut queued = self.notifications.iter();
        match queued.position(|old| notified_state(old) == notified_state(new)) {
            Some(index) => self.notifications[index] = new.clone(),
            None => self.notifications.push(new.clone()),
        }
        displaced
    }
}

fn notified_state(notification: &AlertNotification) -> NotifiedState {
    (notification.starts_at, notification.is_resolved)
}

#[cfg(test)]
mod tests;
