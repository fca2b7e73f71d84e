//! Tests striped blocks and index partitions, with size limits so small that a few hundred traces produce both.

mod upgrade;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use object_store::local::LocalFileSystem;
use opentelemetry_proto::tonic::common::v1::{AnyValue, KeyValue, any_value};
use opentelemetry_proto::tonic::trace::v1::Span;
use serde_json::Value;
use takt_block::TraceFilter;
use takt_block::partition::SortedPostingRun;
use takt_kit::{Clock as _, SystemClock};
use takt_model::{TenantId, TraceId};
use takt_store::{Backend, Catalogue, Metrics, S3, Settings, Store, TenantBlocks, catalogue};
use takt_testkit::{Bucket, Client, Cluster, Deployment, Server, eventually};
use takt_trace::span_groups::mix_bits;
use takt_trace::{SpanColumns, reorder};

use super::kafka::{broker, deployment, reaches};
use super::maintenance::files_with;
use super::sampling::timing::send_spans;
use super::tempo_blocks::{job_ends, try_block};
use super::{UNBOUNDED, ctl, directory, start, try_ctl};

const WAIT: Duration = Duration::from_secs(60);
const TENANT: &str = "single-tenant";
const FLUSHING: &str = "ingest: { max_block_age: 100ms, trace_idle: 0s }\n";
const NOT_COMPACTING: &str = "compaction: { enabled: false }\n";
/// Configuration in which a stripe has at most 31 traces.
const COMPACTING: &str = "compaction: { cycle: 1s, block_spans: 1000 }\n";

const BATCHES: u64 = 8;
const BATCH_TRACES: u64 = 40;
const TRACES: u64 = BATCHES * BATCH_TRACES;

/// Traces of two spans, one trace per second, in an hour that is over.
struct Orders {
    /// The start of that hour in Unix seconds.
    start: u64,
}

fn trace_id(trace: u64) -> TraceId {
    let high = mix_bits(trace + 1) | (1 << 63);
    TraceId(((u128::from(high) << 64) | u128::from(trace)).to_be_bytes())
}

fn hex(id: TraceId) -> String {
    format!("{:032x}", u128::from_be_bytes(id.0))
}

fn order_id(trace: u64) -> String {
    format!("order-{trace:04}")
}

fn order_query(trace: u64) -> String {
    format!("{{ span.order.id = \"{}\" }}", order_id(trace))
}

fn any_attribute_query(trace: u64) -> String {
    format!("{{ anyAttribute = \"{}\" }}", order_id(trace))
}

impl Orders {
    fn new() -> Self {
        Self {
            start: (SystemClock.now().as_secs() / 3600 - 3) * 3600,
        }
    }

    fn child(&self, trace: u64) -> Span {
        let start = (self.start + trace) * 1_000_000_000 + 500_000_000;
        Span {
            trace_id: trace_id(trace).0.to_vec(),
            span_id: vec![2; 8],
            parent_span_id: vec![1; 8],
            name: "charge".to_owned(),
            start_time_unix_nano: start,
            end_time_unix_nano: start + 1_000_000,
            ..Span::default()
        }
    }

    fn root(&self, trace: u64) -> Span {
        let value = Some(any_value::Value::StringValue(order_id(trace)));
        Span {
            span_id: vec![1; 8],
            parent_span_id: Vec::new(),
            name: "checkout".to_owned(),
            attributes: vec![KeyValue {
                key: "order.id".to_owned(),
                value: Some(AnyValue { value }),
                ..KeyValue::default()
            }],
            ..self.child(trace)
        }
    }

    /// Returns the spans of a batch. The child span of every tenth trace comes one batch late, and two batches repeat
    /// the root spans of the first five traces.
    fn batch(&self, batch: u64) -> Vec<Span> {
        let batch_of_child = |trace: u64| {
            let is_late = trace.is_multiple_of(10);
            (trace / BATCH_TRACES + u64::from(is_late)).min(BATCHES - 1)
        };
        let is_copied = |trace: u64| trace < 5 && [3, BATCHES - 1].contains(&batch);
        let roots = (0..TRACES).filter(|it| it / BATCH_TRACES == batch || is_copied(*it));
        let children = (0..TRACES).filter(|it| batch_of_child(*it) == batch);
        let roots = roots.map(|trace| self.root(trace));
        roots
            .chain(children.map(|trace| self.child(trace)))
            .collect()
    }

