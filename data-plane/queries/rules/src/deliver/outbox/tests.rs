use http::StatusCode;
use tokio::time::advance;

use super::*;
use crate::deliver::receipts::REPEAT_INTERVAL;

const WEBHOOK: ReceiverKind = ReceiverKind::Webhook { tenant: None };

/// Lets the ruler's tests act as the receiver.
impl Outbox {
    /// Accepts all notifications that are due, and returns them.
    pub(crate) fn accept_all(&self) -> Vec<(TenantId, AlertNotification)> {
        let mut accepted = Vec::new();
        while let Some(batch) = self.next_batch() {
            self.record_success(&batch);
            let notifications = batch.notifications.into_iter();
            accepted.extend(notifications.map(|it| (batch.tenant.clone(), it)));
        }
        accepted
    }

    pub(crate) fn time_out_next_request(&self) {
        let no_response = DeliveryFailure {
            status: None,
            retry_after: None,
        };
        self.record_failure(&self.next_batch().unwrap(), no_response);
    }
}

fn outbox(kind: ReceiverKind, queue_capacity: usize) -> Outbox {
    let settings = Settings {
        queue_capacity,
        ..Settings::default()
    };
    Outbox::new("receiver", kind, &settings, &QueueMetrics::default())
}

fn firing(name: &str, since: u64) -> AlertNotification {
    AlertNotification {
        labels: Labels::default().with("alertname", name),
        annotations: BTreeMap::new(),
        starts_at: UnixNano::from_secs(since),
        ends_at: UnixNano::from_secs(since + 1),
        is_resolved: false,
        group: "g".to_owned(),
    }
}

fn resolved(name: &str, since: u64) -> AlertNotification {
    AlertNotification {
        is_resolved: true,
        ..firing(name, since)
    }
}

fn push(outbox: &Outbox, notifications: &[AlertNotification]) -> Result<(), QueueFull> {
    outbox.push(&TenantId::for_single_tenant_mode(), notifications)
}

/// Acts as the receiver for `seconds`, and returns the notifications that it has accepted. It
/// responds with `status` to a request that has a notification for which `is_rejected` is true.
async fn receive(
    outbox: &Outbox,
    seconds: u64,
    status: u16,
    is_rejected: impl Fn(&AlertNotification) -> bool,
) -> Vec<AlertNotification> {
    let failure = DeliveryFailure {
        status: Some(StatusCode::from_u16(status).unwrap()),
        retry_after: None,
    };
    let mut accepted = Vec::new();
    for _ in 0..seconds {
        advance(Duration::from_secs(1)).await;
        while let Some(batch) = outbox.next_batch() {
            if batch.notifications.iter().any(&is_rejected) {
                outbox.record_failure(&batch, failure);
            } else {
                outbox.record_success(&batch);
                accepted.extend(batch.notifications);
            }
        }
    }
    accepted
}

async fn recover(outbox: &Outbox) -> Vec<AlertNotification> {
    receive(outbox, 10, 200, |_| false).await
}

