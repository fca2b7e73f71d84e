//! Tests clusters that depend only on a bucket. `make scale-test` and `make sim-journal` test them under faults.

mod planning;
mod pool;
mod restore;
mod shutdown;
mod standby;

use std::collections::BTreeMap;
use std::fs;
use std::ops::Range;

use anyhow::ensure;
use futures::future::join_all;
use prost::Message as _;
use serde_json::json;
use takt_testkit::spans::prelude::*;
use takt_testkit::{
    Bucket, Cluster, Corpus, ReplayOptions, Server, TIMEOUT, Work, eventually, settle, settle_for,
    spans_by_trace, v1,
};
use tempfile::TempDir;

use super::erasure::assert_in_inventory;
use super::golden::{agree, recorded_sample};
use super::maintenance::{TENANT, jobs};
use super::sampling::traffic::is_in_sampled_half;
use super::{
    AT_ONCE, FREQUENT_JOBS, FREQUENT_REPORTS, UNBOUNDED, binary, directory, shop, shop_requests,
};

/// A field of the section `cluster` with which spans are acknowledged sooner.
const SHORT_INTERVAL: &str = ", interval: 20ms";
/// Replaces `query: {`, so that a query waits for acknowledged spans even on a slow machine.
const LONG_JOURNAL_WAIT: &str = "query: { journal_wait: 20s,";
/// Replaces `ingestion: {`, so that a fourth process owns traces however little traffic there is.
const FOUR_OWNERS: &str = "ingestion: { tenant_shard_size: 4,";
const NO_COMPACTION: &str = "compaction: { enabled: false }\n";

/// The directory, the bucket and the configuration that the processes of a test share.
pub(super) struct Fixture {
    pub(super) dir: TempDir,
    pub(super) bucket: Bucket,
    config: String,
}

impl Fixture {
    pub(super) async fn new(options: &str) -> Self {
        Self {
            dir: directory(),
            bucket: Bucket::start(0).await.expect("the bucket starts"),
            config: format!("{UNBOUNDED}{options}"),
        }
    }

    /// `fields` are fields of the section `cluster`, each with a comma before it.
    pub(super) fn cluster<'a>(&'a self, fields: &'a str) -> Cluster<'a> {
        Cluster {
            binary: binary(),
            dir: self.dir.path(),
            bucket: &self.bucket,
            fields,
            storage: "",
            more: &self.config,
        }
    }

    /// Starts processes, and waits until they know each other.
    pub(super) async fn start<const N: usize>(&self, nodes: [&str; N]) -> [Server; N] {
        let started = self.cluster(SHORT_INTERVAL).start(nodes).await;
        let servers = started.expect("the processes start");
        let settled = settle(&servers.each_ref()).await;
        settled.expect("the processes settle");
        servers
    }
}

/// Replaces text in a server's configuration file, for its next start.
pub(super) fn edit_config(server: &Server, from: &str, to: &str) {
    let config = fs::read_to_string(server.config_file()).expect("the file is readable");
    assert!(config.contains(from), "{config}");
    fs::write(server.config_file(), config.replace(from, to)).expect("the file is written");
}

/// Starts stopped processes together, because each needs a majority of the voters to become ready.
async fn run_together<const N: usize>(mut servers: [&mut Server; N]) {
    for server in &mut servers {
        server.spawn().expect("the process starts");
    }
    for server in servers {
        server.wait_until_ready().await.expect("it becomes ready");
    }
}

/// Waits until the control plane has three voters, so that it outlives the loss of any process.
pub(super) async fn wait_for_three_voters(server: &Server) {
    let promoted = eventually(TIMEOUT, || async {
        let status = server.admin().call(v1::GetStatusRequest {}).await?;
        ensure!(status.voters.len() == 3, "{status:?}");
        Ok(())
    });
    promoted.await.expect("three members become voters");
}

