//! Tests clusters that depend only on a bucket. `make scale-test` and `make sim-journal` test them under faults.

use std::path::Path;
use std::time::Duration;

use anyhow::ensure;
use futures::future::join_all;
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Span, TracesData};
use prost::Message as _;
use takt_testkit::{Bucket, Cluster, Corpus, ReplayOptions, Server, eventually, spans_by_trace};
use tempfile::TempDir;

use super::billing::used;
use super::golden::{agree, recorded};
use super::maintenance::retry_job;
use super::tempo_blocks::job_ends;
use super::{UNBOUNDED, ctl, directory, shop, wait_for_admin_changes};

const SOON: Duration = Duration::from_secs(60);
const QUICK: &str = ", interval: 20ms";

struct World {
    dir: TempDir,
    bucket: Bucket,
    corpus: Corpus,
    more: String,
}

impl World {
    async fn new(more: &str) -> Self {
        Self {
            dir: directory(),
            bucket: Bucket::start(0).await.expect("a port is free"),
            corpus: shop(),
            more: format!("{UNBOUNDED}{more}"),
        }
    }

    fn cluster<'a>(&'a self, fields: &'a str) -> Cluster<'a> {
        Cluster {
            binary: Path::new(env!("CARGO_BIN_EXE_takt")),
            dir: self.dir.path(),
            bucket: &self.bucket,
            fields,
            storage: "",
            more: &self.more,
        }
    }

    /// Sends requests to the servers in round-robin order, like a load balancer. Returns the bytes and the spans sent.
    async fn send(&self, servers: &[&Server], requests: impl Iterator<Item = usize>) -> (u64, u64) {
        let requests: Vec<usize> = requests.collect();
        let each = servers.iter().enumerate().map(async |(at, server)| {
            let mut sender = server.sender().await.expect("OTLP is served");
            for index in requests.iter().skip(at).step_by(servers.len()) {
                let answer = sender
                    .send(self.corpus.request(*index, ReplayOptions::default()))
                    .await;
                assert_eq!(answer.expect("a request is taken").rejected_spans, 0);
            }
        });
        join_all(each).await;
        let sum = |of: &dyn Fn(usize) -> usize| requests.iter().map(|it| of(*it) as u64).sum();
        (
            sum(&|it| self.corpus.request(it, ReplayOptions::default()).len()),
            sum(&|it| self.corpus.request_span_count(it)),
        )
    }
}

/// Returns the number of spans that a server finds, and the reason if the result is partial.
pub(super) async fn count(server: &Server, hint: &str) -> anyhow::Result<(u64, Option<String>)> {
    let query = format!("{{ }} | count_over_time(){hint}");
    let all_time = [("q", query.as_str()), ("start", "1"), ("end", "4000000000")];
    let answer = server
        .client()
        .get_with("/api/metrics/query", &all_time)
        .await?;
    let answer = answer.json()?;
    let spans = answer["series"][0]["value"].as_f64().unwrap_or(0.0);
    let why = answer["message"]
        .as_str()
        .filter(|_| answer["status"] == "PARTIAL");
    Ok((format!("{spans:.0}").parse()?, why.map(str::to_owned)))
}

pub(super) async fn finds(server: &Server, hint: &str, spans: u64) {
    let found = eventually(SOON, || async {
        let found = count(server, hint).await?;
        ensure!(found == (spans, None), "{found:?} of {spans}");
        Ok(())
    });
    let found = found.await;
    assert!(found.is_ok(), "{found:?}\n{}", server.log());
}

async fn metric(server: &Server, name: &str) -> u64 {
    server.metric(name).await.expect("an answer")
}

