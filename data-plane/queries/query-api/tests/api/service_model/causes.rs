//! Which service or peer the report names as the cause of failures.

use std::sync::Arc;

use axum::Extension;
use serde_json::json;
use takt_model::TenantId;
use takt_policy::access_filter::{AccessFilter, Redaction, VisibilityRule};
use takt_policy::selector::Selector;
use takt_query::Settings;

use super::{
    BEFORE, CLIENT, CONSUMER, INTERNAL, NOW, PRODUCER, SERVER, call, case, edges, failed_if,
    report, reports, services, step,
};
use crate::fixture::{Fixture, Span, ask_of, encode, pages_of};
use crate::queries::escaped;

#[tokio::test]
async fn a_stopped_callee_gets_the_blame() {
    let report = case("stopped-callee").await;
    assert_eq!(edges(&report), ["app > stock 8 6"]);
    assert_eq!(
        services(&report),
        ["stock 2 0 unreachable", "app 8 6 failing because of stock"]
    );
}

#[tokio::test]
async fn a_callee_that_stopped_before_both_periods_is_still_a_service() {
    const LONG_AGO: u64 = 130;
    let mut spans = Vec::new();
    for (trace, host, service) in [(0, "10.0.0.1:81", "stock"), (1, "10.0.0.2:81", "cart")] {
        spans.push(call(trace, 2, host).at(LONG_AGO, 100));
        spans.push(step(trace, 3, 2, service, SERVER).at(LONG_AGO, 100));
    }
    for trace in 2..6 {
        spans.push(step(trace, 1, 0, "app", SERVER).failed("failed"));
        spans.push(call(trace, 2, "10.0.0.1:81").failed("refused"));
    }
    spans.push(step(6, 1, 0, "app", SERVER));
    // An uninstrumented program now answers at the address of `cart`.
    spans.push(call(6, 2, "10.0.0.2:81"));
    spans.push(call(6, 3, "cards.example").failed("refused"));

    let [all, of_stock] = reports(encode(&spans), ["", "&service=stock"]).await;
    assert_eq!(
        edges(&all),
        [
            "app > external:10.0.0.2:81 1 0",
            "app > external:cards.example 1 1",
            "app > stock 4 4"
        ]
    );
    assert_eq!(
        services(&all),
        ["stock 0 0 unreachable", "app 5 4 failing because of stock"]
    );
    assert_eq!(services(&of_stock), ["stock 0 0 unreachable"]);
}

