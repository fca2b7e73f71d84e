//! Incidents, error groups and slow statements, on 40 minutes of traffic whose last ten minutes have a fault.

mod causes;
mod paging;
mod records;

use std::sync::Arc;

use axum::Extension;
use serde_json::{Value, json};
use takt_model::TenantId;
use takt_policy::access_filter::{AccessFilter, Redaction, VisibilityRule};
use takt_policy::selector::Selector;
use takt_query::Settings;

use crate::fixture::{Fixture, Random, Span, ask_of, pages_of, span};
use crate::queries::escaped;
use crate::services::roll_up;

const SINGLE: &str = TenantId::SINGLE;
const START: u64 = 6000;
const ONSET: u64 = 7800;
const END: u64 = 8400;
const SERVER: i32 = 2;
const CLIENT: i32 = 3;
const PRODUCER: i32 = 4;
const CONSUMER: i32 = 5;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Fault {
    None,
    NewException,
    Crash,
    SlowPod,
    SlowNode,
    SlowStatement,
    SlowDatabase,
    SlowHost,
}

/// Returns a request to `web`, which calls `cart` and `payment`. Both query one database, and `payment` calls a bank.
fn request(second: u64, fault: Fault, random: &mut Random) -> Vec<Span> {
    let trace = format!("{second:x}");
    let about = |random: &mut Random, millis: u64| millis * (75 + random.below(51) as u64) / 100;
    let (mut spans, mut longest, mut has_failed) = (Vec::new(), 0, false);
    let web = |id, name, kind| span(&trace, id).of("web").named(name).kind(kind);
    for (id, service, table) in [(10, "cart", "carts"), (20, "payment", "payments")] {
        let (pod, is_payment) = (random.below(3), service == "payment");
        let client = web(id, "POST", CLIENT)
            .under(1)
            .with("server.address", service);
        if fault == Fault::Crash && is_payment {
            spans.push(client.at(second, 1).failed("connection refused"));
            has_failed = true;
            continue;
        }
        let is_new = fault == Fault::NewException && is_payment && pod == 0;
        let step = |id, name: &str, kind| {
            let span = span(&trace, id).of(service).named(name).kind(kind);
            span.with_resource("service.version", if is_new { "3.2.0" } else { "3.1.0" })
                .with_resource("k8s.pod.name", &format!("{service}-{pod}"))
                .with_resource("k8s.node.name", &format!("node-{pod}"))
        };
        let factor = |is_slow| if is_slow { 8 } else { 1 };
        let is_slow =
            pod == 1 && (fault == Fault::SlowNode || (fault == Fault::SlowPod && is_payment));
        let own = about(random, 20 * factor(is_slow));
        let mut waited = about(
            random,
            30 * factor(
                fault == Fault::SlowDatabase || (fault == Fault::SlowStatement && is_payment),
            ),
        );
        let query = step(id + 2, "SELECT", CLIENT)
            .under(id + 1)
            .at(second, waited);
        let statement = format!("SELECT * FROM {table} WHERE id = {second}");
        spans.push(
            query
                .with("db.system.name", "postgresql")
                .with("db.query.text", &*statement),
        );
        if is_payment {
            let millis = about(random, 30 * factor(fault == Fault::SlowHost));
            let call = step(id + 3, "POST", CLIENT)
                .under(id + 1)
                .at(second, millis);
            spans.push(call.with("server.address", "bank.example.com"));
            waited = waited.max(millis);
        }
        let (server, client) = (
            step(id + 1, "handle", SERVER)
                .under(id)
                .at(second, own + waited),
            client.at(second, own + waited + 2),
        );
        longest = longest.max(own + waited + 2);
        if is_new {
            let server = server
                .failed("")
                .event("exception")
                .saying("exception.type", "NullPointerException");
            spans.extend([
                server.saying("exception.message", &*format!("order {second} is null")),
                client.failed(""),
            ]);
            has_failed = true;
        } else if is_payment && random.below(30) == 0 {
            spans.extend([server.failed("card declined"), client.failed("")]);
        } else {
            spans.extend([server, client]);
        }
    }
    let root = web(1, "POST /checkout", SERVER).at(second, longest + about(random, 10));
    spans.push(if has_failed { root.failed("") } else { root });
    spans
}

