//! The rules of `docs/developers/service-model.md`. Each test checks spans in memory, in a block and in a rollup.

mod causes;
mod proxies;
mod spellings;

use bytes::Bytes;
use opentelemetry_proto::tonic::trace::v1::TracesData;
use prost::Message as _;
use serde_json::{Value, json};
use takt_model::TenantId;
use takt_query::Settings;

use crate::fixture::{Fixture, Span, encode, span};
use crate::queries::escaped;
use crate::services::roll_up;

const INTERNAL: i32 = 1;
const SERVER: i32 = 2;
const CLIENT: i32 = 3;
const PRODUCER: i32 = 4;
const CONSUMER: i32 = 5;
/// A second in the report's period, and one in the period before.
const NOW: u64 = 610;
const BEFORE: u64 = 490;

/// Returns the report for each set of parameters, and checks that it does not depend on where the spans are.
async fn reports<const N: usize>(request: Bytes, parameters: [&str; N]) -> [Value; N] {
    let paths = parameters.map(|it| format!("/api/services?start=600&end=720{it}"));
    let fixture = Fixture::open(Settings::default());
    // Later spans make the block large enough to get a rollup.
    let later = (0..2000).map(|n| span(&format!("f{n:08x}"), 1).at(5000, 1));
    fixture.send(TenantId::SINGLE, &Vec::from_iter(later)).await;
    fixture.send_request(request).await;
    let mut live = Vec::new();
    for path in &paths {
        let report = fixture.get(path).await.json();
        assert_eq!(report["status"], "COMPLETE", "{report}");
        live.push(report);
    }
    fixture.store_live(TenantId::SINGLE).await;
    for (path, live) in paths.iter().zip(&live) {
        assert_eq!(&fixture.get(path).await.json(), live, "block: {path}");
    }
    roll_up(&fixture).await;
    for (path, live) in paths.iter().zip(&live) {
        let process = fixture.start_process(Settings::default());
        assert_eq!(&process.get(path).await.json(), live, "rollup: {path}");
        let needs_spans =
            path.contains("&q=") && !path.contains(&escaped("{ resource.deployment."));
        assert_eq!(process.opened_stripes() > 0, needs_spans, "{path}");
    }
    fixture.close().await;
    live.try_into().unwrap()
}

async fn report(spans: &[Span]) -> Value {
    let [report] = reports(encode(spans), [""]).await;
    report
}

/// Returns the report of a file in `tests/data/services`, whose spans are moved into the report's period.
async fn case(name: &str) -> Value {
    let path = format!(
        "{}/../../../tests/data/services/{name}.json",
        env!("CARGO_MANIFEST_DIR")
    );
    let mut data: TracesData = serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
    let scopes = data
        .resource_spans
        .iter_mut()
        .flat_map(|it| &mut it.scope_spans);
    let spans = Vec::from_iter(scopes.flat_map(|it| &mut it.spans));
    let shift = spans
        .iter()
        .map(|it| it.start_time_unix_nano)
        .min()
        .unwrap()
        - NOW * 1_000_000_000;
    for span in spans {
        span.start_time_unix_nano -= shift;
        span.end_time_unix_nano -= shift;
    }
    let [report] = reports(data.encode_to_vec().into(), [""]).await;
    report
}

/// Returns a text such as `shop/api` or `database:redis@cache`.
fn label(node: &Value) -> String {
    let part = |key: &str, before: &str, after: &str| {
        let text = node[key].as_str().filter(|it| *it != "service");
        text.map_or_else(String::new, |it| format!("{before}{it}{after}"))
    };
    [
        part("kind", "", ":"),
        part("namespace", "", "/"),
        part("name", "", ""),
        part("server", "@", ""),
    ]
    .concat()
}

fn counts(row: &Value) -> String {
    let [requests, errors] =
        ["requests", "errors"].map(|key| row["current"][key].as_f64().unwrap_or(0.0));
    format!("{requests} {errors}")
}

