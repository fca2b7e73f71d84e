//! Tests the metrics generator with a real Prometheus. Each span must count once: in a single
//! process, in a cluster, and with Kafka.

mod beside_tempo;
mod service_graph;

use std::cell::Cell;
use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use anyhow::ensure;
use bytes::Bytes;
use prost::Message as _;
use serde_json::json;
use takt_kit::{Clock as _, SystemClock};
use takt_testkit::spans::prelude::*;
use takt_testkit::{
    Bucket, Cluster, Corpus, Deployment, Prometheus, ReplayOptions, Server, SharedBroker, TIMEOUT,
    Work, eventually,
};
use tokio::time::{sleep, timeout};

use super::access::{CLOSED, create_token, grant};
use super::cluster::complete_count;
use super::kafka::{batch_request, batch_spans, send_batches, send_with_retries};
use super::sampling::traffic::{SPANS_PER_TRACE, TestTrace, send_traces};
use super::{AT_ONCE, UNBOUNDED, binary, ctl, directory, shop_requests, start};
use service_graph::{expected_graph, first_string, wait_for_graph};

const CALLS: &str = "sum(last_over_time(traces_spanmetrics_calls_total[1h]))";
const RESETS: &str = "sum(resets(traces_spanmetrics_calls_total[1h]))";

/// Overrides with which each span counts once, as in Tempo. Some of the shop's spans are sampled.
const UNWEIGHTED: &str = "processor: { \
    span_metrics: { enable_tracestate_span_multiplier: false }, \
    service_graphs: { enable_tracestate_span_multiplier: false } }";

/// The generator's metrics that Tempo's alerts and dashboards use, without their common prefix.
const TEMPO_MIXIN_METRICS: [&str; 7] = [
    "active_processors_update_failed_total",
    "bytes_received_total",
    "processor_service_graphs_dropped_spans",
    "registry_active_series",
    "registry_collections_failed_total",
    "spans_discarded_total",
    "spans_received_total",
];

/// Requests of the shop, which has all kinds of calls, with their times shifted to the present.
struct Traffic {
    corpus: Corpus,
    shift: i64,
}

impl Traffic {
    fn new(corpus: Corpus) -> Self {
        let shift = SystemClock.now().0.cast_signed() - corpus.newest_timestamp().cast_signed();
        Self { corpus, shift }
    }

    fn request(&self, index: usize) -> Bytes {
        let shift = self.shift;
        self.corpus.request(index, ReplayOptions { salt: 0, shift })
    }

    /// Sends requests, retrying failures, and returns the number of spans sent.
    async fn send(&self, server: &Server, requests: impl IntoIterator<Item = usize>) -> u64 {
        let mut spans = 0;
        for index in requests {
            send_with_retries(server, self.request(index)).await;
            spans += self.corpus.request_span_count(index) as u64;
        }
        spans
    }

    /// Returns the spans of some requests, each with the name of its service.
    fn spans(&self, requests: Range<usize>) -> Vec<(String, Span)> {
        let mut spans = Vec::new();
        for index in requests {
            let request = ExportTraceServiceRequest::decode(self.request(index)).unwrap();
            for batch in request.resource_spans {
                let attributes = batch.resource.unwrap().attributes;
                let service = first_string(&attributes, &["service.name"]).unwrap();
                let of_service = batch.scope_spans.into_iter().flat_map(|scope| scope.spans);
                spans.extend(of_service.map(|span| (service.to_owned(), span)));
            }
        }
        spans
    }
}

/// Returns a configuration with these fields of `metrics_generator` in the default overrides.
fn with_generator_defaults(fields: &str) -> String {
    let generator = format!("metrics_generator: {{ ingestion_time_range_slack: 12h, {fields} }}");
    UNBOUNDED.replace("defaults: {", &format!("defaults: {{ {generator},"))
}

/// Returns a configuration that writes span metrics and service graphs of all tenants to
/// `prometheus`. A span waits `graph_wait` for the other span of its call. `overrides` are further
/// fields of the generator's overrides, each with a comma before it.
fn config(prometheus: &Prometheus, graph_wait: &str, overrides: &str) -> String {
    let defaults = format!("processors: [span-metrics, service-graphs], {UNWEIGHTED}{overrides}");
    format!(
        "{}
metrics_generator:
  registry: {{ collection_interval: 250ms, external_labels: {{ cluster: test }} }}
  processor: {{ service_graphs: {{ wait: {graph_wait} }} }}
  storage: {{ remote_write: {{ prometheus: {{ url: '{}/api/v1/write' }} }} }}
",
        with_generator_defaults(&defaults),
        prometheus.client().base_url(),
    )
}

