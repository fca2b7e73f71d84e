//! Sends a marker to tenants with attribute rules, and looks for it in everything that Takt writes.
//!
//! A second marker, which no rule matches, shows that the search can read the files.

use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::ensure;
use rdkafka::consumer::{BaseConsumer, Consumer as _};
use rdkafka::mocking::MockCluster;
use rdkafka::producer::{FutureProducer, FutureRecord};
use rdkafka::{Message as _, Offset, TopicPartitionList};
use reqwest::header::CONTENT_TYPE;
use serde_json::json;
use takt_follower::load_saved_view;
use takt_kit::{Clock as _, SystemClock};
use takt_model::Limits;
use takt_test_spans::{SpanExt as _, WithAttributes as _, encode, event, link, service, span};
use takt_testkit::{
    Deployment, Server, SharedBroker, TIMEOUT, Work, eventually, free_ports, plain_http_client,
    settle, settle_for,
};
use tokio::net::UdpSocket;

use super::access::{CLOSED, grant};
use super::cluster::Fixture;
use super::kafka::{
    client_config, deployment_config, kafka_client, send_with_retries, wait_for_metric,
};
use super::receivers::{restart_with_receivers, sample};
use super::{AT_ONCE, FREQUENT_REPORTS, binary, ctl, directory, start};

const TENANT: &str = "single-tenant";

const ADDRESS: &str = "leakmarker@ab.io";
/// An address as long as the text that it replaces in Jaeger's samples.
const SHORT_ADDRESS: &str = "zq7@k.io";
/// The parts of the addresses to search for. Truncation could leave only the start of one.
const MARKERS: [&str; 2] = ["leakmark", SHORT_ADDRESS];
const HARMLESS: &str = "keptmarker";

const MAX_ATTRIBUTE_BYTES: usize = 256 << 10;
const ZSTD_MAGIC: &[u8] = &[0x28, 0xb5, 0x2f, 0xfd];

/// Returns a request that has the address in each kind of field, and across the size limit.
fn marked_request(trace: u64) -> Vec<u8> {
    let now = SystemClock.now().0;
    let long = format!("{} {ADDRESS}", "x".repeat(MAX_ATTRIBUTE_BYTES - 12));
    let marked = span(trace, 1_u64)
        .named(format!("GET /users/{ADDRESS}"))
        .between(now, now + 1000)
        .failed(ADDRESS)
        .with_attribute("note", HARMLESS)
        .with_attribute("body", long.as_str())
        .with_attribute(ADDRESS, "y".repeat(MAX_ATTRIBUTE_BYTES + 1).as_str())
        .with_event(event(ADDRESS, now).with_attribute("to", ADDRESS))
        .with_link(link(9_u64, 9_u64).with_attribute("to", ADDRESS));
    encode([service(ADDRESS, [marked])])
}

/// Returns a file of `tests/data` with `address` in the place of `text`, which is equally long.
fn marked_sample(name: &str, text: &str, address: &str) -> Vec<u8> {
    let mut bytes = sample(name);
    let start = positions(&bytes, text.as_bytes()).next().unwrap();
    bytes[start..start + text.len()].copy_from_slice(address.as_bytes());
    bytes
}

fn positions<'a>(bytes: &'a [u8], part: &'a [u8]) -> impl Iterator<Item = usize> + 'a {
    let windows = bytes.windows(part.len()).enumerate();
    windows.filter_map(move |(at, window)| (window == part).then_some(at))
}

/// Returns `bytes`, followed by the content of every Zstandard frame in them.
fn with_decompressed_frames(bytes: &[u8]) -> Vec<u8> {
    let mut all = bytes.to_vec();
    for start in positions(bytes, ZSTD_MAGIC) {
        let decoder = zstd::Decoder::new(&bytes[start..]).unwrap();
        let _not_always_a_frame = decoder.single_frame().read_to_end(&mut all);
    }
    all
}

/// Asserts that `bytes` contain no address. Returns whether they contain the harmless marker.
fn assert_no_address(source: &str, bytes: &[u8]) -> bool {
    let bytes = with_decompressed_frames(bytes);
    let text = String::from_utf8_lossy(&bytes);
    for marker in MARKERS {
        assert!(!text.contains(marker), "`{marker}` is in {source}");
    }
    text.contains(HARMLESS)
}

/// Checks every file below `dir`, and returns those that contain the harmless marker.
fn check_files(dir: &Path) -> Vec<PathBuf> {
    let mut readable = Vec::new();
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            readable.extend(check_files(&path));
        } else if let Ok(bytes) = std::fs::read(&path)
            && assert_no_address(&path.to_string_lossy(), &bytes)
        {
            readable.push(path);
        }
    }
    readable
}