/// Sends requests to the servers in turn, like a load balancer. Returns the number of spans.
async fn send(servers: &[&Server], corpus: &Corpus, requests: impl Iterator<Item = usize>) -> u64 {
    let requests: Vec<usize> = requests.collect();
    let sends = servers.iter().enumerate().map(|(first, server)| {
        let own = requests.iter().skip(first).step_by(servers.len());
        super::send(server, corpus, own.copied())
    });
    join_all(sends).await;

    let spans = requests.iter().map(|it| corpus.request_span_count(*it));
    spans.sum::<usize>() as u64
}

/// Returns the number of spans of each trace in some requests.
fn trace_sizes(corpus: &Corpus, requests: Range<usize>) -> BTreeMap<String, u64> {
    let mut sizes = BTreeMap::new();
    for index in requests {
        let request = corpus.request(index, ReplayOptions::default());
        for (trace, spans) in spans_by_trace(&request).expect("the corpus is OTLP") {
            *sizes.entry(trace).or_default() += spans as u64;
        }
    }
    sizes
}

/// Returns the number of spans that a server finds, and the reason if the result is partial.
/// `hints` is appended to the query.
pub(super) async fn count(server: &Server, hints: &str) -> anyhow::Result<(u64, Option<String>)> {
    let query = format!("{{ }} | count_over_time(){hints}");
    let all_time = [("q", query.as_str()), ("start", "1"), ("end", "4000000000")];
    let response = server
        .client()
        .get_with("/api/metrics/query", &all_time)
        .await;
    let result = response?.json()?;

    let spans = result["series"][0]["value"].as_f64().unwrap_or(0.0);
    let is_partial = result["status"] == "PARTIAL";
    let reason = is_partial.then(|| result["message"].as_str().unwrap_or_default().to_owned());
    Ok((format!("{spans:.0}").parse()?, reason))
}

/// Returns the number of spans that a server finds, and asserts that the result is complete.
pub(super) async fn complete_count(server: &Server, hints: &str) -> u64 {
    let (spans, partial) = count(server, hints).await.expect("the query succeeds");
    assert_eq!(partial, None, "{}", server.log());
    spans
}

/// Returns the number of spans that a server finds, and asserts that the result is partial for a
/// reason that contains `reason`.
pub(super) async fn partial_count(server: &Server, reason: &str) -> u64 {
    let (spans, partial) = count(server, "").await.expect("the query succeeds");
    let has_reason = partial.as_ref().is_some_and(|it| it.contains(reason));
    assert!(has_reason, "{reason}: {partial:?}\n{}", server.log());
    spans
}

/// Waits until a complete result has this number of spans. Use it only for changes that settling
/// does not cover, such as retention that is not due yet.
pub(super) async fn finds(server: &Server, hints: &str, spans: u64) {
    let found = eventually(TIMEOUT, || async {
        let found = count(server, hints).await?;
        ensure!(found == (spans, None), "{found:?} of {spans}");
        Ok(())
    });
    let found = found.await;
    assert!(found.is_ok(), "{found:?}\n{}", server.log());
}

/// Returns the value of a metric in each server.
async fn metrics<const N: usize>(servers: [&Server; N], name: &str) -> [u64; N] {
    let mut values = [0; N];
    for (value, server) in values.iter_mut().zip(servers) {
        *value = server.metric(name).await.expect("the metric exists");
    }
    values
}