#[tokio::test]
async fn a_restricted_user_sees_a_stopped_callee_unless_it_is_hidden() {
    const LONG_AGO: u64 = 130;
    let mut spans = vec![step(0, 1, 0, "app", SERVER).failed("failed")];
    for (id, host, service) in [(2, "10.0.0.1:81", "stock"), (3, "10.0.0.2:81", "vault")] {
        spans.push(call(1, id, host).at(LONG_AGO, 100));
        spans.push(step(1, id + 2, id, service, SERVER).at(LONG_AGO, 100));
        spans.push(call(0, id, host).failed("refused"));
    }
    let fixture = Fixture::open(Settings::default());
    fixture.send_request(encode(&spans)).await;

    let rule = VisibilityRule {
        allow: Vec::new(),
        deny: vec![Selector::parse(r#"{ resource.service.name = "vault" }"#).unwrap()],
    };
    let filter = Arc::new(AccessFilter {
        rules: [(TenantId::for_single_tenant_mode(), vec![rule])].into(),
        redaction: Redaction::default(),
    });
    let pages = pages_of(&fixture.another(Settings::default())).layer(Extension(filter));

    let report = ask_of(&pages, "/api/services?start=600&end=720").await;
    assert_eq!(
        edges(&report.json()),
        ["app > external:10.0.0.2:81 1 1", "app > stock 1 1"]
    );
    fixture.close().await;
}

#[tokio::test]
async fn a_rightful_404_is_not_a_cause() {
    let report = case("expected-404").await;
    assert_eq!(services(&report), ["app 7 3 failing", "coupons 4 0"]);
}

#[tokio::test]
async fn only_an_awaited_call_that_sets_failed_requests_apart_is_a_cause() {
    let traces = (0..20).flat_map(|trace| {
        let fails = trace < 10;
        [
            failed_if(step(trace, 1, 0, "app", SERVER).at(NOW, 3000), fails),
            call(trace, 2, "optional").failed("always"),
            failed_if(call(trace, 3, "detached").at(NOW + 9, 1), fails),
            failed_if(call(trace, 4, "retried"), fails),
            call(trace, 5, "retried").at(NOW + 1, 1),
            failed_if(
                call(trace, 6, "lookup").with("rpc.grpc.status_code", 5),
                fails,
            ),
            step(trace, 7, 1, "app", PRODUCER),
            failed_if(step(trace, 8, 7, "worker", CONSUMER), fails),
        ]
    });
    let mut spans = Vec::from_iter(traces);
    assert_eq!(
        services(&report(&spans).await),
        ["app 20 10 failing", "worker 20 10 failing"]
    );
    // A later call to another URL is no retry.
    let cards = |trace, id, path: &str| {
        call(trace, id, "cards").with("url.full", &*format!("http://cards/{path}"))
    };
    spans.extend((0..10).map(|trace| cards(trace, 9, "charge").failed("timeout")));
    spans.extend((0..10).map(|trace| cards(trace, 10, "cancel").at(NOW + 1, 1)));
    assert_eq!(
        services(&report(&spans).await)[0],
        "app 20 10 failing because of external:cards"
    );
}

/// Returns the spans that `trace` gives for each of five trace numbers.
fn five<const N: usize>(trace: impl Fn(u32) -> [Span; N]) -> Vec<Span> {
    (0..5).flat_map(trace).collect()
}

#[tokio::test]
async fn a_call_that_is_cancelled_after_another_fails_is_no_cause() {
    let spans = five(|n| {
        [
            step(n, 1, 0, "app", SERVER).failed("failed"),
            call(n, 2, "broken")
                .at(NOW, 50)
                .with("http.status_code", 500)
                .failed("failed"),
            call(n, 3, "healthy").at(NOW, 51).failed("context canceled"),
            step(n, 4, 3, "healthy", SERVER),
        ]
    });
    assert_eq!(
        services(&report(&spans).await),
        ["app 5 5 failing because of external:broken", "healthy 5 0"]
    );
}

#[tokio::test]
async fn a_call_that_its_caller_cancels_does_not_make_the_callee_unreachable() {
    let cancelled = ["app 5 5 failing", "stock 5 0"];
    let unanswered = ["stock 5 0 unreachable", "app 5 5 failing because of stock"];
    for (error, expected) in [
        ("context canceled", cancelled),
        ("This operation was aborted", cancelled),
        ("request canceled (Client.Timeout exceeded)", unanswered),
        ("Connection aborted", unanswered),
        ("current transaction is aborted", unanswered),
    ] {
        let spans = five(|n| {
            [
                step(n, 1, 0, "app", SERVER).failed(error),
                call(n, 2, "stock").failed(error),
                step(n, 3, 2, "stock", SERVER),
            ]
        });
        assert_eq!(services(&report(&spans).await), expected, "{error}");
    }
}

#[tokio::test]
async fn a_request_that_a_browser_aborts_does_not_make_the_server_unreachable() {
    for (status_text, event, expected) in [
        (
            "signal is aborted without reason",
            "fetchStart",
            "stock 5 0",
        ),
        ("The user aborted a request.", "fetchStart", "stock 5 0"),
        ("", "abort", "stock 5 0"),
        ("signal timed out", "fetchStart", "stock 5 0 unreachable"),
        ("", "timeout", "stock 5 0 unreachable"),
    ] {
        let spans = five(|n| {
            let request = call(n, 2, "stock").with("http.status_code", "0");
            [
                step(n, 1, 0, "app", SERVER),
                request.with("http.status_text", status_text).event(event),
                step(n, 3, 2, "stock", SERVER),
            ]
        });
        let report = report(&spans).await;
        let found = services(&report);
        assert!(
            found.iter().any(|it| *it == expected),
            "{status_text} {event}: {found:?}"
        );
    }
}

#[tokio::test]
async fn a_long_wait_for_a_silent_callee_is_a_timeout_even_if_it_is_cancelled() {
    for (millis, expected) in [
        (50, "app 5 5 failing"),
        (5000, "app 5 5 failing because of external:stock"),
    ] {
        let spans = five(|n| {
            let call = call(n, 2, "stock").event("exception");
            let call = call.saying("exception.type", "asyncio.CancelledError");
            [step(n, 1, 0, "app", SERVER), call].map(|it| it.at(NOW, millis).failed(""))
        });
        assert_eq!(services(&report(&spans).await), [expected]);
    }
}

#[tokio::test]
async fn a_rollback_is_not_a_retry() {
    for (name, second_statement, expected) in [
        (
            "query",
            "ROLLBACK",
            "app 5 5 failing because of database:postgresql",
        ),
        ("UPDATE stock", "UPDATE stock SET n = 1", "app 5 5 failing"),
    ] {
        let spans = five(|n| {
            let query = |id, statement: &str| {
                let span = step(n, id, 1, "app", CLIENT).named(name);
                span.with("db.system", "postgresql")
                    .with("db.statement", statement)
            };
            [
                step(n, 1, 0, "app", SERVER).at(NOW, 2000).failed("failed"),
                query(2, "UPDATE stock SET n = 1").failed("deadlock"),
                query(3, second_statement).at(NOW + 1, 1),
            ]
        });
        assert_eq!(services(&report(&spans).await), [expected]);
    }
}

#[tokio::test]
async fn a_cause_is_found_behind_a_sidecar_an_sdk_and_a_timeout() {
    let failed = |span: Span| span.failed("failed");
    let spans = five(|n| {
        [
            failed(step(n, 1, 0, "app", SERVER)),
            failed(step(n, 2, 1, "app", CLIENT)),
            failed(step(n, 3, 2, "sidecar", CLIENT)),
            failed(step(n, 4, 3, "stock", SERVER)),
            // The SDK's call fails although its HTTP request succeeds.
            failed(step(n, 5, 4, "stock", CLIENT).with("rpc.grpc.status_code", 13)),
            step(n, 6, 5, "stock", CLIENT).with("server.address", "dns:///prices.:443"),
            // The request gives up long before its call does.
            failed(step(n, 7, 0, "web", SERVER)),
            failed(
                step(n, 8, 7, "web", CLIENT)
                    .with("server.address", "app.corp.internal")
                    .at(NOW, 30_000),
            ),
        ]
    });
    assert_eq!(
        services(&report(&spans).await),
        [
            "stock 5 5 failing because of external:prices",
            "web 5 5 failing because of external:app.corp.internal",
            "app 5 5 failing because of sidecar",
            "sidecar 5 5 failing because of stock",
        ]
    );
}

#[tokio::test]
async fn an_outer_span_does_not_hide_a_failure() {
    let message = |span: Span, system: &str, operation: &str| {
        span.with("messaging.system", system)
            .with("messaging.operation", operation)
    };
    let spans = five(|n| {
        [
            step(n, 1, 0, "next", SERVER),
            step(n, 2, 1, "next", SERVER).failed("failed"),
            message(step(n, 3, 0, "batch", CONSUMER), "kafka", "process"),
            message(step(n, 4, 3, "batch", CONSUMER), "kafka", "process"),
            message(step(n, 5, 3, "batch", CONSUMER), "kafka", "process").failed("failed"),
            message(step(n, 6, 0, "pika", CONSUMER), "rabbitmq", "receive").failed("failed"),
            step(n, 7, 6, "pika", CLIENT),
            message(step(n, 8, 0, "sqs", CONSUMER), "aws.sqs", "receive"),
            step(n, 9, 8, "sqs", CLIENT),
            step(n, 10, 8, "sqs", INTERNAL).failed("failed"),
            step(n, 11, 10, "sqs", CLIENT)
                .with("messaging.system", "aws_sqs")
                .with("rpc.method", "SendMessage"),
        ]
    });
    let report = report(&spans).await;
    assert_eq!(
        services(&report),
        [
            "next 5 5 failing",
            "pika 5 5 failing",
            "sqs 5 5 failing",
            "batch 10 5 failing"
        ]
    );
    assert_eq!(
        edges(&report),
        [
            "queue:aws_sqs > sqs 5 0",
            "queue:kafka > batch 10 5",
            "queue:rabbitmq > pika 5 5",
            "sqs > queue:aws_sqs 5 0"
        ]
    );
}

#[tokio::test]
async fn the_last_answer_to_an_inner_client_span_gets_the_outer_failure() {
    let mut spans = vec![
        step(0, 1, 0, "app", CLIENT).failed("failed"),
        step(0, 2, 1, "app", CLIENT),
        step(0, 3, 2, "stock", SERVER).at(NOW, 10),
        step(0, 4, 2, "cart", SERVER).at(NOW, 50),
    ];

    for _ in 0..2 {
        let report = report(&spans).await;
        assert_eq!(edges(&report), ["app > cart 1 1", "app > stock 1 0"]);
        spans.reverse();
    }
}

#[tokio::test]
async fn a_service_that_always_fails_a_little_has_no_problem() {
    let mut spans = Vec::new();
    for (service, percents) in [("flaky", [3, 4]), ("worse", [3, 15]), ("broken", [90, 90])] {
        for (second, percent) in [BEFORE, NOW].into_iter().zip(percents) {
            for n in 0..100 {
                let request = step(u32::try_from(spans.len()).unwrap(), 1, 0, service, SERVER);
                spans.push(failed_if(request.at(second, 1), n < percent));
            }
        }
    }
    assert_eq!(
        services(&report(&spans).await),
        [
            "broken 100 90 failing",
            "worse 100 15 failing",
            "flaky 100 4"
        ]
    );
}

#[tokio::test]
async fn a_cause_is_sought_in_the_environment_of_its_symptom() {
    let traces = (0..20).flat_map(|trace| {
        let is_staging = trace < 10;
        let (key, name) = match is_staging {
            true => ("deployment.environment", "staging"),
            false => ("deployment.environment.name", "production"),
        };
        let spans = [
            failed_if(step(trace, 1, 0, "app", SERVER), !is_staging),
            failed_if(call(trace, 2, "stock"), is_staging),
            failed_if(step(trace, 3, 2, "stock", SERVER), is_staging),
        ];
        spans.map(|span| span.with_resource(key, name))
    });
    let spans = Vec::from_iter(traces.chain([step(99, 1, 0, "shared", SERVER)]));
    let filter = format!(
        "&q={}",
        escaped(r#"{ resource.deployment.environment = "staging" }"#)
    );
    let parameters = [
        "",
        "&environment=production",
        "&environment=staging",
        &filter,
    ];
    let [all, production, staging, filtered] = reports(encode(&spans), parameters).await;
    assert_eq!(production["environments"], json!(["production", "staging"]));
    assert_eq!(
        services(&all),
        ["app 20 10 failing", "stock 20 10 failing", "shared 1 0"]
    );
    assert_eq!(
        services(&production),
        ["app 10 10 failing", "stock 10 0", "shared 1 0"]
    );
    assert_eq!(edges(&production), ["app > stock 10 0"]);
    assert_eq!(
        services(&staging),
        ["stock 10 10 failing", "app 10 0", "shared 1 0"]
    );
    assert_eq!(filtered["edges"], staging["edges"]);
}

#[tokio::test]
async fn a_cause_in_one_environment_does_not_explain_the_errors_of_another() {
    for (production_errors, expected) in [
        (1, "app 30 21 failing because of external:cards"),
        (5, "app 30 25 failing"),
    ] {
        let traces = (0..30).flat_map(|trace| {
            let is_staging = trace < 20;
            let name = if is_staging { "staging" } else { "production" };
            let spans = [
                failed_if(
                    step(trace, 1, 0, "app", SERVER),
                    trace < 20 + production_errors,
                ),
                failed_if(call(trace, 2, "cards"), is_staging),
            ];
            spans.map(|span| span.with_resource("deployment.environment", name))
        });
        assert_eq!(services(&report(&Vec::from_iter(traces)).await), [expected]);
    }
}

#[tokio::test]
async fn merged_hosts_can_be_a_cause_in_an_environment() {
    let traces = (0..300).flat_map(|trace| {
        [
            step(trace, 1, 0, "app", SERVER),
            call(trace, 2, &format!("host{trace}.example")),
        ]
        .map(|span| {
            span.failed("refused")
                .with_resource("deployment.environment", "production")
        })
    });
    assert_eq!(
        services(&report(&Vec::from_iter(traces)).await),
        ["app 300 300 failing because of external:(other hosts)"]
    );
}
