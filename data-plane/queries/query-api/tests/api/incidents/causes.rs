//! Tests the causes and periods of incidents, each on traffic that is written for one case.

use serde_json::json;
use takt_query::Settings;

use super::{
    CLIENT, CONSUMER, END, ONSET, PRODUCER, SERVER, SINGLE, START, get, incidents_from,
    incidents_of,
};
use crate::fixture::{Fixture, Random, span};

#[tokio::test]
async fn a_renamed_endpoint_that_fails_has_a_cause_even_after_an_earlier_fault() {
    let random = &mut Random(7);
    let incidents = incidents_of(|second, request| {
        let request = request(0).at(second, 20);
        vec![match (second, random.below(2)) {
            (6600..6900, 0) => request.named("GET /cart").failed("no cart"),
            (..=ONSET, _) => request.named("GET /cart"),
            (_, 0) => request.named("GET /basket"),
            _ => request.named("GET /basket").failed("no basket"),
        }]
    })
    .await;
    let expected = [
        "% of its requests, because cart fails",
        "% of requests to GET /cart, because",
    ];
    assert_eq!(incidents.as_array().unwrap().len(), 2, "{incidents:#}");
    for (at, words) in expected.into_iter().enumerate() {
        assert!(
            incidents[at]["summary"].to_string().contains(words),
            "{incidents:#}"
        );
    }
}

#[tokio::test]
async fn a_surge_of_requests_that_slows_a_service_down_is_the_cause() {
    let random = &mut Random(7);
    let incidents = incidents_of(|second, request| {
        let (exports, factor) = if second > ONSET { (6, 5) } else { (1, 1) };
        Vec::from_iter((0..=exports).map(|number| {
            let name = if number == 0 {
                "GET /cart"
            } else {
                "GET /export"
            };
            request(number)
                .named(name)
                .at(second, factor * (75 + random.below(50) as u64))
        }))
    })
    .await;
    let expected = "cart is overloaded by 90 requests a minute to GET /export, instead of 15.";
    assert_eq!(
        incidents[0]["causes"][0]["summary"], expected,
        "{incidents:#}"
    );
}

#[tokio::test]
async fn a_rare_endpoint_that_fails_is_sampled_by_itself() {
    let incidents = incidents_of(|second, request| {
        let mut requests =
            Vec::from_iter((1..=12).map(|it| request(it).named("GET /cart").at(second, 20)));
        let rare = request(0).named("DELETE /cart").at(second, 20);
        requests.push(if second > ONSET {
            rare.failed("locked")
        } else {
            rare
        });
        requests
    })
    .await;
    // A sample of all requests would have a thirteenth of 1,000 traces, and not all 150.
    let evidence = &incidents[0]["causes"][0]["evidence"][0];
    assert!(
        evidence
            .to_string()
            .contains("of 150 sampled requests to cart failed"),
        "{incidents:#}"
    );
}

#[tokio::test]
async fn a_constant_error_is_no_incident_if_it_is_reworded_or_its_endpoint_gets_busier() {
    for (is_reworded, later_payments) in [(true, 1), (false, 4)] {
        let incidents = incidents_of(|second, request| {
            let payments = if second > ONSET { later_payments } else { 1 };
            let message = if is_reworded && second > ONSET {
                "card was declined"
            } else {
                "declined"
            };
            Vec::from_iter((0..5).map(|number| {
                match (number < payments, second / 4 % 5) {
                    (true, 0) => request(number).named("POST /pay").failed(message),
                    (true, _) => request(number).named("POST /pay"),
                    (false, _) => request(number).named("GET /cart"),
                }
                .at(second, 20)
            }))
        })
        .await;
        assert_eq!(incidents, json!([]));
    }
}