fn traffic(fault: Fault) -> Vec<Span> {
    let random = &mut Random(7);
    let seconds = (START + 1..END).step_by(4);
    Vec::from_iter(
        seconds.flat_map(|it| request(it, if it > ONSET { fault } else { Fault::None }, random)),
    )
}

async fn fixture(fault: Fault) -> Fixture {
    let fixture = Fixture::open(Settings::default());
    fixture.send(SINGLE, &traffic(fault)).await;
    fixture
}

async fn get(fixture: &Fixture, path: &str) -> Value {
    let response = fixture.get(path).await;
    assert_eq!(response.status, 200, "{}", response.text());
    assert_eq!(response.json()["status"], "COMPLETE");
    response.json()
}

fn incidents_from(start: u64) -> String {
    format!("/api/incidents?start={start}&end={END}")
}

/// Asserts that a fault gives one incident, whose first cause has the fields of `expected`.
async fn assert_cause(fault: Fault, expected: Value) {
    let fixture = fixture(fault).await;
    let incidents = get(&fixture, &incidents_from(START)).await["incidents"].take();
    assert_eq!(incidents.as_array().unwrap().len(), 1, "{incidents:#}");
    let (incident, cause) = (&incidents[0], &incidents[0]["causes"][0]);
    assert_eq!(
        (&incident["start"], &incident["end"]),
        (&json!(ONSET), &Value::Null)
    );
    for key in ["kind", "name", "version", "pod", "statement"] {
        assert_eq!(cause[key], expected[key], "{incident:#}");
    }
    let example = u64::from_str_radix(cause["examples"][0].as_str().unwrap(), 16).unwrap();
    assert!(example > ONSET);
    fixture.close().await;
}

#[tokio::test]
async fn a_service_is_narrowed_to_its_pod_or_statement() {
    assert_cause(
        Fault::SlowPod,
        json!({"kind": "service", "name": "payment", "pod": "payment-1"}),
    )
    .await;
    let statement = "SELECT * FROM payments WHERE id = ?";
    assert_cause(
        Fault::SlowStatement,
        json!({"kind": "service", "name": "payment", "statement": statement}),
    )
    .await;
}

#[tokio::test]
async fn a_node_or_database_is_the_cause_if_several_services_suffer() {
    assert_cause(Fault::SlowNode, json!({"kind": "node", "name": "node-1"})).await;
    assert_cause(
        Fault::SlowDatabase,
        json!({"kind": "database", "name": "postgresql"}),
    )
    .await;
}

#[tokio::test]
async fn a_callee_without_spans_can_be_the_cause() {
    assert_cause(Fault::Crash, json!({"kind": "service", "name": "payment"})).await;
    assert_cause(
        Fault::SlowHost,
        json!({"kind": "external", "name": "bank.example.com"}),
    )
    .await;
}

#[tokio::test]
async fn a_symptom_has_the_kind_of_its_dependency() {
    let cases = [
        (Fault::Crash, "payment", "service"),
        (Fault::SlowHost, "bank.example.com", "external"),
    ];
    for (fault, dependency, kind) in cases {
        let fixture = fixture(fault).await;
        let report = get(&fixture, &incidents_from(START)).await;
        let symptoms = report["incidents"][0]["symptoms"].as_array().unwrap();
        let symptom = symptoms.iter().find(|it| it["dependency"] == dependency);
        assert_eq!(symptom.unwrap()["dependencyKind"], kind, "{report}");
        fixture.close().await;
    }
}

