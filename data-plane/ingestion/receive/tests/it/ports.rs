//! Tests requests that arrive at a port or path other than the standard one.

use std::net::{Ipv4Addr, SocketAddr};

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use opentelemetry_proto::tonic::collector::trace::v1::trace_service_client::TraceServiceClient;
use prost::Message as _;
use serde_json::{Value, json};
use tonic_types::pb;

use crate::world::{World, encoded, numbered_span, request};

const PROTOBUF: &str = "application/x-protobuf";
const JSON: &str = "application/json";
const EXPORT: &str = "/opentelemetry.proto.collector.trace.v1.TraceService/Export";

/// Returns the status and the body of the response.
async fn post(
    address: SocketAddr,
    path: &str,
    content_type: &str,
    body: impl Into<reqwest::Body>,
) -> (u16, String) {
    let request = reqwest::Client::new().post(format!("http://{address}{path}"));
    let request = request.header("content-type", content_type).body(body);
    let answer = request.send().await.unwrap();
    (answer.status().as_u16(), answer.text().await.unwrap())
}

async fn export(address: SocketAddr) -> Option<tonic::Status> {
    let client = TraceServiceClient::connect(format!("http://{address}")).await;
    client
        .unwrap()
        .export(request(vec![numbered_span(1)]))
        .await
        .err()
}

/// Returns the misdirected requests that the console shows, without the field `secondsAgo`.
fn mistakes(world: &World) -> Value {
    let mut list = world.receiver.misdirected_requests_json();
    for entry in list.as_array_mut().unwrap() {
        entry.as_object_mut().unwrap().remove("secondsAgo").unwrap();
    }
    list
}

fn to_api(path: &str, content_type: &str) -> http::Request<Full<Bytes>> {
    http::Request::post(path)
        .version(http::Version::HTTP_2)
        .header("host", "takt.example:3200")
        .header("content-type", content_type)
        .body(Full::default())
        .unwrap()
}

async fn api_response(world: &World, request: http::Request<Full<Bytes>>) -> http::Response<Bytes> {
    let (receiver, client) = (&world.receiver, Ipv4Addr::LOCALHOST.into());
    let transport = receiver.span_export_transport(&request).unwrap();
    let response = receiver.reject_misdirected_spans(transport, request, client);
    let (head, body) = response.await.into_parts();
    http::Response::from_parts(head, body.collect().await.unwrap().to_bytes())
}

#[tokio::test]
async fn each_otlp_port_accepts_the_protocol_of_the_other() {
    let world = World::start().await;
    let (status, _) = post(
        world.grpc,
        "/v1/traces",
        PROTOBUF,
        encoded(vec![numbered_span(1)]),
    )
    .await;
    assert_eq!(status, 200);
    let error = export(world.http).await;
    assert!(error.is_none(), "{error:?}");
    assert_eq!(world.stored().len(), 2);
    let metrics = world.metrics();
    for transport in ["http", "grpc"] {
        let line = format!(
            "tempo_receiver_accepted_spans{{receiver=\"otlp\",transport=\"{transport}\",tenant=\"single-tenant\"}} 1"
        );
        assert!(metrics.contains(&line), "{line} is not in\n{metrics}");
    }
    assert_eq!(mistakes(&world), json!([]));
}

#[tokio::test]
async fn a_wrong_path_gets_the_right_url_and_is_listed_once() {
    let world = World::start().await;
    for path in ["/", "/v1/trace", "/v1/traces/", "/v1/traces/v1/traces"] {
        let (status, body) = post(world.http, path, JSON, "{}").await;
        let body: Value = serde_json::from_str(&body).unwrap();
        let expected = format!("unknown path `{path}`; send spans to `{}`", world.url());
        assert_eq!(status, 404);
        assert_eq!(body["message"].as_str().unwrap(), expected);
    }
    let receiver = json!({ "scheme": "http", "port": world.http.port(), "path": "/v1/traces" });
    assert_eq!(
        mistakes(&world),
        json!([{ "protocol": "OTLP/HTTP", "sentTo": "a wrong path", "receiver": receiver }])
    );
}

#[tokio::test]
async fn the_right_url_has_the_address_of_a_proxy() {
    let world = World::start().await;
    let request = reqwest::Client::new().post(format!("http://{}/", world.http));
    let request = request.header("host", "otlp.example");
    let answer = request.header("x-forwarded-proto", "https").send().await;
    assert_eq!(
        answer.unwrap().text().await.unwrap(),
        "unknown path `/`; send spans to `https://otlp.example/v1/traces`"
    );
}

#[tokio::test]
async fn metrics_logs_and_health_checks_are_not_listed() {
    let world = World::start().await;
    for path in ["/v1/metrics", "/v1/logs"] {
        let (status, body) = post(world.http, path, JSON, "{}").await;
        assert_eq!(status, 404);
        assert!(body.contains("accepts only spans"), "{body}");
        assert!(body.contains("EXCEPTION_SIGNAL_OPT_IN=logs/dup"), "{body}");
    }
    let check = reqwest::get(format!("http://{}/", world.http)).await;
    assert_eq!(check.unwrap().status(), 404);
    assert_eq!(mistakes(&world), json!([]));
}