    /// Sends the batches one by one, and waits until each is in blocks.
    async fn send(&self, server: &Server, stored: &Stored) {
        let mut sent = 0;
        for batch in 0..BATCHES {
            let spans = self.batch(batch);
            sent += spans.len() as u64;
            send_spans(server, TENANT, spans).await;
            // A merge may have removed the ten copies.
            let has_batch = |blocks: &TenantBlocks| {
                blocks.metas.iter().map(|it| it.takt.spans).sum::<u64>() + 10 >= sent
            };
            stored.wait_for(server, has_batch, async || ()).await;
        }
    }

    /// Checks lookups by id, searches and a rate against the known results.
    async fn check(&self, server: &Server) {
        let client = server.client();
        for (trace, spans) in [(0, 2), (41, 2), (270, 2), (TRACES - 1, 2), (TRACES, 0)] {
            let found = client.span_ids(&hex(trace_id(trace))).await;
            assert_eq!(found.expect("a response").len(), spans, "trace {trace}");
            let with_child = format!("{} > {{ name = \"charge\" }}", order_query(trace));
            let expected = Vec::from_iter((spans > 0).then(|| hex(trace_id(trace))));
            for query in [order_query(trace), any_attribute_query(trace), with_child] {
                assert_eq!(search(&client, &query).await, expected, "{query}");
            }
        }
        assert_eq!(search(&client, "{ } > { }").await.len() as u64, TRACES);
        self.check_rate(&client).await;
    }

    /// Checks the result of a rate query.
    async fn check_rate(&self, client: &Client) {
        let (start, end) = (self.start.to_string(), (self.start + 3600).to_string());
        let rate = [
            ("q", "{ } | rate() by (name)"),
            ("start", start.as_str()),
            ("end", end.as_str()),
            ("step", "60s"),
        ];
        let result = complete(client, "/api/metrics/query_range", &rate).await;
        assert_eq!(list(&result["series"]).len(), 2, "{result}");
        for series in list(&result["series"]) {
            let rates = list(&series["samples"])
                .iter()
                .filter_map(|it| it["value"].as_f64());
            let counts = rates
                .filter(|it| *it > 0.0)
                .map(|it| format!("{:.2}", 60.0 * it));
            let expected = ["60.00", "60.00", "60.00", "60.00", "60.00", "20.00"];
            assert_eq!(Vec::from_iter(counts), expected, "{result}");
        }
    }
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}

/// Returns the result of a query, which must not be partial.
async fn complete(client: &Client, path: &str, parameters: &[(&str, &str)]) -> Value {
    let response = client.get_with(path, parameters).await.expect("a response");
    // A search reports a partial result only in a response header.
    assert_eq!(response.partial, None, "{path}: {parameters:?}");
    let result = response.json().expect("a result");
    assert_ne!(result["status"], "PARTIAL", "{parameters:?}: {result}");
    result
}

/// Returns the ids of all matching traces.
async fn search(client: &Client, query: &str) -> Vec<String> {
    let result = complete(client, "/api/search", &[("q", query), ("limit", "1000")]).await;
    let ids = list(&result["traces"])
        .iter()
        .filter_map(|it| it["traceID"].as_str());
    ids.map(|id| format!("{id:0>32}")).collect()
}

fn count_stripes(blocks: &TenantBlocks) -> u64 {
    blocks.metas.iter().map(|meta| u64::from(meta.groups)).sum()
}

/// Waits until a server uses the partitions. Without them, a search for an absent value runs one job for each stripe.
async fn wait_until_partitions_are_used(server: &Server, blocks: &TenantBlocks) {
    let (client, stripes) = (server.client(), count_stripes(blocks));
    for query in [order_query(TRACES), any_attribute_query(TRACES)] {
        let parameters = [("q", query.as_str())];
        let pruned = eventually(WAIT, || async {
            let response = client.get_with("/api/search", &parameters).await?;
            ensure!(response.partial.is_none(), "{:?}", response.partial);
            let result = response.json()?;
            let count = |name: &str| result["metrics"][name].as_u64().unwrap_or_default();
            ensure!(count("totalBlocks") > 0, "{result}");
            ensure!(2 * count("completedJobs") < stripes, "{result}");
            Ok(())
        });
        pruned.await.expect("the search skips the stripes");
    }
}