/// Describes each service by its requests, errors, problems and failing callee, in the report's order.
fn services(report: &Value) -> Vec<String> {
    let describe = |service: &Value| {
        let problems = service["problems"].as_array().unwrap().iter();
        let problems = problems.map(|it| it.as_str().unwrap().to_owned());
        let cause = service
            .get("failingCallee")
            .map(|it| format!("because of {}", label(it)));
        let words = [label(service), counts(service)]
            .into_iter()
            .chain(problems)
            .chain(cause);
        Vec::from_iter(words).join(" ")
    };
    report["services"]
        .as_array()
        .unwrap()
        .iter()
        .map(describe)
        .collect()
}

/// Describes each edge by its calls and errors, in alphabetical order.
fn edges(report: &Value) -> Vec<String> {
    let describe = |edge: &Value| {
        format!(
            "{} > {} {}",
            label(&edge["caller"]),
            label(&edge["callee"]),
            counts(edge)
        )
    };
    let mut edges = Vec::from_iter(report["edges"].as_array().unwrap().iter().map(describe));
    edges.sort();
    edges
}

/// Returns a span of 100 ms. A parent of 0 makes it a root.
fn step(trace: u32, id: u8, parent: u8, service: &str, kind: i32) -> Span {
    let span = span(&format!("{:x}", trace + 1), id)
        .of(service)
        .kind(kind)
        .at(NOW, 100);
    if parent == 0 {
        span
    } else {
        span.under(parent)
    }
}

fn failed_if(span: Span, fails: bool) -> Span {
    if fails { span.failed("failed") } else { span }
}

/// Returns a client span of `app` below span 1.
fn call(trace: u32, id: u8, host: &str) -> Span {
    step(trace, id, 1, "app", CLIENT).with("server.address", host)
}

#[tokio::test]
async fn a_peer_without_spans_is_an_external_node() {
    let report = case("external-provider").await;
    assert_eq!(edges(&report), ["app > external:cards 4 4"]);
    assert_eq!(
        services(&report),
        ["app 4 4 failing because of external:cards"]
    );
}

#[tokio::test]
async fn a_service_is_its_namespace_and_its_name() {
    let report = case("namespaces").await;
    assert_eq!(
        services(&report),
        ["billing/api 4 4 failing", "shop/api 4 0"]
    );
    assert_eq!(edges(&report), ["shop/api > billing/api 4 4"]);

    let api =
        |id, namespace| step(0, id, 0, "api", SERVER).with_resource("service.namespace", namespace);
    let selections = [
        "&service=api",
        "&service=api&namespace=shop",
        "&service=api&namespace=",
    ];
    let found = reports(encode(&[api(1, "shop"), api(2, "")]), selections).await;
    assert_eq!(
        found.map(|it| services(&it).join(", ")),
        ["api 1 0, shop/api 1 0", "shop/api 1 0", "api 1 0"]
    );
}

#[tokio::test]
async fn the_wait_for_a_message_is_not_a_request() {
    let report = case("messaging-receive").await;
    assert_eq!(services(&report), ["mail 4 0", "audit 1 0"]);
    let p95 = report["services"][0]["current"]["p95"].as_f64().unwrap();
    assert!((p95 - 0.01).abs() < 0.0003, "{p95}");
    assert_eq!(
        edges(&report),
        [
            "queue:kafka/orders > audit 1 0",
            "queue:kafka/orders > mail 4 0"
        ]
    );
}

#[tokio::test]
async fn background_polls_are_not_requests() {
    assert_eq!(
        services(&case("background-polls").await),
        ["app 3 3 failing"]
    );
    let poll = step(0, 1, 0, "idle", CLIENT).with("db.system", "redis");
    let connect = step(1, 1, 0, "idle", INTERNAL).named("tcp.connect");
    assert_eq!(services(&report(&[poll, connect]).await), ["idle 0 0"]);
}

#[tokio::test]
async fn temporary_queues_are_one_node() {
    let mut expected =
        Vec::from_iter((0..20).map(|n| format!("app > queue:rabbitmq/orders-{n} 1 0")));
    expected.push("app > queue:rabbitmq/(temporary) 300 0".to_owned());
    expected.sort();
    assert_eq!(edges(&case("temporary-queues").await), expected);
}

