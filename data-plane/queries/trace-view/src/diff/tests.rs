use opentelemetry_proto::tonic::common::v1::any_value::Value;
use serde_json::{Value as Json, json};
use takt_test_spans::prelude::*;

use super::*;

const MS: u64 = 1_000_000;

fn server_span(id: u8, parent: u8, name: &str, start_ms: u64, ms: u64) -> Span {
    let start = (1000 + start_ms) * MS;
    span([1; 16], [id; 8])
        .child_of([parent; 8])
        .named(name)
        .with_kind(SpanKind::Server)
        .between(start, start + ms * MS)
}

/// Spans by their service.
fn trace(services: &[(&str, Vec<Span>)]) -> Trace {
    let resources = services
        .iter()
        .map(|(name, spans)| service(*name, spans.clone()));
    Trace {
        resource_spans: resources.collect(),
    }
}

fn compared(base: &Trace, compare: &Trace, format: DiffFormat) -> Json {
    serde_json::from_slice(&diff(base, compare, format).unwrap()).unwrap()
}

fn patch(base: Vec<Span>, compare: Vec<Span>) -> Json {
    compared(
        &trace(&[("shop", base)]),
        &trace(&[("shop", compare)]),
        DiffFormat::Patch,
    )
}

fn codes(document: &Json) -> Vec<&str> {
    let warnings = document["warnings"].as_array().unwrap();
    warnings
        .iter()
        .map(|warning| warning["code"].as_str().unwrap())
        .collect()
}

#[test]
fn a_patch_names_every_change_by_its_place() {
    let base = vec![
        server_span(1, 0, "root", 0, 100),
        server_span(2, 1, "a", 10, 10)
            .with_attribute("k", 1)
            .with_attribute("gone", true),
        server_span(3, 1, "old", 20, 10),
    ];
    let compare = vec![
        server_span(11, 0, "root", 0, 100),
        server_span(13, 11, "new", 5, 10),
        server_span(12, 11, "a", 10, 50)
            .with_attribute("k", 2)
            .with_attribute("come", Value::BytesValue(vec![255]))
            .failed(""),
    ];
    assert_eq!(
        patch(base, compare),
        json!({
            "version": "trace-patch-v0",
            "base": {"traceId": "01".repeat(16), "spanCount": 3},
            "compare": {"traceId": "01".repeat(16), "spanCount": 3},
            "stats": {
                "spanCountA": 3, "spanCountB": 3, "matchedSpans": 2, "modifiedSpans": 1,
                "addedSpans": 1, "removedSpans": 1, "fieldChanges": 2, "attributeChanges": 3,
                "eventChanges": 0, "truncated": false,
            },
            "modified": [{
                "span": {"path": [0, 1], "service": "shop", "name": "a", "kind": "server"},
                "changes": [
                    {"op": "modify", "target": {"type": "field", "name": "duration_nanos"}, "before": 10 * MS, "after": 50 * MS},
                    {"op": "modify", "target": {"type": "field", "name": "status"}, "before": "unset", "after": "error"},
                    {"op": "add", "target": {"type": "attribute", "scope": "span", "key": "come"}, "before": null, "after": "/w=="},
                    {"op": "remove", "target": {"type": "attribute", "scope": "span", "key": "gone"}, "before": true, "after": null},
                    {"op": "modify", "target": {"type": "attribute", "scope": "span", "key": "k"}, "before": 1, "after": 2},
                ],
            }],
            "added": [{
                "target": {"type": "span", "parentPath": [0], "index": 0},
                "span": {"path": [0, 0], "service": "shop", "name": "new", "kind": "server", "duration_nanos": 10 * MS, "status": "unset"},
            }],
            "removed": [{
                "target": {"type": "span", "path": [0, 1]},
                "span": {"path": [0, 1], "service": "shop", "name": "old", "kind": "server", "duration_nanos": 10 * MS, "status": "unset"},
            }],
            "warnings": [],
        })
    );
}

#[test]
fn jitter_and_small_differences_of_sizes_are_no_change() {
    let sized = |bytes: i64| {
        server_span(1, 0, "get", 0, 100).with_attribute("http.response.body.size", bytes)
    };
    let mut later = sized(104);
    later.end_time_unix_nano += 20 * MS;
    let in_long_trace = |span| vec![span, server_span(2, 0, "wait", 0, 5000)];
    let jitter = patch(in_long_trace(sized(100)), in_long_trace(later));
    assert_eq!(jitter["modified"], json!([]));
    assert_eq!(
        patch(vec![sized(100)], vec![sized(106)])["stats"]["attributeChanges"],
        1
    );
}

#[test]
fn a_long_span_is_reported_if_its_change_matters_to_the_trace() {
    let request = |ms, query_ms| {
        vec![
            server_span(1, 0, "root", 0, ms),
            server_span(2, 1, "query", 10, query_ms),
        ]
    };
    let document = patch(request(2000, 1800), request(2380, 2140));
    let query = &document["modified"][1];
    assert_eq!(query["span"]["name"], "query");
    assert_eq!(query["changes"][0]["after"], 2140 * MS);
}

