use takt_test_spans::prelude::SpanKind;
use takt_test_spans::{SpanExt as _, WithAttributes as _, encode, service, span};
use takt_wire::takt::admin::v1::GetVolumeResponse;

use super::{HOUR, MONDAY, analyze, assert_near, at, random_numbers, retention_at, shop, until};
use crate::{Profile, VolumeAnalysis, VolumeRecorder};

const START: u64 = MONDAY + 37 * HOUR;
const CHANGE: u64 = START + HOUR;
const END: u64 = CHANGE + HOUR / 2;

/// What the services send for one request.
#[derive(Clone, Copy)]
pub(super) struct Traffic {
    requests: u32,
    version: &'static str,
    body_bytes: usize,
    queries: u32,
    lookups: u32,
    has_ads: bool,
}

impl Traffic {
    pub(super) fn with_body(self, body_bytes: usize) -> Self {
        Self { body_bytes, ..self }
    }
}

pub(super) const USUAL: Traffic = Traffic {
    requests: 4,
    version: "3.1",
    body_bytes: 0,
    queries: 2,
    lookups: 0,
    has_ads: false,
};

pub(super) fn request(traffic: Traffic, second: u64) -> Vec<u8> {
    let timed = |name: &str| {
        let span = span(1, 2).named(name).starting_at(at(second).0);
        span.with_attribute("thread.name", "worker-17")
    };
    let handler = |name| timed(name).with_kind(SpanKind::Server);
    let children = |name, count| (0..count).map(move |_| timed(name).child_of(1));

    let mut order = handler("POST /orders");
    if traffic.body_bytes > 0 {
        order = order.with_attribute("http.request.body", "x".repeat(traffic.body_bytes));
    }
    let spans = std::iter::once(order)
        .chain(children("SELECT orders", traffic.queries))
        .chain(children("cache lookup", traffic.lookups));
    let mut services = vec![
        service("checkout", spans).with_attribute("service.version", traffic.version),
        service("web", [handler("GET /"), timed("render").child_of(1)]),
        service("stock", [handler("Reserve")]),
    ];
    if traffic.has_ads {
        services.push(service("ads", children("score", 8)));
    }
    encode(services)
}

fn record(before: Traffic, after: Traffic) -> VolumeRecorder {
    let recorder = VolumeRecorder::default();
    let mut random = random_numbers(7);
    for second in (START..END).step_by(5) {
        let traffic = if second < CHANGE { before } else { after };
        let request = request(traffic, second);
        for _ in (0..traffic.requests).filter(|_| random() < 0.7) {
            recorder.record(&shop(), true, at(END), &request);
        }
    }
    recorder
}

fn report(before: Traffic, after: Traffic) -> GetVolumeResponse {
    analyze(&record(before, after), END).report(at(END), None, true)
}

/// Returns the part of the summary that names the cause, without its share.
fn reason(before: Traffic, after: Traffic) -> String {
    let summary = report(before, after).summary;
    let (_, reason) = summary.split_once(", because ").expect(&summary);
    let reason = reason.split(" (").next().unwrap();
    let reason = reason.split(", among").next().unwrap();
    reason.trim_end_matches('.').to_owned()
}

pub(super) const WITH_BODY: Traffic = Traffic {
    version: "3.2",
    body_bytes: 1400,
    ..USUAL
};

#[test]
fn a_new_attribute_is_named_with_its_version_time_and_share() {
    let report = report(USUAL, WITH_BODY);
    let change = report.change.unwrap();

    let before = request(USUAL, START).len() as f64;
    let after = request(WITH_BODY, START).len() as f64;
    assert_near(change.ratio, after / before, 0.05);
    assert_near(change.causes[0].share_of_bytes, 1.0 - before / after, 0.05);
    assert_eq!(change.until, None);
    let expected = " since Tuesday 14:00 UTC, because checkout 3.2 added `http.request.body` (";
    assert!(report.summary.contains(expected), "{}", report.summary);

    let breakdown = report.breakdown.unwrap();
    assert_eq!(breakdown.services[0].service, "checkout");
    assert_eq!(breakdown.spans[0].span_name, "POST /orders");
    assert_eq!(breakdown.attributes[0].attribute, "http.request.body");
}