#[tokio::test]
async fn a_model_call_counts_once_in_the_totals() {
    for (name, expected) in [
        ("tokens-twice", [100.0, 20.0]),
        ("embedding-tokens", [107.0, 20.0]),
    ] {
        let report = case(name).await;
        let total = |key| {
            report["models"]
                .as_array()
                .unwrap()
                .iter()
                .map(|it| it["current"][key].as_f64().unwrap())
                .sum::<f64>()
        };
        assert_eq!(
            ["inputTokens", "outputTokens"].map(total),
            expected,
            "{name}"
        );
    }
}

#[tokio::test]
async fn an_address_identifies_a_service_only_if_it_is_unambiguous() {
    let answered = |trace, host, service| {
        [
            call(trace, 2, host).at(BEFORE, 1),
            step(trace, 3, 2, service, SERVER).at(BEFORE, 1),
        ]
    };
    let earlier = [
        answered(1, "10.0.0.1:80", "cart"),
        answered(2, "proxy", "cart"),
        answered(3, "proxy", "stock"),
    ];
    let hosts = [
        "10.0.0.1",
        "10.0.0.1:81",
        "proxy",
        "stock",
        "stock.shop.svc.cluster.local:8080",
        "stock.example.com:8443",
    ];
    let mut spans = Vec::from_iter((2..).zip(hosts).map(|(id, host)| call(0, id, host)));
    spans.push(
        step(0, 9, 1, "app", CLIENT).with("http.url", "https://user:secret@Cards.example/pay?a=@b"),
    );
    assert_eq!(
        edges(&report(&[&spans, earlier.as_flattened()].concat()).await),
        [
            "app > cart 1 0",
            "app > external:10.0.0.1:81 1 0",
            "app > external:cards.example 1 0",
            "app > external:proxy 1 0",
            "app > external:stock.example.com 1 0",
            "app > stock 2 0",
        ]
    );
}

#[tokio::test]
async fn a_short_host_name_means_the_service_in_the_namespace_of_the_caller() {
    let within = |namespace, span: Span| span.with_resource("service.namespace", namespace);
    let answered = |trace, namespace| {
        [call(trace, 2, "api"), step(trace, 3, 2, "Api", SERVER)].map(|it| within(namespace, it))
    };
    let mut spans = [answered(0, "shop"), answered(1, "billing")].concat();
    spans.extend((2..5).map(|trace| within("shop", call(trace, 2, "api").failed("refused"))));
    // A gRPC server that denies a call has answered it.
    let denied = |trace| {
        call(trace, 2, "api")
            .with("rpc.grpc.status_code", 7)
            .failed("denied")
    };
    spans.extend((5..8).map(|trace| within("billing", denied(trace))));
    let report = report(&spans).await;
    assert_eq!(
        edges(&report),
        ["billing/app > billing/Api 4 3", "shop/app > shop/Api 4 3"]
    );
    let mut unreachable = services(&report);
    unreachable.retain(|it| it.contains("unreachable"));
    assert_eq!(unreachable, ["shop/Api 1 0 unreachable"]);
}

