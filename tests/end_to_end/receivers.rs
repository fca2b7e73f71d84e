//! Tests the Jaeger, Zipkin and Kafka receivers, and the forwarding of spans to other endpoints.

use std::fmt::Write as _;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::ensure;
use expect_test::expect;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use prost::Message as _;
use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, TopicReplication};
use rdkafka::consumer::{BaseConsumer, Consumer as _};
use rdkafka::mocking::MockCluster;
use rdkafka::producer::{FutureProducer, FutureRecord};
use rdkafka::{ClientConfig, Offset, TopicPartitionList};
use reqwest::header::CONTENT_TYPE;
use takt_testkit::{Broker, Client, ReplayOptions, Server, eventually, free_ports, tool_path};
use tempfile::TempDir;
use tokio::net::UdpSocket;

use super::access::{CLOSED, token};
use super::cluster::finds;
use super::collector::{Facts, differences, facts};
use super::{UNBOUNDED, ctl, directory, send, shop, start};

const SOON: Duration = Duration::from_secs(60);
const CLIENTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/end_to_end/clients.cjs");
/// A query that matches the trace that each test client sends. The `jaeger-pay` samples contain the same trace.
const PAY: &str = r#"{ name = "pay" && kind = server && resource.service.name = "checkout" } > { name = "charge" && kind = client && status = error && event:name = "retry" }"#;

pub(super) fn data(name: &str) -> Vec<u8> {
    std::fs::read(format!("{}/tests/data/{name}", env!("CARGO_MANIFEST_DIR"))).expect("it is there")
}

pub(super) async fn restart(server: &mut Server, receivers: String, more: &str) {
    server.stop().await.expect("it stops");
    server.receivers = receivers;
    server
        .configure(&format!("{UNBOUNDED}{more}"))
        .expect("it is written");
    server.run().await.expect("it starts");
}

async fn has_traces(client: &Client, query: &str, count: usize) {
    let found = eventually(SOON, || async {
        let found = client.search(query, 100, 1).await?.len();
        ensure!(found == count, "{query} finds {found} of {count}");
        Ok(())
    });
    found.await.expect("they are found");
}

