//! Tests the rules of a running server, with local mock servers in place of Alertmanager and Prometheus.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use axum::Router;
use axum::body::Bytes;
use axum::routing::post;
use parking_lot::Mutex;
use serde_json::Value;
use takt_kit::{Clock as _, SystemClock, Tasks};
use takt_testkit::{ReplayOptions, Server, eventually};
use tokio::net::TcpListener;

use super::{LIVE, ctl, directory, shop, start};

const RULES: &str = "
groups:
  - name: shop
    interval: 1s
    query_window: 24h
    query_offset: 0s
    rules:
      - alert: Traffic
        expr: '{ } | count_over_time() by (resource.service.name) > 0'
        for: 2s
        labels: { severity: page }
        annotations: { summary: '{{ $labels.resource.service.name }} has {{ $value }}' }
      - record: shop:spans:count
        expr: '{ } | count_over_time()'
";

/// Starts a mock server on loopback. Returns its URL, and the list in which it records the request bodies.
pub(super) async fn listen() -> anyhow::Result<(String, Arc<Mutex<Vec<Bytes>>>)> {
    let seen = Arc::<Mutex<Vec<Bytes>>>::default();
    let keep = Arc::clone(&seen);
    let take = post(move |body: Bytes| async move { keep.lock().push(body) });
    let router = Router::new()
        .route("/api/v2/alerts", take.clone())
        .route("/notices", take.clone())
        .route("/api/v1/write", take);
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}", listener.local_addr()?);
    let tasks = Tasks::default();
    tasks.spawn("listener", axum::serve(listener, router).into_future());
    Ok((url, seen))
}

/// Sends the first requests of the corpus, with times shifted so that the corpus's newest span is at the present.
pub(super) async fn send_as_of_now(server: &Server, requests: usize) {
    let corpus = shop();
    let shift = SystemClock.now().0.wrapping_sub(corpus.newest_timestamp());
    let replay = ReplayOptions {
        salt: 0,
        shift: shift.cast_signed(),
    };
    let mut sender = server.sender().await.expect("OTLP is served");
    for index in 0..requests {
        let sent = sender.send(corpus.request(index, replay)).await;
        assert_eq!(sent.expect("a request is taken").rejected_spans, 0);
    }
}

/// Parses the recorded request bodies, and returns all alerts in them.
pub(super) fn told(seen: &Mutex<Vec<Bytes>>) -> anyhow::Result<Vec<Value>> {
    let bodies = seen.lock();
    let parsed = bodies
        .iter()
        .map(|body| serde_json::from_slice::<Vec<Value>>(body));
    let alerts = parsed.collect::<Result<Vec<_>, _>>()?;
    Ok(alerts.into_iter().flatten().collect())
}

#[tokio::test]
async fn an_alert_on_traces_is_told_and_a_series_is_written() {
    let (alertmanager, alerts) = listen().await.expect("a listener");
    let (prometheus, writes) = listen().await.expect("a listener");
    let dir = directory();
    let ruler = format!(
        "{LIVE}ruler: {{ enabled: true, alertmanager_url: '{alertmanager}', remote_write_url: '{prometheus}/api/v1/write' }}\n"
    );
    let server = start(&dir, &ruler).await;
    send_as_of_now(&server, 20).await;

    let file = dir.path().join("rules.yaml");
    std::fs::write(&file, RULES).expect("a file in a temporary directory");
    let file = file.display().to_string();
    ctl(&server, &["rules", "set", "single-tenant", "--file", &file]);

    let alert = eventually(Duration::from_secs(30), || async {
        let told = told(&alerts)?;
        told.into_iter().next().context("no alert yet")
    })
    .await
    .expect("the alert fires");
    let labels = &alert["labels"];
    assert_eq!(
        (&labels["alertname"], &labels["severity"]),
        (&"Traffic".into(), &"page".into())
    );
    let service = labels["resource_service_name"]
        .as_str()
        .expect("of a service");
    let summary = alert["annotations"]["summary"].as_str().expect("a summary");
    assert!(summary.starts_with(&format!("{service} has ")), "{alert}");

    eventually(Duration::from_secs(30), || async {
        let written = writes.lock();
        let body = written.first().context("nothing is written yet")?;
        ensure!(
            body.windows(16).any(|part| part == b"shop:spans:count"),
            "{body:?}"
        );
        Ok(())
    })
    .await
    .expect("the series is written");

    eventually(Duration::from_secs(30), || async {
        let shown = server
            .client()
            .get("/prometheus/api/v1/rules")
            .await?
            .json()?;
        let rules = &shown["data"]["groups"][0]["rules"];
        ensure!(rules[0]["state"] == "firing", "{rules}");
        ensure!(
            rules[0]["health"] == "ok" && rules[1]["health"] == "ok",
            "{rules}"
        );
        Ok(())
    })
    .await
    .expect("the rules are shown");
}
