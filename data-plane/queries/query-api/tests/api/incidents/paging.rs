//! Tests which changes are incidents, and that their causes follow dependencies.

use serde_json::{Value, json};

use super::{CLIENT, CONSUMER, ONSET, PRODUCER, SERVER, get, incidents_of, report_of};
use crate::fixture::{Fixture, Span, span};
use takt_model::TenantId;
use takt_query::Settings;

/// The spans of one request to `caller`, which calls `callee`.
struct Call {
    root: Span,
    client: Span,
    server: Span,
}

impl Call {
    fn new(second: u64, number: u64, [caller, callee]: [&str; 2], millis: u64) -> Self {
        let new = |id, service, kind| {
            let span = span(&format!("{second:x}{number:02x}"), id);
            span.of(service).kind(kind)
        };
        let client = new(2, caller, CLIENT).under(1).named("GET");
        let server = new(3, callee, SERVER).under(2).named("GET /item");
        let root = new(1, caller, SERVER).named(&format!("GET /{callee}"));
        Self {
            root: root.at(second, millis + 50),
            client: client.with("server.address", callee).at(second, millis + 1),
            server: server.at(second, millis),
        }
    }

    fn to_api(second: u64, number: u64) -> Self {
        Self::new(second, number, ["web", "api"], 4)
    }

    fn succeed(self) -> Vec<Span> {
        vec![self.root, self.client, self.server]
    }

    fn fail(self, message: &str) -> Vec<Span> {
        let Self {
            root,
            client,
            server,
        } = self;
        vec![root.failed(""), client.failed(""), server.failed(message)]
    }

    fn reject_with_401(self) -> Vec<Span> {
        let client = self.client.with("http.response.status_code", 401);
        vec![self.root, client.failed("401"), self.server]
    }
}

fn health_check(second: u64, service: &str) -> Span {
    let check = span(&format!("{second:x}ff"), 1).of(service).kind(SERVER);
    check.named("GET /healthz").at(second, 1)
}

/// Returns the kind and the name of each incident's first cause.
fn first_causes(incidents: &Value) -> Vec<String> {
    let causes = incidents.as_array().unwrap().iter();
    let causes = causes.map(|it| &it["causes"][0]);
    let text = |it: &Value| it.as_str().unwrap_or("none").to_owned();
    causes
        .map(|it| format!("{} {}", text(&it["kind"]), text(&it["name"])))
        .collect()
}

#[tokio::test]
async fn a_slowdown_that_users_cannot_notice_is_a_minor_change() {
    for (millis, list) in [(20, "minorChanges"), (400, "incidents")] {
        let report = report_of(|second, _| {
            let millis = if second > ONSET { millis } else { 4 };
            Call::new(second, 0, ["web", "api"], millis).succeed()
        })
        .await;

        assert_eq!(first_causes(&report[list]), ["service api"], "{report:#}");
        let lengths = ["incidents", "minorChanges"].map(|it| report[it].as_array().unwrap().len());
        assert_eq!(lengths.iter().sum::<usize>(), 1, "{report:#}");
        let delayed = if list == "incidents" { 150 } else { 0 };
        assert_eq!(report[list][0]["delayedRequests"], delayed);
    }
}

#[tokio::test]
async fn the_rejections_of_a_circuit_breaker_belong_to_the_dead_callee() {
    let incidents = incidents_of(|second, _| {
        let call = Call::to_api(second, 0);
        match (second > ONSET, second / 4 % 5) {
            (false, _) => call.succeed(),
            (true, 0) => vec![call.root.failed(""), call.client.failed("refused")],
            (true, _) => vec![call.root.failed("circuit breaker is open")],
        }
    })
    .await;
    assert_eq!(first_causes(&incidents), ["service api"], "{incidents:#}");
    assert_eq!(incidents[0]["failedRequests"], 150);
}

#[tokio::test]
async fn rejections_are_an_incident_only_if_they_replace_successes() {
    for (is_bot, expected) in [(false, &["service api"][..]), (true, &[])] {
        let incidents = incidents_of(|second, _| {
            let other = Call::to_api(second, 1);
            let other = match (second > ONSET, is_bot) {
                (true, _) => other.reject_with_401(),
                (false, false) => other.succeed(),
                (false, true) => Vec::new(),
            };
            [Call::to_api(second, 0).succeed(), other].concat()
        })
        .await;
        assert_eq!(first_causes(&incidents), expected, "{incidents:#}");
    }
}