async fn keep_half(server: &Server, tenant: &str) {
    let admin = server.admin();
    let rule = json!({ "probabilistic": { "share": 500_000_000 } });
    let created = admin.create_sampling_policy(tenant, "half", rule);
    created.await.unwrap();
    server.settle_for(Work::Settings).await.unwrap();
}

/// Waits until a query returns one series with the value `expected`. A failure prints the log of
/// `server`.
async fn wait_for_value(prometheus: &Prometheus, query: &str, expected: u64, server: &Server) {
    let reached = eventually(TIMEOUT, || async {
        let series = prometheus.query(query).await?;
        let values = Vec::from_iter(series.iter().map(|(_, value)| *value));
        let expected = vec![expected as f64];
        ensure!(
            values == expected,
            "{query} is {values:?}, not {expected:?}"
        );
        Ok(())
    });
    let reached = reached.await;
    assert!(reached.is_ok(), "{reached:?}\n{}", server.log());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Prometheus; run by `make test-all`"]
async fn prometheus_counts_each_span_once_across_crashes() {
    const CRASHES: usize = 25;
    let dir = directory();
    let traffic = Traffic::new(shop_requests(CRASHES));
    let mut prometheus = Prometheus::prepare(dir.path()).unwrap();

    // Blocks are flushed at once, so the journal would discard records that no generator checkpoint
    // covers yet.
    let native_histograms = ", generate_native_histograms: both";
    let [long_graph_wait, short_graph_wait] =
        ["1h", "1s"].map(|wait| config(&prometheus, wait, native_histograms) + AT_ONCE);
    let server = Server::start(binary(), dir.path(), &long_graph_wait).await;
    let mut server = server.unwrap();

    let mut spans = 0;
    for crash in 0..CRASHES {
        // Until Prometheus starts, the samples wait in the queue on disk.
        if crash == CRASHES / 2 {
            prometheus.run("").await.unwrap();
        }

        // These delays are part of the fault. They make the crashes hit a request that is in
        // flight, and different phases of the generator's collections.
        let sending = traffic.send(&server, [crash]);
        let _may_be_interrupted = timeout(Duration::from_millis(crash as u64), sending).await;
        sleep(Duration::from_millis(crash as u64 % 4 * 125)).await;
        server.kill().unwrap();
        server.run().await.unwrap();

        // A client that has received no response sends its request again.
        spans += traffic.send(&server, [crash]).await;
    }
    server.settle().await.unwrap();
    assert_eq!(complete_count(&server, "").await, spans);

    // With a short wait, the calls that lack their other span are counted too.
    server.restart(&short_graph_wait).await.unwrap();
    for query in [
        CALLS,
        r#"sum(traces_spanmetrics_latency_count{cluster="test"})"#,
        "sum(histogram_count(traces_spanmetrics_latency))",
    ] {
        wait_for_value(&prometheus, query, spans, &server).await;
    }
    wait_for_value(&prometheus, RESETS, 0, &server).await;

    let graph = expected_graph(&traffic.spans(0..CRASHES));
    let connection_types = BTreeSet::from_iter(graph.keys().map(|[.., kind]| kind));
    assert_eq!(connection_types.len(), 4, "{connection_types:?}");
    wait_for_graph(&prometheus, "", &graph).await;

    assert_exemplar_leads_to_trace(&prometheus, &server).await;
    assert_metrics_pages_are_valid(&prometheus, &server).await;
}

async fn assert_exemplar_leads_to_trace(prometheus: &Prometheus, server: &Server) {
    let path = "/api/v1/query_exemplars?query=traces_spanmetrics_latency_bucket";
    let response = prometheus.client().get(path).await.unwrap().json().unwrap();
    let exemplar = &response["data"][0]["exemplars"][0];
    let trace_id = exemplar["labels"]["traceID"].as_str().unwrap();
    assert!(!server.client().span_ids(trace_id).await.unwrap().is_empty());
}

async fn assert_metrics_pages_are_valid(prometheus: &Prometheus, server: &Server) {
    let client = server.client();
    let page = client.get("/metrics/tenants/single-tenant").await;
    let page = page.unwrap().text();
    let histogram = "traces_service_graph_request_client_seconds_bucket{";
    assert!(page.contains(histogram), "{page}");
    prometheus.lint_metrics(page.as_bytes()).unwrap();

    let page = client.get("/metrics").await.unwrap().text();
    assert!(page.contains("\ntempo_build_info{version="), "{page}");
    let names = BTreeSet::from_iter(page.lines().map(|line| line.split(['{', ' ']).next()));
    for name in TEMPO_MIXIN_METRICS {
        let name = format!("tempo_metrics_generator_{name}");
        assert!(names.contains(&Some(&name)), "no {name} in\n{page}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Prometheus; run by `make test-all`"]
async fn scraping_a_tenant_needs_access_to_all_its_spans_and_counts_dropped_ones() {
    let dir = directory();
    let server = start(&dir, &format!("{CLOSED}ingest: {{ decision_wait: 10ms }}")).await;
    let admin = server.admin();
    admin.create_tenant("shop").await.unwrap();
    let token = grant(&server, "shop", &["traces:write", "traces:read"], "shop").await;
    let of_other_tenant = grant(&server, "bank", &["metrics:read"], "bank").await;
    let realm = r#"--realms={tenant: shop, allow: ["{ resource.team = 7 }"]}"#;
    let create = ["access-policy", "create", "team", "--scopes=metrics:read"];
    ctl(&server, &[&create[..], &[realm]].concat());
    let of_one_team = create_token(&server, "team").await;

    // The tenant in the path counts, not the one in the header.
    let scrape_status = async |token: &str| {
        let client = server.client().with_token(token).with_tenant("bank");
        client.get("/metrics/tenants/shop").await.unwrap().status
    };
    assert_eq!(scrape_status(&token).await, 404, "the generator is off");
    let generator = [
        ("metrics_generator.processors", "span-metrics"),
        ("metrics_generator.ingestion_time_range_slack", "12h"),
    ];
    admin.set_overrides("shop", &generator).await.unwrap();
    keep_half(&server, "shop").await;
    assert_eq!(scrape_status(&token).await, 200);
    assert_eq!(scrape_status(&of_other_tenant).await, 403);
    assert_eq!(scrape_status(&of_one_team).await, 403);

    let mut sender = server.sender().await.unwrap().with_token(&token);
    sender.send(batch_request(3).into()).await.unwrap();
    server.settle().await.unwrap();
    let client = server.client().with_token(&token);
    for query in ["{ }", "{ } with (dropped=true)"] {
        let found = client.search(query, 10, 1).await.unwrap();
        assert_eq!(found.len(), 4, "{query}");
    }

    let job = json!({
        "job_name": "shop",
        "scrape_interval": "1s",
        "metrics_path": "/metrics/tenants/shop",
        "authorization": { "credentials": token },
        "static_configs": [{ "targets": [client.base_url().trim_start_matches("http://")] }],
    });
    let mut prometheus = Prometheus::prepare(dir.path()).unwrap();
    let scrape_config = format!("scrape_configs: [{job}]");
    prometheus.run(&scrape_config).await.unwrap();
    wait_for_value(&prometheus, CALLS, batch_spans([3]), &server).await;
}

/// Waits until the generator has counted `spans` spans. Returns how many of them are in series with
/// the label `service_name`.
async fn labelled_calls(server: &Server, spans: u64) -> u64 {
    let client = server.client();
    let counted = eventually(TIMEOUT, || async {
        let page = client.get("/metrics/tenants/single-tenant").await?.text();
        let calls_with = |label: &str| -> u64 {
            page.lines()
                .filter(|line| line.starts_with("traces_spanmetrics_calls_total"))
                .filter(|line| line.contains(label))
                .map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap())
                .sum()
        };
        ensure!(calls_with("") == spans, "{page}");
        Ok(calls_with("service_name="))
    });
    counted.await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_crash_does_not_apply_later_overrides_to_earlier_spans() {
    let dir = directory();
    let config = with_generator_defaults("processors: [span-metrics]")
        + "metrics_generator: { registry: { collection_interval: 5m } }";
    let mut server = Server::start(binary(), dir.path(), &config).await.unwrap();

    // Sends a new trace, and returns the number of calls with the label.
    let traces = Cell::new(0);
    let send_trace = async |server: &Server| {
        traces.set(traces.get() + 1);
        send_traces(server, &[TestTrace(traces.get())]).await;
        labelled_calls(server, traces.get() * SPANS_PER_TRACE).await
    };
    assert_eq!(send_trace(&server).await, 0);

    let admin = server.admin();
    let dimensions = "metrics_generator.processor.span_metrics.dimensions";
    let add_label = [(dimensions, "service.name")];
    admin.set_default_overrides(&add_label).await.unwrap();
    let applied = eventually(TIMEOUT, || async {
        ensure!(send_trace(&server).await > 0, "no call has the label");
        Ok(())
    });
    applied.await.unwrap();

    // The generator reads this trace after the checkpoint that the changed override has triggered.
    let before_crash = send_trace(&server).await;
    server.kill().unwrap();
    server.run().await.unwrap();
    let after_crash = labelled_calls(&server, traces.get() * SPANS_PER_TRACE).await;
    assert_eq!(after_crash, before_crash);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Prometheus; run by `make test-all`"]
async fn the_process_that_takes_over_a_journal_finishes_its_counts() {
    let dir = directory();
    let mut prometheus = Prometheus::prepare(dir.path()).unwrap();
    prometheus.run("").await.unwrap();
    let cluster = Cluster {
        binary: binary(),
        dir: dir.path(),
        bucket: &Bucket::start(0).await.unwrap(),
        fields: ", interval: 20ms",
        storage: "",
        more: &config(&prometheus, "1s", ""),
    };
    let [mut server] = cluster.start(["a"]).await.unwrap();
    send_batches(&server, 0..2).await;
    wait_for_value(&prometheus, CALLS, batch_spans(0..2), &server).await;

    send_batches(&server, 2..4).await;
    server.kill().unwrap();
    server.run().await.unwrap();
    send_with_retries(&server, batch_request(4)).await;

    // Stopping closes both the old journal and the new one.
    server.stop().await.unwrap();
    wait_for_value(&prometheus, CALLS, batch_spans(0..5), &server).await;
    wait_for_value(&prometheus, RESETS, 0, &server).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka and Prometheus; run by `make test-all`"]
async fn with_kafka_counters_move_with_their_partition() {
    let dir = directory();
    let traffic = Traffic::new(shop_requests(3));
    let mut prometheus = Prometheus::prepare(dir.path()).unwrap();
    prometheus.run("").await.unwrap();
    let config = config(&prometheus, "1h", "");
    let broker = SharedBroker::for_test();
    let deployment = Deployment::on_shared_broker(binary(), dir.path(), &broker, &config).unwrap();
    let nodes = [
        ("gateway", "control-plane, distributor, live-store"),
        ("one", "metrics-generator"),
        ("two", "metrics-generator"),
    ];
    let [gateway, mut one, two] = deployment.start(Some(2), nodes).await.unwrap();
    Deployment::wait_for_ring(&gateway, 2, 1).await.unwrap();

    let mut spans = traffic.send(&gateway, [0]).await;
    wait_for_value(&prometheus, CALLS, spans, &one).await;
    let received = one.metric("tempo_metrics_generator_spans_received_total");
    assert!(received.await.unwrap() > 0);

    // Both spans of a call are in their trace's partition. Unpaired spans are still waiting.
    let mut graph = expected_graph(&traffic.spans(0..1));
    graph.retain(|[.., connection_type], _| connection_type != "virtual_node");
    wait_for_graph(&prometheus, r#"connection_type!="virtual_node""#, &graph).await;

    spans += traffic.send(&gateway, [1]).await;
    one.kill().unwrap();

    // From now on, spans arrive in the topic for sampling, and no sampler copies them to the main
    // topic.
    let admin = gateway.admin();
    admin.create_tenant("single-tenant").await.unwrap();
    keep_half(&gateway, "single-tenant").await;
    spans += traffic.send(&gateway, [2]).await;

    wait_for_value(&prometheus, CALLS, spans, &two).await;
    wait_for_value(&prometheus, RESETS, 0, &two).await;
    let instances = "count(count by (__metrics_gen_instance) (traces_spanmetrics_calls_total))";
    wait_for_value(&prometheus, instances, 2, &two).await;
}