#[test]
fn of_like_spans_the_one_under_a_like_parent_matches_first() {
    let tree = |first: &str, second: &str| {
        vec![
            server_span(1, 0, first, 0, 10),
            server_span(2, 0, second, 20, 10),
            server_span(3, 1, "call", 1, 5).with_attribute("under", first),
            server_span(4, 2, "call", 21, 5).with_attribute("under", second),
        ]
    };
    let swapped = patch(tree("a", "b"), tree("b", "a"));
    assert_eq!(swapped["stats"]["matchedSpans"], 4);
    assert_eq!(
        swapped["modified"],
        json!([]),
        "each call found the one under its own kind of parent"
    );
    // Without a like parent, the first that is left.
    let moved = patch(
        vec![
            server_span(1, 0, "a", 0, 10),
            server_span(2, 1, "call", 1, 5),
        ],
        vec![server_span(2, 0, "call", 1, 5)],
    );
    assert_eq!(moved["stats"]["matchedSpans"], 1);
}

#[test]
fn many_like_spans_match_one_to_one() {
    let like = |count: u64| {
        let mut spans = vec![server_span(1, 0, "root", 0, 100)];
        spans.extend((0..count).map(|n| Span {
            span_id: (n + 1000).to_be_bytes().to_vec(),
            ..server_span(0, 1, "call", n, 1)
        }));
        spans
    };
    let stats = &patch(like(30_000), like(20_000))["stats"];
    assert_eq!(
        (&stats["matchedSpans"], &stats["removedSpans"]),
        (&json!(20_001), &json!(10_000))
    );
}

#[test]
fn caveats_are_warnings() {
    let fine = || vec![server_span(1, 0, "root", 0, 1)];
    let mut backwards = server_span(1, 0, "root", 0, 1);
    backwards.end_time_unix_nano = 1;
    let invalid = patch(fine(), vec![backwards]);
    assert_eq!(codes(&invalid), ["invalid_duration"]);
    assert_eq!(
        invalid["modified"][0]["changes"][0],
        json!({"op": "modify", "target": {"type": "field", "name": "duration_nanos"}, "before": MS, "after": null})
    );
    assert_eq!(codes(&patch(fine(), Vec::new())), ["zero_span_trace"]);
}

#[test]
fn names_that_differ_in_an_id_match_after_the_equal_names() {
    let named = |names: [&str; 4]| {
        let spans = (1..)
            .zip(names)
            .map(|(id, name)| server_span(id, u8::from(id > 1), name, id.into(), 1));
        trace(&[("shop", spans.collect())])
    };
    let base = named([
        "GET /users/17",
        "load item_1",
        "load item_2",
        "lock 123e4567-e89b-42d3-a456-426614174000",
    ]);
    let compare = named([
        "GET /users/2048",
        "load item_3",
        "load item_1",
        "lock aaaaaaaa-bbbb-4ccc-addd-eeeeeeeeeeee",
    ]);

    let document = compared(&base, &compare, DiffFormat::Composed);
    assert_eq!(document["summary"]["signals"]["structure"], "unchanged");
    let patch = &document["patch"];
    assert_eq!(patch["stats"]["matchedSpans"], 4);
    assert_eq!(patch["stats"]["modifiedSpans"], 3);
    assert_eq!(
        patch["modified"][1]["changes"],
        json!([{"op": "modify", "target": {"type": "field", "name": "name"}, "before": "load item_2", "after": "load item_3"}])
    );
}

#[test]
fn spans_that_share_an_id_are_all_compared() {
    // Zipkin's clients and servers share the ID of a call.
    let call = |server_ms| {
        vec![
            server_span(1, 0, "call", 0, 900).with_kind(SpanKind::Client),
            server_span(1, 0, "serve", 1, server_ms),
        ]
    };
    let document = patch(call(10), call(800));
    assert_eq!(document["stats"]["matchedSpans"], 2);
    assert_eq!(document["modified"][0]["span"]["name"], "serve");
    assert_eq!(document["warnings"], json!([]));
}

#[test]
fn orphans_and_cycles_are_roots() {
    let spans = vec![
        server_span(1, 99, "orphan", 5, 1),
        server_span(2, 3, "ring", 1, 1),
        server_span(3, 2, "ring", 2, 1),
    ];
    let document = patch(Vec::new(), spans);
    let paths: Vec<&Json> = document["added"]
        .as_array()
        .unwrap()
        .iter()
        .map(|added| &added["span"]["path"])
        .collect();
    assert_eq!(paths, [&json!([0]), &json!([1]), &json!([1, 0])]);
    assert_eq!(
        document["added"][0]["target"],
        json!({"type": "span", "index": 0})
    );
}