#[tokio::test(start_paused = true)]
async fn a_resolution_outlasts_any_kind_of_outage() {
    for kind in [WEBHOOK, ReceiverKind::Alertmanager] {
        for status in [400, 401, 404, 429, 500, 503] {
            let outbox = outbox(kind.clone(), 10);
            push(&outbox, &[resolved("A", 1)]).unwrap();
            assert_eq!(receive(&outbox, 1200, status, |_| true).await, []);
            assert!(outbox.any_failure().is_some());

            assert_eq!(recover(&outbox).await, [resolved("A", 1)], "{status}");
            assert_eq!(outbox.any_failure(), None);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_alert_that_flaps_in_an_outage_keeps_its_first_and_last_period_in_order() {
    let outbox = outbox(WEBHOOK, 10);
    push(&outbox, &[resolved("A", 1)]).unwrap();
    for since in 2..100 {
        push(&outbox, &[firing("A", since), resolved("A", since)]).unwrap();
        assert_eq!(receive(&outbox, 5, 503, |_| true).await, []);
    }
    push(&outbox, &[firing("A", 100)]).unwrap();

    assert_eq!(recover(&outbox).await, [resolved("A", 1), firing("A", 100)]);
}

#[tokio::test(start_paused = true)]
async fn a_notification_that_is_always_rejected_blocks_no_other() {
    for kind in [WEBHOOK, ReceiverKind::Alertmanager] {
        for status in [400, 500] {
            let outbox = outbox(kind.clone(), 10);
            let is_rejected = |it: &AlertNotification| *it == firing("A", 1);
            push(&outbox, &[firing("A", 1), firing("B", 1)]).unwrap();
            let accepted = receive(&outbox, 10, status, is_rejected).await;
            assert_eq!(accepted, [firing("B", 1)]);

            push(&outbox, &[resolved("A", 1)]).unwrap();
            let accepted = receive(&outbox, 70, status, is_rejected).await;
            assert_eq!(accepted, [resolved("A", 1)]);
            assert_eq!(outbox.counters.lost.get(), 1);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_invalid_resolution_is_dropped_if_the_receiver_accepts_others() {
    let outbox = outbox(WEBHOOK, 10);
    push(&outbox, &[resolved("A", 1), firing("B", 1)]).unwrap();

    let accepted = receive(&outbox, 70, 400, |it| it.is_resolved).await;

    assert_eq!(accepted, [firing("B", 1)]);
    assert_eq!(outbox.any_failure(), None);
    assert_eq!(outbox.counters.lost.get(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_full_outbox_prefers_resolutions_and_counts_those_that_do_not_fit() {
    let outbox = outbox(WEBHOOK, 1);
    push(&outbox, &[firing("A", 1)]).unwrap();
    push(&outbox, &[firing("B", 1)]).unwrap_err();
    push(&outbox, &[resolved("C", 1)]).unwrap();
    push(&outbox, &[resolved("D", 1)]).unwrap_err();

    assert_eq!(outbox.counters.waiting.get(), 1);
    assert_eq!(outbox.counters.lost.get(), 1);
    assert_eq!(recover(&outbox).await, [resolved("C", 1)]);
}

#[tokio::test(start_paused = true)]
async fn only_an_alertmanager_gets_every_resend() {
    for (kind, resends) in [(WEBHOOK, 0), (ReceiverKind::Alertmanager, 1)] {
        let outbox = outbox(kind, 10);
        push(&outbox, &[firing("A", 1)]).unwrap();
        assert_eq!(recover(&outbox).await, [firing("A", 1)]);

        push(&outbox, &[firing("A", 1)]).unwrap();
        assert_eq!(recover(&outbox).await.len(), resends);

        advance(REPEAT_INTERVAL).await;
        push(&outbox, &[firing("A", 1)]).unwrap();
        assert_eq!(recover(&outbox).await, [firing("A", 1)]);
    }
}

fn push_for(outbox: &Outbox, tenant: &str, notification: AlertNotification) -> bool {
    let tenant = TenantId::new(tenant).unwrap();
    outbox.push(&tenant, &[notification]).is_ok()
}

/// Accepts all notifications, and returns the tenant of each.
fn accepted_tenants(outbox: &Outbox) -> String {
    let accepted = outbox.accept_all();
    accepted.iter().map(|(tenant, _)| tenant.as_str()).collect()
}

#[tokio::test(start_paused = true)]
async fn tenants_take_turns() {
    let outbox = outbox(WEBHOOK, 10);
    for (index, tenant) in ["a", "a", "a", "a", "b", "c", "c"].into_iter().enumerate() {
        assert!(push_for(&outbox, tenant, firing(&index.to_string(), 1)));
    }
    assert_eq!(accepted_tenants(&outbox), "abcacaa");
}

#[tokio::test(start_paused = true)]
async fn a_full_outbox_makes_room_at_the_expense_of_the_largest_tenant() {
    for (notification, lost) in [(firing as fn(&str, u64) -> _, 0), (resolved, 4)] {
        let outbox = outbox(WEBHOOK, 4);
        for name in ["A", "B", "C", "D"] {
            assert!(push_for(&outbox, "a", notification(name, 1)));
        }

        assert!(push_for(&outbox, "b", notification("A", 1)));
        assert!(push_for(&outbox, "b", notification("B", 1)));
        assert!(!push_for(&outbox, "b", notification("C", 1)));
        assert!(!push_for(&outbox, "a", notification("E", 1)));

        assert_eq!(accepted_tenants(&outbox), "abab");
        assert_eq!(outbox.counters.lost.get(), lost);
    }
}

#[tokio::test(start_paused = true)]
async fn a_webhook_learns_that_an_alert_still_fires_after_its_resolution() {
    let outbox = outbox(WEBHOOK, 10);
    for notification in [firing("A", 1), resolved("A", 1), firing("A", 1)] {
        push(&outbox, std::slice::from_ref(&notification)).unwrap();
        assert_eq!(recover(&outbox).await, [notification]);
    }
}
