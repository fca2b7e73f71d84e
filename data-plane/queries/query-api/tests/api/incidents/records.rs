//! Tests the records that background detection keeps, while a manual clock advances.

mod separation;
mod storage;

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use axum::{Extension, Router};
use prometheus_client::registry::Registry;
use serde_json::{Value, json};
use takt_analysis::TimelineRequest;
use takt_incidents::{Frontends, Incidents};
use takt_kit::{Clock as _, ManualClock};
use takt_model::{TenantId, TimeRange, TraceId, UnixNano};
use takt_policy::access_filter::{AccessFilter, Redaction, VisibilityRule};
use takt_policy::selector::Selector;
use takt_query::scan::ServiceSelection;
use takt_query::{RequestContext, Settings};
use takt_query_log::Erasure;
use takt_store::Store;

use super::{SERVER, SINGLE};
use crate::fixture::{
    Fixture, Span, ask_of, pages_with_incidents, post_nothing_to, span, store_in_memory,
};

/// The minute in which traffic begins, and the one in which most tests inject a fault.
const FIRST: u64 = 6000;
const ONSET: u64 = FIRST + 40;
const REQUESTS_PER_MINUTE: u64 = 6;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Health {
    Healthy,
    Failing,
    Slow,
    VerySlow,
}

fn requests(service: &str, minutes: Range<u64>, health: Health) -> Vec<Span> {
    let interval = 60 / REQUESTS_PER_MINUTE;
    let seconds = (60 * minutes.start + 1..60 * minutes.end).step_by(interval as usize);
    let request = |second: u64| {
        let trace = format!("{second:x}{:02x}", service.as_bytes()[0]);
        let request = span(&trace, 1).of(service).kind(SERVER).named("GET /");
        match health {
            Health::Healthy => request.at(second, 20),
            Health::Failing => request.at(second, 20).failed("no account for wendolyn"),
            Health::Slow => request.at(second, 900),
            Health::VerySlow => request.at(second, 9000),
        }
    };
    seconds.map(request).collect()
}

/// The spans, the records and the time, which outlast a process.
struct World {
    fixture: Fixture,
    store: Store,
    clock: ManualClock,
}

struct Frontend {
    incidents: Incidents,
    context: RequestContext,
    pages: Router,
    registry: Registry,
}

impl World {
    /// Returns a world in which `shop` has been healthy until [`ONSET`].
    async fn new() -> Self {
        let world = Self {
            fixture: Fixture::open(Settings::default()),
            store: store_in_memory(),
            clock: ManualClock::new(UnixNano::from_secs(60 * FIRST)),
        };
        world.pass(ONSET - FIRST, Health::Healthy).await;
        world
    }

    fn minute(&self) -> u64 {
        self.clock.now().as_secs() / 60
    }

    /// Sends the requests of `shop` for some minutes, and advances the clock.
    async fn pass(&self, minutes: u64, health: Health) {
        let period = self.minute()..self.minute() + minutes;
        self.clock.set(UnixNano::from_secs(60 * period.end));
        let spans = requests("shop", period, health);
        self.fixture.send(SINGLE, &spans).await;
    }

    fn start_frontend(&self) -> Frontend {
        self.start_frontend_among(None)
    }

    fn start_frontend_among(&self, frontends: Option<Box<dyn Frontends>>) -> Frontend {
        let clock = Arc::new(self.clock.clone());
        let executor = self.fixture.another_with_clock(Settings::default(), clock);
        let settings = takt_incidents::Settings::default();
        let mut registry = Registry::default();
        let incidents = Incidents::new(settings, &executor, &self.store, frontends, &mut registry);
        Frontend {
            pages: pages_with_incidents(&executor, incidents.clone()),
            context: RequestContext::new(&executor),
            incidents,
            registry,
        }
    }

    /// Lets time pass, runs a round, and returns the incidents of the last hour.
    async fn step(&self, frontend: &Frontend, minutes: u64, health: Health) -> Vec<Value> {
        self.pass(minutes, health).await;
        frontend.examine().await;
        frontend.list("since=1h").await
    }