#[tokio::test]
async fn rejections_that_no_caller_reports_are_an_incident_too() {
    for (key, status, is_bot, error) in [
        ("http.response.status_code", 401, false, Some("HTTP 401")),
        ("rpc.grpc.status_code", 16, false, Some("UNAUTHENTICATED")),
        ("http.response.status_code", 401, true, None),
        ("http.response.status_code", 404, false, None),
    ] {
        let incidents = incidents_of(|second, request| {
            let login = |number| request(number).named("POST /login").at(second, 20);
            let other = match (second > ONSET, is_bot) {
                (true, _) => Some(login(1).with(key, status)),
                (false, false) => Some(login(1)),
                (false, true) => None,
            };
            other.into_iter().chain([login(0)]).collect()
        })
        .await;

        let Some(error) = error else {
            assert_eq!(incidents, json!([]));
            continue;
        };
        assert_eq!(first_causes(&incidents), ["service cart"], "{incidents:#}");
        assert_eq!(incidents[0]["causes"][0]["exception"], error);
        assert_eq!(incidents[0]["failedRequests"], 150);
        let symptom = &incidents[0]["symptoms"][0]["summary"];
        assert_eq!(symptom, "cart rejects 50 % of requests to POST /login");
    }
}

#[tokio::test]
async fn a_bot_on_most_endpoints_neither_pages_nor_hides_the_real_error() {
    for (is_broken, expected) in [(false, json!([])), (true, json!(["no cart"]))] {
        let incidents = incidents_of(|second, request| {
            let get = |number, path| {
                request(number)
                    .named(&format!("GET /{path}"))
                    .at(second, 20)
            };
            let mut spans = vec![get(0, 'a'), get(1, 'b'), get(2, 'c')];
            if second > ONSET {
                let bot = [get(3, 'a'), get(4, 'a'), get(5, 'b'), get(6, 'b')];
                spans.extend(bot.map(|it| it.with("http.response.status_code", 401)));
                if is_broken {
                    spans[0] = get(0, 'a').failed("no cart");
                }
            }
            spans
        })
        .await;

        let errors = incidents.as_array().unwrap().iter();
        let errors = Vec::from_iter(errors.map(|it| &it["causes"][0]["exception"]));
        assert_eq!(json!(errors), expected, "{incidents:#}");
    }
}

#[tokio::test]
async fn a_rejection_that_a_caller_passes_on_belongs_to_the_callee() {
    for does_client_fail in [false, true] {
        let incidents = incidents_of(|second, _| {
            let mut spans = Call::to_api(second, 0).succeed();
            if second > ONSET {
                let reject = |it: Span| it.with("http.response.status_code", 401);
                spans = spans.into_iter().map(reject).collect();
                if does_client_fail {
                    spans[1] = spans[1].clone().failed("401");
                }
            }
            spans
        })
        .await;
        assert_eq!(first_causes(&incidents), ["service api"], "{incidents:#}");
        assert_eq!(incidents[0]["causes"].as_array().unwrap().len(), 1);
        assert_eq!(incidents[0]["failedRequests"], 150);
    }
}

#[tokio::test]
async fn health_checks_do_not_hide_a_stuck_consumer() {
    let incidents = incidents_of(|second, request| {
        let message = |id, service, kind| {
            let span = span(&format!("{second:x}00"), id).of(service).kind(kind);
            let span = span.under(id - 1).at(second, 5);
            span.with("messaging.system", "kafka")
                .with("messaging.destination.name", "orders")
        };
        let mut spans = vec![
            request(0).named("GET /").at(second, 20),
            message(2, "cart", PRODUCER),
            health_check(second, "mailer"),
        ];
        spans.extend((second < ONSET).then(|| message(3, "mailer", CONSUMER)));
        spans
    })
    .await;
    assert_eq!(first_causes(&incidents), ["consumer mailer"]);
}

#[tokio::test]
async fn missing_spans_are_told_from_missing_users() {
    // Each case has the number of spans of a call that remain, and whether health checks do.
    for (remaining, has_checks, expected) in [
        (0, false, "telemetry telemetry pipeline"),
        (2, true, "telemetry api"),
        (0, true, "none none"),
    ] {
        let incidents = incidents_of(|second, _| {
            let mut spans = Call::to_api(second, 0).succeed();
            if second > ONSET {
                spans.truncate(remaining);
            }
            spans.extend((second < ONSET || has_checks).then(|| health_check(second, "web")));
            spans
        })
        .await;
        assert_eq!(first_causes(&incidents), [expected], "{incidents:#}");
    }
}

#[tokio::test]
async fn an_entry_service_whose_callee_stays_busy_has_only_lost_its_spans() {
    let incidents = incidents_of(|second, _| {
        let spans = Call::to_api(second, 0).succeed();
        spans[if second > ONSET { 2 } else { 0 }..].to_vec()
    })
    .await;
    assert_eq!(first_causes(&incidents), ["telemetry web"]);
}

#[tokio::test]
async fn a_rare_caller_does_not_hide_that_the_users_are_gone() {
    let incidents = incidents_of(|second, request| {
        let mut spans = vec![health_check(second, "cart")];
        spans.extend((second < ONSET).then(|| request(0).named("GET /").at(second, 20)));
        if second / 4 % 15 == 0 {
            spans.extend(Call::new(second, 1, ["sync", "cart"], 4).succeed());
        }
        spans
    })
    .await;
    assert_eq!(first_causes(&incidents), ["none none"], "{incidents:#}");
}