/// Returns a request of exactly 64 MiB, with 512 spans of one trace.
fn largest_request() -> Vec<u8> {
    let request = |padding: usize| {
        let span = |number: u64| Span {
            trace_id: vec![1; 16],
            span_id: number.to_be_bytes().to_vec(),
            name: "x".repeat(131_000 + if number == 1 { padding } else { 0 }),
            start_time_unix_nano: 1_700_000_000_000_000_000,
            end_time_unix_nano: 1_700_000_001_000_000_000,
            ..Span::default()
        };
        let scope_spans = vec![ScopeSpans {
            spans: (1..=512).map(span).collect(),
            ..ScopeSpans::default()
        }];
        let resource_spans = vec![ResourceSpans {
            scope_spans,
            ..ResourceSpans::default()
        }];
        TracesData { resource_spans }
    };
    let padding = (64 << 20) - request(0).encoded_len();
    request(padding).encode_to_vec()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_stores_a_request_of_64_mib_with_the_default_rate_limit() {
    let mut world = World::new("").await;
    world.more = "overrides: { defaults: { compaction: { block_retention: 0 }, read: { max_metrics_duration: 0 }, global: { max_bytes_per_trace: 0 } } }\n".to_owned();
    let started = world.cluster(QUICK).start(["a", "b"]).await;
    let [a, b] = started.expect("the processes start");
    let request = largest_request();
    assert_eq!(request.len(), 64 << 20);
    let mut sender = a.sender().await.expect("OTLP is served");
    let response = sender.send(request.into()).await;
    assert_eq!(response.expect("the request is accepted").rejected_spans, 0);
    finds(&b, "", 512).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn three_processes_agree_with_tempo_live_mixed_and_stored() {
    let world = World::new("compaction: { enabled: false }").await;
    let [a, mut b, mut c] = world
        .cluster(QUICK)
        .start(["a", "b", "c"])
        .await
        .expect("they start");
    let (all, golden) = (world.corpus.len(), recorded(&world.dir));
    // A fourth process joins between the two halves of the corpus, so a quarter of the traces changes its owner.
    world.send(&[&a, &b, &c], (0..all).step_by(2)).await;
    let [mut d] = world.cluster(QUICK).start(["d"]).await.expect("it joins");
    world.send(&[&b, &c, &d], (1..all).step_by(2)).await;
    agree(&a, &golden, "live stores");
    b.stop().await.expect("it drains");
    agree(&c, &golden, "live stores and blocks");
    c.stop().await.expect("it drains");
    d.stop().await.expect("it drains");
    let mut a = a;
    a.stop().await.expect("it drains");
    for server in [&mut a, &mut b, &mut c] {
        server.spawn().expect("it starts again");
    }
    for server in [&mut a, &mut b, &mut c] {
        server.wait_until_ready().await.expect("it is ready");
    }
    finds(&b, "", world.corpus.span_count() as u64).await;
    agree(&b, &golden, "blocks");
}

#[tokio::test(flavor = "multi_thread")]
async fn traces_live_in_one_place_and_a_dead_process_is_missed_taken_over_and_billed_once() {
    let world =
        World::new("metering: { report_every: 300ms }\ncompaction: { enabled: false }").await;
    let [a, b, mut c] = world
        .cluster(QUICK)
        .start(["a", "b", "c"])
        .await
        .expect("they start");
    ctl(&a, &["tenant", "create", "single-tenant"]);
    // A process that does not know all members yet would route traces differently.
    wait_for_admin_changes(&[&a, &b, &c]).await;
    let (bytes, spans) = world.send(&[&a, &b, &c], 0..30).await;
    assert_eq!(
        count(&b, "").await.expect("an answer"),
        (spans, None),
        "at once"
    );
    let requests =
        (0..30).map(|it| spans_by_trace(&world.corpus.request(it, ReplayOptions::default())));
    let traces: std::collections::BTreeSet<String> = requests
        .flat_map(|it| it.expect("OTLP").into_keys())
        .collect();
    let live = join_all([&a, &b, &c].map(|it| metric(it, "tempo_live_store_live_traces"))).await;
    assert!(live.iter().all(|it| *it > 0), "{live:?}");
    assert_eq!(live.iter().sum::<u64>(), traces.len() as u64);

    c.kill().expect("it runs");
    std::fs::remove_dir_all(c.data_path("")).expect("its disk goes with it");
    let (found, partial) = count(&a, "").await.expect("an answer");
    assert!(found < spans && partial.is_some_and(|it| it.contains("journal `c.")));
    finds(&a, "", spans).await;
    let billed = eventually(SOON, || async {
        let open = world.bucket.object_names().await;
        ensure!(
            !open.iter().any(|it| it.contains("/open/c.")),
            "its log is open"
        );
        let used = used(&b);
        let used =
            ["received_bytes", "received_spans", "kept_bytes"].map(|it| used.get(it).copied());
        ensure!(
            used == [bytes, spans, bytes].map(Some),
            "{used:?} of {bytes} and {spans}"
        );
        Ok(())
    });
    billed
        .await
        .expect("what was sent is billed, however it was cut");
    c.run().await.expect("it joins again, with nothing");
    finds(&c, "", spans).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_block_is_read_by_one_process_whoever_is_asked() {
    let more = "ingest: { max_block_age: 200ms, trace_idle: 0s }\ncompaction: { enabled: false }";
    let world = World::new(more).await;
    let cluster = world.cluster(QUICK);
    let [a, b] = cluster.start(["a", "b"]).await.expect("they start");
    let sum = async |name| metric(&a, name).await + metric(&b, name).await;
    let (mut sender, mut spans) = (a.sender().await.expect("OTLP is served"), 0);
    // Send new traces each time, because the queried process itself combines a trace that is in two blocks.
    for salt in 1..=4 {
        let request = world.corpus.request(0, ReplayOptions { salt, shift: 0 });
        sender.send(request).await.expect("it is taken");
        spans += world.corpus.request_span_count(0) as u64;
        let stored = eventually(SOON, || async {
            ensure!(sum("takt_ingest_spans_stored").await == spans, "not yet");
            ensure!(sum("tempo_live_store_live_traces").await == 0, "still live");
            Ok(())
        });
        stored.await.expect("they come into blocks");
    }
    for server in [&a, &b] {
        finds(server, "", spans).await;
    }
    let blocks = world.bucket.objects_with_suffix("meta.json").await.len() as u64;
    assert_eq!(sum("takt_store_blocks_opened").await, blocks);
}

#[tokio::test(flavor = "multi_thread")]
async fn sampling_shards_and_redaction_reach_all_processes() {
    let world = World::new("ingest: { decision_wait: 3s }\ncompaction: { cycle: 1s }").await;
    let [a, mut b] = world
        .cluster(QUICK)
        .start(["a", "b"])
        .await
        .expect("they start");
    ctl(&a, &["tenant", "create", "single-tenant"]);
    let half = "{probabilistic: {share: 500000000}}";
    let create = ["policy", "create", "single-tenant", "--name", "half"];
    ctl(&b, &[&create[..], &["--rule", half]].concat());
    wait_for_admin_changes(&[&a, &b]).await;
    let (_, spans) = world.send(&[&a, &b], 0..4).await;
    let requests = (0..4).flat_map(|it| {
        spans_by_trace(&world.corpus.request(it, ReplayOptions::default())).expect("OTLP")
    });
    let kept: Vec<(String, usize)> = requests
        .filter(|(id, _)| format!("{id:0>32}").as_bytes()[18] >= b'8')
        .collect();
    let kept_spans = kept.iter().map(|(_, spans)| *spans as u64).sum();
    // Kill the process while traces are waiting for its sampler.
    b.kill().expect("it runs");
    b.run().await.expect("it starts again");
    finds(&a, " with (extrapolate=false)", kept_spans).await;
    finds(
        &b,
        " with (extrapolate=false, dropped=true)",
        spans - kept_spans,
    )
    .await;

    ctl(
        &a,
        &[
            "overrides",
            "change",
            "--tenant",
            "single-tenant",
            "--set",
            "ingestion.tenant_shard_size=1",
        ],
    );
    wait_for_admin_changes(&[&a, &b]).await;
    let received =
        async || join_all([&a, &b].map(|it| metric(it, "takt_sampler_spans_received_total"))).await;
    let before = received().await;
    let (_, more) = world.send(&[&a, &b], 4..8).await;
    let at_one = eventually(SOON, || async {
        let now = received().await;
        let new = [now[0] - before[0], now[1] - before[1]];
        ensure!(new == [more, 0] || new == [0, more], "{new:?} of {more}");
        Ok(())
    });
    at_one.await.expect("one process has all of the tenant");

    ctl(
        &a,
        &[
            "job",
            "redact-traces",
            "--tenant",
            "single-tenant",
            "--query",
            "{ true }",
        ],
    );
    let done = eventually(SOON, || async {
        let jobs = ctl(&b, &["job", "list", "--kinds", "redaction", "-o", "json"]);
        ensure!(jobs.contains("JOB_STATE_DONE"), "{jobs}");
        Ok(())
    });
    done.await.expect("the traces are taken out");
    for (server, hint) in [(&a, ""), (&b, ""), (&a, " with (dropped=true)")] {
        assert_eq!(count(server, hint).await.expect("an answer"), (0, None));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "restarts a process of a cluster; run by `make test-all`"]
async fn a_redaction_names_the_copies_that_it_cannot_remove_in_a_cluster() {
    let world = World::new("compaction: { cycle: 1s }").await;
    let cluster = world.cluster(", interval: 20ms, ack: disk");
    let [a] = cluster.start(["a"]).await.expect("it starts");
    let [mut b] = cluster.start(["b"]).await.expect("it joins");
    world.send(&[&a], 0..1).await;
    let dir = b.data_path("journal/set-aside");
    std::fs::create_dir_all(&dir).expect("a directory");
    let file = |tenant: &str| format!("{tenant}.{}.otlp", uuid::Uuid::nil());
    for tenant in ["single-tenant", "another-tenant"] {
        std::fs::write(dir.join(file(tenant)), "").expect("a file");
    }
    b.stop().await.expect("it drains");
    // A crashed node leaves its spool marker. A journal's decisions contain no spans.
    let objects = [
        "takt-cluster/spools/crashed",
        "takt-cluster/logs/crashed.1.0/spans/00000000000000000007.damaged",
        "takt-cluster/logs/crashed.1.0/decisions/00000000000000000007.damaged",
    ];
    for name in objects {
        world.bucket.insert(name, bytes::Bytes::new()).await;
    }

    let redact = ["job", "redact-traces", "--tenant=single-tenant"];
    ctl(&a, &[&redact[..], &["--query", "{ true }"]].concat());
    job_ends(&a, "redaction", "(3 in total)").await;
    for name in [objects[0], objects[1], file("single-tenant").as_str()] {
        job_ends(&a, "redaction", name).await;
    }

    std::fs::remove_file(dir.join(file("single-tenant"))).expect("the file exists");
    b.run().await.expect("it starts again");
    retry_job(&a, "redaction");
    job_ends(&a, "redaction", "(2 in total)").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn spans_acknowledged_from_the_disk_outlast_the_bucket_and_the_process() {
    let mut world = World::new("").await;
    // A query waits this long for the unavailable bucket.
    world.more = world.more.replace("journal_wait: 10s", "journal_wait: 2s");
    let [mut a] = world
        .cluster(", ack: disk")
        .start(["a"])
        .await
        .expect("it starts");
    let (_, first) = world.send(&[&a], 0..2).await;
    assert_eq!(
        count(&a, "").await.expect("an answer"),
        (first, None),
        "at once"
    );
    world.bucket.set_unavailable(true);
    let (_, more) = world.send(&[&a], 2..4).await;
    let (found, partial) = count(&a, "").await.expect("an answer");
    assert!(found == first && partial.is_some(), "{found} {partial:?}");
    a.kill().expect("it runs");
    world.bucket.set_unavailable(false);
    a.run().await.expect("it starts again");
    finds(&a, "", first + more).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_control_plane_comes_back_from_the_bucket_when_all_disks_are_gone() {
    let world = World::new("").await;
    let cluster = world.cluster(", restore_after: 20s");
    let [mut a] = cluster.start(["a"]).await.expect("it starts");
    ctl(&a, &["tenant", "create", "shop"]);
    let (_, spans) = world.send(&[&a], 0..1).await;
    a.stop().await.expect("it drains");
    let [b, _c] = cluster
        .start(["b", "c"])
        .await
        .expect("one restores, the other joins");
    assert!(ctl(&b, &["tenant", "list"]).contains("shop"));
    finds(&b, "", spans).await;
    super::accidents::attention(&b, "restored from its backup", true).await;
    ctl(&b, &["tenant", "create", "later"]);
    a.run().await.expect("it puts its log aside, and joins");
    assert!(ctl(&a, &["tenant", "list"]).contains("later"));

    let elsewhere = directory();
    let twin = Cluster {
        dir: elsewhere.path(),
        ..cluster
    };
    let refused = twin
        .start(["b"])
        .await
        .expect_err("there is one of that name");
    assert!(
        refused.to_string().contains("its own `control.node`"),
        "{refused}"
    );
}

/// Runs `takt` with the configuration of the process `node`. Returns its output, which is an error if it fails.
fn run_with_config(world: &World, node: &str, arguments: &[&str]) -> Result<String, String> {
    let output = std::process::Command::new(env!("CARGO_BIN_EXE_takt"))
        .args(arguments)
        .args(["--config", "takt.yaml"])
        .current_dir(world.dir.path().join(node))
        .output()
        .expect("the command starts");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    match output.status.success() {
        true => Ok(text),
        false => Err(text),
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes about a minute; run by make test-all"]
async fn a_stopped_cluster_restores_a_manual_backup() {
    let world = World::new("").await;
    let started = world.cluster(QUICK).start(["a", "b"]).await;
    let [mut a, mut b] = started.expect("the processes start");
    ctl(&a, &["tenant", "create", "shop"]);
    wait_for_admin_changes(&[&a, &b]).await;
    let file = world.dir.path().join("control.backup");
    let file = file.to_str().expect("a UTF-8 path");
    ctl(&a, &["log", "backup", "--to", file]);
    ctl(&a, &["tenant", "create", "later"]);
    let (_, spans) = world.send(&[&a, &b], 0..2).await;
    wait_for_admin_changes(&[&a, &b]).await;

    let restore = ["ctl", "log", "restore", "--from", file];
    let error = run_with_config(&world, "a", &restore).expect_err("the cluster is running");
    assert!(error.contains("the cluster is running"), "{error}");
    b.stop().await.expect("it drains");
    a.stop().await.expect("it drains");
    let output = run_with_config(&world, "a", &restore).expect("the backup is restored");
    for part in ["`--from s3://", "/takt-cluster/control/1/backup`"] {
        assert!(output.contains(part), "{output}");
    }

    for server in [&mut a, &mut b] {
        server.spawn().expect("it starts again");
    }
    for server in [&mut a, &mut b] {
        server.wait_until_ready().await.expect("it is ready");
    }
    for server in [&a, &b] {
        assert!(server.data_path("control/control.generation-1").exists());
        let restored = eventually(SOON, || async {
            let output = server.ctl().args(["tenant", "list"]).output()?;
            let tenants = String::from_utf8_lossy(&output.stdout);
            ensure!(
                tenants.contains("shop") && !tenants.contains("later"),
                "{tenants}"
            );
            Ok(())
        });
        restored.await.expect("it has the backup's tenants");
        finds(server, "", spans).await;
    }
    let paused = eventually(SOON, || async {
        let log = a.log();
        ensure!(log.contains("lacks changes that its backup has"), "{log}");
        Ok(())
    });
    paused.await.expect("deletions wait for the operator");
    run_with_config(&world, "a", &["store", "take-over"]).expect("the store is taken over");
    let resumed = eventually(SOON, || async {
        let log = a.log();
        ensure!(log.contains("resolved: The control log lacks"), "{log}");
        Ok(())
    });
    resumed.await.expect("the restored log owns the store");
}

#[tokio::test]
async fn a_store_that_ignores_the_condition_is_refused() {
    let world = World::new("").await;
    world.bucket.ignore_conditions();
    let refused = world
        .cluster("")
        .start(["a"])
        .await
        .expect_err("it does not start");
    assert!(refused.to_string().contains("If-None-Match"), "{refused}");
}