    /// Returns a frontend that has recorded five minutes of failures, and the record's ID.
    async fn open_incident(&self) -> (Frontend, String) {
        let frontend = self.start_frontend();
        let incidents = self.step(&frontend, 5, Health::Failing).await;
        assert_eq!(periods(&incidents), [(ONSET, None)]);
        let id = incidents[0]["id"].as_str().unwrap().to_owned();
        (frontend, id)
    }
}

impl Frontend {
    async fn examine(&self) {
        let now = self.context.executor().now();
        let tenant = TenantId::for_single_tenant_mode();
        let round = self.incidents.examine_until(&self.context, &tenant, now);
        round.await.unwrap();
    }

    async fn list(&self, parameters: &str) -> Vec<Value> {
        let response = ask_of(&self.pages, &format!("/api/incidents?{parameters}")).await;
        assert_eq!(response.status, 200, "{}", response.text());
        response.json()["incidents"].as_array().unwrap().clone()
    }

    /// Returns the IDs, or else the starts, of the ongoing incidents that a rule with a filter
    /// finds in the last hour.
    async fn ids_for_filtered_rule(&self, alerting: &[String]) -> Vec<String> {
        let end = self.context.executor().now();
        let request = TimelineRequest {
            window: TimeRange {
                start: end.minus(Duration::from_hours(1)),
                end,
            },
            selection: ServiceSelection::default(),
            filter: Some("{ }".to_owned()),
        };
        let tenants = [TenantId::for_single_tenant_mode()];
        let report = self
            .incidents
            .report_for_rule(&self.context, &tenants, &request, alerting);
        let incidents = report.await.unwrap().message.incidents;
        let ongoing = incidents.into_iter().filter(|it| it.end.is_none());
        ongoing
            .map(|it| it.id.unwrap_or_else(|| it.start.to_string()))
            .collect()
    }

    async fn record(&self, id: &str) -> Value {
        let response = ask_of(&self.pages, &format!("/api/incidents/{id}")).await;
        assert_eq!(response.status, 200, "{}", response.text());
        response.json()["incidents"][0].take()
    }

    async fn accept(&self, id: &str) -> u16 {
        let path = format!("/api/incidents/accept/{id}");
        post_nothing_to(&self.pages, &path).await.status
    }

    fn counter(&self, name: &str) -> u64 {
        let mut text = String::new();
        prometheus_client::encoding::text::encode(&mut text, &self.registry).unwrap();
        let prefix = format!("takt_incident_{name}_total ");
        let value = text.lines().find_map(|line| line.strip_prefix(&prefix));
        value.unwrap().parse().unwrap()
    }
}

/// Returns the minutes in which each incident starts and ends.
fn periods(incidents: &[Value]) -> Vec<(u64, Option<u64>)> {
    let minute = |time: &Value| time.as_u64().map(|it| it / 60);
    let period = |it: &Value| (minute(&it["start"]).unwrap(), minute(&it["end"]));
    incidents.iter().map(period).collect()
}

#[tokio::test]
async fn an_incident_keeps_its_id_until_it_ends_and_across_a_restart() {
    let world = World::new().await;
    let (frontend, id) = world.open_incident().await;
    assert_eq!(frontend.record(&id).await["causes"][0]["name"], "shop");
    assert_eq!(frontend.counter("reports_computed"), 0);

    let restarted = world.start_frontend();
    let before_first_round = restarted.list("since=1h").await;
    assert_eq!(before_first_round[0]["id"], id);
    let ongoing = world.step(&restarted, 5, Health::Failing).await;
    assert_eq!(periods(&ongoing), [(ONSET, None)]);
    assert_eq!(ongoing[0]["failedRequests"], 10 * REQUESTS_PER_MINUTE);

    let ended = world.step(&restarted, 5, Health::Healthy).await;
    assert_eq!(periods(&ended), [(ONSET, Some(ONSET + 10))]);
    assert_eq!(ended[0]["id"], id);
    assert_eq!(restarted.accept(&id).await, 409);

    assert!(world.step(&restarted, 70, Health::Healthy).await.is_empty());
    assert_eq!(restarted.record(&id).await["end"], 60 * (ONSET + 10));
    let later = world.step(&restarted, 5, Health::Failing).await;
    assert_ne!(later[0]["id"].as_str().unwrap(), id);
    world.fixture.close().await;
}