fn is_block(path: &Path) -> bool {
    path.extension().is_some_and(|it| it == "parquet")
}

/// Checks the server's pages, and the trace of `marked_request(1)`.
async fn check_responses(server: &Server) {
    let client = server.client();
    for page in ["/metrics", "/status", "/api/v2/search/tags"] {
        assert_no_address(page, &client.get(page).await.unwrap().body);
    }
    let trace = client.get("/api/v2/traces/1").await.unwrap();
    assert!(assert_no_address("the trace", &trace.body));
    assert!(trace.text().contains("GET /users/[email]"));
}

/// Posts `body`, checks the response, and returns its status.
async fn post(url: &str, content_type: &str, body: impl Into<reqwest::Body>) -> u16 {
    let client = match content_type {
        "application/grpc" => {
            let builder = reqwest::Client::builder().tls_certs_only([]);
            builder.http2_prior_knowledge().build().unwrap()
        }
        _ => plain_http_client(),
    };
    let request = client.post(url).header(CONTENT_TYPE, content_type);
    let response = request.body(body).send().await.unwrap();
    let status = response.status().as_u16();
    assert_no_address(url, format!("{:?}", response.headers()).as_bytes());
    assert_no_address(url, &response.bytes().await.unwrap());
    status
}

/// Runs `send`, and waits until the server has accepted more spans than before.
async fn expect_spans(server: &Server, send: impl Future<Output = ()>) {
    let accepted = || server.metric("tempo_receiver_accepted_spans");
    let before = accepted().await.unwrap_or(0);
    send.await;
    let arrived = eventually(TIMEOUT, || async {
        ensure!(accepted().await? > before, "no span was accepted");
        Ok(())
    });
    assert!(arrived.await.is_ok(), "{}", server.log());
}

/// Returns a valid request for each HTTP and gRPC route, with its URL and content type.
fn valid_requests(otlp: &str, ports: [u16; 3]) -> Vec<(String, &'static str, Vec<u8>)> {
    const JSON: &str = "application/json";
    const THRIFT: &str = "application/x-thrift";
    const PROTOBUF: &str = "application/x-protobuf";
    let [zipkin, jaeger_http, jaeger_grpc] = ports.map(|port| format!("http://127.0.0.1:{port}"));
    let yelp = |name| marked_sample(name, "mobile_api_nonce", ADDRESS);
    let pay = |name| marked_sample(name, "no money", SHORT_ADDRESS);

    let span = json!({ "traceId": "ab".repeat(16), "spanId": "cd".repeat(8), "name": ADDRESS });
    let otlp_json = json!({ "resourceSpans": [{ "scopeSpans": [{ "spans": [span] }] }] });
    let message = pay("jaeger-pay.post.pb");
    let length = u32::try_from(message.len()).unwrap().to_be_bytes();

    let otlp = format!("{otlp}/v1/traces");
    let zipkin_v1 = format!("{zipkin}/api/v1/spans");
    let zipkin_v2 = format!("{zipkin}/api/v2/spans");
    let jaeger_http = format!("{jaeger_http}/api/traces");
    let jaeger_grpc = format!("{jaeger_grpc}/jaeger.api_v2.CollectorService/PostSpans");
    let grpc_frame = [&[0][..], &length, &message].concat();
    vec![
        (otlp.clone(), PROTOBUF, marked_request(2)),
        (otlp, JSON, otlp_json.to_string().into()),
        (zipkin_v1.clone(), JSON, yelp("zipkin-yelp.v1.json")),
        (zipkin_v1, THRIFT, yelp("zipkin-yelp.v1.thrift")),
        (zipkin_v2.clone(), JSON, yelp("zipkin-yelp.v2.json")),
        (zipkin_v2, PROTOBUF, yelp("zipkin-yelp.v2.pb")),
        (jaeger_http, THRIFT, pay("jaeger-pay.batch.thrift")),
        (jaeger_grpc, "application/grpc", grpc_frame),
    ]
}

