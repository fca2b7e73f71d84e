//! Tests forwarders, which send copies of received spans to other endpoints.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::response::{IntoResponse as _, Response};
use http::StatusCode;
use opentelemetry_proto::tonic::collector::trace::v1::{
    ExportTracePartialSuccess, ExportTraceServiceResponse,
};
use parking_lot::Mutex;
use prost::Message as _;
use takt_kit::Tasks;
use takt_testkit::{Server, TIMEOUT};
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::cluster::finds;
use crate::kafka::wait_for_metric;
use crate::sampling::traffic::{TestTrace, encode_traces, send_traces, test_traces};
use crate::{UNBOUNDED, binary, directory};

/// Returns a configuration in which all tenants use the forwarders in the list `names`.
fn use_forwarders(names: &str) -> String {
    let defaults = format!("defaults: {{ forwarders: [{names}],");
    UNBOUNDED.replace("defaults: {", &defaults)
}

#[tokio::test(flavor = "multi_thread")]
async fn forwarders_filter_spans_retry_failures_and_do_not_loop() {
    const WAITING_BYTES: &str = "takt_forwarder_waiting_bytes";
    let dirs = [directory(), directory(), directory()];
    let prepare = |dir: &tempfile::TempDir| Server::prepare(binary(), dir.path(), UNBOUNDED);
    let [mut source, mut errors, mut others] = dirs.each_ref().map(|dir| prepare(dir).unwrap());
    let config = format!(
        "{}
forwarders:
  errors: {{ endpoint: '{}', only: '{{ status = error }}' }}
  others: {{ endpoint: '{}', protocol: http, except: status.code == STATUS_CODE_ERROR }}
  itself: {{ endpoint: '{}' }}
",
        use_forwarders("errors, others, itself"),
        errors.otlp_grpc(),
        others.otlp_http(),
        source.otlp_grpc(),
    );
    source.configure(&config).unwrap();
    tokio::try_join!(source.run(), errors.run()).unwrap();

    // Two of these 30 spans have an error. The others wait until their destination starts.
    send_traces(&source, &test_traces(0..10)).await;
    assert!(source.metric(WAITING_BYTES).await.unwrap() > 0);
    others.run().await.unwrap();
    finds(&errors, "", 2).await;
    finds(&others, "", 28).await;

    // The source receives its own copy once, and does not forward that again.
    wait_for_metric(&source, WAITING_BYTES, 0).await;
    let accepted = source.metric("tempo_receiver_accepted_spans").await;
    assert_eq!(accepted.unwrap(), 2 * 30);
    let log = source.log();
    assert!(!log.contains("forwarding spans failed"), "{log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn unanswered_copies_of_one_tenant_do_not_delay_another() {
    // The destination reports the tenant of each request, and never responds.
    let (report, mut tenants) = mpsc::channel(1000);
    let hang = async move |headers: http::HeaderMap| {
        let _test_has_ended = report.send(headers["x-scope-orgid"].clone()).await;
        std::future::pending::<()>().await;
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let destination = axum::serve(listener, axum::Router::new().fallback(hang));
    let tasks = Tasks::default();
    tasks.spawn("destination", destination.into_future());

    let dir = directory();
    let config = format!(
        "{}multitenancy: {{ enabled: true }}\n\
         forwarders: {{ hanging: {{ endpoint: 'http://{address}', protocol: http }} }}",
        use_forwarders("hanging"),
    );
    let server = Server::start(binary(), dir.path(), &config).await.unwrap();

    // `loud` sends more requests than a forwarder has in flight for all tenants together.
    let request = encode_traces(&[TestTrace(1)]);
    for (tenant, requests) in [("loud", 100), ("quiet", 1)] {
        let mut sender = server.sender().await.unwrap().with_tenant(tenant);
        for _ in 0..requests {
            sender.send(request.clone().into()).await.unwrap();
        }
    }

    // In a shared queue, the request of `quiet` would arrive last.
    let mut earlier_requests = 0;
    while timeout(TIMEOUT, tenants.recv()).await.unwrap().unwrap() != "quiet" {
        earlier_requests += 1;
    }
    assert!(earlier_requests < 50, "{earlier_requests}");
}

/// Returns the response of the mock destination `name` to its request number `attempt`, which starts at 1.
fn scripted_response(name: &str, attempt: usize) -> Response {
    let partial_success = |rejected_spans: i64| {
        let partial_success = Some(ExportTracePartialSuccess {
            rejected_spans,
            error_message: "too old".to_owned(),
        });
        ExportTraceServiceResponse { partial_success }.encode_to_vec()
    };
    match (name, attempt) {
        ("partial", _) => partial_success(2).into_response(),
        ("partial-grpc", _) => {
            let message = partial_success(2);
            let prefix = vec![0, 0, 0, 0, u8::try_from(message.len()).unwrap()];
            ([("grpc-status", "0")], [prefix, message].concat()).into_response()
        }
        ("warning", _) => partial_success(0).into_response(),
        ("late", 1) => StatusCode::REQUEST_TIMEOUT.into_response(),
        ("busy", 1) => (StatusCode::TOO_MANY_REQUESTS, [("retry-after", "3600")]).into_response(),
        ("large", 1) => [("grpc-status", "8")].into_response(),
        _ => [("grpc-status", "0")].into_response(),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn forwarders_follow_the_otlp_rules_for_clients() {
    // Each forwarder's name, protocol, outcome and number of attempts.
    const CASES: [(&str, &str, &str, usize); 6] = [
        ("partial", "http", "failed", 1),
        ("partial-grpc", "grpc", "failed", 1),
        ("warning", "http", "sent", 1),
        ("late", "http", "sent", 2),
        ("busy", "http", "failed", 1),
        ("large", "grpc", "failed", 1),
    ];
    let attempts = Arc::new(Mutex::new(BTreeMap::<String, usize>::new()));
    let counts = Arc::clone(&attempts);
    let respond = move |uri: http::Uri, _request: bytes::Bytes| {
        let name = uri.path().split('/').nth(1).unwrap();
        let mut counts = counts.lock();
        let attempt = counts.entry(name.to_owned()).or_default();
        *attempt += 1;
        std::future::ready(scripted_response(name, *attempt))
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let destination = axum::serve(listener, axum::Router::new().fallback(respond));
    let tasks = Tasks::default();
    tasks.spawn("destination", destination.into_future());

    let forwarders = CASES.map(|(name, protocol, ..)| {
        format!("  {name}: {{ endpoint: 'http://{address}/{name}', protocol: {protocol} }}\n")
    });
    let names = CASES.map(|(name, ..)| name).join(", ");
    let config = format!(
        "{}\nforwarders:\n{}",
        use_forwarders(&names),
        forwarders.concat()
    );
    let dir = directory();
    let server = Server::start(binary(), dir.path(), &config).await.unwrap();
    let mut sender = server.sender().await.unwrap();
    sender
        .send(encode_traces(&[TestTrace(1)]).into())
        .await
        .unwrap();

    for (name, _, outcome, expected_attempts) in CASES {
        let labels = format!("forwarder=\"{name}\",outcome=\"{outcome}\"");
        let metric = format!("takt_forwarder_requests_total{{{labels}}}");
        wait_for_metric(&server, &metric, 1).await;
        assert_eq!(attempts.lock()[name], expected_attempts, "{name}");
    }
}
