//! Tests the manual's way to Slack and PagerDuty, with a real Alertmanager and mocks of the two.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::Path;
use std::process::{Child, Command};

use anyhow::{Context as _, ensure};
use serde_json::Value;
use takt_testkit::{Client, Server, TIMEOUT, eventually, free_ports, tool_path};

use super::MockReceiver;
use crate::sampling::traffic::{encode_traces, test_traces};
use crate::{ctl, directory, start};

const MANUAL: &str = include_str!("../../../docs/alerts.md");

/// Both tenants get these rules, so their alerts have the same labels.
const RULES: &str = "
groups:
  - name: shop
    interval: 1s
    query_window: 24h
    query_offset: 0s
    rules:
      - alert: Page
        expr: '{ } | count_over_time() > 0'
        labels: { severity: page }
      - alert: Chat
        expr: '{ } | count_over_time() > 0'
        annotations: { summary: 'There are {{ $value }} spans.' }
";

/// An Alertmanager process, which is killed on drop.
struct Alertmanager {
    url: String,
    process: Child,
}

impl Alertmanager {
    async fn start(dir: &Path, config: &str) -> Self {
        let [port] = free_ports().unwrap();
        fs::write(dir.join("alertmanager.yml"), config).unwrap();
        let log = dir.join("log");
        let process = Command::new(tool_path("/usr/bin/prometheus-alertmanager"))
            .args(["--config.file=alertmanager.yml", "--storage.path=data"])
            // An empty address switches off the gossip between replicas.
            .arg("--cluster.listen-address=")
            .arg(format!("--web.listen-address=127.0.0.1:{port}"))
            .current_dir(dir)
            .stderr(File::create(&log).unwrap())
            .spawn()
            .unwrap();
        let url = format!("http://127.0.0.1:{port}");
        let alertmanager = Self { url, process };

        let client = Client::new(&alertmanager.url);
        let ready = eventually(TIMEOUT, || async {
            ensure!(client.get("/-/ready").await?.status == 200);
            Ok(())
        });
        let ready = ready.await;
        ready
            .with_context(|| fs::read_to_string(&log).unwrap_or_default())
            .unwrap();
        alertmanager
    }
}

impl Drop for Alertmanager {
    fn drop(&mut self) {
        let _gone = self.process.kill().and_then(|()| self.process.wait());
    }
}

/// Returns the manual's configuration, with the URLs of the mocks and shorter waits.
fn manual_config(slack: &MockReceiver, pagerduty: &MockReceiver) -> String {
    let (_, rest) = MANUAL.split_once("# alertmanager.yml\n").unwrap();
    let (config, _) = rest.split_once("```").unwrap();
    let mut config = config.to_owned();

    let slack_url = format!("{}/notices", slack.url);
    for (from, to) in [
        ("https://hooks.slack.com/services/YOUR/WEBHOOK", &*slack_url),
        ("group_wait: 30s", "group_wait: 1s"),
        ("group_interval: 5m", "group_interval: 1s"),
    ] {
        assert!(config.contains(from), "the manual lacks `{from}`");
        config = config.replace(from, to);
    }
    assert!(!config.contains("https://"), "a URL is not mocked");
    format!(
        "global: {{ pagerduty_url: '{}/notices' }}\n{config}",
        pagerduty.url
    )
}

/// Returns the JSON bodies of the requests to `mock`, once there are `count`.
async fn messages(mock: &MockReceiver, count: usize) -> Vec<Value> {
    let bodies = mock.wait_for_requests(count).await;
    let parsed = bodies.iter().map(|body| serde_json::from_slice(body));
    parsed.collect::<Result<_, _>>().unwrap()
}

fn slack_title(message: &Value) -> &str {
    message["attachments"][0]["title"].as_str().unwrap().trim()
}

/// Returns the key of the incident that `events` open for `tenant`.
fn incident_key<'a>(events: &'a [Value], tenant: &str) -> &'a str {
    let summary = format!("[FIRING:1] Page {tenant}");
    let is_of_tenant = |event: &&Value| {
        let text = event["payload"]["summary"].as_str().unwrap();
        text.starts_with(&summary)
    };
    let event = events.iter().find(is_of_tenant).unwrap();
    assert_eq!(event["event_action"], "trigger");
    assert_eq!(event["routing_key"], "YOUR_EVENTS_API_V2_KEY");
    event["dedup_key"].as_str().unwrap()
}

fn set_rules(server: &Server, dir: &Path, tenant: &str, rules: &str) {
    let file = dir.join("rules.yaml");
    fs::write(&file, rules).unwrap();
    let file = file.to_str().unwrap();
    ctl(server, &["rules", "set", tenant, "--file", file]);
}

#[tokio::test]
#[ignore = "needs Alertmanager; run by `make test-servers`"]
async fn the_manual_routes_the_alerts_of_two_tenants_to_slack_and_pagerduty() {
    let slack = MockReceiver::start().await;
    let pagerduty = MockReceiver::start().await;
    let files = directory();
    let config = manual_config(&slack, &pagerduty);
    let alertmanager = Alertmanager::start(files.path(), &config).await;

    let dir = directory();
    let config = format!(
        "multitenancy: {{ enabled: true }}\nruler: {{ enabled: true, alertmanager_url: '{}' }}\n",
        alertmanager.url
    );
    let server = start(&dir, &config).await;
    let tenants = ["books", "shop"];
    for tenant in tenants {
        server.admin().create_tenant(tenant).await.unwrap();
        server.settle().await.unwrap();
        let mut sender = server.sender().await.unwrap().with_tenant(tenant);
        let request = encode_traces(&test_traces(0..2));
        sender.send(request.into()).await.unwrap();
        server.settle().await.unwrap();
        set_rules(&server, files.path(), tenant, RULES);
    }

    let firing = messages(&slack, 2).await;
    let titles: BTreeSet<_> = firing.iter().map(slack_title).collect();
    let expected = ["[FIRING:1] Chat books", "[FIRING:1] Chat shop"];
    assert_eq!(titles, BTreeSet::from(expected));
    let text = firing[0]["attachments"][0]["text"].as_str().unwrap();
    assert_eq!(text.trim(), "There are 6 spans.");

    let triggers = messages(&pagerduty, 2).await;
    let keys = tenants.map(|tenant| incident_key(&triggers, tenant));
    assert_ne!(keys[0], keys[1]);

    // Deleting a tenant's rules resolves its alerts, and not those of the other tenant.
    for (index, tenant) in tenants.into_iter().enumerate() {
        set_rules(&server, files.path(), tenant, "groups: []");
        let count = 3 + index;

        let chat = messages(&slack, count).await;
        assert_eq!(chat.len(), count, "{chat:?}");
        let title = slack_title(&chat[count - 1]);
        assert_eq!(title, format!("[RESOLVED] Chat {tenant}"));

        let events = messages(&pagerduty, count).await;
        assert_eq!(events.len(), count, "{events:?}");
        assert_eq!(events[count - 1]["event_action"], "resolve");
        assert_eq!(events[count - 1]["dedup_key"], keys[index]);
    }
}
