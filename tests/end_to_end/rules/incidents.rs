//! Tests that an incident pages once and resolves once, although the server restarts meanwhile.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::ensure;
use chrono::{DateTime, Utc};
use serde_json::Value;
use takt_kit::{Clock as _, SystemClock};
use takt_testkit::spans::prelude::*;
use takt_testkit::{Server, TIMEOUT, eventually, plain_http_client};

use super::{MockReceiver, RulerReceivers, set_rules};
use crate::{UNBOUNDED, directory, start};

const RULES: &str = "
groups:
  - name: incidents
    interval: 1s
    query_window: 1h
    query_offset: 0s
    rules:
      - alert: Incident
        expr: incidents()
";

/// Sends the requests of the last 45 minutes, of which those of the last six fail. The failures go
/// on for a few minutes, so that the service is not silent while the test runs.
async fn send_outage(server: &Server) {
    let began = SystemClock.now().minus(Duration::from_mins(45));
    let requests = (0..49 * 12).map(|index: u64| {
        let start = began.plus(Duration::from_secs(5 * index));
        let request = span(index + 1, 1)
            .named("GET /")
            .with_kind(SpanKind::Server)
            .starting_at(start.0)
            .lasting(Duration::from_millis(20));
        if index < 39 * 12 {
            request
        } else {
            request.failed("out of stock")
        }
    });

    let request = encode([service("shop", requests)]);
    server.send(request).await.unwrap();
    server.settle().await.unwrap();
}

fn is_resolved(alert: &Value) -> bool {
    let end = alert["endsAt"].as_str().unwrap();
    let end = DateTime::parse_from_rfc3339(end).unwrap();
    // A firing alert ends four resends from now.
    end.with_timezone(&Utc).timestamp() <= SystemClock.now().as_secs().cast_signed()
}

async fn wait_for_another_request(alertmanager: &MockReceiver) -> Value {
    let requests = alertmanager.request_count() + 1;
    let mut alerts = alertmanager.wait_for_alerts(requests).await;
    alerts.pop().unwrap()
}

#[tokio::test]
async fn an_incident_is_one_alert_across_a_restart_until_it_is_accepted() {
    let dir = directory();
    let receivers = RulerReceivers::start().await;
    let alertmanager = &receivers.alertmanager;
    let config = receivers.config(", resend_delay: 1s");
    let mut server = start(&dir, &config).await;
    send_outage(&server).await;
    set_rules(&server, &dir, RULES);

    let first = alertmanager.wait_for_alerts(1).await.remove(0);
    assert_eq!(first["labels"]["cause"], "shop");
    let id = first["annotations"]["incident_id"].as_str().unwrap();

    let config = format!("{UNBOUNDED}{config}");
    server.restart(&config).await.unwrap();
    let resent = wait_for_another_request(alertmanager).await;
    assert_eq!(resent["annotations"]["incident_id"], id);

    let client = server.client();
    let accept = format!("{}/api/incidents/accept/{id}", client.base_url());
    let response = plain_http_client().post(accept).send().await.unwrap();
    assert_eq!(response.status(), 200);

    let ended = eventually(TIMEOUT, || async {
        let rules = client.get("/prometheus/api/v1/rules").await?.json()?;
        let rule = &rules["data"]["groups"][0]["rules"][0];
        ensure!(rule["state"] == "inactive", "{rule}");

        let alerts = alertmanager.wait_for_alerts(1).await;
        ensure!(alerts.last().is_some_and(is_resolved), "{alerts:?}");
        Ok(alerts)
    });
    let alerts = ended.await.unwrap();

    // Alertmanager pages again for other labels, or for another start.
    let page = |alert: &Value| format!("{} {}", alert["labels"], alert["startsAt"]);
    let pages = BTreeSet::from_iter(alerts.iter().map(page));
    assert_eq!(pages, [page(&first)].into());
}
