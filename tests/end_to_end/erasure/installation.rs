//! A cluster of three processes in which every feature that handles spans is on.

use anyhow::ensure;
use bytes::Bytes;
use futures::future::try_join_all;
use serde_json::{Value, json};
use takt_testkit::{
    Bucket, CacheServer, Client, Cluster, Deployment, Server, SharedBroker, Signal, TIMEOUT, Work,
    eventually, plain_http_client, settle_for, v1,
};
use tempfile::TempDir;

use super::traffic::{MAX_ATTRIBUTE_BYTES, hex_id};
use crate::cluster::{edit_config, wait_for_three_voters};
use crate::rules::MockReceiver;
use crate::{binary, directory};

pub(super) const TENANT: &str = "shop";
/// A second tenant, which must keep its data.
pub(super) const NEIGHBOUR: &str = "bank";
pub(super) const NODES: [&str; 3] = ["a", "b", "c"];
/// The name of the token that searches for the marker, and so writes it to the query log.
pub(super) const ANALYST: &str = "analyst";

/// The scopes of a token that can send spans and read everything.
const SCOPES: [&str; 8] = [
    "admin",
    "control:read",
    "metrics:read",
    "queries:audit",
    "rules:read",
    "traces:read",
    "traces:write",
    "usage:read",
];

/// Timers with which the processes store their data at once, and keep replaced blocks.
pub(super) const SAVING: &str = "
ingest: { decision_wait: 100ms, trace_idle: 50ms, max_block_age: 100ms }
metering: { report_every: 500ms }
query_log: { flush_interval: 500ms }
compaction: { cycle: 250ms }
";

/// Timers with which new data stays in memory and in the journals.
pub(super) const BUFFERING: &str = "
ingest: { decision_wait: 100ms, max_block_age: 1h }
metering: { report_every: 1h }
query_log: { flush_interval: 1h }
compaction: { cycle: 250ms }
";

/// As [`SAVING`], but without the grace periods that follow retention.
pub(super) const EXPIRING: &str = "
ingest: { decision_wait: 100ms, trace_idle: 50ms, max_block_age: 100ms }
metering: { report_every: 500ms }
query_log: { flush_interval: 500ms }
compaction: { cycle: 250ms, retention_grace: 0s, compacted_block_retention: 2s }
";

/// Returns the configuration apart from the timers. `receiver` accepts requests at `/notices`, and
/// none at `/down`, so Takt has both delivered and queued data.
fn features(receiver: &str) -> String {
    format!(
        "  shutdown_delay: 0s
auth: required
multitenancy: {{ enabled: true }}
query: {{ journal_wait: 20s, mcp_server: {{ enabled: true }} }}
incidents: {{ interval: 1s }}
forwarders: {{ copy: {{ endpoint: '{receiver}', protocol: http }} }}
ruler:
  enabled: true
  alertmanager_url: '{receiver}'
  remote_write_url: '{receiver}/api/v1/write'
  webhooks: {{ up: {{ url: '{receiver}/notices' }} }}
metrics_generator:
  registry: {{ collection_interval: 1s }}
  storage:
    remote_write: {{ up: {{ url: '{receiver}/api/v1/write' }}, down: {{ url: '{receiver}/down' }} }}
"
    )
}

/// The features that only some tests can turn on.
#[derive(Default)]
pub(super) struct Variant {
    /// Sets `cluster.ack: disk`, with which an erasure cannot finish while a process is paused.
    pub(super) acks_from_disk: bool,
    /// A memcached that serves as the shared cache for all roles.
    pub(super) cache: Option<CacheServer>,
    /// The broker whose topics replace the journals. They keep the marker, and are not searched.
    pub(super) kafka: Option<SharedBroker>,
}

impl Variant {
    pub(super) fn with_spools() -> Self {
        Self {
            acks_from_disk: true,
            ..Self::default()
        }
    }

    /// Returns `timers` with the settings for Kafka, which belong to one of their sections.
    fn timers_config(&self, timers: &str) -> String {
        let Some(broker) = &self.kafka else {
            return timers.to_owned();
        };
        let ingest = format!("ingest: {{ kafka: {{ {} }},", broker.ingest_fields());
        timers.replace("ingest: {", &ingest)
    }

    fn cache_config(&self) -> String {
        let Some(cache) = &self.cache else {
            return String::new();
        };
        let fields = format!(
            "timeout: 1s, memcached: {{ addresses: ['{}'] }}",
            cache.address()
        );
        format!("cache: {{ caches: {{ all: {{ {fields} }} }} }}\n")
    }
}