#[tokio::test]
async fn a_service_that_always_fails_a_little_is_no_incident() {
    let fixture = fixture(Fault::None).await;
    assert_eq!(
        get(&fixture, &incidents_from(START)).await["incidents"],
        json!([])
    );
    fixture.close().await;
}

#[tokio::test]
async fn an_incident_is_the_same_from_rollups_and_in_a_range_that_starts_late() {
    let live = fixture(Fault::NewException).await;
    let expected = get(&live, &incidents_from(START)).await;
    let incident = &expected["incidents"][0];
    let summary = incident["summary"].as_str().unwrap();
    assert!(summary.starts_with("web fails 3"), "{summary}");
    assert!(summary.ends_with("% of requests to POST /checkout, because payment 3.2.0 throws a new NullPointerException."), "{summary}");
    assert_eq!(
        incident["endpoints"][0],
        json!({"service": "web", "name": "POST /checkout"})
    );

    let stored = Fixture::open(Settings::default());
    stored
        .store_spans(SINGLE, &traffic(Fault::NewException))
        .await;
    roll_up(&stored).await;
    assert_eq!(get(&stored, &incidents_from(START)).await, expected);
    let filter = escaped(r#"{ resource.service.name != "cart" }"#);
    for parameters in [
        "",
        "&service=payment",
        "&environment=production",
        &format!("&q={filter}"),
    ] {
        let late = get(&stored, &(incidents_from(ONSET + 300) + parameters)).await;
        assert_eq!(
            (
                &late["incidents"][0]["start"],
                &late["incidents"][0]["summary"]
            ),
            (&json!(ONSET), &json!(summary)),
            "{parameters}"
        );
    }
    let unaffected = get(&stored, &(incidents_from(START) + "&service=cart")).await;
    assert_eq!(unaffected["incidents"], json!([]));
    live.close().await;
    stored.close().await;
}

#[tokio::test]
async fn a_lower_sample_rate_is_no_loss_of_traffic() {
    for (state, incidents) in [("ot=th:f", 0), ("", 1)] {
        let (fixture, random) = (Fixture::open(Settings::default()), &mut Random(7));
        let before = (START + 1..ONSET).step_by(4).map(|it| (it, ""));
        let seconds = before.chain((ONSET + 1..END).step_by(64).map(|it| (it, state)));
        let spans = seconds.flat_map(|(second, state)| {
            request(second, Fault::None, random)
                .into_iter()
                .map(|it| it.state(state))
        });
        fixture.send(SINGLE, &Vec::from_iter(spans)).await;
        fixture.sample(SINGLE).await;
        let found = get(&fixture, &incidents_from(START)).await["incidents"].take();
        assert_eq!(found.as_array().unwrap().len(), incidents, "{found:#}");
        assert!(incidents == 0 || found[0]["causes"][0]["kind"] == "telemetry");
        fixture.close().await;
    }
}

#[tokio::test]
async fn a_label_policy_hides_causes_errors_and_statements() {
    let rule = VisibilityRule {
        allow: Vec::new(),
        deny: vec![Selector::parse(r#"{ resource.service.name = "payment" }"#).unwrap()],
    };
    let filter = Arc::new(AccessFilter {
        rules: [(TenantId::for_single_tenant_mode(), vec![rule])].into(),
        redaction: Redaction::default(),
    });
    let fixture = fixture(Fault::NewException).await;
    let restricted = pages_of(&fixture.executor).layer(Extension(filter));
    for route in ["incidents", "errors", "statements"] {
        let path = format!("/api/{route}?start={START}&end={END}");
        let reveals = |text: String| {
            ["NullPointer", "3.2.0", "payments"]
                .iter()
                .any(|it| text.contains(it))
        };
        let response = ask_of(&restricted, &path).await;
        assert!(
            response.status == 200 && !reveals(response.text()),
            "{}",
            response.text()
        );
        assert!(reveals(fixture.get(&path).await.text()), "{route}");
    }
    fixture.close().await;
}

#[tokio::test]
async fn a_new_error_and_a_new_version_are_marked() {
    let fixture = fixture(Fault::NewException).await;
    let range = format!("start={}&end={END}", ONSET - 600);
    let groups = get(&fixture, &format!("/api/errors?{range}")).await["groups"].take();
    let keys = ["service", "type", "message", "isNew"];
    let rows = Vec::from_iter(
        groups
            .as_array()
            .unwrap()
            .iter()
            .map(|it| json!(keys.map(|key| &it[key]))),
    );
    assert_eq!(
        rows,
        [
            json!(["payment", "NullPointerException", "order ? is null", true]),
            json!(["payment", "", "card declined", false])
        ]
    );
    let (new, count) = (&groups[0], &groups[0]["count"]);
    assert_eq!(
        (&new["firstSeen"], &new["lastSeen"]),
        (&json!(ONSET), &json!(END))
    );
    assert_eq!(new["versions"], json!([{"name": "3.2.0", "count": count}]));
    let trend = Vec::from_iter(
        new["trend"]
            .as_array()
            .unwrap()
            .iter()
            .map(|it| it.as_f64().unwrap()),
    );
    assert_eq!(
        (trend.len(), Some(trend[10..].iter().sum())),
        (20, count.as_f64())
    );

    let report = get(
        &fixture,
        &format!("/api/services?service=payment&points=20&{range}"),
    )
    .await;
    let versions = report["versions"].as_array().unwrap().iter();
    let versions = Vec::from_iter(versions.map(|it| json!([it["version"], it["firstSeen"]])));
    assert_eq!(versions, [json!(["3.1.0", null]), json!(["3.2.0", ONSET])]);
    fixture.close().await;
}

#[tokio::test]
async fn statements_are_listed_without_literals_and_slowest_first() {
    let fixture = fixture(Fault::SlowStatement).await;
    let path = format!("/api/statements?start={ONSET}&end={END}");
    for (service, tables) in [
        ("", &["payments", "carts"][..]),
        ("cart", &["carts"]),
        ("web", &[]),
    ] {
        let report = get(&fixture, &format!("{path}&service={service}")).await;
        let rows = report["statements"].as_array().unwrap().iter();
        let expected = tables
            .iter()
            .map(|it| json!([format!("SELECT * FROM {it} WHERE id = ?"), 150.0]));
        assert_eq!(
            Vec::from_iter(rows.map(|it| json!([it["statement"], it["calls"]]))),
            Vec::from_iter(expected)
        );
    }
    for route in ["incidents", "errors", "statements"] {
        assert_eq!(
            fixture.get(&format!("/api/{route}?q=%7B")).await.status,
            400
        );
    }
    fixture.close().await;
}

#[tokio::test]
async fn statement_totals_do_not_grow_with_an_empty_part_of_the_range() {
    let fixture = fixture(Fault::None).await;
    let report = get(
        &fixture,
        &format!("/api/statements?start=60&end={END}&service=cart"),
    )
    .await;
    assert_eq!(
        report["statements"][0]["calls"].as_f64().unwrap().round(),
        600.0
    );
    fixture.close().await;
}

/// Returns the incidents of a service that handles `requests(second)` every four seconds, each in a trace of its own.
async fn incidents_of(requests: impl FnMut(u64, &dyn Fn(u64) -> Span) -> Vec<Span>) -> Value {
    report_of(requests).await["incidents"].take()
}

async fn report_of(mut requests: impl FnMut(u64, &dyn Fn(u64) -> Span) -> Vec<Span>) -> Value {
    let fixture = Fixture::open(Settings::default());
    let spans = (START + 1..END).step_by(4).flat_map(|second| {
        requests(second, &|number| {
            span(&format!("{second:x}{number:02x}"), 1)
                .of("cart")
                .kind(SERVER)
        })
    });
    fixture.send(SINGLE, &Vec::from_iter(spans)).await;
    let report = get(&fixture, &incidents_from(START)).await;
    fixture.close().await;
    report
}
