//! Tests that an acceptance, an environment or an open record hides no other fault.

use axum::body::Body;
use http::Request;
use serde_json::Value;
use takt_model::TenantId;
use takt_query_log::Erasure;
use tower::ServiceExt as _;

use super::{Frontend, Health, ONSET, SERVER, SINGLE, World, periods};
use crate::fixture::{Span, span};
use crate::incidents::CLIENT;

impl World {
    /// Like [`step`](Self::step), but also sends the spans that `traffic` returns for each second.
    async fn play(
        &self,
        frontend: &Frontend,
        minutes: u64,
        traffic: impl Fn(u64) -> Vec<Span>,
    ) -> Vec<Value> {
        let seconds = 60 * self.minute()..60 * (self.minute() + minutes);
        let spans = Vec::from_iter(seconds.flat_map(traffic));
        self.fixture.send(SINGLE, &spans).await;
        self.step(frontend, minutes, Health::Healthy).await
    }
}

impl Frontend {
    async fn undo_acceptance(&self, id: &str) -> u16 {
        let request = Request::delete(format!("/api/incidents/accept/{id}"));
        let response = self
            .pages
            .clone()
            .oneshot(request.body(Body::empty()).unwrap());
        response.await.unwrap().status().as_u16()
    }
}

/// The percentage of requests that fail, as a multiple of 5, and their error.
#[derive(Clone, Copy)]
struct Failures(u64, &'static str);

const NO_FAILURES: Failures = Failures(0, "");

impl Failures {
    fn apply(self, second: u64, request: Span) -> Span {
        if 5 * (second % 20) < self.0 {
            request.failed(self.1)
        } else {
            request
        }
    }
}

fn pay(second: u64, environment: &str, failures: Failures) -> Span {
    let trace = format!("{second:x}{:02x}", environment.len());
    let request = span(&trace, 1).of("pay").kind(SERVER).named("POST /pay");
    let request = request.with_resource("deployment.environment.name", environment);
    failures.apply(second, request.at(second, 20))
}

fn id_of(incident: &Value) -> &str {
    incident["id"].as_str().unwrap()
}

#[tokio::test]
async fn an_acceptance_hides_no_outage_of_the_same_endpoint() {
    let cases = [
        (Failures(15, "no cart"), Failures(95, "database is down")),
        (Failures(60, "no cart"), Failures(100, "no cart")),
    ];
    for (usual, outage) in cases {
        let world = World::new().await;
        let frontend = world.start_frontend();
        let play = async |minutes: u64, failures: Failures| {
            let traffic = |second| vec![pay(second, "production", failures)];
            world.play(&frontend, minutes, traffic).await
        };
        play(20, NO_FAILURES).await;

        let start = world.minute();
        let incidents = play(10, usual).await;
        assert_eq!(frontend.accept(id_of(&incidents[0])).await, 200);
        let accepted = (start, Some(start + 10));
        assert_eq!(periods(&play(5, usual).await), [accepted]);

        let incidents = play(5, outage).await;
        assert_eq!(periods(&incidents), [(start + 15, None), accepted]);
        let incidents = play(5, usual).await;
        assert!(
            incidents.iter().all(|it| it["end"].is_u64()),
            "{incidents:?}"
        );
        world.fixture.close().await;
    }
}

#[tokio::test]
async fn an_undone_acceptance_opens_the_incident_until_it_recovers() {
    let world = World::new().await;
    let (frontend, id) = world.open_incident().await;
    assert_eq!(frontend.accept(&id).await, 200);
    world.step(&frontend, 5, Health::Failing).await;

    assert_eq!(frontend.undo_acceptance("20270105-0630-000000").await, 404);
    assert_eq!(frontend.undo_acceptance(&id).await, 200);
    assert_eq!(frontend.record(&id).await["accepted"], Value::Null);
    let incidents = world.step(&frontend, 5, Health::Failing).await;
    assert_eq!(periods(&incidents), [(ONSET, None)]);
    assert_eq!(incidents[0]["id"], id);

    world.step(&frontend, 5, Health::Healthy).await;
    assert_eq!(frontend.undo_acceptance(&id).await, 200);
    let incidents = frontend.list("since=1h").await;
    assert_eq!(periods(&incidents), [(ONSET, Some(ONSET + 15))]);
    world.fixture.close().await;
}

#[tokio::test]
async fn each_environment_has_its_own_records() {
    let world = World::new().await;
    let frontend = world.start_frontend();
    let play = async |minutes: u64, staging: Failures, production: Failures| {
        let traffic = |second| {
            vec![
                pay(second, "staging", staging),
                pay(second, "production", production),
            ]
        };
        world.play(&frontend, minutes, traffic).await
    };
    let (bad_settings, no_gateway) = (Failures(50, "bad settings"), Failures(40, "no gateway"));
    play(20, NO_FAILURES, NO_FAILURES).await;

    let start = world.minute();
    let staging = play(5, bad_settings, NO_FAILURES).await.remove(0);
    assert_eq!(staging["environment"], "staging");
    assert_eq!(play(5, bad_settings, no_gateway).await.len(), 2);
    assert_eq!(frontend.accept(id_of(&staging)).await, 200);
    play(2, bad_settings, no_gateway).await;

    for filter in ["", "&q=%7B%7D"] {
        let parameters = format!("since=1h&environment=production{filter}");
        let incidents = frontend.list(&parameters).await;
        assert_eq!(periods(&incidents), [(start + 5, None)]);
        let record = frontend.record(id_of(&incidents[0])).await.to_string();
        assert!(
            record.contains("no gateway") && !record.contains("bad settings"),
            "{record}"
        );
    }
    world.fixture.close().await;
}

#[tokio::test]
async fn a_service_without_an_environment_has_one_record_for_all() {
    let world = World::new().await;
    let seconds = 60 * (ONSET - 20)..60 * (ONSET + 5);
    let both = |second| ["staging", "production"].map(|it| pay(second, it, NO_FAILURES));
    world
        .fixture
        .send(SINGLE, &Vec::from_iter(seconds.flat_map(both)))
        .await;

    let (frontend, id) = world.open_incident().await;
    assert_eq!(frontend.record(&id).await["environment"], Value::Null);
    assert_eq!(
        frontend.list("since=1h&environment=staging").await[0]["id"],
        id
    );
    world.fixture.close().await;
}

/// Returns a request to `web`, which calls `api` and `search`, and fails with either.
fn fan_out(second: u64, api: Failures, search: Failures) -> Vec<Span> {
    let part = |id| span(&format!("{second:x}aa"), id).at(second, 20);
    let mut root = part(1).of("web").kind(SERVER).named("GET /");
    let mut spans = Vec::new();
    for (id, service, failures) in [(2, "api", api), (4, "search", search)] {
        let passed_on = Failures(failures.0, "");
        let client = part(id).of("web").kind(CLIENT).under(1);
        let server = part(id + 1).of(service).kind(SERVER).under(id);
        spans.push(passed_on.apply(second, client));
        spans.push(failures.apply(second, server.named("GET /item")));
        root = passed_on.apply(second, root);
    }
    spans.push(root);
    spans
}

#[tokio::test]
async fn a_later_fault_behind_the_same_endpoint_changes_no_open_record() {
    for delay in [6, 18] {
        let world = World::new().await;
        let frontend = world.start_frontend();
        let play = async |minutes: u64, api: Failures, search: Failures| {
            let traffic = |second| fan_out(second, api, search);
            world.play(&frontend, minutes, traffic).await
        };
        let (no_plan, no_index) = (Failures(20, "no plan"), Failures(100, "no index"));
        play(20, NO_FAILURES, NO_FAILURES).await;

        let start = world.minute();
        let first = play(delay, no_plan, NO_FAILURES).await.remove(0);
        for _ in 0..3 {
            let incidents = play(5, no_plan, no_index).await;
            let find = |cause: &str| {
                let found = incidents.iter().find(|it| it["causes"][0]["name"] == cause);
                found.unwrap_or_else(|| panic!("no incident of {cause}: {incidents:?}"))
            };
            assert_eq!(find("api")["id"], first["id"]);
            assert_eq!(find("api")["start"], 60 * start);
            assert_eq!(find("search")["start"], 60 * (start + delay));
            assert_eq!(incidents.len(), 2, "{incidents:?}");
        }
        world.fixture.close().await;
    }
}

#[tokio::test]
async fn an_established_cause_gives_way_to_its_upstream_cause() {
    let world = World::new().await;
    let frontend = world.start_frontend();
    let start = ONSET + 20;
    let part = |second: u64, id: u8| {
        let part = span(&format!("{second:x}bb"), id).at(second, 20);
        if second < 60 * start {
            part
        } else {
            part.failed("no stock")
        }
    };
    let request = |second| vec![part(second, 1).of("api").kind(SERVER).named("GET /")];
    let call = |second| {
        let client = part(second, 2).of("api").kind(CLIENT).under(1);
        let server = part(second, 3).of("stock").kind(SERVER).under(2);
        vec![client, server.named("GET /item")]
    };

    // Until the spans of the calls arrive, the failures seem to begin in `api`.
    let first = world.play(&frontend, 25, request).await.remove(0);
    assert_eq!(first["causes"][0]["name"], "api");

    let late = Vec::from_iter((60 * ONSET..60 * world.minute()).flat_map(call));
    world.fixture.send(SINGLE, &late).await;
    let traffic = |second| [request(second), call(second)].concat();
    let incidents = world.play(&frontend, 1, traffic).await;
    assert_eq!(periods(&incidents), [(start, None)]);
    assert_eq!(incidents[0]["id"], first["id"]);

    let record = frontend.record(id_of(&first)).await;
    assert_eq!(record["causes"][0]["name"], "stock", "{record:#}");
    world.fixture.close().await;
}

#[tokio::test]
async fn the_incident_of_a_rule_with_a_filter_outlasts_its_record() {
    let world = World::new().await;
    let (frontend, id) = world.open_incident().await;
    let start = (60 * ONSET).to_string();
    let alerting = [id, start.clone()];

    let tenant = TenantId::for_single_tenant_mode();
    let erasure = Erasure::new(r#"{ name = "GET /" }"#, [].into(), None);
    let erased = frontend.incidents.erase_records(&tenant, &erasure).await;
    assert_eq!(erased, Ok(()));
    world.pass(6 * 60, Health::Failing).await;
    assert_eq!(frontend.ids_for_filtered_rule(&alerting).await, [start]);

    world.pass(4, Health::Healthy).await;
    assert!(frontend.ids_for_filtered_rule(&alerting).await.is_empty());
    world.fixture.close().await;
}
