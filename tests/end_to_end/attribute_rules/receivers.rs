//! Sends the marker through every receiver, in each kind of deployment.

use anyhow::ensure;
use futures::future::join_all;
use rdkafka::consumer::{BaseConsumer, Consumer as _};
use rdkafka::mocking::MockCluster;
use rdkafka::producer::{FutureProducer, FutureRecord};
use rdkafka::{Message as _, Offset, TopicPartitionList};
use reqwest::header::{CONTENT_ENCODING, CONTENT_TYPE};
use serde_json::json;
use takt_kit::{Clock as _, SystemClock};
use takt_test_spans::{SpanExt as _, WithAttributes as _, encode, service, span};
use takt_testkit::{
    Deployment, Server, SharedBroker, TIMEOUT, Work, eventually, free_ports, plain_http_client,
    settle, settle_for,
};
use tokio::net::UdpSocket;

use super::{
    ADDRESS, DEBUG_LOG, SHORT_ADDRESS, TENANT, assert_no_address, check_files, check_objects,
    check_responses, is_block, marked_request, positions,
};
use crate::cluster::{Fixture, edit_config};
use crate::kafka::{
    FLUSH_AT_ONCE, client_config, deployment_config, kafka_client, send_with_retries,
    wait_for_metric,
};
use crate::receivers::sample;
use crate::{AT_ONCE, binary, ctl, directory, start};

/// A limit on the size of attributes that ends inside both addresses.
const SMALL_LIMIT: (&str, &str) = ("ingestion.max_attribute_bytes", "7");

const JSON: &str = "application/json";
const THRIFT: &str = "application/x-thrift";
const PROTOBUF: &str = "application/x-protobuf";
const GRPC: &str = "application/grpc";

/// Returns a file of `tests/data` with an address in names, messages and attributes. Each address
/// is as long as the text that it replaces.
fn marked_sample(name: &str) -> Vec<u8> {
    let original = sample(name);
    let mut marked = original.clone();
    for (text, address) in [
        ("mobile_api_nonce", ADDRESS),
        ("no money", SHORT_ADDRESS),
        ("checkout", SHORT_ADDRESS),
    ] {
        for start in positions(&original, text.as_bytes()) {
            marked[start..start + text.len()].copy_from_slice(address.as_bytes());
        }
    }
    assert_ne!(marked, original, "{name}");
    marked
}

fn marked_otlp_json() -> Vec<u8> {
    let span = json!({
        "traceId": "ab".repeat(16),
        "spanId": "cd".repeat(8),
        "name": ADDRESS,
        "attributes": [{ "key": "to", "value": { "stringValue": ADDRESS } }],
    });
    let request = json!({ "resourceSpans": [{ "scopeSpans": [{ "spans": [span] }] }] });
    request.to_string().into()
}

/// Returns messages that a parser may quote in its error.
fn malformed_messages() -> [Vec<u8>; 4] {
    let zipkin =
        json!([{ "traceId": ADDRESS, "id": ADDRESS, "kind": ADDRESS, "timestamp": ADDRESS }]);
    let otlp =
        json!({ "resourceSpans": [{ "scopeSpans": [{ "spans": [{ "traceId": ADDRESS }] }] }] });
    [
        json!(ADDRESS),
        json!({ "resourceSpans": ADDRESS }),
        zipkin,
        otlp,
    ]
    .map(|it| it.to_string().into())
}

fn grpc_frame(message: &[u8]) -> Vec<u8> {
    let length = u32::try_from(message.len()).unwrap().to_be_bytes();
    [&[0][..], &length, message].concat()
}