#[tokio::test]
async fn an_exception_without_a_message_is_told_apart_by_its_top_frame() {
    let incidents = incidents_of(|second, request| {
        let request = request(0).named("POST /pay").at(second, 20);
        let function = match second / 4 % 10 {
            0 => "Coupon.apply",
            1..=5 if second > ONSET => "Card.charge",
            _ => return vec![request],
        };
        let stack_trace = format!("NullPointerException\n\tat {function}(Shop.java:7)");
        let request = request
            .failed("")
            .event("exception")
            .saying("exception.type", "NullPointerException");
        vec![request.saying("exception.stacktrace", &*stack_trace)]
    })
    .await;
    let cause = &incidents[0]["causes"][0];
    assert_eq!(
        cause["summary"], "cart throws a new NullPointerException.",
        "{incidents:#}"
    );
    assert!(
        cause["evidence"].to_string().contains("at Card.charge"),
        "{cause:#}"
    );
}

#[tokio::test]
async fn an_incident_ends_with_its_cause_although_a_rare_caller_has_not_run_since() {
    let fault = 7200..ONSET;
    let incidents = incidents_of(|second, request| {
        let millis = if fault.contains(&second) { 900 } else { 20 };
        let mut spans = Vec::from_iter((0..3).map(|it| request(it).at(second, millis)));

        if second < fault.end && second % 180 < 16 {
            let trace = format!("{second:x}ff");
            let part = |id| span(&trace, id).at(second, millis);
            spans.push(part(1).of("export").kind(SERVER).named("POST /run"));
            spans.push(part(2).under(1).of("export").kind(CLIENT));
            spans.push(part(3).under(2).of("cart").kind(SERVER));
        }
        spans
    })
    .await;

    let symptoms = incidents[0]["symptoms"].as_array().unwrap();
    assert!(symptoms.iter().any(|it| it["service"] == "export"));
    assert_eq!(incidents[0]["end"], ONSET, "{incidents:#}");
}

#[tokio::test]
async fn unrelated_faults_that_begin_together_are_two_incidents() {
    let incidents = incidents_of(|second, request| {
        let [cart, stock] = [0, 1].map(|it| request(it).named("GET /").at(second, 20));
        let stock = stock.of("stock");
        vec![
            if (7200..ONSET).contains(&second) {
                cart.failed("no cart")
            } else {
                cart
            },
            if second > 7200 && second / 4 % 3 == 0 {
                stock.failed("no stock")
            } else {
                stock
            },
        ]
    })
    .await;
    let names = [0, 1].map(|it| &incidents[it]["causes"][0]["name"]);
    assert_eq!(names, ["stock", "cart"], "{incidents:#}");
    assert_eq!(incidents[0]["symptoms"][0]["service"], "stock");
}

#[tokio::test]
async fn a_stopped_consumer_is_a_cause_beside_another_fault_and_has_examples() {
    let incidents = incidents_of(|second, request| {
        let message = |id, kind| {
            let span = span(&format!("{second:x}00"), id)
                .kind(kind)
                .under(id - 1)
                .at(second, 5);
            span.with("messaging.system", "kafka")
                .with("messaging.destination.name", "orders")
        };
        let (root, sent) = (
            request(0).named("GET /").at(second, 20),
            message(2, PRODUCER).of("cart"),
        );
        match second > ONSET {
            true => vec![root.failed("no cart"), sent],
            false => vec![root, sent, message(3, CONSUMER).of("mailer")],
        }
    })
    .await;
    let cause = &incidents[0]["causes"][1];
    assert_eq!(
        cause["summary"], "mailer has stopped consuming kafka/orders.",
        "{incidents:#}"
    );
    assert_eq!(cause["examples"].as_array().unwrap().len(), 3);
}

