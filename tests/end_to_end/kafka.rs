//! Tests roles in separate processes, with a real Kafka broker. `make cluster-test` tests them under faults.

mod certificates;
mod foreign_topic;
mod limits;
mod lost_records;

use std::path::Path;
use std::slice;
use std::time::Duration;

use anyhow::ensure;
use opentelemetry_proto::tonic::trace::v1::Span;
use reqwest::Method;
use takt_testkit::{
    BlockTotals, Broker, CacheServer, Deployment, ReplayOptions, Server, Signal, eventually,
    spans_by_trace,
};
use tempfile::TempDir;

use super::billing::used;
use super::cluster::{count, finds};
use super::golden::{agree, recorded};
use super::sampling::timing::{send_spans, span};
use super::tempo_blocks::job_ends;
use super::{UNBOUNDED, ctl, directory, send, shop};

const SOON: Duration = Duration::from_secs(60);
const AT_ONCE: &str = ", max_block_age: 500ms, trace_idle: 100ms";

const APART: [(&str, &str); 9] = [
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

pub(super) fn deployment(dir: &TempDir, broker: &Broker, more: &str) -> Deployment {
    let binary = Path::new(env!("CARGO_BIN_EXE_takt"));
    Deployment::new(
        binary,
        dir.path(),
        slice::from_ref(broker),
        &format!("{UNBOUNDED}{more}"),
    )
    .expect("a port is free")
}

pub(super) async fn broker(dir: &TempDir, more: &str) -> Broker {
    Broker::for_test(dir.path(), more)
        .await
        .expect("Kafka starts")
}

pub(super) async fn reaches(server: &Server, metric: &str, wanted: u64) {
    let reached = eventually(SOON, || async {
        let now = server.metric(metric).await?;
        ensure!(now == wanted, "{metric} is {now}, not {wanted}");
        Ok(())
    });
    let reached = reached.await;
    assert!(reached.is_ok(), "{reached:?}\n{}", server.log());
}

async fn call(server: &Server, method: Method, path: &str) -> (u16, String) {
    let url = format!("{}{path}", server.client().base_url());
    let answer = reqwest::Client::new().request(method, url).send().await;
    let answer = answer.expect("an answer");
    (
        answer.status().as_u16(),
        answer.text().await.expect("a body"),
    )
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka, Redis and memcached; run by `make test-all`"]
async fn all_roles_apart_in_two_zones_agree_with_tempo_live_and_stored() {
    let (dir, corpus) = (directory(), shop());
    let caches = tokio::try_join!(CacheServer::redis(dir.path(), ""), CacheServer::memcached());
    let (redis, memcached) = caches.expect("they start");
    let broker = broker(&dir, "").await;
    let more = format!(
        "metering: {{ report_every: 300ms }}\ncache: {{ caches: {{
           blocks: {{ roles: [trace-id-index, parquet-footer], timeout: 1s, memcached: {{ addresses: [\"{}\"] }} }},
           jobs: {{ roles: [frontend-search], timeout: 1s, redis: {{ endpoint: \"{}\" }} }} }} }}",
        memcached.address(),
        redis.address()
    );
    let deployment = deployment(&dir, &broker, &more);
    let started = deployment.start(Some(3), APART).await.expect("they start");
    let [
        control,
        distributor,
        mut a,
        mut b,
        mut builder,
        frontend,
        querier,
        _scheduler,
        _worker,
    ] = started;
    Deployment::wait_for_ring(&distributor, 3, 2)
        .await
        .expect("both zones have all");
    ctl(&control, &["tenant", "create", "single-tenant"]);
    let (spans, golden) = (corpus.span_count() as u64, recorded(&dir));
    send(&distributor, &corpus, 0..corpus.len()).await;
    assert_eq!(
        count(&frontend, "").await.expect("an answer"),
        (spans, None),
        "at once"
    );
    assert_eq!(call(&distributor, Method::GET, "/api/search").await.0, 404);
    assert!(
        call(&a, Method::GET, "/partition-ring")
            .await
            .1
            .contains("live-a, live-b")
    );
    agree(&frontend, &golden, "live stores");

    a.kill().expect("it runs");
    assert_eq!(
        count(&frontend, "").await.expect("an answer"),
        (spans, None),
        "without a zone"
    );
    b.kill().expect("it runs");
    let (found, why) = count(&frontend, "").await.expect("an answer");
    assert!(
        found < spans
            && why.is_some_and(
                |it| it.contains("no reachable process serves partition 0, partition 1")
            )
    );
    b.run().await.expect("it reads its partitions again");
    finds(&frontend, "", spans).await;

    builder.stop().await.expect("it writes what it has");
    assert_eq!(
        BlockTotals::from_dir(&deployment.blocks_dir())
            .expect("blocks")
            .spans as u64,
        spans
    );
    reaches(&b, "takt_live_spans ", 0).await;
    agree(&frontend, &golden, "blocks");
    for metric in ["takt_store_blocks_opened", "takt_cache_writes_total"] {
        assert!(
            querier.metric(metric).await.expect("an answer") > 0,
            "{metric}"
        );
    }
    assert_eq!(querier.log().matches("cache is reachable").count(), 2);
    let bytes =
        (0..corpus.len()).map(|it| corpus.request(it, ReplayOptions::default()).len() as u64);
    let (bytes, used) = (bytes.sum(), used(&control));
    let used = ["received_bytes", "received_spans"].map(|it| used.get(it).copied());
    assert_eq!(used, [Some(bytes), Some(spans)]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn a_live_store_that_is_behind_says_so_and_one_that_goes_is_prepared_as_in_tempo() {
    let (dir, corpus) = (directory(), shop());
    let broker = broker(&dir, "").await;
    let mut deployment = deployment(&dir, &broker, "");
    deployment.ingest = format!("{AT_ONCE}, max_live_bytes: 1MiB");
    let nodes = [
        ("door", "control-plane, gateway"),
        ("one", "live-store"),
        ("two", "live-store"),
    ];
    let [door, one, mut two] = deployment.start(None, nodes).await.expect("they start");
    Deployment::wait_for_ring(&door, 2, 1)
        .await
        .expect("each has a partition");
    let sent = |requests| {
        (0..requests)
            .map(|it| corpus.request_span_count(it) as u64)
            .sum::<u64>()
    };
    // No process writes blocks, so the live store's memory soon fills up.
    let mut requests = 0;
    let (found, why) = loop {
        send(&door, &corpus, requests..requests + 4).await;
        requests += 4;
        if let (found, Some(why)) = count(&door, "").await.expect("an answer") {
            break (found, why);
        }
    };
    assert!(
        found < sent(requests) && why.contains("the live store is lagging on partition"),
        "{why}"
    );
    let lag = "tempo_ingest_group_partition_lag{";
    let lags = eventually(SOON, || async {
        ensure!(one.metric(lag).await? + two.metric(lag).await? > 0);
        Ok(())
    });
    lags.await.expect("it is in the metrics");
    let _builder = deployment
        .spawn("builder", "block-builder")
        .expect("it starts");
    finds(&door, "", sent(requests)).await;

    let (partitions, marker) = (
        "/live-store/prepare-partition-downscale",
        "/live-store/prepare-downscale",
    );
    let active = r#"{"state":"PartitionActive","timestamp":0}"#;
    let json = |text: &str| serde_json::from_str::<serde_json::Value>(text).expect("JSON");
    assert_eq!(
        json(&call(&two, Method::GET, partitions).await.1),
        json(active)
    );
    assert_eq!(call(&two, Method::POST, marker).await.0, 409);
    assert_ne!(
        json(&call(&two, Method::POST, partitions).await.1)["timestamp"],
        0
    );
    assert_eq!(
        json(&call(&two, Method::DELETE, partitions).await.1)["timestamp"],
        0
    );
    assert_eq!(call(&two, Method::POST, partitions).await.0, 200);
    assert_eq!(
        call(&one, Method::POST, partitions).await.0,
        409,
        "the last one"
    );
    send(&door, &corpus, requests..requests + 2).await;
    Deployment::wait_for_ring(&door, 1, 1)
        .await
        .expect("its partition goes when it is in blocks");
    assert_eq!(call(&two, Method::POST, marker).await.0, 204);
    assert_eq!(call(&two, Method::GET, marker).await.1, "set\n");
    two.stop().await.expect("it drains");
    finds(&door, "", sent(requests + 2)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn no_request_fails_while_the_ring_and_its_topic_grow() {
    let (dir, corpus) = (directory(), shop());
    let broker = broker(&dir, "").await;
    let deployment = deployment(&dir, &broker, "");
    let nodes = [("door", "control-plane, gateway, live-store")];
    let [door] = deployment.start(Some(1), nodes).await.expect("it starts");
    // A producer refreshes its topic's metadata every five seconds anyway, so a single round could pass by luck.
    for partitions in 1..=4 {
        deployment
            .scale_ring(&door, Some(partitions))
            .expect("it grows");
        let settled = Deployment::wait_for_ring(&door, partitions as usize, 1).await;
        settled.expect("all partitions take spans");
        send(&door, &corpus, 0..4).await;
    }
    let failures = door
        .metric("tempo_distributor_produce_failures_total")
        .await;
    assert_eq!(failures.expect("it is in the metrics"), 0);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn samplers_apart_keep_the_same_traces_over_a_kill_and_redaction_reaches_all() {
    let (dir, corpus) = (directory(), shop());
    let broker = broker(&dir, "").await;
    let mut deployment = deployment(&dir, &broker, "compaction: { cycle: 1s }");
    deployment.ingest = ", decision_wait: 3s".to_owned();
    let nodes = [
        ("door", "control-plane, gateway, compactor"),
        ("ingester", "ingester"),
        ("sampler", "sampler"),
    ];
    let [door, ingester, mut sampler] = deployment.start(Some(2), nodes).await.expect("they start");
    Deployment::wait_for_ring(&door, 2, 1)
        .await
        .expect("both take spans");
    ctl(&door, &["tenant", "create", "single-tenant"]);
    let half = "{probabilistic: {share: 500000000}}";
    ctl(
        &door,
        &[
            "policy",
            "create",
            "single-tenant",
            "--name",
            "half",
            "--rule",
            half,
        ],
    );
    // Requests are rejected until the `-arrivals` topic, in which spans wait for sampling, has been created.
    let first = eventually(SOON, || async {
        Ok(door
            .sender()
            .await?
            .send(corpus.request(0, ReplayOptions::default()))
            .await?)
    });
    first.await.expect("it is taken");
    send(&door, &corpus, 1..4).await;
    let traces = (0..4).flat_map(|it| {
        spans_by_trace(&corpus.request(it, ReplayOptions::default())).expect("OTLP")
    });
    let (kept, dropped): (Vec<_>, Vec<_>) =
        traces.partition(|(id, _)| format!("{id:0>32}").as_bytes()[18] >= b'8');
    let spans = |traces: &[(String, usize)]| traces.iter().map(|(_, spans)| *spans as u64).sum();
    sampler.kill().expect("it runs");
    let (_, why) = count(&door, "").await.expect("an answer");
    assert!(why.is_some_and(|it| it.contains("the sampler of partition 0")));
    sampler.run().await.expect("it starts again");
    finds(&door, " with (extrapolate=false)", spans(&kept)).await;
    finds(
        &door,
        " with (extrapolate=false, dropped=true)",
        spans(&dropped),
    )
    .await;
    // The ingester reads each partition only once, both for queries and for building blocks.
    reaches(&ingester, "takt_live_spans ", spans(&kept)).await;

    ctl(
        &door,
        &[
            "job",
            "redact-traces",
            "--tenant",
            "single-tenant",
            "--query",
            "{ true }",
        ],
    );
    job_ends(&door, "redaction", "JOB_STATE_DONE").await;
    for hint in ["", " with (dropped=true)"] {
        assert_eq!(count(&door, hint).await.expect("an answer"), (0, None));
    }
    waits_without_a_policy(&door, &mut sampler).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn a_redaction_reaches_a_live_store_whose_trace_goes_on_growing_or_says_that_it_has_not() {
    let dir = directory();
    let broker = broker(&dir, "").await;
    let nodes = [
        ("door", "control-plane, gateway, compactor, block-builder"),
        ("live", "live-store"),
    ];
    let mut deployment = deployment(&dir, &broker, "compaction: { cycle: 1s }");
    deployment.lost_after = "10m";
    let [door, mut live] = deployment.start(Some(1), nodes).await.expect("they start");
    let (door, secret) = (&door, r#"{ name = "secret" }"#);
    let send = async |number: u64, name: &str| {
        let span = Span {
            span_id: number.to_be_bytes().to_vec(),
            name: name.to_owned(),
            ..span(1, false)
        };
        send_spans(door, "single-tenant", vec![span]).await;
    };
    let found = async || door.client().search(secret, 1, 1).await.expect("an answer");
    send(1, "secret").await;
    assert_eq!(found().await.len(), 1);
    let grow = async {
        for number in 2.. {
            send(number, "more").await;
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let redaction = [
        "job",
        "redact-traces",
        "--tenant=single-tenant",
        "--query",
        secret,
    ];
    let redact = async {
        ctl(door, &redaction);
        job_ends(door, "redaction", "JOB_STATE_DONE").await;
        eventually(SOON, || async {
            ensure!(count(door, "").await?.1.is_none());
            Ok(())
        })
        .await
        .expect("answers are whole");
        found().await
    };
    tokio::select! {
        () = grow => panic!("the trace has stopped growing"),
        left = redact => assert_eq!(left.len(), 0),
    }
    live.kill().expect("it runs");
    ctl(door, &redaction);
    job_ends(door, "redaction", "is not responding").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn a_live_store_that_was_lost_during_a_redaction_discards_the_redacted_spans() {
    let dir = directory();
    let broker = broker(&dir, "").await;
    let nodes = [
        ("door", "control-plane, gateway, compactor, block-builder"),
        ("live", "live-store"),
    ];
    let mut deployment = deployment(&dir, &broker, "compaction: { cycle: 1s }");
    deployment.ingest = ", max_block_age: 1h".to_owned();
    let [door, live] = deployment.start(Some(1), nodes).await.expect("they start");
    let send = async |number: u64, name: &str| {
        let span = Span {
            span_id: number.to_be_bytes().to_vec(),
            name: name.to_owned(),
            ..span(1, false)
        };
        send_spans(&door, "single-tenant", vec![span]).await;
    };
    send(1, "secret").await;
    reaches(&live, "takt_live_spans ", 1).await;
    live.signal(Signal::Stop).expect("it runs");
    let lost = eventually(SOON, || async {
        let nodes = ctl(&door, &["node", "list", "-o", "json"]);
        ensure!(nodes.contains("LOST"), "{nodes}");
        Ok(())
    });
    lost.await.expect("the live store is marked as lost");
    let redact = ["job", "redact-traces", "--tenant=single-tenant"];
    let query = ["--query", r#"{ name = "secret" }"#];
    ctl(&door, &[&redact[..], &query].concat());
    job_ends(&door, "redaction", "JOB_STATE_DONE").await;
    // The trace grows, so the live store cannot simply drop it when it reads the block builder's checkpoint.
    send(2, "more").await;
    send(3, "more").await;
    live.signal(Signal::Continue).expect("it runs");
    reaches(&live, "takt_live_spans ", 2).await;
    finds(&door, "", 2).await;
}

/// Checks that a query reports spans that wait for a sampler as missing, even after the last policy is deleted.
async fn waits_without_a_policy(door: &Server, sampler: &mut Server) {
    sampler.kill().expect("it runs");
    send(door, &shop(), [4]).await;
    ctl(door, &["policy", "delete", "single-tenant", "half"]);
    crate::wait_for_admin_changes(&[door]).await;
    let (_, why) = count(door, "").await.expect("an answer");
    assert!(why.is_some_and(|it| it.contains("the sampler of partition")));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn brokers_are_reached_by_tls_and_sasl_and_a_process_says_why_not() {
    let (dir, corpus) = (directory(), shop());
    let certified = |file: &str| {
        let made =
            rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("a certificate");
        let (certificate, both) = (
            dir.path().join(file),
            dir.path().join(format!("{file}.both")),
        );
        std::fs::write(&certificate, made.cert.pem()).expect("a file");
        std::fs::write(
            &both,
            made.signing_key.serialize_pem() + made.cert.pem().as_str(),
        )
        .expect("a file");
        (certificate, both)
    };
    let ((authority, keys), (stranger, _)) = (certified("broker"), certified("stranger"));
    let secured = format!(
        "listener.security.protocol.map=CLIENTS:SASL_SSL,WITHIN:PLAINTEXT,CONTROLLER:PLAINTEXT\n\
         ssl.keystore.type=PEM\nssl.keystore.location={}\nsasl.enabled.mechanisms=PLAIN\nlog.cleanup.policy=compact\n\
         listener.name.clients.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_takt=\"sesame\";\n",
        keys.display()
    );
    let broker = broker(&dir, &secured).await;
    let mut deployment = deployment(&dir, &broker, "");
    let shown = |authority: &Path, password: &str| {
        format!(
            ", tls_enabled: true, tls_ca_path: {}, sasl_username: takt, sasl_password: {password}",
            authority.display()
        )
    };
    for (node, fields, why) in [
        (
            "guesses",
            shown(&authority, "barley"),
            "Invalid username or password",
        ),
        (
            "doubts",
            shown(&stranger, "sesame"),
            "certificate verify failed",
        ),
    ] {
        deployment.kafka = fields;
        let refused = deployment.spawn(node, "distributor").expect("it starts");
        let told = eventually(SOON, || async {
            let answer = refused.client().get("/ready").await?;
            ensure!(
                answer.status == 503 && answer.text().contains(why),
                "{}",
                answer.text()
            );
            Ok(())
        });
        told.await.expect("it says why it is not ready");
    }
    deployment.kafka = shown(&authority, "sesame");
    let [all] = deployment
        .start(None, [("one", "all")])
        .await
        .expect("it starts");
    send(&all, &corpus, [0]).await;
    finds(&all, "", corpus.request_span_count(0) as u64).await;
    let warned = eventually(SOON, || async {
        let log = all.log();
        ensure!(log.contains("`cleanup.policy=compact`"), "{log}");
        Ok(())
    });
    warned.await.expect("it has read the topic's settings");
    assert!(
        !call(&all, Method::GET, "/status/config")
            .await
            .1
            .contains("sesame")
    );
}