#[tokio::test]
async fn nested_spans_count_once_and_a_call_includes_the_network() {
    let database = |span: Span| span.with("db.system", "postgresql").with("db.name", "shop");
    let spans = [
        step(0, 1, 0, "app", SERVER),
        step(0, 2, 1, "app", SERVER),
        // An SDK's span around its HTTP call.
        step(0, 3, 2, "app", CLIENT).with("rpc.service", "Stock"),
        step(0, 4, 3, "app", CLIENT).at(NOW, 80),
        step(0, 5, 4, "stock", SERVER).at(NOW, 10),
        // An ORM's span around its driver's, which has a transport.
        database(step(0, 6, 5, "stock", CLIENT))
            .with("net.peer.name", "db1")
            .with("net.peer.port", 5432),
        database(step(0, 7, 6, "stock", CLIENT)).with("net.peer.name", "db1"),
        step(0, 8, 7, "stock", CLIENT).with("server.address", "db1"),
        database(step(0, 9, 5, "stock", CLIENT)).with("server.address", "db1"),
        database(step(0, 10, 5, "stock", CLIENT)).with("server.address", "db2"),
        step(0, 11, 5, "legacy", INTERNAL),
        step(0, 12, 11, "legacy", INTERNAL),
    ];
    let report = report(&spans).await;
    assert_eq!(services(&report), ["app 1 0", "legacy 1 0", "stock 1 0"]);
    assert_eq!(
        edges(&report),
        [
            "app > stock 1 0",
            "stock > database:postgresql/shop@db1 2 0",
            "stock > database:postgresql/shop@db2 1 0",
            "stock > legacy 1 0",
        ]
    );
    let latency = report["edges"][1]["current"]["p50"].as_f64().unwrap();
    assert!((latency - 0.08).abs() < 0.002, "{latency}");
}

#[tokio::test]
async fn the_producers_and_consumers_of_rabbitmq_meet() {
    // The destination of the producer and of the consumer, and the routing key.
    let conventions = [
        ("shop:order.new", "shop:order.new:mail", "order.new"),
        ("fanout", "fanout:mail", ""),
        ("", "<default>", "jobs"),
        ("tasks", "tasks:tasks", "tasks"),
    ];
    let spans = (0..)
        .zip(conventions)
        .flat_map(|(trace, (sent, received, key))| {
            let message = |span: Span, operation: &str, destination: &str| {
                (span
                    .with("messaging.system", "rabbitmq")
                    .with("messaging.operation.type", operation))
                .with("messaging.destination.name", destination)
                .with("messaging.rabbitmq.destination.routing_key", key)
            };
            [
                message(step(trace, 1, 0, "app", PRODUCER), "send", sent)
                    .with("messaging.temp_destination", true),
                message(step(trace, 2, 1, "mail", CONSUMER), "receive", received).at(NOW + 2, 5),
            ]
        });
    let report = report(&Vec::from_iter(spans)).await;
    let mut expected = vec!["app > mail 4 0".to_owned()];
    for queue in ["fanout", "jobs", "shop", "tasks"] {
        expected.extend([
            format!("app > queue:rabbitmq/{queue} 1 0"),
            format!("queue:rabbitmq/{queue} > mail 1 0"),
        ]);
    }
    expected.sort();
    assert_eq!(edges(&report), expected);
    let mut edges = report["edges"].as_array().unwrap().iter();
    let delay = edges
        .find_map(|it| it["delay"]["current"]["p50"].as_f64())
        .unwrap();
    assert!((delay - 1.9).abs() < 0.05, "{delay}");
}

#[tokio::test]
async fn many_or_long_host_names_do_not_inflate_the_report() {
    let mut spans =
        Vec::from_iter((0..300).map(|n| failed_if(call(n, 2, &format!("h{n}.example")), n == 299)));
    spans.push(call(300, 2, &"a".repeat(10_000)));
    let edges = edges(&report(&spans).await);
    assert_eq!(edges.len(), 101);
    assert_eq!(edges[0], "app > external:(other hosts) 201 0");
    assert!(edges.contains(&"app > external:h299.example 1 1".to_owned()));
    assert!(edges.iter().all(|it| it.len() < 300));
}

#[tokio::test]
async fn a_filter_does_not_turn_a_service_into_an_external_node() {
    let mut spans = vec![call(0, 2, "10.0.0.1"), step(0, 3, 2, "stock", SERVER)];
    spans.extend((1..4).map(|trace| call(trace, 2, "10.0.0.1").failed("refused")));
    let filter = format!("&q={}", escaped("{ status = error }"));
    let [filtered] = reports(encode(&spans), [&filter]).await;
    assert_eq!(edges(&filtered), ["app > stock 3 3"]);
}