/// Returns a request of exactly 64 MiB, with 512 spans of one trace.
fn largest_request() -> Vec<u8> {
    const START: u64 = 1_700_000_000_000_000_000;
    let long_span = |id: u64| {
        span(1, id)
            .named("x".repeat(131_000))
            .between(START, START + 1)
    };
    let mut request = request([resource((1..=512).map(long_span))]);

    let padding = "x".repeat((64 << 20) - request.encoded_len());
    request.resource_spans[0].scope_spans[0].spans[0].name += &padding;
    request.encode_to_vec()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_stores_a_request_of_64_mib_with_the_default_rate_limit() {
    let mut fixture = Fixture::new("").await;
    fixture.config = "overrides: { defaults: { compaction: { block_retention: 0 }, read: { max_metrics_duration: 0 }, global: { max_bytes_per_trace: 0 } } }".to_owned();
    let [a, b] = fixture.start(["a", "b"]).await;

    let request = largest_request();
    assert_eq!(request.len(), 64 << 20);
    a.send(request).await.unwrap();

    settle(&[&a, &b]).await.unwrap();
    assert_eq!(complete_count(&b, "").await, 512);
}

/// Compares every `step`th result with Tempo's while the spans move from live stores to blocks.
async fn check_results_while_processes_join_and_leave(step: usize) {
    let (mut fixture, corpus) = (Fixture::new(NO_COMPACTION).await, shop());
    fixture.config = fixture.config.replace("ingestion: {", FOUR_OWNERS);
    let sample = recorded_sample(&fixture.dir, step);
    let [mut a, mut b, mut c] = fixture.start(["a", "b", "c"]).await;

    // A fourth process joins between the halves, so a quarter of the traces changes its owner.
    send(&[&a, &b, &c], &corpus, (0..corpus.len()).step_by(2)).await;
    let [mut d] = fixture.start(["d"]).await;
    send(&[&b, &c, &d], &corpus, (1..corpus.len()).step_by(2)).await;
    settle(&[&a, &b, &c, &d]).await.expect("they settle");
    agree(&a, &sample, "live stores");

    b.stop().await.expect("the process flushes and stops");
    settle(&[&a, &c, &d]).await.expect("they settle");
    agree(&c, &sample, "live stores and blocks");

    for server in [&mut c, &mut d, &mut a] {
        server.stop().await.expect("the process flushes and stops");
    }
    run_together([&mut a, &mut b, &mut c]).await;
    settle(&[&a, &b, &c]).await.expect("they settle");
    assert_eq!(complete_count(&b, "").await, corpus.span_count() as u64);
    agree(&b, &sample, "blocks");
}

#[tokio::test(flavor = "multi_thread")]
async fn results_agree_with_tempo_while_processes_join_and_leave() {
    check_results_while_processes_join_and_leave(12).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "the full size of the test above; run by `make test-all`"]
async fn all_results_agree_with_tempo_while_processes_join_and_leave() {
    check_results_while_processes_join_and_leave(1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_spans_of_a_lost_process_are_served_by_a_standby_then_taken_over_and_billed_once() {
    let mut fixture = Fixture::new(&format!("{FREQUENT_REPORTS}{NO_COMPACTION}")).await;
    fixture.config = fixture.config.replace("query: {", LONG_JOURNAL_WAIT);
    let corpus = shop_requests(6);
    let [a, b, mut c] = fixture.start(["a", "b", "c"]).await;
    wait_for_three_voters(&a).await;
    a.admin().create_tenant(TENANT).await.unwrap();
    settle(&[&a, &b, &c]).await.unwrap();

    // A query waits for the spans that any process has acknowledged.
    let spans = send(&[&a, &b, &c], &corpus, 0..6).await;
    assert_eq!(complete_count(&b, "").await, spans);

    // Each trace is in one live store, whichever processes have received its spans.
    settle(&[&a, &b, &c]).await.unwrap();
    let live = metrics([&a, &b, &c], "tempo_live_store_live_traces").await;
    assert!(!live.contains(&0), "{live:?}");
    assert_eq!(
        live.iter().sum::<u64>(),
        trace_sizes(&corpus, 0..6).len() as u64
    );

    // A takeover has to write to the journal, so none can finish before the query.
    fixture.bucket.hold_writes(Some("/c."));
    c.kill().unwrap();
    fs::remove_dir_all(c.data_path("")).unwrap();
    assert_eq!(complete_count(&a, "").await, spans);

    fixture.bucket.hold_writes(None);
    settle(&[&a, &b]).await.unwrap();
    assert_eq!(complete_count(&a, "").await, spans);
    let closed = eventually(TIMEOUT, || async {
        let names = fixture.bucket.object_names().await;
        ensure!(!names.iter().any(|it| it.contains("/open/c.")), "{names:?}");
        Ok(())
    });
    closed
        .await
        .expect("the journal of the lost process is closed");

    settle_for(&[&a, &b], Work::Usage).await.unwrap();
    let requests = (0..6).map(|index| corpus.request(index, ReplayOptions::default()));
    let bytes: u64 = requests.map(|request| request.len() as u64).sum();
    let usage = b.admin().usage(TENANT).await.unwrap();
    assert_eq!(usage["received_spans"], spans);
    assert_eq!(usage["received_bytes"], bytes);
    assert_eq!(usage["kept_bytes"], bytes);

    // The process joins again with an empty disk.
    c.run().await.unwrap();
    settle(&[&a, &b, &c]).await.unwrap();
    assert_eq!(complete_count(&c, "").await, spans);
}

#[tokio::test(flavor = "multi_thread")]
async fn each_block_is_opened_by_one_process_whichever_receives_the_query() {
    let fixture = Fixture::new(&format!("{AT_ONCE}{NO_COMPACTION}")).await;
    let corpus = shop_requests(1);
    let [a, b] = fixture.start(["a", "b"]).await;

    // Send new traces each time, because the queried process itself combines a split trace.
    for salt in 1..=2 {
        let request = corpus.request(0, ReplayOptions { salt, shift: 0 });
        a.send(request).await.unwrap();
        settle_for(&[&a, &b], Work::Blocks).await.unwrap();
    }
    let live = metrics([&a, &b], "tempo_live_store_live_traces").await;
    assert_eq!(live, [0, 0]);

    for server in [&a, &b] {
        let spans = complete_count(server, "").await;
        assert_eq!(spans, 2 * corpus.span_count() as u64);
    }
    let blocks = fixture.bucket.objects_with_suffix("meta.json").await.len();
    let opened = metrics([&a, &b], "takt_store_blocks_opened_total").await;
    assert_eq!(opened.iter().sum::<u64>(), blocks as u64);
}

#[tokio::test(flavor = "multi_thread")]
async fn sampling_policies_shard_sizes_and_redactions_apply_to_all_processes() {
    const SHORT_WAIT: &str = "decision_wait: 100ms";
    const LONG_WAIT: &str = "decision_wait: 1h";
    let fixture = Fixture::new(&format!("ingest: {{ {SHORT_WAIT} }}\n{FREQUENT_JOBS}")).await;
    let corpus = shop_requests(4);
    let [a] = fixture.start(["a"]).await;
    let (mut b, _) = fixture.cluster(SHORT_INTERVAL).prepare("b", None).unwrap();
    edit_config(&b, SHORT_WAIT, LONG_WAIT);
    b.run().await.unwrap();

    a.admin().create_tenant(TENANT).await.unwrap();
    let half = json!({"probabilistic": {"share": 500_000_000}});
    b.admin()
        .create_sampling_policy(TENANT, "half", half)
        .await
        .unwrap();
    settle(&[&a, &b]).await.unwrap();

    // Kill a process while traces are waiting for its sampler.
    let spans = send(&[&a, &b], &corpus, 0..2).await;
    settle_for(&[&a, &b], Work::Spans).await.unwrap();
    b.kill().unwrap();
    edit_config(&b, LONG_WAIT, SHORT_WAIT);
    b.run().await.unwrap();
    settle(&[&a, &b]).await.unwrap();

    let mut kept = trace_sizes(&corpus, 0..2);
    kept.retain(|id, _| is_in_sampled_half(id));
    let kept: u64 = kept.values().sum();
    assert_eq!(complete_count(&a, " with (extrapolate=false)").await, kept);
    let dropped = complete_count(&b, " with (extrapolate=false, dropped=true)").await;
    assert_eq!(dropped, spans - kept);

    // With a shard size of 1, one process gets all spans of the tenant.
    let shard_size = [("ingestion.tenant_shard_size", "1")];
    a.admin().set_overrides(TENANT, &shard_size).await.unwrap();
    settle(&[&a, &b]).await.unwrap();
    let before = metrics([&a, &b], "takt_sampler_spans_received_total").await;
    let spans = send(&[&a, &b], &corpus, 2..4).await;
    settle(&[&a, &b]).await.unwrap();
    let after = metrics([&a, &b], "takt_sampler_spans_received_total").await;
    let received = [after[0] - before[0], after[1] - before[1]];
    assert!([[spans, 0], [0, spans]].contains(&received), "{received:?}");

    let redaction = jobs::submit_redaction(&a, "{ true }").await;
    settle_for(&[&a, &b], Work::Jobs).await.unwrap();
    assert_eq!(jobs::get(&b, &redaction).await.state(), v1::JobState::Done);
    for (server, hints) in [(&a, ""), (&b, ""), (&a, " with (dropped=true)")] {
        assert_eq!(complete_count(server, hints).await, 0);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_redaction_deletes_the_copies_of_damaged_journal_entries() {
    let fixture = Fixture::new(FREQUENT_JOBS).await;
    let [a] = fixture.start(["a"]).await;
    send(&[&a], &shop_requests(1), 0..1).await;
    let damaged = "takt-cluster/logs/crashed.1.0/spans/00000000000000000007.damaged";
    fixture.bucket.insert(damaged, bytes::Bytes::new()).await;

    jobs::redact(&a, "{ true }").await;

    let names = fixture.bucket.object_names().await;
    assert!(
        !names.iter().any(|it| it.ends_with(".damaged")),
        "{names:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "restarts a process of a cluster; run by `make test-all`"]
async fn a_redaction_names_the_copies_that_it_cannot_remove_in_a_cluster() {
    let fixture = Fixture::new(FREQUENT_JOBS).await;
    let cluster = fixture.cluster(", interval: 20ms, ack: disk");
    let [a] = cluster.start(["a"]).await.unwrap();
    let [mut b] = cluster.start(["b"]).await.unwrap();
    send(&[&a], &shop_requests(1), 0..1).await;

    // A stopped process has quarantine files of release 0.3.0, for two tenants.
    let quarantine = b.data_path("journal/set-aside");
    let file_name = |tenant: &str| format!("{tenant}.{}.otlp", uuid::Uuid::nil());
    fs::create_dir_all(&quarantine).unwrap();
    for tenant in [TENANT, "another-tenant"] {
        fs::write(quarantine.join(file_name(tenant)), "").unwrap();
    }
    b.stop().await.unwrap();

    // A crashed node leaves its spool marker.
    let spool = "takt-cluster/spools/crashed";
    fixture.bucket.insert(spool, bytes::Bytes::new()).await;

    jobs::submit_redaction(&a, "{ true }").await;
    let job = jobs::wait_for_failure(&a, "redaction", "(2 in total)").await;
    for name in [spool, &file_name(TENANT)] {
        assert!(job.error.contains(name), "{name}: {}", job.error);
    }

    // The process moves its files to the store.
    b.run().await.unwrap();
    jobs::retry(&a, &job.job).await;
    jobs::wait_for_failure(&a, "redaction", "(1 in total)").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn spans_acknowledged_from_the_disk_survive_a_bucket_outage_and_a_crash() {
    let (fixture, corpus) = (Fixture::new("").await, shop_requests(3));
    let [mut a] = fixture.cluster(", ack: disk").start(["a"]).await.unwrap();
    let before = send(&[&a], &corpus, 0..1).await;
    a.settle().await.unwrap();
    assert_eq!(complete_count(&a, "").await, before);

    fixture.bucket.set_unavailable(true);
    let during = send(&[&a], &corpus, 1..2).await;
    assert_eq!(partial_count(&a, "").await, before);

    a.kill().unwrap();
    fixture.bucket.set_unavailable(false);
    edit_config(&a, "query: {", LONG_JOURNAL_WAIT);
    a.run().await.unwrap();
    a.settle().await.unwrap();
    assert_eq!(complete_count(&a, "").await, before + during);

    // A query waits for the upload of acknowledged spans.
    let after = send(&[&a], &corpus, 2..3).await;
    assert_eq!(complete_count(&a, "").await, before + during + after);

    assert_in_inventory(&fixture.bucket, &a).await;
}

#[tokio::test]
async fn a_cluster_does_not_start_on_a_bucket_that_ignores_conditional_writes() {
    let fixture = Fixture::new("").await;
    fixture.bucket.ignore_conditions();

    let error = fixture.cluster("").start(["a"]).await.unwrap_err();

    assert!(error.to_string().contains("If-None-Match"), "{error}");
}