#[test]
fn each_kind_of_change_is_named_in_both_directions() {
    let changed = |change: fn(&mut Traffic)| {
        let mut traffic = USUAL;
        change(&mut traffic);
        traffic
    };
    let cases = [
        (
            changed(|it| it.body_bytes = 1400),
            "checkout added `http.request.body`",
            "`http.request.body` was removed from checkout",
        ),
        (
            changed(|it| it.lookups = 10),
            "checkout added `cache lookup` spans",
            "checkout removed `cache lookup` spans",
        ),
        (
            changed(|it| it.queries = 12),
            "checkout sent more `SELECT orders` spans per request",
            "checkout sent fewer `SELECT orders` spans per request",
        ),
        (
            changed(|it| it.has_ads = true),
            "the new service ads began to send spans",
            "ads stopped sending spans",
        ),
        (
            changed(|it| it.requests = 10),
            "services handled more requests",
            "services handled fewer requests",
        ),
    ];
    for (changed, increase, decrease) in cases {
        assert_eq!(reason(USUAL, changed), increase);
        assert_eq!(reason(changed, USUAL), decrease);
    }
}

#[test]
fn an_attribute_that_grows_is_named_even_if_requests_grow_too() {
    let before = Traffic {
        body_bytes: 300,
        ..USUAL
    };
    let after = Traffic {
        body_bytes: 5000,
        requests: 6,
        ..USUAL
    };
    let expected = "`http.request.body` became larger in checkout";
    assert_eq!(reason(before, after), expected);
}

#[test]
fn a_huge_attribute_is_not_taken_for_a_new_span_or_service() {
    let after = Traffic {
        body_bytes: 100_000,
        ..USUAL
    };
    assert_eq!(reason(USUAL, after), "checkout added `http.request.body`");
}

#[test]
fn steady_traffic_names_no_cause_even_after_a_deployment() {
    let deployed = Traffic {
        version: "3.2",
        ..USUAL
    };
    let report = report(USUAL, deployed);
    assert_eq!(report.summary, "Volume is steady.");
    assert_eq!(report.change, None);
}

#[test]
fn a_report_without_names_has_nothing_from_spans() {
    let report = analyze(&record(USUAL, WITH_BODY), END).report(at(END), Some(60), false);

    let expected = " since Tuesday 15:00, because a service added an attribute (";
    assert!(report.summary.contains(expected), "{}", report.summary);
    let text = format!("{report:?}");
    for name in ["checkout", "\"3.2\"", "http.request", "orders"] {
        assert!(!text.contains(name), "{text}");
    }
}

#[test]
fn a_tenant_that_has_stopped_sending_has_no_current_volume() {
    let now = END + 48 * HOUR;
    let analysis = analyze(&record(USUAL, USUAL), now);

    let summary = analysis.report(at(now), None, true).summary;
    assert_eq!(summary, "No spans have arrived since Tuesday 14:29 UTC.");
    assert_eq!(analysis.recent_volume(), None);
}

#[test]
fn spans_do_not_look_new_because_their_earlier_names_have_expired() {
    let recorder = record(USUAL, WITH_BODY);
    let mut profile = Profile::combine(recorder.unsaved(&shop()));
    let retention = retention_at(at(CHANGE + 14 * 24 * HOUR - 1));
    assert!(profile.expire_names(&shop(), &retention));

    let profile = Profile::decode(&profile.encode()).unwrap();
    let analysis = VolumeAnalysis::new(profile, until(END));
    let summary = analysis.report(at(END), None, true).summary;
    assert!(
        summary.contains("because checkout added `http.request.body`"),
        "{summary}"
    );
}