#[test]
fn a_very_deep_trace_is_refused_instead_of_eating_memory() {
    let chain: Vec<Span> = (1..=20_000_u64)
        .map(|n| {
            span(1, n)
                .child_of(n - 1)
                .named("deeper")
                .between(n * MS, (n + 1) * MS)
        })
        .collect();
    let deep = trace(&[("shop", chain)]);
    assert!(matches!(
        diff(&deep, &deep, DiffFormat::Patch),
        Err(DiffError::TooDeep)
    ));
}

#[test]
fn a_summary_says_where_and_which_way() {
    let base = trace(&[
        ("gate", vec![server_span(1, 0, "root", 0, 100)]),
        (
            "cart",
            vec![
                server_span(2, 1, "load", 10, 10).failed(""),
                server_span(3, 1, "save", 30, 10),
            ],
        ),
        ("calm", vec![server_span(4, 1, "same", 50, 1)]),
    ]);
    let compare = trace(&[
        ("gate", vec![server_span(1, 0, "root", 0, 108)]),
        (
            "cart",
            vec![
                server_span(2, 1, "load", 10, 40),
                server_span(3, 1, "save", 30, 10).failed(""),
                server_span(5, 3, "retry", 32, 2),
            ],
        ),
        ("calm", vec![server_span(4, 1, "same", 50, 2)]),
    ]);
    let summary = compared(&base, &compare, DiffFormat::Summary);
    assert_eq!(
        summary,
        json!({
            "version": "trace-summary-v0-native",
            "base": {"traceId": "01".repeat(16), "rootService": "gate", "rootName": "root", "spanCount": 4, "errorSpanCount": 1, "durationMs": 100, "sumSpanDurationMs": 121},
            "compare": {"traceId": "01".repeat(16), "rootService": "gate", "rootName": "root", "spanCount": 5, "errorSpanCount": 1, "durationMs": 108, "sumSpanDurationMs": 162},
            "signals": {"traceLatency": "increased", "sumSpanDuration": "increased", "errors": "unchanged", "spanCount": "increased", "structure": "changed"},
            "trust": {"matchedSpanRatio": 0.8, "structureOverlap": 1.0},
            "stats": {
                "traceLatencyDeltaMs": 8, "sumSpanDurationDeltaMs": 41, "spanCountDelta": 1, "errorSpanDelta": 0,
                "matchedSpans": 4, "modifiedSpans": 3, "addedSpans": 1, "removedSpans": 0, "fieldChanges": 4, "attributeChanges": 0,
            },
            "changedServices": ["calm", "cart", "gate"],
            "services": [
                {"name": "cart", "sumSpanDurationDeltaMs": 32, "modified": 2, "added": 1, "removed": 0, "newErrors": 1, "resolvedErrors": 1},
                {"name": "gate", "sumSpanDurationDeltaMs": 8, "modified": 1, "added": 0, "removed": 0, "newErrors": 0, "resolvedErrors": 0},
                // No span of it changed by itself; the sum drifted.
                {"name": "calm", "sumSpanDurationDeltaMs": 1, "modified": 0, "added": 0, "removed": 0, "newErrors": 0, "resolvedErrors": 0},
            ],
        })
    );
    let same = compared(&base, &base, DiffFormat::Summary);
    assert_eq!(same["signals"]["structure"], "unchanged");
    assert_eq!(
        (&same["changedServices"], &same["services"]),
        (&json!([]), &json!([]))
    );
}

#[test]
fn a_moved_span_changes_the_structure_only() {
    let tree = |parent| {
        trace(&[(
            "shop",
            vec![
                server_span(1, 0, "a", 0, 9),
                server_span(2, 1, "b", 1, 8),
                server_span(3, parent, "c", 2, 1),
            ],
        )])
    };
    let summary = compared(&tree(1), &tree(2), DiffFormat::Summary);
    assert_eq!(summary["signals"]["structure"], "changed");
    assert_eq!(
        (&summary["changedServices"], &summary["services"]),
        (&json!(["shop"]), &json!([]))
    );
}

#[test]
fn a_composed_answer_has_the_patch_if_it_is_small() {
    let small = compared(
        &trace(&[("a", vec![server_span(1, 0, "x", 0, 1)])]),
        &trace(&[("a", vec![server_span(1, 0, "y", 0, 1)])]),
        DiffFormat::Composed,
    );
    assert_eq!(small["version"], "trace-summary-v0-composed");
    assert_eq!(small["patch"]["added"][0]["span"]["name"], "y");
    assert_eq!(small.get("patchOmitted"), None);
    assert_eq!(small["summary"].get("warnings"), None);
    let many = (0..255)
        .map(|n| server_span(n, 0, &"long".repeat(50), u64::from(n), 1))
        .collect();
    let large = compared(
        &trace(&[("a", Vec::new())]),
        &trace(&[("a", many)]),
        DiffFormat::Composed,
    );
    assert_eq!(large.get("patch"), None);
    assert_eq!(large["patchOmitted"]["reason"], "over_budget");
    assert!(large["patchOmitted"]["bytes"].as_u64().unwrap() > 64 << 10);
}
