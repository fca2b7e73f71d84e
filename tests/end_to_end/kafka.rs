//! Tests roles in separate processes, with a real Kafka broker. `make cluster-test` tests them
//! under faults.

mod certificates;
mod foreign_topic;
mod limits;
mod lost_records;
mod redaction;
mod ring;
mod standby;

use std::slice;
use std::time::Duration;

use anyhow::ensure;
use bytes::Bytes;
use rdkafka::ClientConfig;
use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, TopicReplication};
use rdkafka::config::FromClientConfig;
use rdkafka::consumer::{BaseConsumer, Consumer as _};
use reqwest::Method;
use takt_testkit::{
    BlockTotals, Broker, CacheServer, Deployment, ReplayOptions, Server, SharedBroker, TIMEOUT,
    Work, eventually, plain_http_client, settle, settle_for,
};
use tempfile::TempDir;

use super::cluster::{complete_count, finds, partial_count};
use super::golden::{agree, recorded};
use super::sampling::keep_errors_and_half;
use super::sampling::traffic::{
    SPANS_PER_TRACE, TestTrace, encode_traces, kept_spans, test_traces,
};
use super::{FREQUENT_REPORTS, UNBOUNDED, binary, directory, send, shop};

const TENANT: &str = "single-tenant";

/// Fields of `ingest` that flush spans to blocks almost immediately.
pub(super) const FLUSH_AT_ONCE: &str = ", max_block_age: 100ms, trace_idle: 50ms";

/// Returns the configuration of a deployment, with the further sections in `more`.
///
/// Even after settling, each query asks the broker for the ends of its partitions, and is partial
/// unless the broker responds within `journal_wait`. The default is too short for a busy machine.
pub(super) fn deployment_config(more: &str) -> String {
    UNBOUNDED.replace("query: {", "query: { journal_wait: 10s,") + more
}

/// Returns a deployment with topics of its own on the broker that the tests share.
pub(super) fn shared_deployment(dir: &TempDir, config: &str) -> Deployment {
    let config = deployment_config(config);
    Deployment::on_shared_broker(binary(), dir.path(), &SharedBroker::for_test(), &config).unwrap()
}

/// Returns a deployment on a broker that belongs to one test.
fn deployment_on(broker: &Broker, dir: &TempDir, config: &str) -> Deployment {
    let config = deployment_config(config);
    Deployment::new(binary(), dir.path(), slice::from_ref(broker), &config).unwrap()
}

pub(super) fn client_config(address: &str) -> ClientConfig {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", address);
    config
}

pub(super) fn kafka_client<T: FromClientConfig>(address: &str) -> T {
    client_config(address).create().unwrap()
}

pub(super) async fn create_topic(address: &str, topic: &str, partitions: i32) {
    let admin: AdminClient<_> = kafka_client(address);
    let topic = NewTopic::new(topic, partitions, TopicReplication::Fixed(1));
    let results = admin.create_topics([&topic], &AdminOptions::new()).await;
    results.unwrap().remove(0).unwrap();
}

/// Deletes a topic, and waits until Takt has recreated it.
async fn recreate_topic(address: &str, topic: &str) {
    let admin: AdminClient<_> = kafka_client(address);
    let results = admin.delete_topics(&[topic], &AdminOptions::new()).await;
    results.unwrap().remove(0).unwrap();

    let recreated = eventually(TIMEOUT, || async {
        let consumer: BaseConsumer = kafka_client(address);
        let offsets = consumer.fetch_watermarks(topic, 0, Duration::from_secs(1))?;
        ensure!(offsets == (0, 0), "{topic} has the offsets {offsets:?}");
        Ok(())
    });
    recreated.await.unwrap();
}

/// Returns the traces of some batches. Each batch is twice as large as the one before, so a number
/// of spans identifies a set of batches.
fn batch_traces(batches: impl IntoIterator<Item = u32>) -> Vec<TestTrace> {
    let traces = |batch: u32| test_traces(1_u64 << batch..2_u64 << batch);
    batches.into_iter().flat_map(traces).collect()
}

pub(super) fn batch_request(batch: u32) -> Vec<u8> {
    encode_traces(&batch_traces([batch]))
}

pub(super) fn batch_spans(batches: impl IntoIterator<Item = u32>) -> u64 {
    batch_traces(batches).len() as u64 * SPANS_PER_TRACE
}

/// Sends one request for each batch, and asserts that the first attempt succeeds.
pub(super) async fn send_batches(server: &Server, batches: impl IntoIterator<Item = u32>) {
    for batch in batches {
        server.send(batch_request(batch)).await.unwrap();
    }
}

/// Sends a request, and retries while Kafka is unavailable or a topic does not exist yet.
pub(super) async fn send_with_retries(server: &Server, request: impl Into<Bytes>) {
    let request = request.into();
    let sent = eventually(TIMEOUT, || server.send(request.clone())).await;
    assert!(sent.is_ok(), "{sent:?}\n{}", server.log());
}

async fn send_batches_with_retries(server: &Server, batches: impl IntoIterator<Item = u32>) {
    for batch in batches {
        send_with_retries(server, batch_request(batch)).await;
    }
}

/// Polls until a metric has a value. This is for changes that settling does not cover.
pub(super) async fn wait_for_metric(server: &Server, metric: &str, expected: u64) {
    let reached = eventually(TIMEOUT, || async {
        let value = server.metric(metric).await?;
        ensure!(value == expected, "{metric} is {value}, not {expected}");
        Ok(())
    });
    let reached = reached.await;
    assert!(reached.is_ok(), "{reached:?}\n{}", server.log());
}

async fn live_spans(server: &Server) -> u64 {
    server.metric("takt_live_spans").await.unwrap()
}