/// Posts `body`, checks the response, and returns its status. An HTTP request is compressed.
async fn post(url: &str, content_type: &str, body: &[u8]) -> u16 {
    let request = if content_type == GRPC {
        let builder = reqwest::Client::builder().tls_certs_only([]);
        let client = builder.http2_prior_knowledge().build().unwrap();
        client.post(url).body(grpc_frame(body))
    } else {
        let request = plain_http_client()
            .post(url)
            .header(CONTENT_ENCODING, "zstd");
        request.body(zstd::encode_all(body, 1).unwrap())
    };
    let response = request
        .header(CONTENT_TYPE, content_type)
        .send()
        .await
        .unwrap();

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

/// Restarts a server with more fields in the section `receivers`.
async fn add_receivers(server: &mut Server, fields: &str) {
    server.stop().await.unwrap();
    edit_config(server, "receivers: {", &format!("receivers: {{ {fields},"));
    server.run().await.unwrap();
}

/// The ports of the Jaeger and Zipkin receivers.
struct Ports {
    zipkin: u16,
    jaeger_http: u16,
    jaeger_grpc: u16,
    compact: u16,
    binary: u16,
}

impl Ports {
    async fn open(server: &mut Server) -> Self {
        let [zipkin, jaeger_http, jaeger_grpc, compact, binary] = free_ports().unwrap();
        let receivers = format!(
            "zipkin: {{ endpoint: 127.0.0.1:{zipkin} }}, jaeger: {{ \
             grpc: {{ endpoint: 127.0.0.1:{jaeger_grpc} }}, \
             thrift_http: {{ endpoint: 127.0.0.1:{jaeger_http} }}, \
             thrift_compact: {{ endpoint: 127.0.0.1:{compact} }}, \
             thrift_binary: {{ endpoint: 127.0.0.1:{binary} }} }}"
        );
        add_receivers(server, &receivers).await;
        Self {
            zipkin,
            jaeger_http,
            jaeger_grpc,
            compact,
            binary,
        }
    }

    /// Returns a valid request for each HTTP and gRPC route, with its URL and content type.
    fn requests(&self, server: &Server) -> Vec<(String, &'static str, Vec<u8>)> {
        let url = |port: u16, path: &str| format!("http://127.0.0.1:{port}/{path}");
        let otlp_http = format!("{}/v1/traces", server.otlp_http());
        let otlp_grpc = format!(
            "{}/opentelemetry.proto.collector.trace.v1.TraceService/Export",
            server.otlp_grpc()
        );
        let zipkin_v1 = url(self.zipkin, "api/v1/spans");
        let zipkin_v2 = url(self.zipkin, "api/v2/spans");
        let jaeger_http = url(self.jaeger_http, "api/traces");
        let jaeger_grpc = url(self.jaeger_grpc, "jaeger.api_v2.CollectorService/PostSpans");
        vec![
            (otlp_grpc, GRPC, marked_request(2)),
            (otlp_http.clone(), PROTOBUF, marked_request(3)),
            (otlp_http, JSON, marked_otlp_json()),
            (
                zipkin_v1.clone(),
                JSON,
                marked_sample("zipkin-yelp.v1.json"),
            ),
            (zipkin_v1, THRIFT, marked_sample("zipkin-yelp.v1.thrift")),
            (
                zipkin_v2.clone(),
                JSON,
                marked_sample("zipkin-yelp.v2.json"),
            ),
            (zipkin_v2, PROTOBUF, marked_sample("zipkin-yelp.v2.pb")),
            (
                jaeger_http,
                THRIFT,
                marked_sample("jaeger-pay.batch.thrift"),
            ),
            (jaeger_grpc, GRPC, marked_sample("jaeger-pay.post.pb")),
        ]
    }

    /// Sends valid, truncated and malformed requests to each route and UDP port.
    async fn send_to_all(&self, server: &Server) {
        for (url, content_type, body) in self.requests(server) {
            post(&url, content_type, &body[..body.len() - 1]).await;
            for malformed in malformed_messages() {
                post(&url, content_type, &malformed).await;
            }
            let send = async { assert!(post(&url, content_type, &body).await < 300, "{url}") };
            expect_spans(server, send).await;
        }

        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        for (port, encoding) in [(self.compact, "compact"), (self.binary, "binary")] {
            let datagram = marked_sample(&format!("jaeger-pay.{encoding}-call.thrift"));
            let send = async {
                for message in [
                    ADDRESS.as_bytes(),
                    &datagram[..datagram.len() - 9],
                    &datagram,
                ] {
                    socket.send_to(message, ("127.0.0.1", port)).await.unwrap();
                }
            };
            expect_spans(server, send).await;
        }
    }
}

/// Sends the marker through all ports of the first server, under the default limit on the size of
/// attributes and under a small one. Waits until the spans are stored.
async fn send_through_every_port(servers: &[&Server], ports: &Ports) {
    let server = servers[0];
    settle(servers).await.unwrap();
    send_with_retries(server, marked_request(1)).await;
    ports.send_to_all(server).await;

    // The warning about the truncated attribute names its key.
    let mut sender = server.sender().await.unwrap();
    let response = sender.send(marked_request(4).into()).await.unwrap();
    assert!(response.reason.contains("`[email]`"), "{}", response.reason);

    let mut invalid = span(5_u64, 1_u64).named(ADDRESS);
    invalid.trace_id = format!("to {ADDRESS}").into();
    let request = encode([service(ADDRESS, [invalid, span(5_u64, 2_u64)])]);
    let rejection = format!("{:?}", sender.send(request.into()).await);
    assert!(rejection.to_lowercase().contains("trace id"), "{rejection}");
    assert_no_address("a rejection", rejection.as_bytes());

    settle(servers).await.unwrap();
    server
        .admin()
        .set_overrides(TENANT, &[SMALL_LIMIT])
        .await
        .unwrap();
    settle(servers).await.unwrap();
    ports.send_to_all(server).await;
    settle_for(servers, Work::Blocks).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_masked_value_from_any_receiver_is_neither_stored_nor_forwarded_nor_quoted() {
    let dirs = [directory(), directory()];
    let copies = start(&dirs[1], AT_ONCE).await;
    let forwarders = format!(
        "forwarders: {{ copies: {{ endpoint: '{}' }} }}\n",
        copies.otlp_grpc()
    );
    let mut server = start(&dirs[0], &format!("{AT_ONCE}{DEBUG_LOG}{forwarders}")).await;
    let ports = Ports::open(&mut server).await;
    ctl(&server, &["attribute-rules", "enable", TENANT]);
    let overrides = [
        ("forwarders", "copies"),
        (
            "metrics_generator.processors",
            "span-metrics,service-graphs",
        ),
        (
            "metrics_generator.processor.span_metrics.dimensions",
            "body,to",
        ),
        (
            "metrics_generator.processor.span_metrics.enable_target_info",
            "true",
        ),
    ];
    server
        .admin()
        .set_overrides(TENANT, &overrides)
        .await
        .unwrap();

    send_through_every_port(&[&server], &ports).await;

    let client = server.client();
    let generated = eventually(TIMEOUT, || async {
        let page = client.get("/metrics/tenants/single-tenant").await?;
        assert_no_address("the generated metrics", &page.body);
        ensure!(page.text().contains(r#"span_name="GET /users/[email]""#));
        Ok(())
    });
    generated.await.unwrap();

    wait_for_metric(&server, "takt_forwarder_waiting_bytes", 0).await;
    for (server, dir) in [&server, &copies].into_iter().zip(&dirs) {
        server.settle_for(Work::Blocks).await.unwrap();
        check_responses(server).await;
        assert!(check_files(dir.path()).iter().any(|path| is_block(path)));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_masked_value_from_the_kafka_receiver_is_neither_stored_nor_logged() {
    let kafka = MockCluster::new(1).unwrap();
    let brokers = kafka.bootstrap_servers();
    let producer: FutureProducer = kafka_client(&brokers);

    let check = async |(encoding, message): (&str, Vec<u8>)| {
        kafka.create_topic(encoding, 1, 1).unwrap();
        let dir = directory();
        let mut server = start(&dir, &format!("{AT_ONCE}{DEBUG_LOG}")).await;
        ctl(&server, &["attribute-rules", "enable", TENANT]);
        server
            .admin()
            .set_overrides(TENANT, &[SMALL_LIMIT])
            .await
            .unwrap();
        server.settle().await.unwrap();
        let receiver = format!(
            "kafka: {{ brokers: '{brokers}', topic: {encoding}, group_id: {encoding}, \
             encoding: {encoding}, initial_offset: earliest }}"
        );
        add_receivers(&mut server, &receiver).await;

        let send = async {
            for message in malformed_messages().iter().chain([&message]) {
                let record = FutureRecord::<(), _>::to(encoding).payload(message);
                producer.send(record, TIMEOUT).await.unwrap();
            }
        };
        expect_spans(&server, send).await;
        server.settle_for(Work::Blocks).await.unwrap();

        let traces = server.client().get("/api/v2/search/tag/name/values").await;
        assert!(traces.unwrap().text().contains("value"), "{encoding}");
        check_files(dir.path());
    };
    let messages = [
        ("otlp_proto", marked_request(1)),
        ("otlp_json", marked_otlp_json()),
        ("jaeger_proto", marked_sample("jaeger-pay.span.pb")),
        ("jaeger_json", marked_sample("jaeger-pay.span.json")),
        ("zipkin_proto", marked_sample("zipkin-yelp.v2.pb")),
        ("zipkin_json", marked_sample("zipkin-yelp.v2.json")),
        ("zipkin_thrift", marked_sample("zipkin-yelp.v1.thrift")),
    ];
    join_all(messages.map(|message| Box::pin(check(message)))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_stores_no_masked_value_and_agrees_on_hashes() {
    let fixture = Fixture::new(&format!("{AT_ONCE}{DEBUG_LOG}")).await;
    let [mut one, two] = fixture.start(["one", "two"]).await;
    let ports = Ports::open(&mut one).await;
    let servers = [&one, &two];
    settle(&servers).await.unwrap();
    let hash = "attribute-rules set --defaults --name ids --action hash --keys user.id";
    ctl(&one, &Vec::from_iter(hash.split(' ')));
    ctl(&one, &["attribute-rules", "enable", "--defaults"]);
    settle(&servers).await.unwrap();

    let now = SystemClock.now().0;
    for (trace, server) in (11_u64..).zip(servers) {
        let login = span(trace, 2_u64).between(now, now);
        let login = login.with_attribute("user.id", "leakmarker");
        server.send(encode([service("a", [login])])).await.unwrap();
    }
    send_through_every_port(&servers, &ports).await;

    let hashes = two
        .client()
        .get("/api/v2/search/tag/span.user.id/values")
        .await;
    let hashes = hashes.unwrap().text();
    assert_eq!(hashes.matches("[hash:").count(), 1, "{hashes}");
    check_responses(&two).await;
    check_files(fixture.dir.path());
    check_objects(&fixture.bucket).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn no_kafka_record_contains_a_masked_value() {
    let dir = directory();
    let broker = SharedBroker::for_test();
    let config = deployment_config(DEBUG_LOG);
    let mut deployment =
        Deployment::on_shared_broker(binary(), dir.path(), &broker, &config).unwrap();
    deployment.ingest = FLUSH_AT_ONCE.to_owned();
    let nodes = [
        ("gateway", "control-plane, gateway"),
        ("store", "live-store, block-builder"),
    ];
    let [mut gateway, store] = deployment.start(Some(1), nodes).await.unwrap();
    let ports = Ports::open(&mut gateway).await;
    ctl(&gateway, &["attribute-rules", "enable", TENANT]);

    let mut config = client_config(broker.address());
    let consumer: BaseConsumer = config.set("group.id", "leak-search").create().unwrap();
    let topic = broker.unique_name("ingest");
    let mut partitions = TopicPartitionList::new();
    partitions
        .add_partition_offset(&topic, 0, Offset::Beginning)
        .unwrap();
    consumer.assign(&partitions).unwrap();

    send_through_every_port(&[&gateway, &store], &ports).await;
    check_responses(&gateway).await;
    check_files(dir.path());

    let (_, end) = consumer.fetch_watermarks(&topic, 0, TIMEOUT).unwrap();
    let mut has_read_spans = false;
    loop {
        let record = consumer.poll(TIMEOUT).expect("a record arrives").unwrap();
        has_read_spans |= assert_no_address("a record", record.payload().unwrap_or_default());
        if record.offset() + 1 >= end {
            break;
        }
    }
    assert!(has_read_spans);
}