#[tokio::test(flavor = "multi_thread")]
async fn a_masked_value_from_any_receiver_is_neither_stored_nor_forwarded_nor_quoted() {
    let dirs = [directory(), directory()];
    let copies = start(&dirs[1], AT_ONCE).await;
    let config = format!(
        "{AT_ONCE}telemetry: {{ log: {{ level: 'info,takt=debug' }} }}\n\
         forwarders: {{ copies: {{ endpoint: '{}' }} }}\n",
        copies.otlp_grpc()
    );
    let mut server = start(&dirs[0], &config).await;
    ctl(&server, &["attribute-rules", "enable", TENANT]);
    let forward = [("forwarders", "copies")];
    let admin = server.admin();
    admin.set_overrides(TENANT, &forward).await.unwrap();
    server.settle().await.unwrap();

    let kafka = MockCluster::new(1).unwrap();
    kafka.create_topic("otlp_spans", 1, 1).unwrap();
    let brokers = kafka.bootstrap_servers();
    let [zipkin, jaeger_http, jaeger_grpc, compact, binary] = free_ports().unwrap();
    let receivers = format!(
        ", kafka: {{ brokers: '{brokers}', initial_offset: earliest }}, \
         zipkin: {{ endpoint: 127.0.0.1:{zipkin} }}, jaeger: {{ \
         grpc: {{ endpoint: 127.0.0.1:{jaeger_grpc} }}, \
         thrift_http: {{ endpoint: 127.0.0.1:{jaeger_http} }}, \
         thrift_compact: {{ endpoint: 127.0.0.1:{compact} }}, \
         thrift_binary: {{ endpoint: 127.0.0.1:{binary} }} }}"
    );
    restart_with_receivers(&mut server, receivers, &config).await;

    // The warning about the truncated attribute names its key.
    let mut sender = server.sender().await.unwrap();
    let response = sender.send(marked_request(1).into()).await.unwrap();
    assert!(response.reason.contains("`[email]`"), "{}", response.reason);

    let ports = [zipkin, jaeger_http, jaeger_grpc];
    for (url, content_type, body) in valid_requests(&server.otlp_http(), ports) {
        let send = async { assert!(post(&url, content_type, body).await < 300, "{url}") };
        expect_spans(&server, send).await;
        for invalid in [json!(ADDRESS), json!({ "resourceSpans": ADDRESS })] {
            post(&url, content_type, invalid.to_string()).await;
        }
    }

    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    for (port, encoding) in [(compact, "compact"), (binary, "binary")] {
        let name = format!("jaeger-pay.{encoding}-call.thrift");
        let datagram = marked_sample(&name, "no money", SHORT_ADDRESS);
        let send = socket.send_to(&datagram, ("127.0.0.1", port));
        expect_spans(&server, async { assert!(send.await.is_ok()) }).await;
    }

    let producer: FutureProducer = kafka_client(&brokers);
    let message = marked_request(3);
    let record = FutureRecord::<(), _>::to("otlp_spans").payload(&message);
    let send = async { assert!(producer.send(record, TIMEOUT).await.is_ok()) };
    expect_spans(&server, send).await;

    wait_for_metric(&server, "takt_forwarder_waiting_bytes", 0).await;
    for (server, dir) in [&server, &copies].into_iter().zip(&dirs) {
        server.settle_for(Work::Blocks).await.unwrap();
        check_responses(server).await;
        assert!(check_files(dir.path()).iter().any(|path| is_block(path)));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_stores_no_masked_value_and_agrees_on_hashes() {
    let fixture = Fixture::new(AT_ONCE).await;
    let servers = fixture.start(["one", "two"]).await;
    let servers = servers.each_ref();
    let hash = "attribute-rules set --defaults --name ids --action hash --keys user.id";
    ctl(servers[0], &Vec::from_iter(hash.split(' ')));
    ctl(servers[0], &["attribute-rules", "enable", "--defaults"]);
    settle(&servers).await.unwrap();

    let now = SystemClock.now().0;
    for (trace, server) in (1_u64..).zip(servers) {
        server.send(marked_request(trace)).await.unwrap();
        let login = span(trace, 2_u64).between(now, now);
        let login = login.with_attribute("user.id", MARKERS[0]);
        server.send(encode([service("a", [login])])).await.unwrap();
    }
    settle_for(&servers, Work::Blocks).await.unwrap();

    let client = servers[1].client();
    let hashes = client.get("/api/v2/search/tag/span.user.id/values").await;
    let hashes = hashes.unwrap().text();
    assert_eq!(hashes.matches("[hash:").count(), 1, "{hashes}");
    check_responses(servers[1]).await;
    check_files(fixture.dir.path());
    let objects = fixture.bucket.objects_with_suffix("").await;
    let readable = objects
        .iter()
        .filter(|it| assert_no_address("an object", it));
    assert!(readable.count() > 0);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn no_kafka_record_contains_a_masked_value() {
    let dir = directory();
    let broker = SharedBroker::for_test();
    let config = deployment_config("");
    let deployment = Deployment::on_shared_broker(binary(), dir.path(), &broker, &config).unwrap();
    let nodes = [
        ("gateway", "control-plane, gateway"),
        ("store", "live-store, block-builder"),
    ];
    let servers = deployment.start(Some(1), nodes).await.unwrap();
    let servers = servers.each_ref();
    ctl(servers[0], &["attribute-rules", "enable", TENANT]);
    settle(&servers).await.unwrap();

    send_with_retries(servers[0], marked_request(1)).await;
    settle(&servers).await.unwrap();
    check_responses(servers[0]).await;
    check_files(dir.path());

    let mut config = client_config(broker.address());
    let consumer: BaseConsumer = config.set("group.id", "leak-search").create().unwrap();
    let mut partitions = TopicPartitionList::new();
    partitions
        .add_partition_offset(&broker.unique_name("ingest"), 0, Offset::Beginning)
        .unwrap();
    consumer.assign(&partitions).unwrap();
    let found = eventually(TIMEOUT, || async {
        while let Some(record) = consumer.poll(Duration::from_millis(100)) {
            if assert_no_address("a record", record?.payload().unwrap_or_default()) {
                return Ok(());
            }
        }
        anyhow::bail!("the span's record has not arrived")
    });
    found.await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn dropped_bytes_are_not_billed() {
    let dir = directory();
    let server = start(&dir, FREQUENT_REPORTS).await;
    let drop = "attribute-rules set single-tenant --name body --action drop --keys body";
    ctl(&server, &Vec::from_iter(drop.split(' ')));
    server.settle().await.unwrap();

    let small = span(1_u64, 1_u64).with_attribute("note", HARMLESS);
    let large = small.clone().with_attribute("body", &*"x".repeat(9000));
    server.send(encode([service("a", [large])])).await.unwrap();
    server.settle_for(Work::Usage).await.unwrap();

    let usage = server.admin().usage(TENANT).await.unwrap();
    let expected = encode([service("a", [small])]).len();
    assert_eq!(usage["received_bytes"], expected as u64);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_secret_for_hashes_is_in_no_response_and_no_log() {
    let dir = directory();
    let server = start(&dir, "").await;
    let rules = r#"ingestion.attribute_rules=[{"name":"id","action":"hash","keys":["id"]}]"#;
    let change = ["overrides", "change", "--tenant", TENANT, "--set", rules];
    let mut output = ctl(&server, &[&change[..], &["-o", "json"]].concat());
    server.settle().await.unwrap();

    for command in [
        "overrides get --tenant single-tenant",
        "resource list-history",
        "log diff --from-revision 0",
        "audit list-entries",
        "log show",
    ] {
        let arguments = command.split(' ').chain(["-o", "json"]);
        output += &ctl(&server, &Vec::from_iter(arguments));
    }
    for page in [
        "/status",
        "/status/runtime_config",
        "/status/overrides/single-tenant",
    ] {
        output += &server.client().get(page).await.unwrap().text();
    }
    output += &server.log();

    let view = load_saved_view(&server.data_path("control/view"), Limits::default());
    let view = view.unwrap().unwrap();
    let limits = view.limits(&TENANT.parse().unwrap());
    let secret = limits.hash_secret.as_ref().unwrap().reveal();
    assert!(output.contains("ingestion.attribute_hash_secret is generated"));
    assert!(!output.contains(secret), "{output}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_preview_shows_matches_only_to_a_reader_of_the_traces() {
    let dir = directory();
    let server = start(&dir, CLOSED).await;
    let writer = grant(&server, "writer", &["traces:write"], "shop").await;
    let reader = grant(&server, "reader", &["traces:read"], "shop").await;
    let mut sender = server.sender().await.unwrap().with_token(&writer);
    sender.send(marked_request(1).into()).await.unwrap();
    server.settle().await.unwrap();

    let preview = |token: &str| {
        Command::new(binary())
            .args(["query", "preview-rules", "-o", "json"])
            .args(["--endpoint", server.client().base_url()])
            .args(["--header", &format!("authorization: Bearer {token}")])
            .output()
            .unwrap()
    };
    let denied = preview(&writer);
    assert!(!denied.status.success() && denied.stdout.is_empty());

    let output = preview(&reader);
    assert!(output.status.success(), "{output:?}");
    let preview: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(preview["traces"], 1);
    assert_eq!(preview["keys"]["to"]["values"], 2);
    assert_eq!(preview["keys"]["span:name"]["after"], "GET /users/[email]");
    assert_eq!(preview["keys"].get("note"), None);
}