#[tokio::test]
async fn a_fault_stays_an_incident_after_its_baseline_has_left_the_timeline() {
    for fault in [Health::Failing, Health::Slow] {
        let world = World::new().await;
        let frontend = world.start_frontend();
        let first = world.step(&frontend, 5, fault).await;
        for _ in 0..7 {
            let incidents = world.step(&frontend, 55, fault).await;
            assert_eq!(periods(&incidents), [(ONSET, None)], "{fault:?}");
            assert_eq!(incidents[0]["id"], first[0]["id"]);
        }
        assert!(frontend.list("since=1h&q=%7B%7D").await.is_empty());
        let in_environment = frontend.list("since=1h&environment=production").await;
        assert_eq!(periods(&in_environment), [(ONSET, None)]);

        let recovery = world.minute();
        let incidents = world.step(&frontend, 4, Health::Healthy).await;
        assert_eq!(periods(&incidents), [(ONSET, Some(recovery))], "{fault:?}");
        world.fixture.close().await;
    }
}

#[tokio::test]
async fn a_rule_with_a_filter_keeps_its_incident_until_the_record_ends() {
    let world = World::new().await;
    let (frontend, id) = world.open_incident().await;
    let alerting = frontend.ids_for_filtered_rule(&[]).await;
    assert_eq!(alerting, [id]);

    for _ in 0..7 {
        world.step(&frontend, 55, Health::Failing).await;
    }
    assert_eq!(frontend.ids_for_filtered_rule(&alerting).await, alerting);
    // The record may concern other spans than those of a rule that has no alert for it.
    assert!(frontend.ids_for_filtered_rule(&[]).await.is_empty());

    world.step(&frontend, 4, Health::Healthy).await;
    assert!(frontend.ids_for_filtered_rule(&alerting).await.is_empty());
    world.fixture.close().await;
}

#[tokio::test]
async fn a_rule_with_a_filter_keeps_an_unrecorded_incident_until_it_recovers() {
    for fault in [Health::Failing, Health::Slow] {
        // No round runs, so the tenant has no records.
        let world = World::new().await;
        let frontend = world.start_frontend();
        world.pass(5, fault).await;
        let alerting = frontend.ids_for_filtered_rule(&[]).await;
        assert_eq!(alerting, [(60 * ONSET).to_string()], "{fault:?}");

        for _ in 0..7 {
            world.pass(55, fault).await;
            let ongoing = frontend.ids_for_filtered_rule(&alerting).await;
            assert_eq!(ongoing, alerting, "{fault:?} at {}", world.minute());
        }
        assert!(frontend.ids_for_filtered_rule(&[]).await.is_empty());

        world.pass(4, Health::Healthy).await;
        assert!(frontend.ids_for_filtered_rule(&alerting).await.is_empty());
        world.fixture.close().await;
    }
}

#[tokio::test]
async fn a_fault_that_only_lessens_keeps_its_record_open() {
    let world = World::new().await;
    let frontend = world.start_frontend();
    let step = async |minutes: u64, failing_percent: u64| {
        let seconds = 60 * world.minute()..60 * (world.minute() + minutes);
        let request = |number: u64| {
            let request = span(&format!("{number:x}ee"), 1).of("shop").kind(SERVER);
            let request = request.named("GET /").at(number / 5, 20);
            if number % 100 < failing_percent {
                request.failed("no account for wendolyn")
            } else {
                request
            }
        };
        let spans = Vec::from_iter((5 * seconds.start..5 * seconds.end).map(request));
        world.fixture.send(SINGLE, &spans).await;
        periods(&world.step(&frontend, minutes, Health::Healthy).await)
    };

    assert!(step(15, 0).await.is_empty());
    let start = world.minute();
    assert_eq!(step(5, 60).await, [(start, None)]);
    assert_eq!(step(4, 4).await, [(start, None)]);
    let in_environment = frontend.list("since=1h&environment=production").await;
    assert_eq!(periods(&in_environment), [(start, None)]);
    let restarted = world.start_frontend().list("since=1h").await;
    assert_eq!(periods(&restarted), [(start, None)]);

    assert_eq!(step(5, 0).await, [(start, Some(start + 9))]);
    world.fixture.close().await;
}

