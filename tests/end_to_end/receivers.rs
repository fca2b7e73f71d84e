//! Tests the Jaeger, Zipkin and Kafka receivers, and the forwarding of spans to other endpoints.

mod connection_age;
mod forwarders;
mod kafka;

use std::fmt::Write as _;
use std::process::Command;

use anyhow::ensure;
use expect_test::expect;
use reqwest::header::CONTENT_TYPE;
use takt_testkit::{Client, Server, TIMEOUT, eventually, free_ports, plain_http_client, tool_path};
use tempfile::TempDir;
use tokio::net::UdpSocket;

use super::access::{CLOSED, grant};
use super::collector::{SpanFields, differences, wait_for_span_fields};
use super::{UNBOUNDED, binary, directory, start};

const CLIENTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/end_to_end/clients.cjs");

/// Matches the trace that each test client sends. The `jaeger-pay` samples contain the same trace.
const PAYMENT: &str = r#"
    { name = "pay" && kind = server && resource.service.name = "checkout" }
    > { name = "charge" && kind = client && status = error && event:name = "retry" }"#;

/// Reads a file of `tests/data`.
pub(super) fn sample(name: &str) -> Vec<u8> {
    std::fs::read(format!("{}/tests/data/{name}", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

/// Starts a server with further `receivers`, each with a comma before it.
pub(super) async fn start_with_receivers(dir: &TempDir, receivers: String, config: &str) -> Server {
    let mut server = Server::prepare(binary(), dir.path(), "").unwrap();
    server.receivers = receivers;
    server.configure(&format!("{UNBOUNDED}{config}")).unwrap();
    server.run().await.unwrap();
    server
}

pub(super) async fn restart_with_receivers(server: &mut Server, receivers: String, config: &str) {
    server.receivers = receivers;
    let config = format!("{UNBOUNDED}{config}");
    server.restart(&config).await.unwrap();
}

/// A server that requires authentication and listens on all Jaeger and Zipkin ports.
struct AllReceivers {
    server: Server,
    token: String,
    jaeger_grpc: u16,
    jaeger_http: u16,
    jaeger_compact: u16,
    jaeger_binary: u16,
    zipkin: u16,
}

impl AllReceivers {
    async fn start(dir: &TempDir) -> Self {
        // UDP has no headers, so the token for those ports must be in the configuration.
        let mut server = start(dir, CLOSED).await;
        let token = grant(&server, "client", &["traces:write", "traces:read"], "shop").await;

        let [
            jaeger_grpc,
            jaeger_http,
            jaeger_compact,
            jaeger_binary,
            zipkin,
        ] = free_ports().unwrap();
        let receivers = format!(
            ", zipkin: {{ endpoint: 127.0.0.1:{zipkin} }}, jaeger: {{ \
             authorization: Bearer {token}, \
             grpc: {{ endpoint: 127.0.0.1:{jaeger_grpc} }}, \
             thrift_http: {{ endpoint: 127.0.0.1:{jaeger_http} }}, \
             thrift_compact: {{ endpoint: 127.0.0.1:{jaeger_compact} }}, \
             thrift_binary: {{ endpoint: 127.0.0.1:{jaeger_binary} }} }}"
        );
        restart_with_receivers(&mut server, receivers, CLOSED).await;
        Self {
            server,
            token,
            jaeger_grpc,
            jaeger_http,
            jaeger_compact,
            jaeger_binary,
            zipkin,
        }
    }

    fn client(&self) -> Client {
        self.server.client().with_token(&self.token)
    }

    /// Returns the number of acknowledged traces that match `query`.
    async fn count_traces(&self, query: &str) -> usize {
        self.server.settle().await.unwrap();
        self.client().search(query, 100, 1).await.unwrap().len()
    }

    /// Polls until `expected` traces match `query`, because UDP has no acknowledgements.
    async fn wait_for_traces(&self, query: &str, expected: usize) {
        let arrived = eventually(TIMEOUT, || async {
            let found = self.count_traces(query).await;
            ensure!(found == expected, "{query} finds {found} of {expected}");
            Ok(())
        });
        arrived.await.unwrap();
    }
}

/// Returns the fields of a trace's two spans by span name. Omits IDs and times, which differ
/// between clients.
async fn fields_by_span_name(client: &Client, trace_id: &str) -> SpanFields {
    let spans = wait_for_span_fields(client, &[(trace_id.to_owned(), 2)].into()).await;
    let by_name = spans.into_values().map(|mut fields| {
        fields.retain(|path, _| !path.ends_with("Id") && !path.ends_with("UnixNano"));
        (fields["name"].to_string(), fields)
    });
    by_name.collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn jaeger_and_zipkin_clients_produce_the_same_spans_as_otlp() {
    let dir = directory();
    let takt = AllReceivers::start(&dir).await;
    let ports = [takt.jaeger_binary, takt.jaeger_http, takt.zipkin];
    let output = Command::new("node")
        .env("NODE_PATH", tool_path("node_modules"))
        .arg(CLIENTS)
        .args(ports.map(|port| port.to_string()))
        .args([&takt.token, &takt.server.otlp_http()])
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    takt.wait_for_traces(PAYMENT, 5).await;

    // The script prints one trace ID for each client. The first client uses OTLP.
    let client = takt.client();
    let stdout = String::from_utf8(output.stdout).unwrap();
    let mut trace_ids = stdout.lines();
    let otlp = fields_by_span_name(&client, trace_ids.next().unwrap()).await;
    let mut report = String::new();
    for trace_id in trace_ids {
        let other = fields_by_span_name(&client, trace_id).await;
        writeln!(report, "[{}]", differences(&otlp, &other)).unwrap();
    }

    // Jaeger's tracer adds attributes that describe the tracer and its sampling decision.
    expect![[r#"
        [+attributes.sampler.param, +attributes.sampler.type, +resource.attributes.client-uuid, +resource.attributes.host.name, +resource.attributes.ip, +resource.attributes.jaeger.version]
        [+attributes.sampler.param, +attributes.sampler.type, +resource.attributes.client-uuid, +resource.attributes.host.name, +resource.attributes.ip, +resource.attributes.jaeger.version]
        []
        []
    "#]].assert_eq(&report);
}

/// Posts `body`, and asserts that the response's status and body start with `expected`.
async fn assert_response(url: &str, token: &str, content_type: &str, body: &[u8], expected: &str) {
    let request = plain_http_client()
        .post(url)
        .bearer_auth(token)
        .header(CONTENT_TYPE, content_type)
        .body(body.to_vec());
    let response = request.send().await.unwrap();
    let status = response.status().as_u16();
    let actual = format!("{status} {}", response.text().await.unwrap());
    assert!(actual.starts_with(expected), "`{actual}`, not `{expected}`");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_zipkin_port_accepts_its_formats_and_explains_rejections() {
    const JSON: &str = "application/json";
    const THRIFT: &str = "application/x-thrift";
    const PROTOBUF: &str = "application/x-protobuf";
    let dir = directory();
    let takt = AllReceivers::start(&dir).await;
    let token = &takt.token;
    let v1 = format!("http://127.0.0.1:{}/api/v1/spans", takt.zipkin);
    let v2 = format!("http://127.0.0.1:{}/api/v2/spans", takt.zipkin);

    assert_response(&v2, token, PROTOBUF, &sample("zipkin-yelp.v2.pb"), "202 ").await;
    assert_response(&v1, token, THRIFT, &sample("zipkin-yelp.v1.thrift"), "202 ").await;
    let query = r#"{ span.peer.service = "blt" }"#;
    assert_eq!(takt.count_traces(query).await, 1);

    let valid = r#"{ "traceId": "1", "id": "1", "timestamp": 1 }"#;
    let invalid = r#"{ "traceId": "?", "id": "1" }"#;
    let not_an_array = "400 request is not a JSON array of Zipkin v2 spans";
    for (content_type, body, expected) in [
        (JSON, format!("[{valid}, {invalid}]"), "202 1 span"),
        (JSON, format!("[{invalid}]"), "400 1 span"),
        (JSON, valid.to_owned(), not_an_array),
        ("", format!("[{valid}]"), "202 "),
        (THRIFT, String::new(), "415 "),
    ] {
        assert_response(&v2, token, content_type, body.as_bytes(), expected).await;
    }
    let body = format!("[{valid}]");
    assert_response(&v2, "unknown", JSON, body.as_bytes(), "401 ").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_jaeger_ports_accept_their_formats_and_explain_rejections() {
    const THRIFT: &str = "application/x-thrift";
    let dir = directory();
    let takt = AllReceivers::start(&dir).await;
    let protobuf = sample("jaeger-pay.post.pb");

    let url = |path| format!("http://127.0.0.1:{}{path}", takt.jaeger_http);
    let error = "400 request is not a Jaeger `Batch`";
    assert_response(&url("/api/traces"), &takt.token, THRIFT, &protobuf, error).await;
    let error = "404 this port does not accept OTLP/HTTP spans; \
                 send them to the receiver's port: `http://127.0.0.1:";
    assert_response(&url("/v1/traces"), &takt.token, THRIFT, b"", error).await;

    // A gRPC message follows a compression flag and its length.
    let length = u32::try_from(protobuf.len()).unwrap();
    let frame = [&[0][..], &length.to_be_bytes(), &protobuf].concat();
    let method = "jaeger.api_v2.CollectorService/PostSpans";
    let http2 = reqwest::Client::builder()
        .tls_certs_only([])
        .http2_prior_knowledge();
    let request = http2
        .build()
        .unwrap()
        .post(format!("http://127.0.0.1:{}/{method}", takt.jaeger_grpc))
        .bearer_auth(&takt.token)
        .header(CONTENT_TYPE, "application/grpc")
        .body(frame);
    let response = request.send().await.unwrap().bytes().await.unwrap();
    assert_eq!(response[..], [0; 5]);
    assert_eq!(takt.count_traces(PAYMENT).await, 1);

    // The Thrift sample is the same trace, but no conversion to floats has rounded its times.
    let exact_duration = "{ duration = 1500002us }";
    assert_eq!(takt.count_traces(exact_duration).await, 0);
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    for datagram in [b"noise".to_vec(), sample("jaeger-pay.compact-call.thrift")] {
        let address = ("127.0.0.1", takt.jaeger_compact);
        socket.send_to(&datagram, address).await.unwrap();
    }
    takt.wait_for_traces(exact_duration, 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_api_port_names_the_otlp_url_and_lists_the_mistake_without_a_token() {
    let dir = directory();
    let server = start(&dir, CLOSED).await;
    let api = format!("http://{}", server.grpc_address());
    let http = plain_http_client();

    let request = http.post(format!("{api}/v1/traces")).body("{}");
    let response = request.send().await.unwrap();
    assert_eq!(response.status(), 404);
    let error = response.text().await.unwrap();
    let otlp_url = format!("`{}/v1/traces`", server.otlp_http());
    assert!(error.ends_with(&otlp_url), "{error}");

    let request = http.get(format!("{api}/console/misdirected.json"));
    let list = request.send().await.unwrap().text().await.unwrap();
    assert!(list.contains(r#""sentTo":"the API port""#), "{list}");
}
