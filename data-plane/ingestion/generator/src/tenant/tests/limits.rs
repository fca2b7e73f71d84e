//! Tests of the limits on a tenant's use of the metrics generator.

use std::hash::BuildHasher as _;

use foldhash::quality::FixedState;

use super::*;

#[test]
fn what_passes_a_limit_is_counted_all_the_same_and_says_so() {
    let check = |limit: &str, expected: Expect| {
        let mut world = World::new(&[
            "processors=span-metrics-count",
            NAME_ONLY,
            "spans.dimensions=n",
            limit,
        ]);
        for restart in 0..2 {
            world.send(
                json!(restart.to_string()),
                ["a", "b", "c", "d"].map(|name| recent_span(name, json!({ "n": name == "d" }))),
            );
            world.restart();
        }
        world.check("", &expected);
    };
    check(
        "max_active_series=2",
        expect![[r#"
        traces_spanmetrics_calls_total{metric_overflow="true"} 4
        traces_spanmetrics_calls_total{n="false",span_name="a"} 2
        traces_spanmetrics_calls_total{n="false",span_name="b"} 2
    "#]],
    );
    check(
        "max_active_entities=1",
        expect![[r#"
        traces_spanmetrics_calls_total{metric_overflow="true"} 6
        traces_spanmetrics_calls_total{n="false",span_name="a"} 2
    "#]],
    );
    check(
        "max_cardinality_per_label=2",
        expect![[r#"
        traces_spanmetrics_calls_total{n="false",span_name="__cardinality_overflow__"} 2
        traces_spanmetrics_calls_total{n="false",span_name="a"} 2
        traces_spanmetrics_calls_total{n="false",span_name="b"} 2
        traces_spanmetrics_calls_total{n="true",span_name="__cardinality_overflow__"} 2
    "#]],
    );
}

#[test]
fn one_tenant_leaves_memory_for_the_next_and_no_set_of_labels_is_long() {
    let settings = Settings {
        max_bytes: 100_000,
        ..Settings::default()
    };
    let mut world = World::with(
        settings,
        &[
            "processors=span-metrics-count",
            "spans.dimensions=a,b,c,d,e",
        ],
    );
    for request in 0..10 {
        world.send(
            json!("a"),
            (0..1000).map(|it| recent_span(&format!("{request} {it}"), Json::Null)),
        );
    }
    assert_eq!(world.sum("calls_total"), 10_000.0);
    assert!(world.sum("metric_overflow") > 9000.0);
    world.tenant = TenantId::new("next").unwrap();
    let long = "é".repeat(2000);
    let all_long = json!({ "a": long, "b": long, "c": long, "d": long, "e": long });
    world.send(
        json!("a"),
        (0..50)
            .map(|it| recent_span(&it.to_string(), Json::Null))
            .chain([
                recent_span("cut", json!({ "a": long })),
                recent_span("", all_long),
            ]),
    );
    assert_eq!(
        (world.lines("").len(), world.sum("metric_overflow")),
        (52, 1.0)
    );
    assert_eq!(world.lines("cut")[0].matches('é').count(), 1024);
}

#[test]
fn series_and_halves_have_their_own_room_within_half_of_all() {
    let (settings, metrics) = (
        Settings {
            max_bytes: 100_000,
            ..Settings::default()
        },
        Metrics::default(),
    );
    let mut world = World::new(&["processors=span-metrics-count,service-graphs-request"]);
    world.state = GeneratorState::new("i", settings, metrics.clone());
    for round in 1..=3 {
        world.send(
            json!("a"),
            [
                half(Client, round, Json::Null),
                half(Server, round, Json::Null),
            ],
        );
        world.send(
            json!("a"),
            (0..1000).map(|it| recent_span(&format!("{round} {it}"), Json::Null)),
        );
    }
    assert_eq!(world.sum("request_total{client"), 3.0);
    world.send(
        json!("a"),
        (4..=255).map(|call| half(Client, call, Json::Null)),
    );
    assert!(
        (40_000..51_000).contains(&metrics.bytes.get()),
        "{}",
        metrics.bytes.get()
    );
}

#[test]
fn a_short_value_is_matched_although_long_ones_have_spent_the_budget() {
    let slow = json!([{ "exclude": { "match_type": "regex", "attributes": [{ "key": "span.x", "value": "[01]*1[01]{900}[^01]" }] } }]);
    let mut world = World::new(&[
        "processors=span-metrics-count",
        &format!("spans.filter_policies={slow}"),
    ]);
    let long = (0..100).map(|_| recent_span("long", json!({ "x": "1".repeat(2000) })));
    let short = recent_span("short", json!({ "x": "1".repeat(10) }));
    world.send(json!({}), long.chain([short]));

    assert!(world.sum("span_name=\"long\"") < 100.0);
    assert_eq!(world.sum("span_name=\"short\""), 1.0);
}

#[test]
fn a_single_match_is_interrupted_when_it_exceeds_the_budget() {
    let branches = Vec::from_iter((890..900).map(|count| format!("[01]{{{count}}}[xy]")));
    let pattern = format!("1(?:{})", branches.join("|"));
    let slow = json!([{ "exclude": { "match_type": "regex", "attributes": [{ "key": "span.x", "value": pattern }] } }]);

    // Neither value matches, so a match that runs to its end counts the span.
    for (length, counted) in [(100, 1.0), (2000, 0.0)] {
        let mut world = World::new(&[
            "processors=span-metrics-count",
            &format!("spans.filter_policies={slow}"),
        ]);
        let span = recent_span("long", json!({ "x": "1".repeat(length) }));
        world.send(json!({}), [span]);
        assert_eq!(world.sum("calls_total"), counted, "{length}");
    }
}

#[test]
fn slow_expressions_run_out_of_budget_and_a_resource_is_matched_once() {
    let text = |number: u64| {
        let hash = |at: u64| FixedState::default().hash_one((number, at));
        let bits: String = (0..31).map(|at| format!("{:064b}", hash(at))).collect();
        json!({ "x": bits })
    };
    for (scope, all_count) in [("resource", true), ("span", false)] {
        let slow = json!([{ "exclude": { "match_type": "regex", "attributes": [{ "key": format!("{scope}.x"), "value": "[01]*1[01]{900}[^01]" }] } }]);
        let mut world = World::new(&[
            "processors=span-metrics-count",
            &format!("spans.filter_policies={slow}"),
        ]);
        world.send(
            text(0),
            (0..3000).map(|number| recent_span("", text(number))),
        );
        assert_eq!(world.sum("calls_total") == 3000.0, all_count, "{scope}");
    }
}