/// Reads a tenant's blocks and partitions from the store, without the server.
struct Stored {
    store: Store,
    tenant: TenantId,
}

impl Stored {
    fn of(server: &Server, tenant: &str) -> Self {
        Self::in_directory(&server.data_path("blocks"), tenant)
    }

    fn in_directory(blocks: &Path, tenant: &str) -> Self {
        let files = LocalFileSystem::new_with_prefix(blocks);
        let files = Arc::new(files.expect("the directory exists"));
        Self {
            store: Store::from_client(files, "".into(), 0, Metrics::default()),
            tenant: TenantId::new(tenant).expect("a valid name"),
        }
    }

    fn in_bucket(bucket: &Bucket, tenant: &str) -> Self {
        let backend = Backend::S3(S3 {
            bucket: "traces".to_owned(),
            prefix: Some("blocks".to_owned()),
            endpoint: Some(bucket.address().to_owned()),
            access_key: Some("a".to_owned()),
            secret_key: Some("b".to_owned()),
            insecure: true,
            forcepathstyle: true,
            ..S3::default()
        });
        let settings = Settings {
            backend,
            ..Settings::local("unused".into())
        };
        Self {
            store: Store::open(&settings, Metrics::default()).expect("valid settings"),
            tenant: TenantId::new(tenant).expect("a valid name"),
        }
    }

    async fn blocks(&self) -> anyhow::Result<Arc<TenantBlocks>> {
        let (store, settings) = (self.store.clone(), catalogue::Settings::default());
        let catalogue = Catalogue::new(store, settings, Arc::new(SystemClock), Metrics::default());
        Ok(Box::pin(catalogue.refresh(&self.tenant)).await?)
    }

    /// Waits until the blocks satisfy a condition, and calls `meanwhile` before each attempt.
    async fn wait_for(
        &self,
        server: &Server,
        condition: impl Fn(&TenantBlocks) -> bool,
        meanwhile: impl AsyncFn(),
    ) -> Arc<TenantBlocks> {
        let reached = eventually(WAIT, || async {
            Box::pin(meanwhile()).await;
            let blocks = self.blocks().await?;
            ensure!(condition(&blocks), "{blocks:?}");
            Ok(blocks)
        });
        let reached = Box::pin(reached).await.with_context(|| server.log());
        reached.expect("the blocks reach the state")
    }

    async fn spans(&self, blocks: &TenantBlocks) -> SpanColumns {
        let mut parts = Vec::new();
        for meta in &blocks.metas {
            let spans = Box::pin(self.store.read_all_spans(meta)).await;
            parts.push(spans.expect("the block is readable"));
        }
        reorder::join(&parts)
    }

    /// Counts the postings of a trace hash and of a value hash, including those that refer to removed blocks.
    async fn postings(&self, blocks: &TenantBlocks, hashes: [u64; 2]) -> [usize; 2] {
        let mut counts = [0; 2];
        for partition in blocks.partitions.all() {
            let reader = self.store.partition_reader(&self.tenant, partition);
            let runs = [partition.traces, partition.values];
            for ((count, run), hash) in counts.iter_mut().zip(runs).zip(hashes) {
                let bits = SortedPostingRun::VALUE_BITS;
                let hash = SortedPostingRun::truncate_hash(hash, bits);
                let bucket = reader
                    .read_buckets(run, run.bucket_range(&(hash..=hash)))
                    .await;
                let found = bucket
                    .expect("the partition is readable")
                    .find(&[hash], bits);
                *count += found.expect("the partition is intact").len();
            }
        }
        counts
    }
}

fn is_indexed(blocks: &TenantBlocks) -> bool {
    let mut metas = blocks.metas.iter();
    metas.all(|meta| blocks.partitions.find_for_block(meta.block).is_some())
}

fn is_merged_and_indexed(blocks: &TenantBlocks) -> bool {
    blocks.metas.iter().any(|meta| meta.is_streamed()) && is_indexed(blocks)
}

/// Starts a server, and stores each batch as one block without compaction.
async fn loaded(dir: &tempfile::TempDir) -> (Server, Orders, Stored) {
    let server = start(dir, &format!("{FLUSHING}{NOT_COMPACTING}")).await;
    let (orders, stored) = (Orders::new(), Stored::of(&server, TENANT));
    orders.send(&server, &stored).await;
    (server, orders, stored)
}