#[tokio::test]
async fn missing_spans_do_not_hide_a_later_fault() {
    let incidents = incidents_of(|second, _| {
        let call = Call::to_api(second, 0);
        match second {
            ..7300 => call.succeed(),
            7300..ONSET => vec![call.root, call.client],
            _ => vec![call.root.failed(""), call.client.failed("refused")],
        }
    })
    .await;
    assert_eq!(first_causes(&incidents)[0], "service api", "{incidents:#}");
}

#[tokio::test]
async fn requests_that_were_always_slow_can_become_an_incident() {
    let incidents = incidents_of(|second, request| {
        let miss = if second > ONSET { 30_000 } else { 400 };
        let millis = if second / 4 % 20 < 11 { 5 } else { miss };
        vec![request(0).named("GET /").at(second, millis)]
    })
    .await;
    assert_eq!(first_causes(&incidents), ["service cart"], "{incidents:#}");
}

#[tokio::test]
async fn a_cause_is_narrowed_to_the_affected_customer() {
    let incidents = incidents_of(|second, _| {
        let mut call = Call::to_api(second, 0);
        let customer = second / 4 % 5;
        call.root = call.root.with("app.customer", &*format!("c-{customer}"));
        match second > ONSET && customer == 3 {
            true => call.fail("no plan"),
            false => call.succeed(),
        }
    })
    .await;
    let expected = json!([{"key": "span.app.customer", "value": "c-3"}]);
    assert_eq!(incidents[0]["causes"][0]["conditions"], expected);
}

#[tokio::test]
async fn an_overload_belongs_to_the_job_that_caused_it() {
    let incidents = incidents_of(|second, _| {
        let millis = if second > ONSET { 400 } else { 4 };
        let runs = match second > ONSET {
            true => 3,
            false => u64::from(second / 4 % 10 == 0),
        };
        let mut spans = Call::new(second, 0, ["web", "api"], millis).succeed();
        for number in 1..=runs {
            let mut call = Call::new(second, number, ["sync", "api"], millis);
            call.root = call.root.kind(1);
            spans.extend(call.succeed());
        }
        spans
    })
    .await;
    assert_eq!(first_causes(&incidents), ["service sync"], "{incidents:#}");
    assert_eq!(incidents[0]["causes"][1]["name"], "api");
}

#[tokio::test]
async fn independent_faults_behind_one_service_are_ranked_by_their_harm() {
    let incidents = incidents_of(|second, _| {
        let is_faulty = second > ONSET;
        let millis = if is_faulty { 600 } else { 4 };
        let slow = Call::new(second, 1, ["web", "search"], millis).succeed();
        let failing = match is_faulty && second / 4 % 2 == 0 {
            true => Call::to_api(second, 0).fail("no plan"),
            false => Call::to_api(second, 0).succeed(),
        };
        [slow, failing].concat()
    })
    .await;
    let expected = ["service search", "service api"];
    assert_eq!(first_causes(&incidents), expected, "{incidents:#}");
    assert_eq!(incidents[1]["symptoms"][0]["endpoint"], "GET /api");
}

#[tokio::test]
async fn a_slowdown_at_the_same_time_of_every_day_is_a_minor_change() {
    const DAY: u64 = 24 * 3600;
    let fixture = Fixture::open(Settings::default());
    for day in 0..3 {
        let spans = (6001..8400).step_by(8).flat_map(|second| {
            let millis = if second > ONSET { 400 } else { 4 };
            Call::new(day * DAY + second, 0, ["web", "api"], millis).succeed()
        });
        fixture.send(TenantId::SINGLE, &Vec::from_iter(spans)).await;
    }

    for (day, list) in [(1, "incidents"), (2, "minorChanges")] {
        let [start, end] = [6000, 8400].map(|it| day * DAY + it);
        let report = get(&fixture, &format!("/api/incidents?start={start}&end={end}")).await;
        assert_eq!(first_causes(&report[list]), ["service api"], "{report:#}");
    }
    fixture.close().await;
}

#[tokio::test]
async fn a_cause_with_many_different_errors_singles_out_none_of_them() {
    let incidents = incidents_of(|second, request| {
        let request = request(0).named("POST /pay").at(second, 20);
        let kinds = ["Timeout", "Reset", "Deadlock", "Invalid", "Limited"];
        let turn = usize::try_from(second / 4 % 10).unwrap();
        match kinds.get(turn).filter(|_| second > ONSET) {
            Some(kind) => {
                let failed = request.failed("").event("exception");
                vec![failed.saying("exception.type", *kind)]
            }
            None => vec![request],
        }
    })
    .await;

    let cause = &incidents[0]["causes"][0];
    let expected = "cart fails more often, with several different errors.";
    assert_eq!(cause["summary"], expected, "{incidents:#}");
    assert_eq!(cause["exception"], Value::Null);
}