#[tokio::test]
async fn spans_at_the_port_of_another_receiver_get_the_right_url() {
    let world = World::start().await;
    let zipkin_url = format!("`http://{}/api/v1/spans`", world.zipkin);
    for (address, path, advice) in [
        (world.zipkin, "/v1/traces", format!("`{}`", world.url())),
        (world.http, "/api/v1/spans", zipkin_url),
        (world.http, "/api/traces", "`receivers.jaeger`".to_owned()),
    ] {
        let (status, body) = post(address, path, JSON, "[]").await;
        assert_eq!(status, 404, "{path}");
        assert!(body.contains(&advice), "{body}");
    }
    let status = export(world.zipkin).await.unwrap();
    assert_eq!(status.code(), tonic::Code::Unimplemented);
    let url = format!("`http://{}`", world.grpc);
    assert!(status.message().ends_with(&url), "{status:?}");
    assert_eq!(mistakes(&world).as_array().unwrap().len(), 4);
}

#[tokio::test]
async fn spans_at_the_api_port_get_the_right_url() {
    let world = World::start().await;
    let url = format!("`http://takt.example:{}/v1/traces`", world.http.port());
    for path in ["/", "/v1/traces", "/otlp/v1/traces"] {
        let response = api_response(&world, to_api(path, PROTOBUF)).await;
        assert_eq!(response.status(), 404);
        let status = pb::Status::decode(response.into_body()).unwrap();
        assert!(status.message.ends_with(&url), "{status:?}");
    }
    let response = api_response(&world, to_api(EXPORT, "application/grpc")).await;
    let status = tonic::Status::from_header_map(response.headers()).unwrap();
    let url = format!("`http://takt.example:{}`", world.grpc.port());
    assert!(status.message().ends_with(&url), "{status:?}");
    assert_eq!(mistakes(&world)[1]["sentTo"], "the API port");

    for (path, content_type) in [
        ("/api/search", "application/x-www-form-urlencoded"),
        ("/api/v2/traces/diff", JSON),
        ("/grpc.health.v1.Health/Check", "application/grpc"),
    ] {
        let request = to_api(path, content_type);
        assert_eq!(
            world.receiver.span_export_transport(&request),
            None,
            "{path}"
        );
    }
}

#[tokio::test]
async fn a_process_without_receivers_names_the_distributor_role() {
    let world = World::with(|settings| settings.listen_ports.clear()).await;
    let response = api_response(&world, to_api("/v1/traces", JSON)).await;
    let body = String::from_utf8_lossy(response.body());
    assert!(body.contains("`distributor` role"), "{body}");
    assert_eq!(mistakes(&world)[0]["receiver"], Value::Null);
}

#[tokio::test]
async fn the_zipkin_port_accepts_the_paths_and_content_types_that_the_collector_does() {
    let world = World::start().await;
    let v2 = r#"[{ "traceId": "1", "id": "1", "timestamp": 1 }]"#;
    let form = "application/x-www-form-urlencoded";
    for (path, content_type) in [
        ("/", JSON),
        ("/api/v2/spans/", JSON),
        ("/zipkin/api/v2/spans", JSON),
        ("/api/v2/spans", form),
        ("/api/v2/spans", "application/octet-stream"),
    ] {
        let (status, body) = post(world.zipkin, path, content_type, v2).await;
        assert_eq!(status, 202, "{path} {content_type}: {body}");
    }
    assert_eq!(world.stored().len(), 5);

    // Only v1 has no protobuf encoding.
    let (status, body) = post(world.zipkin, "/zipkin/api/v1/spans", PROTOBUF, "").await;
    assert_eq!(status, 415);
    assert!(body.ends_with("`application/x-thrift`"), "{body}");

    let from_page = reqwest::Client::new().post(format!("http://{}/", world.zipkin));
    let from_page = from_page.header("origin", "https://shop.example");
    let answer = from_page.header("content-type", form).body(v2).send().await;
    assert_eq!(answer.unwrap().status(), 415);
}

#[tokio::test]
async fn otlp_at_the_zipkin_port_gets_the_right_url_even_without_a_path() {
    let world = World::start().await;
    for (content_type, body) in [
        (PROTOBUF, encoded(vec![numbered_span(1)])),
        (JSON, Bytes::from(r#"{ "resourceSpans": [] }"#)),
    ] {
        let (status, body) = post(world.zipkin, "/", content_type, body).await;
        assert_eq!(status, 404, "{body}");
        assert!(body.contains(&format!("`{}`", world.url())), "{body}");
    }
    assert_eq!(
        mistakes(&world)[0]["sentTo"],
        "the port of another receiver"
    );
    assert_eq!(world.stored(), []);
}