async fn start_compacting(server: &mut Server) {
    server.stop().await.expect("the server stops");
    let configured = server.configure(&format!("{UNBOUNDED}{FLUSHING}{COMPACTING}"));
    configured.expect("the configuration is written");
    server.run().await.expect("the server starts");
}

/// Kills the server and starts it again. The killed worker's job is cancelled, because its lease
/// would last for a minute.
async fn crash(server: &mut Server) {
    server.kill().expect("the server runs");
    server.run().await.expect("the server starts");
    for job in leased_jobs(server, &[]) {
        // This fails if the new worker has leased the job and finished it.
        try_ctl(server, &["job", "cancel", &job]);
    }
}

/// Returns the ids of the leased jobs. `filters` are flags of `takt ctl job list`.
fn leased_jobs(server: &Server, filters: &[&str]) -> Vec<String> {
    let mut arguments = vec!["job", "list", "-o", "json"];
    arguments.extend_from_slice(filters);
    let jobs: Value = serde_json::from_str(&ctl(server, &arguments)).expect("JSON");
    let jobs = list(&jobs["jobs"]).iter();
    let leased = jobs.filter(|job| job["state"] == "JOB_STATE_LEASED");
    let ids = leased.filter_map(|job| job["job"].as_str());
    ids.map(str::to_owned).collect()
}

#[tokio::test]
async fn results_stay_the_same_through_merging_indexing_crashes_and_conversion() {
    let dir = directory();
    let (mut server, orders, stored) = Box::pin(loaded(&dir)).await;
    orders.check(&server).await;
    start_compacting(&mut server).await;
    job_ends(&server, "compaction", "JOB_STATE_").await;
    crash(&mut server).await;
    let has_partition = |blocks: &TenantBlocks| !blocks.partitions.all().is_empty();
    let conditions: [fn(&TenantBlocks) -> bool; 2] = [has_partition, is_merged_and_indexed];
    for condition in conditions {
        let check = async || orders.check(&server).await;
        stored.wait_for(&server, condition, check).await;
        crash(&mut server).await;
    }
    orders.check(&server).await;
    server.stop().await.expect("the server stops");

    let blocks = stored.blocks().await.expect("the blocks are listed");
    block_commands_work(&server.data_path("blocks"), &blocks);
    server.run().await.expect("the server starts");
    orders.check(&server).await;
}

/// Runs the `takt block` commands on a striped block. The last of them converts it.
fn block_commands_work(store: &Path, blocks: &TenantBlocks) {
    let meta = blocks.metas.iter().find(|meta| meta.is_streamed());
    let meta = meta.expect("a block is striped");
    let run = |command: &str| {
        let (is_ok, output) = try_block(store, &format!("{command} {}", meta.block));
        assert!(is_ok, "{command}: {output}");
        output
    };
    let facts: Value = serde_json::from_str(&run("inspect -o json")).expect("JSON");
    assert!(meta.groups > 1);
    assert_eq!(facts["rowGroups"], meta.groups);
    assert_eq!(facts["spans"], meta.takt.spans);
    assert!(run("verify").contains("1 block verified"));
    let rows = run("export --format csv");
    assert_eq!(
        BTreeSet::from_iter(rows.lines()).len() as u64,
        meta.takt.spans + 1
    );
    assert!(run("convert --to vparquet4").contains("converted 1 block"));
}