#[tokio::test]
async fn a_record_keeps_its_beginning_after_that_has_left_the_examined_hour() {
    let world = World::new().await;
    let (frontend, id) = world.open_incident().await;
    world.step(&frontend, 4, Health::Healthy).await;
    world.step(&frontend, 5, Health::Slow).await;
    world.step(&frontend, 55, Health::Slow).await;

    let record = frontend.record(&id).await;
    assert_eq!(periods(std::slice::from_ref(&record)), [(ONSET, None)]);
    assert_eq!(record["failedRequests"], 5 * REQUESTS_PER_MINUTE);
    world.fixture.close().await;
}

#[tokio::test]
async fn an_accepted_incident_ends_but_hides_no_later_fault() {
    let world = World::new().await;
    let frontend = world.start_frontend();
    let incidents = world.step(&frontend, 5, Health::Slow).await;
    let id = incidents[0]["id"].as_str().unwrap();
    assert_eq!(frontend.accept("20270105-0630-000000").await, 404);
    assert_eq!(frontend.accept(id).await, 200);
    assert_eq!(frontend.accept(id).await, 200);

    let accepted = (ONSET, Some(ONSET + 5));
    let restarted = world.start_frontend();
    assert_eq!(periods(&restarted.list("since=1h").await), [accepted]);
    let incidents = world.step(&restarted, 20, Health::Slow).await;
    assert_eq!(periods(&incidents), [accepted]);
    let acceptance = json!({"by": "anonymous", "at": 60 * (ONSET + 5)});
    assert_eq!(incidents[0]["accepted"], acceptance);

    let incidents = world.step(&restarted, 5, Health::Failing).await;
    assert_eq!(periods(&incidents), [(ONSET + 25, None), accepted]);
    world.fixture.close().await;
}

#[tokio::test]
async fn accepted_symptoms_are_another_incident_if_they_become_much_worse() {
    let world = World::new().await;
    let frontend = world.start_frontend();
    let incidents = world.step(&frontend, 5, Health::Slow).await;
    frontend.accept(incidents[0]["id"].as_str().unwrap()).await;
    world.step(&frontend, 15, Health::Slow).await;

    let incidents = world.step(&frontend, 5, Health::VerySlow).await;
    let accepted = (ONSET, Some(ONSET + 5));
    assert_eq!(periods(&incidents), [(ONSET + 20, None), accepted]);
    world.fixture.close().await;
}

#[tokio::test]
async fn an_acceptance_hides_no_change_that_begins_in_the_same_minute() {
    let world = World::new().await;
    let frontend = world.start_frontend();
    let incidents = world.step(&frontend, 15, Health::Slow).await;
    frontend.accept(incidents[0]["id"].as_str().unwrap()).await;

    let incidents = world.step(&frontend, 5, Health::VerySlow).await;
    let expected = [(ONSET + 15, None), (ONSET, Some(ONSET + 15))];
    assert_eq!(periods(&incidents), expected);
    let in_environment = frontend.list("since=1h&environment=production").await;
    assert_eq!(periods(&in_environment), expected);
    world.fixture.close().await;
}

#[tokio::test]
async fn a_service_that_has_long_been_slow_gets_another_incident_if_it_fails() {
    let world = World::new().await;
    let frontend = world.start_frontend();
    world.step(&frontend, 5, Health::Slow).await;
    for _ in 0..6 {
        world.step(&frontend, 55, Health::Slow).await;
    }

    let failing = world.minute();
    let incidents = world.step(&frontend, 5, Health::Failing).await;
    assert_eq!(periods(&incidents)[0], (failing, None));
    assert_eq!(incidents[1]["start"], 60 * ONSET);
    world.fixture.close().await;
}

#[tokio::test]
async fn a_report_on_some_spans_has_the_ids_and_acceptances_of_the_records() {
    let world = World::new().await;
    let (frontend, id) = world.open_incident().await;
    let selections = ["since=1h&q=%7B%7D", "since=1h&environment=production"];
    for selection in selections {
        assert_eq!(frontend.list(selection).await[0]["id"], id);
    }

    assert_eq!(frontend.accept(&id).await, 200);
    world.pass(3, Health::Failing).await;
    for selection in selections {
        let incidents = frontend.list(selection).await;
        assert_eq!(periods(&incidents), [(ONSET, Some(ONSET + 5))]);
    }
    world.fixture.close().await;
}