/// Starts a server that requires authentication. Returns it with a token's secret and its receiver ports: Jaeger's
/// gRPC, Thrift over HTTP, Thrift compact and Thrift binary, then Zipkin.
async fn with_all_ports(dir: &TempDir) -> (Server, String, [u16; 5]) {
    let mut server = start(dir, CLOSED).await;
    let secret = token(&server, "own", &["traces:write", "traces:read"], "shop");
    let ports = free_ports().expect("ports are free");
    let [grpc, http, compact, binary, zipkin] =
        ports.map(|port| format!("{{ endpoint: 127.0.0.1:{port} }}"));
    let jaeger = format!(
        "authorization: Bearer {secret}, grpc: {grpc}, thrift_http: {http}, thrift_compact: {compact}, thrift_binary: {binary}"
    );
    restart(
        &mut server,
        format!(", jaeger: {{ {jaeger} }}, zipkin: {zipkin}"),
        CLOSED,
    )
    .await;
    (server, secret, ports)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_clients_of_jaeger_and_zipkin_are_understood() {
    let modules = tool_path("node_modules");
    let dir = directory();
    let (server, secret, [_, http, _, binary, zipkin]) = with_all_ports(&dir).await;
    let ports = [binary, http, zipkin].map(|port| port.to_string());
    let mut node = Command::new("node");
    let sent = node
        .env("NODE_PATH", modules)
        .arg(CLIENTS)
        .args(ports)
        .args([&secret, &server.otlp_http()])
        .output()
        .expect("node runs");
    assert!(sent.status.success(), "{sent:?}");
    let client = server.client().with_token(&secret);
    has_traces(&client, PAY, 5).await;
    let (sent, mut told) = (String::from_utf8_lossy(&sent.stdout), String::new());
    let mut traces = sent.lines();
    let otlp = traces.next().expect("it was sent as OTLP, too");
    let otlp = by_name(&client, otlp).await;
    for trace in traces {
        let differences = Vec::from_iter(differences(&otlp, &by_name(&client, trace).await));
        writeln!(told, "[{}]", differences.join(", ")).expect("a text takes it");
    }
    // Jaeger's tracer adds attributes that describe the tracer and its sampling decision.
    expect![[r#"
        [+attributes.sampler.param, +attributes.sampler.type, +resource.attributes.client-uuid, +resource.attributes.host.name, +resource.attributes.ip, +resource.attributes.jaeger.version]
        [+attributes.sampler.param, +attributes.sampler.type, +resource.attributes.client-uuid, +resource.attributes.host.name, +resource.attributes.ip, +resource.attributes.jaeger.version]
        []
        []
    "#]].assert_eq(&told);
}

/// Returns the fields of a trace's two spans by span name. Omits IDs and times, which differ between clients.
async fn by_name(client: &Client, trace: &str) -> Facts {
    let spans = facts(client, &[(trace.to_owned(), 2)].into()).await;
    let named = spans.into_values().map(|mut span| {
        span.retain(|path, _| !path.ends_with("Id") && !path.ends_with("UnixNano"));
        (span["name"].to_string(), span)
    });
    named.collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn each_port_takes_its_formats_from_who_may_send_and_says_what_is_wrong() {
    let dir = directory();
    let (server, secret, [grpc, http, compact, _, zipkin]) = with_all_ports(&dir).await;
    let (json, thrift, protobuf) = (
        "application/json",
        "application/x-thrift",
        "application/x-protobuf",
    );
    let (v1, v2) = ((zipkin, "/api/v1/spans"), (zipkin, "/api/v2/spans"));
    let good = r#"{ "traceId": "1", "id": "1", "timestamp": 1 }"#;
    let bad = r#"{ "traceId": "?", "id": "1" }"#;
    for ((port, path), kind, body, token, answer) in [
        (v2, protobuf, data("zipkin-yelp.v2.pb"), &*secret, "202 "),
        (v1, thrift, data("zipkin-yelp.v1.thrift"), &secret, "202 "),
        (
            v2,
            json,
            format!("[{good}, {bad}]").into(),
            &secret,
            "202 1 span",
        ),
        (v2, json, format!("[{bad}]").into(), &secret, "400 1 span"),
        (v2, json, format!("[{good}]").into(), "none", "401 "),
        (
            v2,
            json,
            good.into(),
            &secret,
            "400 request is not a JSON array of Zipkin v2 spans",
        ),
        (v2, "", format!("[{good}]").into(), &secret, "202 "),
        (v2, thrift, Vec::new(), &secret, "415 "),
        (
            (http, "/api/traces"),
            thrift,
            data("jaeger-pay.post.pb"),
            &secret,
            "400 request is not a Jaeger `Batch`",
        ),
        (
            (http, "/v1/traces"),
            thrift,
            Vec::new(),
            &secret,
            "404 this port does not accept OTLP/HTTP spans; send them to the receiver's port: `http://127.0.0.1:",
        ),
    ] {
        let request = reqwest::Client::new().post(format!("http://127.0.0.1:{port}{path}"));
        let got = request
            .bearer_auth(token)
            .header(CONTENT_TYPE, kind)
            .body(body)
            .send()
            .await
            .expect("an answer");
        let got = format!(
            "{} {}",
            got.status().as_u16(),
            got.text().await.expect("a body")
        );
        assert!(got.starts_with(answer), "{got} is not {answer}");
    }
    let client = server.client().with_token(&secret);
    has_traces(&client, r#"{ span.peer.service = "blt" }"#, 1).await;
    takes_jaeger_by_grpc_and_udp(&client, &secret, grpc, compact).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_api_port_names_the_otlp_url_and_lists_the_mistake_without_a_token() {
    let dir = directory();
    let server = start(&dir, CLOSED).await;
    let (api, http) = (
        format!("http://{}", server.grpc_address()),
        reqwest::Client::new(),
    );
    let answer = http.post(format!("{api}/v1/traces")).body("{}").send();
    let answer = answer.await.expect("a response");
    assert_eq!(answer.status(), 404);
    let text = answer.text().await.expect("a body");
    let url = format!("`{}/v1/traces`", server.otlp_http());
    assert!(text.ends_with(&url), "{text}");
    let list = http.get(format!("{api}/console/misdirected.json")).send();
    let list = list
        .await
        .expect("a response")
        .text()
        .await
        .expect("a body");
    assert!(list.contains(r#""sentTo":"the API port""#), "{list}");
}

async fn takes_jaeger_by_grpc_and_udp(client: &Client, secret: &str, grpc: u16, compact: u16) {
    let message = data("jaeger-pay.post.pb");
    let frame = [
        &[0][..],
        &u32::try_from(message.len())
            .expect("it is short")
            .to_be_bytes(),
        &message,
    ]
    .concat();
    let call = reqwest::Client::builder()
        .http2_prior_knowledge()
        .build()
        .expect("a client");
    let call = call.post(format!(
        "http://127.0.0.1:{grpc}/jaeger.api_v2.CollectorService/PostSpans"
    ));
    let answer = call
        .bearer_auth(secret)
        .header(CONTENT_TYPE, "application/grpc")
        .body(frame)
        .send()
        .await;
    assert_eq!(
        answer.expect("an answer").bytes().await.expect("a body")[..],
        [0; 5]
    );
    has_traces(client, PAY, 1).await;
    // The Thrift sample is the same trace, but its times have not been rounded by a conversion to floats.
    let exact = "{ duration = 1500002us }";
    has_traces(client, exact, 0).await;
    let socket = UdpSocket::bind("127.0.0.1:0").await.expect("a port");
    for datagram in [b"noise".to_vec(), data("jaeger-pay.compact-call.thrift")] {
        socket
            .send_to(&datagram, ("127.0.0.1", compact))
            .await
            .expect("it is sent");
    }
    has_traces(client, exact, 1).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn a_topic_is_read_whole_past_bad_messages_refusals_and_a_restart() {
    let (dir, corpus) = (directory(), shop());
    let broker = Broker::for_test(dir.path(), "")
        .await
        .expect("Kafka starts");
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", broker.address());
    let admin: AdminClient<_> = config.create().expect("a client");
    let topic = NewTopic::new("otlp_spans", 2, TopicReplication::Fixed(1));
    admin
        .create_topics([&topic], &AdminOptions::new())
        .await
        .expect("it is made");
    let producer: FutureProducer = config.create().expect("a client");
    let write = async |requests: std::ops::Range<usize>| {
        let good = requests.map(|index| corpus.request(index, ReplayOptions::default()).to_vec());
        for value in [b"noise".to_vec()].into_iter().chain(good) {
            let record = FutureRecord::<(), _>::to("otlp_spans").payload(&value);
            producer.send(record, SOON).await.expect("it is written");
        }
    };
    let spans = |requests: std::ops::Range<usize>| {
        requests
            .map(|it| corpus.request_span_count(it) as u64)
            .sum()
    };
    // This record is written before the receiver's consumer group exists.
    write(5..6).await;
    let mut server = start(&dir, "").await;
    let switch =
        |server: &Server, how: &str| ctl(server, &["overrides", "change", "--defaults", how]);
    switch(&server, "--set=routing.off=writes");
    let receivers = format!(", kafka: {{ brokers: \"{}\" }}", broker.address());
    restart(&mut server, receivers.clone(), "").await;
    let group: BaseConsumer = config
        .set("group.id", "takt-receiver")
        .create()
        .expect("a client");
    let begun = eventually(SOON, || async {
        let mut first = TopicPartitionList::new();
        first.add_partition("otlp_spans", 0);
        ensure!(group.committed_offsets(first, SOON)?.elements()[0].offset() != Offset::Invalid);
        Ok(())
    });
    begun.await.expect("it notes where it begins");
    write(0..3).await;
    let waits = eventually(SOON, || async {
        ensure!(server.log().contains("`writes` is disabled"));
        Ok(())
    });
    waits.await.expect("it says why it waits");
    assert_eq!(
        server
            .metric("tempo_discarded_spans")
            .await
            .expect("an answer"),
        0
    );
    restart(&mut server, receivers.clone(), "").await;
    switch(&server, "--clear=routing.off");
    finds(&server, "", spans(0..3)).await;
    restart(&mut server, receivers, "").await;
    write(3..5).await;
    finds(&server, "", spans(0..5)).await;
    let accepted = server.metric("tempo_receiver_accepted_spans").await;
    assert_eq!(
        accepted.expect("an answer"),
        spans(3..5),
        "none is read twice"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_kafka_receiver_waits_while_a_message_exceeds_the_rate_limit() {
    let (dir, corpus) = (directory(), shop());
    let cluster = MockCluster::new(1).expect("a mock of Kafka");
    cluster.create_topic("otlp_spans", 1, 1).expect("a topic");
    let brokers = cluster.bootstrap_servers();
    let producer = ClientConfig::new()
        .set("bootstrap.servers", &brokers)
        .create();
    let producer: FutureProducer = producer.expect("a client");
    let value = corpus.request(0, ReplayOptions::default()).to_vec();
    let record = FutureRecord::<(), _>::to("otlp_spans").payload(&value);
    producer.send(record, SOON).await.expect("it is written");
    let set_limit = |server: &Server, bytes: &str| {
        let rate = format!("--set=ingestion.rate_limit_bytes={bytes}");
        let burst = format!("--set=ingestion.burst_size_bytes={bytes}");
        ctl(
            server,
            &[
                "overrides",
                "change",
                "--defaults",
                rate.as_str(),
                burst.as_str(),
            ],
        );
    };
    let mut server = start(&dir, "").await;
    // The message can never fit this limit, so an exporter would get a permanent error.
    set_limit(&server, "10");
    crate::wait_for_admin_changes(&[&server]).await;
    let receivers = format!(", kafka: {{ brokers: \"{brokers}\", initial_offset: earliest }}");
    restart(&mut server, receivers, "").await;
    let retried = eventually(SOON, || async {
        ensure!(server.metric("takt_receive_refused_requests").await? >= 2);
        ensure!(server.log().contains("RATE_LIMITED"));
        Ok(())
    });
    assert!(retried.await.is_ok(), "{}", server.log());
    set_limit(&server, "1GB");
    finds(&server, "", corpus.request_span_count(0) as u64).await;
    let discarded = server.metric("tempo_discarded_spans").await;
    assert_eq!(discarded.expect("a response"), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn forwarders_send_what_they_are_to_also_to_who_comes_late_and_never_in_circles() {
    let (dirs, corpus) = ([directory(), directory(), directory()], shop());
    let binary = Path::new(env!("CARGO_BIN_EXE_takt"));
    let [mut first, mut errors, mut rest] = dirs
        .each_ref()
        .map(|dir| Server::prepare(binary, dir.path(), UNBOUNDED).expect("ports are free"));
    let forwarders = format!(
        "forwarders:
  errors: {{ endpoint: \"{}\", only: '{{ status = error }}' }}
  rest: {{ endpoint: \"{}\", protocol: http, except: status.code == STATUS_CODE_ERROR }}
  circle: {{ endpoint: \"{}\" }}\n",
        errors.otlp_grpc(),
        rest.otlp_http(),
        first.otlp_grpc(),
    );
    let config = UNBOUNDED.replace(
        "defaults: {",
        "defaults: { forwarders: [errors, rest, circle],",
    ) + forwarders.as_str();
    first.configure(&config).expect("it is written");
    tokio::try_join!(first.run(), errors.run()).expect("they start");
    send(&first, &corpus, 0..4).await;
    let waiting = async || {
        first
            .metric("takt_forwarder_waiting_bytes")
            .await
            .expect("an answer")
    };
    assert!(waiting().await > 0);
    rest.run().await.expect("it starts");
    let all: u64 = (0..4).map(|it| corpus.request_span_count(it) as u64).sum();
    let of_errors = first
        .client()
        .search("{ status = error }", 1000, 0)
        .await
        .expect("an answer");
    let failed: u64 = of_errors
        .iter()
        .filter_map(|it| it["spanSets"][0]["matched"].as_u64())
        .sum();
    assert!(failed > 0);
    finds(&errors, "", failed).await;
    finds(&rest, "", all - failed).await;
    let emptied = eventually(SOON, || async {
        ensure!(waiting().await == 0);
        Ok(())
    });
    emptied.await.expect("nothing waits any more");
    assert_eq!(
        first
            .metric("tempo_receiver_accepted_spans")
            .await
            .expect("an answer"),
        2 * all
    );
    assert!(
        !first.log().contains("forwarding spans failed"),
        "{}",
        first.log()
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn copies_that_are_never_answered_keep_no_other_tenant_waiting() {
    let (dir, corpus) = (directory(), shop());
    let (seen, mut tenants) = tokio::sync::mpsc::channel(1000);
    let never = async move |headers: http::HeaderMap| {
        let _ended = seen.send(headers["x-scope-orgid"].clone()).await;
        std::future::pending::<()>().await;
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let config = format!(
        "{}multitenancy: {{ enabled: true }}\nforwarders: {{ deaf: {{ endpoint: 'http://{}', protocol: http }} }}",
        UNBOUNDED.replace("defaults: {", "defaults: { forwarders: [deaf],"),
        listener.local_addr().unwrap()
    );
    let (tasks, deaf) = (
        takt_kit::Tasks::default(),
        axum::Router::new().fallback(never),
    );
    tasks.spawn("deaf", axum::serve(listener, deaf).into_future());
    let binary = Path::new(env!("CARGO_BIN_EXE_takt"));
    let server = Server::start(binary, dir.path(), &config).await.unwrap();
    let request = ExportTraceServiceRequest::decode(corpus.request(0, ReplayOptions::default()));
    let mut request = request.unwrap();
    request.resource_spans.truncate(1);
    request.resource_spans[0].scope_spans.truncate(1);
    request.resource_spans[0].scope_spans[0].spans.truncate(1);
    // Send more requests for `loud` than a forwarder has in flight for all tenants together.
    for (tenant, requests) in [("loud", 100), ("quiet", 1)] {
        let mut sender = server.sender().await.unwrap().with_tenant(tenant);
        for _ in 0..requests {
            sender.send(request.encode_to_vec().into()).await.unwrap();
        }
    }
    // Count requests instead of measuring time. In a shared queue, the request of `quiet` would arrive last.
    let mut before = 0;
    while tokio::time::timeout(SOON, tenants.recv())
        .await
        .unwrap()
        .unwrap()
        != "quiet"
    {
        before += 1;
    }
    assert!(before < 50, "{before}");
}