#[tokio::test]
async fn a_redaction_removes_hashes_and_a_tenant_deletion_removes_partitions() {
    // This trace has spans both in the merged block and in the newest block.
    const REDACTED: u64 = 270;
    let dir = directory();
    let (mut server, _, stored) = Box::pin(loaded(&dir)).await;
    start_compacting(&mut server).await;
    let blocks = stored
        .wait_for(&server, is_merged_and_indexed, async || ())
        .await;
    let (id, spans) = (trace_id(REDACTED), stored.spans(&blocks).await);
    let trace = reorder::select_traces(
        &spans,
        &[spans.traces.find(id).expect("the trace is stored")],
    );
    let values = takt_engine::terms::value_hashes(&trace);
    assert_eq!(values.len(), 1);
    let hashes = [TraceFilter::hash(id), values[0]];
    assert!(!stored.postings(&blocks, hashes).await.contains(&0));

    let query = order_query(REDACTED);
    ctl(
        &server,
        &[
            "job",
            "redact-traces",
            "--tenant",
            TENANT,
            "--query",
            &query,
        ],
    );
    job_ends(&server, "redaction", "JOB_STATE_DONE").await;
    // A redaction deletes the replaced objects at once. After other jobs, they stay for an hour.
    let tenant = server.data_path("blocks").join(TENANT);
    let partitions = tenant.join("takt/partitions");
    for replaced in blocks.partitions.all() {
        let path = partitions.join(replaced.id.to_string());
        assert!(!path.exists(), "{}", path.display());
    }
    let blocks = stored
        .wait_for(&server, is_merged_and_indexed, async || ())
        .await;
    assert_eq!(stored.postings(&blocks, hashes).await, [0, 0]);
    let spans = stored.spans(&blocks).await;
    assert_eq!(spans.traces.len() as u64, TRACES - 1);
    assert_eq!(spans.traces.find(id), None);
    for secret in [&id.0[..], order_id(REDACTED).as_bytes()] {
        let files = files_with(&tenant, secret);
        assert!(files.is_empty(), "{files:?}");
    }
    assert!(search(&server.client(), &query).await.is_empty());
    assert_eq!(
        search(&server.client(), &order_query(REDACTED + 1))
            .await
            .len(),
        1
    );

    ctl(&server, &["tenant", "create", TENANT]);
    ctl(&server, &["tenant", "delete", TENANT]);
    job_ends(&server, "tenant_purge", "JOB_STATE_DONE").await;
    let left = std::fs::read_dir(partitions).into_iter().flatten();
    assert_eq!(left.count(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_merges_and_indexes_in_its_bucket() {
    let (dir, bucket) = (directory(), Bucket::start(0).await.expect("a port is free"));
    let cluster = Cluster {
        binary: Path::new(env!("CARGO_BIN_EXE_takt")),
        dir: dir.path(),
        bucket: &bucket,
        fields: ", interval: 20ms",
        storage: ", blocklist_poll: 1s",
        more: &format!("{UNBOUNDED}{FLUSHING}{COMPACTING}"),
    };
    let [a, b] = cluster
        .start(["a", "b"])
        .await
        .expect("the processes start");
    let stored = Stored::in_bucket(&bucket, TENANT);
    let orders = Orders::new();
    orders.send(&a, &stored).await;
    let check = async || orders.check(&b).await;
    let blocks = stored.wait_for(&a, is_merged_and_indexed, check).await;
    for server in [&a, &b] {
        wait_until_partitions_are_used(server, &blocks).await;
        orders.check(server).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn roles_over_kafka_merge_and_index_and_their_queries_use_partitions_and_rollups() {
    let dir = directory();
    let broker = broker(&dir, "").await;
    let mut deployment = deployment(&dir, &broker, COMPACTING);
    deployment.ingest = ", max_block_age: 100ms, trace_idle: 0s".to_owned();
    deployment.storage = ", blocklist_poll: 1s".to_owned();
    let nodes = [
        ("distributor", "control-plane, distributor"),
        ("live", "live-store"),
        ("builder", "block-builder"),
        ("compactor", "compactor"),
        ("querier", "query-frontend, querier"),
    ];
    let started = deployment.start(Some(2), nodes).await;
    let [distributor, live, _builder, compactor, mut querier] =
        started.expect("the processes start");
    let settled = Deployment::wait_for_ring(&distributor, 2, 1).await;
    settled.expect("both Kafka partitions accept spans");
    let (orders, stored) = (
        Orders::new(),
        Stored::in_directory(&deployment.blocks_dir(), TENANT),
    );
    orders.send(&distributor, &stored).await;
    let check = async || orders.check(&querier).await;
    let blocks = stored
        .wait_for(&compactor, is_merged_and_indexed, check)
        .await;
    reaches(&live, "takt_live_spans ", 0).await;

    // A new process has empty caches, so it must open each stripe that it scans.
    querier.kill().expect("the querier runs");
    querier.run().await.expect("the querier starts");
    wait_until_partitions_are_used(&querier, &blocks).await;
    orders.check_rate(&querier.client()).await;
    let opened = querier.metric("takt_store_blocks_opened").await;
    let (opened, stripes) = (opened.expect("a response"), count_stripes(&blocks));
    // Only the stripes that have copies of spans cannot use their rollups.
    assert!(opened < stripes, "{opened} of {stripes} stripes are opened");
    orders.check(&querier).await;
}