#[tokio::test]
async fn spans_that_arrive_late_withdraw_an_incident_about_their_absence() {
    let world = World::new().await;
    let frontend = world.start_frontend();
    world.clock.set(UnixNano::from_secs(60 * (ONSET + 8)));
    frontend.examine().await;
    let missing = frontend.list("since=1h").await;
    assert_eq!(missing[0]["causes"][0]["kind"], "telemetry");

    let late = requests("shop", ONSET..ONSET + 8, Health::Healthy);
    world.fixture.send(SINGLE, &late).await;
    assert!(world.step(&frontend, 1, Health::Healthy).await.is_empty());
    let record = frontend.record(missing[0]["id"].as_str().unwrap()).await;
    assert_eq!(record["end"], record["start"]);
    world.fixture.close().await;
}

#[tokio::test]
async fn history_that_is_imported_into_an_examined_range_is_computed_on_request() {
    let world = World::new().await;
    let frontend = world.start_frontend();
    frontend.examine().await;
    for _ in 0..3 {
        assert!(world.step(&frontend, 40, Health::Healthy).await.is_empty());
    }
    assert!(frontend.list("since=150m").await.is_empty());
    assert_eq!(frontend.counter("reports_computed"), 0);

    let healthy = requests("bank", FIRST..ONSET, Health::Healthy);
    let failing = requests("bank", ONSET..ONSET + 5, Health::Failing);
    let recovered = requests("bank", ONSET + 5..world.minute(), Health::Healthy);
    let imported = [healthy, failing, recovered].concat();
    world.fixture.send(SINGLE, &imported).await;
    world.step(&frontend, 1, Health::Healthy).await;

    let incidents = frontend.list("since=150m").await;
    assert_eq!(periods(&incidents), [(ONSET, Some(ONSET + 5))]);
    assert_eq!(incidents[0]["id"], Value::Null);
    world.fixture.close().await;
}

#[tokio::test]
async fn a_record_is_listed_by_service_and_in_the_steps_of_a_long_range() {
    let world = World::new().await;
    let (frontend, id) = world.open_incident().await;
    assert_eq!(frontend.list("since=1h&service=shop").await[0]["id"], id);
    assert!(frontend.list("since=1h&namespace=other").await.is_empty());

    let chart = &frontend.list("since=12h").await[0]["chart"];
    assert_eq!(chart["start"].as_u64().unwrap() % 600, 0);
    let values = chart["values"].as_array().unwrap();
    assert_eq!(values[values.len() - 2..], [json!(0.0), json!(1.0)]);
    assert_eq!(frontend.counter("reports_computed"), 0);

    let unknown = ask_of(&frontend.pages, "/api/incidents?since=1h&service=shpo").await;
    assert!(unknown.warning.unwrap().contains("no service `shpo`"));
    world.fixture.close().await;
}

#[tokio::test]
async fn a_computed_report_with_long_steps_has_the_exact_start_of_a_record() {
    let world = World::new().await;
    let frontend = world.start_frontend();
    world.pass(3, Health::Healthy).await;
    let recorded = world.step(&frontend, 17, Health::Failing).await;

    let restarted = world.start_frontend();
    let incidents = restarted.list("since=12h").await;
    assert_eq!(restarted.counter("reports_computed"), 1);
    assert_eq!(periods(&incidents), [(ONSET + 3, None)]);
    assert_eq!(incidents[0]["summary"], recorded[0]["summary"]);
    world.fixture.close().await;
}

#[tokio::test]
async fn a_tenant_that_has_stopped_sending_is_not_examined_again() {
    let world = World::new().await;
    let frontend = world.start_frontend();
    world.clock.set(UnixNano::from_secs(60 * (ONSET + 8)));
    frontend.examine().await;
    let missing = frontend.list("since=1h").await;
    assert_eq!(missing[0]["causes"][0]["kind"], "telemetry");

    world.clock.set(UnixNano::from_secs(60 * (ONSET + 9)));
    let rounds = frontend.counter("rounds");
    // The first call only notes that a rule has run the previous round.
    for _ in 0..2 {
        frontend.incidents.examine_tenants(&[].into()).await;
    }
    assert_eq!(frontend.counter("rounds"), rounds);
    world.fixture.close().await;
}

