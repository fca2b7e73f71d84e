//! Tests the ruler of a running server, with mock servers in place of Alertmanager and Prometheus.

mod alertmanager;
mod incidents;
mod labels;
mod sampling;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::ensure;
use axum::Router;
use axum::body::Bytes;
use axum::routing::post;
use parking_lot::Mutex;
use serde_json::Value;
use takt_kit::{Clock as _, SystemClock, Tasks};
use takt_testkit::spans::prelude::*;
use takt_testkit::{Server, TIMEOUT, eventually};
use tempfile::TempDir;
use tokio::net::TcpListener;

use super::sampling::traffic::{send_traces, test_traces};
use super::{ctl, directory, start};

const RULES: &str = "
groups:
  - name: shop
    interval: 1s
    query_window: 24h
    query_offset: 0s
    rules:
      - alert: Traffic
        expr: '{ } | count_over_time() by (resource.service.name) > 0'
        for: 1s
        labels: { severity: page }
        annotations: { summary: '{{ $labels.resource.service.name }} has {{ $value }}' }
      - record: shop:spans:count
        expr: '{ } | count_over_time()'
";

/// A server on loopback that records the requests to an Alertmanager, a remote write endpoint, or
/// the webhook `/notices`.
pub(super) struct MockReceiver {
    pub(super) url: String,
    bodies: Arc<Mutex<Vec<Bytes>>>,
}

impl MockReceiver {
    pub(super) async fn start() -> Self {
        let bodies = Arc::<Mutex<Vec<Bytes>>>::default();
        let recorded = Arc::clone(&bodies);
        let record = post(move |body: Bytes| async move {
            recorded.lock().push(body);
            // Alertmanager expects this body from Slack.
            "ok"
        });
        let router = Router::new()
            .route("/api/v2/alerts", record.clone())
            .route("/api/v1/write", record.clone())
            .route("/notices", record);

        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        Tasks::default().spawn("mock", axum::serve(listener, router).into_future());
        Self { url, bodies }
    }

    pub(super) fn request_count(&self) -> usize {
        self.bodies.lock().len()
    }

    /// Waits until at least `count` requests have arrived, and returns the bodies of all.
    pub(super) async fn wait_for_requests(&self, count: usize) -> Vec<Bytes> {
        let arrived = eventually(TIMEOUT, || async {
            let bodies = self.bodies.lock().clone();
            ensure!(
                bodies.len() >= count,
                "{} of {count} requests",
                bodies.len()
            );
            Ok(bodies)
        });
        arrived.await.unwrap()
    }

    /// As [`Self::wait_for_requests`], but returns the alerts in the requests.
    pub(super) async fn wait_for_alerts(&self, requests: usize) -> Vec<Value> {
        let bodies = self.wait_for_requests(requests).await;
        let parse = |body: &Bytes| serde_json::from_slice::<Vec<Value>>(body).unwrap();
        bodies.iter().flat_map(parse).collect()
    }
}

/// The mock servers to which a ruler sends its alerts and recorded samples.
pub(super) struct RulerReceivers {
    pub(super) alertmanager: MockReceiver,
    pub(super) prometheus: MockReceiver,
}

impl RulerReceivers {
    pub(super) async fn start() -> Self {
        Self {
            alertmanager: MockReceiver::start().await,
            prometheus: MockReceiver::start().await,
        }
    }

    /// Returns the section `ruler`. `fields` are further fields, each with a comma before it.
    pub(super) fn config(&self, fields: &str) -> String {
        format!(
            "ruler: {{ enabled: true, alertmanager_url: '{}', \
             remote_write_url: '{}/api/v1/write'{fields} }}\n",
            self.alertmanager.url, self.prometheus.url
        )
    }
}

/// Sets the rules of `single-tenant` from the contents of a rule file.
pub(super) fn set_rules(server: &Server, dir: &TempDir, rules: &str) {
    let file = dir.path().join("rules.yaml");
    std::fs::write(&file, rules).unwrap();
    let file = file.to_str().unwrap();
    ctl(server, &["rules", "set", "single-tenant", "--file", file]);
}

#[tokio::test]
async fn an_alerting_rule_fires_and_a_recording_rule_writes_its_series() {
    let dir = directory();
    let receivers = RulerReceivers::start().await;
    let server = start(&dir, &receivers.config("")).await;
    send_traces(&server, &test_traces(0..2)).await;
    server.settle().await.unwrap();
    set_rules(&server, &dir, RULES);

    let alert = &receivers.alertmanager.wait_for_alerts(1).await[0];
    assert_eq!(alert["labels"]["alertname"], "Traffic");
    assert_eq!(alert["labels"]["severity"], "page");
    assert_eq!(alert["labels"]["resource_service_name"], "shop");
    assert_eq!(alert["annotations"]["summary"], "shop has 6");

    let write = &receivers.prometheus.wait_for_requests(1).await[0];
    let write = String::from_utf8_lossy(write);
    assert!(write.contains("shop:spans:count"), "{write:?}");

    let listed = eventually(TIMEOUT, || async {
        let response = server.client().get("/prometheus/api/v1/rules").await?;
        let rules = &response.json()?["data"]["groups"][0]["rules"];
        ensure!(rules[0]["state"] == "firing", "{rules}");
        ensure!(rules[0]["health"] == "ok", "{rules}");
        ensure!(rules[1]["health"] == "ok", "{rules}");
        Ok(())
    });
    listed.await.unwrap();
}

/// Rules that define one group in two namespaces. Only the second counts spans when they start.
const JOB_RULES: &str = "
namespace: ended
groups:
  - name: jobs
    interval: 1s
    query_window: 1h
    labels: { counted: end }
    rules:
      - alert: Errors
        expr: '{ status = error } | count_over_time() by (name) > 0'
        for: 2s
---
namespace: started
groups:
  - name: jobs
    interval: 1s
    query_window: 1h
    labels: { counted: start }
    rules:
      - alert: Errors
        expr: '{ status = error } | count_over_time() by (name) > 0 with (span_time=start)'
";

#[tokio::test]
async fn a_job_that_is_longer_than_the_window_fires_a_rule_unless_it_counts_start_times() {
    let dir = directory();
    let receivers = RulerReceivers::start().await;
    let server = start(&dir, &receivers.config("")).await;

    let end = SystemClock.now().minus(Duration::from_secs(30));
    let job = |trace: u64, name: &str, seconds: u64| {
        let began = end.minus(Duration::from_secs(seconds));
        let job = span(trace, 1).named(name).failed("timeout");
        job.between(began.0, end.0)
    };
    let jobs = [job(1, "short", 1), job(2, "long", 2 * 3600)];
    server.send(encode([service("app", jobs)])).await.unwrap();
    server.settle().await.unwrap();
    set_rules(&server, &dir, JOB_RULES);

    let notified = eventually(TIMEOUT, || async {
        let alerts = receivers.alertmanager.wait_for_alerts(1).await;
        let found: BTreeSet<_> = alerts
            .iter()
            .map(|alert| ["counted", "name"].map(|label| alert["labels"][label].as_str().unwrap()))
            .collect();
        let expected = BTreeSet::from([["end", "long"], ["end", "short"], ["start", "short"]]);
        ensure!(found == expected, "{found:?}");
        Ok(())
    });
    notified.await.unwrap();
}