fn stored_spans(deployment: &Deployment) -> u64 {
    let totals = BlockTotals::from_dir(&deployment.blocks_dir()).unwrap();
    totals.spans as u64
}

/// Sends a request without a body, and returns the response's status and body.
async fn call(server: &Server, method: Method, path: &str) -> (u16, String) {
    let url = format!("{}{path}", server.client().base_url());
    let request = plain_http_client().request(method, url);
    let response = request.send().await.unwrap();
    (response.status().as_u16(), response.text().await.unwrap())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn spans_are_sampled_stored_billed_and_queried_through_kafka() {
    let dir = directory();
    let mut deployment = shared_deployment(&dir, FREQUENT_REPORTS);
    deployment.ingest = format!(", decision_wait: 10ms{FLUSH_AT_ONCE}");
    let nodes = [
        ("gateway", "control-plane, gateway"),
        ("live", "live-store"),
        ("builder", "sampler, block-builder"),
    ];
    let servers = deployment.start(Some(1), nodes).await.unwrap();
    let servers = servers.each_ref();
    let [gateway, ..] = servers;
    let admin = gateway.admin();
    admin.create_tenant(TENANT).await.unwrap();
    keep_errors_and_half(gateway).await;
    settle(&servers).await.unwrap();

    let traces = test_traces(0..20);
    let total = 20 * SPANS_PER_TRACE;
    let kept = kept_spans(&traces);
    send_with_retries(gateway, encode_traces(&traces)).await;
    settle_for(&servers, Work::Blocks).await.unwrap();

    assert_eq!(stored_spans(&deployment), kept);
    let found = complete_count(gateway, " with (extrapolate=false)").await;
    assert_eq!(found, kept);
    let found = complete_count(gateway, " with (extrapolate=false, dropped=true)").await;
    assert_eq!(found, total - kept);

    settle_for(&servers, Work::Usage).await.unwrap();
    assert_eq!(admin.usage(TENANT).await.unwrap()["received_spans"], total);
}

/// One process for each role, with live stores in two zones.
const SEPARATE_ROLES: [(&str, &str); 9] = [
    ("control", "control-plane"),
    ("distributor", "distributor"),
    ("live-a", "live-store"),
    ("live-b", "live-store"),
    ("builder", "block-builder"),
    ("frontend", "query-frontend"),
    ("querier", "querier"),
    ("scheduler", "backend-scheduler"),
    ("worker", "backend-worker"),
];

fn cache_config(redis: &CacheServer, memcached: &CacheServer) -> String {
    format!(
        "
cache:
  caches:
    blocks:
      roles: [trace-id-index, parquet-footer]
      timeout: 1s
      memcached: {{ addresses: ['{}'] }}
    jobs:
      roles: [frontend-search]
      timeout: 1s
      redis: {{ endpoint: '{}' }}
",
        memcached.address(),
        redis.address()
    )
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka, Redis and memcached; run by `make test-all`"]
async fn separate_roles_in_two_zones_agree_with_tempo_on_live_and_stored_spans() {
    let dir = directory();
    let caches = tokio::try_join!(CacheServer::redis(dir.path(), ""), CacheServer::memcached());
    let (redis, memcached) = caches.unwrap();
    let config = format!("{FREQUENT_REPORTS}{}", cache_config(&redis, &memcached));
    let mut deployment = shared_deployment(&dir, &config);
    deployment.ingest = ", max_block_age: 1h".to_owned();
    let mut servers = deployment.start(Some(3), SEPARATE_ROLES).await.unwrap();
    Deployment::wait_for_ring(&servers[1], 3, 2).await.unwrap();
    servers[0].admin().create_tenant(TENANT).await.unwrap();

    let corpus = shop();
    let spans = corpus.span_count() as u64;
    send(&servers[1], &corpus, 0..corpus.len()).await;

    // A query waits for acknowledged spans, so the frontend finds them all without settling.
    assert_eq!(complete_count(&servers[5], "").await, spans);
    settle_for(&servers.each_ref(), Work::Usage).await.unwrap();
    let [
        control,
        distributor,
        live_a,
        live_b,
        builder,
        frontend,
        querier,
        ..,
    ] = &mut servers;

    let golden = recorded(&dir);
    agree(frontend, &golden, "live stores");
    assert_eq!(call(distributor, Method::GET, "/api/search").await.0, 404);
    let (_, ring) = call(live_a, Method::GET, "/partition-ring").await;
    assert!(ring.contains("live-a, live-b"), "{ring}");

    // One zone is enough for complete results.
    live_a.kill().unwrap();
    assert_eq!(complete_count(frontend, "").await, spans);
    live_b.kill().unwrap();
    let reason = "no reachable process serves partition 0, partition 1";
    assert!(partial_count(frontend, reason).await < spans);
    live_b.run().await.unwrap();
    finds(frontend, "", spans).await;

    // A block builder that stops flushes its spans, and the live store then releases them.
    builder.stop().await.unwrap();
    assert_eq!(stored_spans(&deployment), spans);
    wait_for_metric(live_b, "takt_live_spans", 0).await;
    agree(frontend, &golden, "blocks");
    for metric in ["takt_store_blocks_opened_total", "takt_cache_writes_total"] {
        assert!(querier.metric(metric).await.unwrap() > 0, "{metric}");
    }
    assert_eq!(querier.log().matches("cache is reachable").count(), 2);

    let request_bytes = |index| corpus.request(index, ReplayOptions::default()).len() as u64;
    let bytes: u64 = (0..corpus.len()).map(request_bytes).sum();
    let usage = control.admin().usage(TENANT).await.unwrap();
    assert_eq!(usage["received_bytes"], bytes);
    assert_eq!(usage["received_spans"], spans);
}