#[tokio::test]
async fn a_restricted_reader_learns_nothing_from_the_records() {
    let rule = VisibilityRule {
        allow: Vec::new(),
        deny: vec![Selector::parse(r#"{ resource.service.name = "shop" }"#).unwrap()],
    };
    let filter = Arc::new(AccessFilter {
        rules: [(TenantId::for_single_tenant_mode(), vec![rule])].into(),
        redaction: Redaction::default(),
    });
    let world = World::new().await;
    let (mut frontend, id) = world.open_incident().await;
    frontend.pages = frontend.pages.layer(Extension(filter));

    assert!(frontend.list("since=1h").await.is_empty());
    assert_eq!(frontend.accept(&id).await, 404);
    let existing = ask_of(&frontend.pages, &format!("/api/incidents/{id}")).await;
    let missing = ask_of(&frontend.pages, "/api/incidents/none").await;
    assert_eq!((existing.status, missing.status), (404, 404));
    assert_eq!(existing.text().replace(&id, "none"), missing.text());
    world.fixture.close().await;
}

#[tokio::test]
async fn a_redaction_removes_its_traces_and_values_but_no_acceptance() {
    let world = World::new().await;
    let (frontend, id) = world.open_incident().await;
    let tenant = TenantId::for_single_tenant_mode();
    let unrelated = Erasure::new(r#"{ .user = "other-user" }"#, [].into(), None);
    frontend
        .incidents
        .erase_records(&tenant, &unrelated)
        .await
        .unwrap();

    assert!(frontend.record(&id).await.to_string().contains("wendolyn"));
    assert_eq!(frontend.accept(&id).await, 200);
    let quoted = Erasure::new(r#"{ .user = "wendolyn" }"#, [].into(), None);
    frontend
        .incidents
        .erase_records(&tenant, &quoted)
        .await
        .unwrap();
    assert!(!frontend.record(&id).await.to_string().contains("wendolyn"));

    let examples = async || frontend.record(&id).await["causes"][0]["examples"].take();
    let before = examples().await;
    let trace = TraceId::parse(before[0].as_str().unwrap()).unwrap();
    let deletion = Erasure::new("", [trace].into(), None);
    frontend
        .incidents
        .erase_records(&tenant, &deletion)
        .await
        .unwrap();
    let after = examples().await;
    assert_eq!(
        after.as_array().unwrap()[..],
        before.as_array().unwrap()[1..]
    );

    let incidents = world.step(&frontend, 3, Health::Failing).await;
    assert_eq!(periods(&incidents), [(ONSET, Some(ONSET + 5))]);
    assert!(!frontend.record(&id).await.to_string().contains("wendolyn"));

    let named = Erasure::new(r#"{ name = "GET /" }"#, [].into(), None);
    frontend
        .incidents
        .erase_records(&tenant, &named)
        .await
        .unwrap();
    let response = ask_of(&frontend.pages, &format!("/api/incidents/{id}")).await;
    assert_eq!(response.status, 404);
    assert_eq!(frontend.list("since=1h").await[0]["id"], Value::Null);
    world.fixture.close().await;
}

#[tokio::test]
async fn only_active_tenants_are_examined_and_a_healthy_one_is_neither_saved_nor_billed() {
    let world = World::new().await;
    let frontend = world.start_frontend();
    let tenant = TenantId::for_single_tenant_mode();
    world.fixture.store_live(SINGLE).await;

    frontend
        .incidents
        .examine_tenants(&[tenant.clone()].into())
        .await;
    world.pass(1, Health::Healthy).await;
    frontend.incidents.examine_tenants(&[].into()).await;

    assert_eq!(frontend.counter("rounds"), 1);
    assert_eq!(
        world.store.read_incident_records(&tenant).await.unwrap(),
        None
    );
    assert_eq!(world.fixture.used("queried_bytes"), 0);
    frontend.list("since=1h&q=%7B%7D").await;
    assert!(world.fixture.used("queried_bytes") > 0);
    world.fixture.close().await;
}