#[tokio::test]
async fn the_lost_spans_of_calls_are_no_slowdown() {
    let incidents = incidents_of(|second, request| {
        let query = span(&format!("{second:x}00"), 2)
            .of("cart")
            .kind(CLIENT)
            .under(1);
        let query = query.at(second, 95).with("db.system.name", "postgresql");
        let is_lost = second > ONSET && second / 4 % 3 == 0;
        let root = request(0).named("GET /").at(second, 100);
        Vec::from_iter([root].into_iter().chain((!is_lost).then_some(query)))
    })
    .await;
    assert_eq!(incidents, json!([]));
}

#[tokio::test]
async fn failures_are_not_blamed_on_a_service_that_became_slow_in_the_same_minute() {
    let incidents = incidents_of(|second, _| {
        let millis = if second > ONSET { 3000 } else { 20 };
        let part = |id, service, kind| span(&format!("{second:x}00"), id).of(service).kind(kind);
        let failing = [
            part(1, "web", SERVER)
                .named("GET /")
                .at(second, millis + 10),
            part(2, "web", CLIENT).under(1).at(second, 6),
            part(3, "api", SERVER).under(2).at(second, 5),
        ];
        let slow = [
            part(4, "web", CLIENT).under(1).at(second, millis + 1),
            part(5, "search", SERVER).under(4).at(second, millis),
        ];
        let has_failed = second > ONSET && second / 4 % 8 == 0;
        let failing = failing.map(|it| if has_failed { it.failed("no plan") } else { it });
        failing.into_iter().chain(slow).collect()
    })
    .await;

    let stories = incidents.as_array().unwrap().iter();
    let stories = stories.map(|it| json!([it["causes"][0]["name"], it["symptoms"][0]["kind"]]));
    let expected = [json!(["search", "latency"]), json!(["api", "errors"])];
    assert_eq!(Vec::from_iter(stories), expected, "{incidents:#}");
    assert_eq!(incidents[0]["failedRequests"], 0, "{incidents:#}");
}

#[tokio::test]
async fn a_request_that_passes_a_gateway_twice_is_delayed_once() {
    let incidents = incidents_of(|second, _| {
        let millis = if second > ONSET { 900 } else { 20 };
        let hops = [
            ("gateway", "GET /page", SERVER),
            ("gateway", "GET", CLIENT),
            ("web", "GET /page", SERVER),
            ("web", "GET", CLIENT),
            ("gateway", "GET /item", SERVER),
        ];
        let trace = format!("{second:x}00");
        Vec::from_iter((1_u8..).zip(hops).map(|(id, (service, name, kind))| {
            let hop = span(&trace, id).of(service).named(name).kind(kind);
            hop.under(id - 1).at(second, millis + 5 - u64::from(id))
        }))
    })
    .await;
    assert_eq!(
        incidents[0]["delayedRequests"],
        (END - ONSET) / 4,
        "{incidents:#}"
    );
}

#[tokio::test]
async fn a_service_with_too_many_span_names_hides_no_other_service() {
    let mut settings = Settings::default();
    settings.metrics.max_groups = 100;
    let fixture = Fixture::open(settings);
    let spans = (START + 1..END).step_by(4).flat_map(|second| {
        let request = |number: u8| {
            span(&format!("{second:x}{number:02x}"), 1)
                .kind(SERVER)
                .at(second, 20)
        };
        let letter = |digit: u8| char::from(digit - b'0' + b'k');
        let slug = String::from_iter(second.to_string().bytes().map(letter));
        let post = request(0).of("blog").named(&format!("GET /posts/{slug}"));
        let payment = request(1).of("payment").named("POST /pay");
        [
            post,
            if second > ONSET {
                payment.failed("no bank")
            } else {
                payment
            },
        ]
    });
    fixture.send(SINGLE, &Vec::from_iter(spans)).await;

    let report = get(&fixture, &incidents_from(START)).await;
    let symptom = &report["incidents"][0]["symptoms"][0];
    assert_eq!(symptom["endpoint"], "POST /pay", "{report:#}");
    assert!(
        report["message"].to_string().contains("`blog`"),
        "{report:#}"
    );
    fixture.close().await;
}