pub(super) struct Installation {
    pub(super) bucket: Bucket,
    /// The processes, in the order of [`NODES`].
    pub(super) servers: [Server; 3],
    pub(super) token: String,
    analyst_token: String,
    pub(super) timers: &'static str,
    pub(super) variant: Variant,
    _dir: TempDir,
}

impl Installation {
    /// Starts the cluster with the timers [`SAVING`], and creates both tenants.
    pub(super) async fn start(variant: Variant) -> Self {
        let (dir, bucket) = (directory(), Bucket::start(0).await.unwrap());
        let receiver = MockReceiver::start().await;
        let (cache, timers) = (variant.cache_config(), variant.timers_config(SAVING));
        let config = format!("{}{cache}{timers}", features(&receiver.url));
        let fields = match variant.acks_from_disk {
            true => ", interval: 20ms, ack: disk",
            false => ", interval: 20ms",
        };
        let cluster = Cluster {
            binary: binary(),
            dir: dir.path(),
            bucket: &bucket,
            fields,
            storage: ", blocklist_poll: 1s, disk_cache_bytes: 64MiB",
            more: &config,
        };
        let servers = cluster.start(NODES).await.unwrap();
        wait_for_three_voters(&servers[0]).await;
        let has_spool = servers[0].data_path("journal/spool").exists();
        assert_eq!(has_spool, variant.acks_from_disk);

        let admin = servers[0].admin();
        for tenant in [TENANT, NEIGHBOUR] {
            admin.create_tenant(tenant).await.unwrap();
        }
        let token = admin.grant("everything", &SCOPES, "*").await.unwrap();
        let analyst_token = admin.create_token(ANALYST, "everything").await.unwrap();
        enable_tenant_features(&servers[0]).await;
        create_sampling_policies(&servers[0]).await;

        let installation = Self {
            bucket,
            servers,
            token,
            analyst_token,
            timers: SAVING,
            variant,
            _dir: dir,
        };
        installation.settle_for(Work::Decisions).await;
        if installation.variant.kafka.is_some() {
            // With one partition for each process, each of them samples and generates metrics.
            let ring = Deployment::wait_for_ring(&installation.servers[0], NODES.len(), 1);
            ring.await.unwrap();
            installation.settle_for(Work::Decisions).await;
        }
        installation
    }

    pub(super) async fn settle_for(&self, work: Work) {
        settle_for(&self.servers.each_ref(), work).await.unwrap();
    }

    /// Returns a client of `server` that may read everything, and gets no partial results.
    pub(super) fn client(&self, server: &Server, tenant: &str) -> Client {
        let client = server.client().with_token(&self.token).with_tenant(tenant);
        client.with_failure_on_missing_data()
    }

    pub(super) async fn send(&self, server: &Server, tenant: &str, request: Vec<u8>) {
        let request = Bytes::from(request);
        let sent = eventually(TIMEOUT, || async {
            let sender = server.sender().await?;
            let mut sender = sender.with_token(&self.token).with_tenant(tenant);
            Ok(sender.send(request.clone()).await?)
        });
        let response = sent.await.unwrap();
        assert_eq!(response.rejected_spans, 0, "{}", response.reason);
    }

    /// Runs a search as the [`ANALYST`] in each process, and asserts that it finds a trace.
    pub(super) async fn search_everywhere(&self, query: &str) {
        for server in &self.servers {
            let client = self.client(server, TENANT).with_token(&self.analyst_token);
            let traces = eventually(TIMEOUT, || client.search(query, 1, 1)).await;
            assert_eq!(traces.unwrap().len(), 1, "{query}");
        }
    }

    /// Restores dropped traces through the last process, and returns how many it has found.
    pub(super) async fn restore(&self, traces: &[u64]) -> usize {
        let ids = Vec::from_iter(traces.iter().copied().map(hex_id)).join(",");
        let client = self.servers[2].client();
        let url = format!("{}/api/sampling/restore?ids={ids}", client.base_url());
        let restored = eventually(TIMEOUT, || async {
            let request = plain_http_client().post(&url).bearer_auth(&self.token);
            let response = request.header("x-scope-orgid", TENANT).send().await?;
            let (status, text) = (response.status(), response.text().await?);
            ensure!(status == 200, "status {status}: {text}");
            Ok(serde_json::from_str::<Value>(&text)?)
        });
        let count = restored.await.unwrap()["traces"].as_u64().unwrap();
        usize::try_from(count).unwrap()
    }