#[tokio::test]
async fn a_filtered_report_is_partial_if_the_unfiltered_count_is_incomplete() {
    let spans = Vec::from_iter((0..50).map(|n| step(n, 1, 0, &format!("service{n}"), SERVER)));
    let path = |filter| format!("/api/services?start=600&end=720&q={}", escaped(filter));

    let mut settings = Settings::default();
    settings.metrics.max_groups = 10;
    let fixture = Fixture::open(settings);
    fixture.send(TenantId::SINGLE, &spans).await;
    let one_service = path(r#"{ resource.service.name = "service7" }"#);
    let report = fixture.get(&one_service).await.json();
    assert_eq!(services(&report), ["service7 1 0"]);
    assert_eq!(report["status"], "PARTIAL", "{report}");
    fixture.close().await;

    // The block's metadata shows that no span matches this filter, so only the unfiltered count exceeds the limit.
    let fixture = Fixture::open(Settings::default());
    fixture.send(TenantId::SINGLE, &spans).await;
    fixture.store_live(TenantId::SINGLE).await;
    fixture.limit("read.max_bytes_per_query", "100");
    let report = fixture.get(&path("{ duration > 1h }")).await.json();
    assert_eq!(report["status"], "PARTIAL", "{report}");
    let message = report["message"].as_str().unwrap();
    assert!(message.contains("without the filter failed"), "{message}");
    fixture.close().await;
}

#[tokio::test]
async fn a_service_has_its_versions_and_the_errors_that_began_in_it() {
    let traces = (0..5).flat_map(|trace| {
        let (fails, message) = (trace >= 2, format!("order {trace} has no address"));
        let handler = step(trace, 2, 1, "app", INTERNAL).named(&format!("load /orders/{trace}"));
        let handler = handler
            .event("exception")
            .saying("exception.type", "KeyError")
            .saying("exception.message", message.as_str());
        let spans = [step(trace, 1, 0, "app", SERVER), handler];
        spans.map(|span| {
            failed_if(span, fails)
                .with_resource("service.version", if fails { "2.0" } else { "1.0" })
        })
    });
    let [report] = reports(encode(&Vec::from_iter(traces)), ["&service=app"]).await;
    let versions = report["versions"].as_array().unwrap().iter();
    assert_eq!(
        Vec::from_iter(versions.map(|it| format!("{} {}", it["version"], counts(it)))),
        [r#""2.0" 3 3"#, r#""1.0" 2 0"#]
    );
    assert_eq!(
        report["errorGroups"],
        json!([{"operation": "load /orders/{id}", "type": "KeyError", "message": "order ? has no address", "current": 3.0, "previous": 0.0}])
    );
}

#[tokio::test]
async fn ids_in_span_names_do_not_multiply_the_operations() {
    let named = |trace: u32, name: String| step(trace, 1, 0, "app", SERVER).named(&name);
    let ids = (0..500).map(|n| named(n, format!("GET /users/{n}")));
    let slugs = (500..800).map(|n| {
        failed_if(
            named(n, format!("GET /{}", "z".repeat(n as usize - 499))),
            n == 799,
        )
    });
    let fixture = Fixture::open(Settings::default());
    fixture
        .send(TenantId::SINGLE, &Vec::from_iter(ids.chain(slugs)))
        .await;
    let report = fixture
        .get("/api/services?start=600&end=720&service=app")
        .await
        .json();
    let operations = report["operations"].as_array().unwrap();
    assert_eq!(
        (operations.len(), &report["omittedOperations"]),
        (100, &json!(201))
    );
    assert_eq!(
        (&operations[0]["name"], counts(&operations[0])),
        (&json!("GET /users/{id}"), "500 0".to_owned())
    );
    assert!(operations.iter().any(|it| counts(it) == "1 1"));

    let filter = escaped(&format!("{{ name =~ {} }}", operations[0]["namePattern"]));
    let matching = fixture
        .get(&format!("/api/services?start=600&end=720&q={filter}"))
        .await;
    assert_eq!(services(&matching.json()), ["app 500 0"]);
    fixture.close().await;
}