    /// Stops all processes, and starts them again with these timers.
    pub(super) async fn restart(&mut self, timers: &'static str) {
        let stops = self.servers.iter_mut().map(Server::stop);
        try_join_all(stops).await.unwrap();

        let [old, new] = [self.timers, timers].map(|it| self.variant.timers_config(it));
        for server in &mut self.servers {
            edit_config(server, &old, &new);
            server.spawn().unwrap();
        }
        self.timers = timers;
        for server in &mut self.servers {
            server.wait_until_ready().await.unwrap();
        }
        self.settle_for(Work::Decisions).await;
    }

    /// Pauses the last process, and waits until the cluster counts it as lost.
    pub(super) async fn pause_last(&self) {
        let [first, _, last] = &self.servers;
        last.signal(Signal::Stop).unwrap();

        let admin = first.admin();
        let lost = eventually(TIMEOUT, || async {
            let nodes = admin.call(v1::ListNodesRequest::default()).await?.nodes;
            let mut lost = nodes.iter().filter(|it| it.state() == v1::NodeState::Lost);
            ensure!(lost.any(|it| it.node == NODES[2]), "{nodes:?}");
            Ok(())
        });
        lost.await.unwrap();
    }

    pub(super) fn resume_last(&self) {
        self.servers[2].signal(Signal::Continue).unwrap();
    }
}

/// Turns on the features that need an override, and makes them copy values from the spans.
async fn enable_tenant_features(server: &Server) {
    let by_name = "{ } | count_over_time() by (name, span.user.id)";
    let rules = json!([{
        "name": "shop",
        "interval": "2s",
        "query_window": "1h",
        "query_offset": "0s",
        "rules": [
            {
                "alert": "Traffic",
                "expr": format!("{by_name} > 0"),
                "annotations": { "summary": "{{ $labels.name }} has traffic" },
            },
            { "alert": "Incident", "expr": "incidents()" },
            { "record": "shop:spans:count", "expr": by_name },
        ],
    }]);
    let (rules, max_attribute_bytes) = (rules.to_string(), MAX_ATTRIBUTE_BYTES.to_string());
    let masking = r#"[{"name": "email", "action": "mask", "detect": "email"}]"#;
    let processors = "span-metrics,service-graphs,host-info";

    let overrides = [
        ("compaction.rollup_attributes", "resource.owner"),
        // Invoices keep these values, so this attribute has no marker.
        (
            "cost_attribution.dimensions",
            r#"{"resource.team": "team"}"#,
        ),
        ("forwarders", "copy"),
        (
            "ingestion.max_attribute_bytes",
            max_attribute_bytes.as_str(),
        ),
        ("ingestion.tenant_shard_size", "3"),
        ("metrics_generator.processors", processors),
        (
            "metrics_generator.processor.service_graphs.dimensions",
            "user.id",
        ),
        (
            "metrics_generator.processor.span_metrics.dimensions",
            "user.id",
        ),
        (
            "metrics_generator.processor.span_metrics.enable_target_info",
            "true",
        ),
        ("metrics_generator.span_name_sanitization", "enabled"),
    ];
    let admin = server.admin();
    admin.set_attribute_rules(TENANT, masking).await.unwrap();
    admin.set_overrides(TENANT, &overrides).await.unwrap();
    admin.set_rule_groups(TENANT, rules.as_str()).await.unwrap();
}

/// Drops the traces with the attribute `probe`. The anomaly policy learns the names of operations.
async fn create_sampling_policies(server: &Server) {
    let is_probe = json!({ "boolean_attribute": { "key": "probe", "value": true } });
    let anomaly = json!({
        "detectors": ["ANOMALY_DETECTOR_ERROR_RATE"],
        "false_discovery": 10_000_000,
        "hold_ns": 60_000_000_000_u64,
        "extra_spans_per_second": 1000,
    });
    let policies = [
        ("probes", json!({ "drop": { "policies": [is_probe] } })),
        ("unusual", json!({ "anomaly": anomaly })),
        ("rest", json!({ "always_sample": {} })),
    ];

    let admin = server.admin();
    for (name, rule) in policies {
        let created = admin.create_sampling_policy(TENANT, name, rule).await;
        created.unwrap();
    }
}
