//! Whole queries: structure, aggregates, metrics, pages.

use std::convert::Infallible;

use axum::body::Body;
use serde_json::{Value, json};
use takt_model::TenantId;
use takt_query::Settings;
use takt_traceql::{Field, Intrinsic};

use crate::fixture::{Asked, Fixture, Span, Where, span};
use crate::shop;

const PLACES: [Where; 3] = [Where::Live, Where::Blocks, Where::HalfAndHalf];

/// A query as it stands in a URL.
pub(crate) fn escaped(query: &str) -> String {
    query.bytes().map(|byte| format!("%{byte:02x}")).collect()
}

async fn search(fixture: &Fixture, query: &str) -> Asked {
    let asked = fixture
        .get(&format!("/api/search?spss=10&q={}", escaped(query)))
        .await;
    assert_eq!(asked.status, 200, "{query}: {}", asked.text());
    asked
}

/// The id of a found trace, and of each spanset the number of spans.
type Found = (String, Vec<u64>);

fn found(asked: &Asked) -> Vec<Found> {
    let body = asked.json();
    let traces = body["traces"].as_array().cloned().unwrap_or_default();
    let matched = |trace: &Value| -> Vec<u64> {
        let sets = trace["spanSets"].as_array().unwrap();
        sets.iter()
            .map(|set| set["matched"].as_u64().unwrap())
            .collect()
    };
    traces
        .iter()
        .map(|trace| {
            (
                trace["traceID"].as_str().unwrap().to_owned(),
                matched(trace),
            )
        })
        .collect()
}

/// A query, and of each trace it finds the id and the number of spans of each spanset.
type Expected = (&'static str, &'static [(&'static str, &'static [u64])]);

#[tokio::test]
async fn traces_are_asked_whole_wherever_their_parts_are() {
    // Trace 3 comes in two requests, of which one is stored and one live when half is.
    let expected: &[Expected] = &[
        (
            r#"{ kind = server } >> { resource.service.name = "cart" }"#,
            &[("3", &[1]), ("2", &[1]), ("1", &[1])],
        ),
        (
            r#"{ name = "late child" } < { kind = server }"#,
            &[("3", &[1])],
        ),
        (r#"{ } !> { resource.service.name = "cart" }"#, &[]),
        (r#"{ name = "POST /order" } &> { }"#, &[("3", &[2])]),
        (
            "{ } | count() = 2",
            &[("3", &[2]), ("2", &[2]), ("1", &[2])],
        ),
        (
            "{ } | by(resource.service.name) | count() = 1 | coalesce()",
            &[("3", &[2]), ("2", &[2]), ("1", &[2])],
        ),
        (
            "{ traceDuration > 1004ms }",
            &[("3", &[2]), ("2", &[2]), ("1", &[2])],
        ),
        (
            r#"{ rootName = "POST /order" && name = "late child" }"#,
            &[("3", &[1])],
        ),
        (
            r#"{ parent.kind = server && name = "late child" }"#,
            &[("3", &[1])],
        ),
        ("!{ status = error }", &[("3", &[2]), ("1", &[2])]),
        (
            r#"{ resource.service.name = "cart" } && !{ .db.system = "redis" }"#,
            &[("3", &[1])],
        ),
        (
            "{ } | order by duration desc",
            &[("2", &[2]), ("1", &[2]), ("3", &[2])],
        ),
        (
            "{ } | order by start asc",
            &[("1", &[2]), ("2", &[2]), ("3", &[2])],
        ),
    ];
    for place in PLACES {
        let fixture = Fixture::open(Settings::default());
        fixture.fill(&shop(), place).await;
        for (query, traces) in expected {
            let traces: Vec<Found> = traces
                .iter()
                .map(|(trace, sets)| ((*trace).to_owned(), sets.to_vec()))
                .collect();
            assert_eq!(
                found(&search(&fixture, query).await),
                traces,
                "{place:?} {query}"
            );
        }
        fixture.close().await;
    }
}

#[tokio::test]
async fn spans_are_counted_once_wherever_they_are() {
    let label = |key: &str, value: &str| json!([{"key": key, "value": {"stringValue": value}}]);
    let service = |name| label("resource.service.name", name);
    for place in PLACES {
        let fixture = Fixture::open(Settings::default());
        fixture.fill(&shop(), place).await;
        let ask = async |path: &str, query: &str| -> Value {
            let asked = fixture
                .get(&format!(
                    "/api/metrics/{path}?start=60&end=360&step=60&q={}",
                    escaped(query)
                ))
                .await;
            assert_eq!(asked.status, 200, "{query}: {}", asked.text());
            asked.json()["series"].clone()
        };
        let series = ask(
            "query",
            "{ } | count_over_time() by (resource.service.name)",
        )
        .await;
        assert_eq!(
            series,
            json!([
                {"labels": service("cart"), "value": 3.0},
                {"labels": service("gateway"), "value": 3.0},
            ]),
            "{place:?}"
        );
        let series = ask(
            "query",
            "({ status = error } | count_over_time()) / ({ } | count_over_time())",
        )
        .await;
        assert_eq!(series[0]["value"], json!(2.0 / 6.0), "{place:?}");
        let series = ask("query_range", "{ kind = server } >> { } | rate()").await;
        let samples = &series[0]["samples"];
        assert_eq!(
            samples.as_array().map(Vec::len),
            Some(6),
            "from the step before the start to the end: {samples}"
        );
        assert_eq!(
            samples[1],
            json!({"timestampMs": "120000", "value": 1.0 / 60.0})
        );
        assert_eq!(
            samples[0],
            json!({"timestampMs": "60000"}),
            "zero is left out"
        );
        fixture.close().await;
    }
}

#[tokio::test]
async fn scoped_keys_distinguish_attributes_of_the_same_name() {
    let only_resource = span("1", 1).at(100, 5).with_resource("region", "eu");
    let both = span("1", 2).at(101, 5).with_resource("region", "eu");
    let requests = [vec![only_resource, both.with("region", "us")]];
    let attribute = |key: &str, text: &str| json!({"key": key, "value": {"stringValue": text}});
    for place in [Where::Live, Where::Blocks] {
        let fixture = Fixture::open(Settings::default());
        fixture.fill(&requests, place).await;
        for (hint, span_key, resource_key) in [
            ("", "region", "region"),
            ("with (scoped_keys=true)", "span.region", "resource.region"),
        ] {
            let query = format!("{{ }} | select(span.region, resource.region) {hint}");
            let body = search(&fixture, &query).await.json();
            let spans = &body["traces"][0]["spanSets"][0]["spans"];
            let (us, eu) = (attribute(span_key, "us"), attribute(resource_key, "eu"));
            assert_eq!(spans[0]["attributes"], json!([eu]), "{place:?} {hint}");
            assert_eq!(spans[1]["attributes"], json!([us, eu]), "{place:?} {hint}");
        }
        fixture.close().await;
    }
}

#[tokio::test]
async fn any_attribute_finds_values_in_memory_and_in_blocks() {
    // Only one span has `order.id`, so a block stores it in the overflow column.
    let order = vec![
        span("4", 1).at(310, 5).with("order.id", "A-1042"),
        span("4", 2).at(310, 5).event("paid").saying("ref", "P-7"),
    ];
    let mut requests = shop();
    requests.insert(0, order);
    for place in PLACES {
        let fixture = Fixture::open(Settings::default());
        fixture.fill(&requests, place).await;
        for (condition, traces, key) in [
            (r#"= "A-1042""#, &["4"][..], "order.id"),
            (r#"=~ "P-.*""#, &["4"][..], "ref"),
            ("= 500", &["2"][..], "http.status_code"),
            (r#"= "redis""#, &["2", "1"][..], "db.system"),
            (r#"= "gateway""#, &["3", "2", "1"][..], "service.name"),
        ] {
            let asked = search(&fixture, &format!("{{ anyAttribute {condition} }}")).await;
            let ids: Vec<String> = found(&asked).into_iter().map(|(id, _)| id).collect();
            assert_eq!(ids, traces, "{place:?} {condition}");
            let body = asked.json();
            let shown = &body["traces"][0]["spanSets"][0]["spans"][0]["attributes"];
            assert_eq!(shown[0]["key"], json!(key), "{place:?} {condition}");
        }
        fixture.close().await;
    }
}

/// Every intrinsic measured and grouped by, in every metrics function that takes a field.
fn queries_about_intrinsics() -> Vec<String> {
    let functions = [
        "rate()",
        "min_over_time(FIELD)",
        "max_over_time(FIELD)",
        "avg_over_time(FIELD)",
        "sum_over_time(FIELD)",
        "quantile_over_time(FIELD, .5)",
        "histogram_over_time(FIELD)",
    ];
    let of = |intrinsic| {
        let field = Field::intrinsic(intrinsic).to_string();
        let query = move |function: &str| {
            let function = function.replace("FIELD", &field);
            format!("{{ }} | {function} by ({field}, resource.service.name)")
        };
        functions.map(query)
    };
    // `anyAttribute` is valid only in span filters.
    let intrinsics = Intrinsic::ALL.into_iter();
    let intrinsics = intrinsics.filter(|intrinsic| *intrinsic != Intrinsic::AnyAttribute);
    intrinsics.flat_map(of).collect()
}

#[tokio::test]
async fn metrics_of_every_intrinsic_do_not_depend_on_where_the_spans_are() {
    let queries = queries_about_intrinsics();
    let mut answers = Vec::new();
    for place in PLACES {
        let fixture = Fixture::open(Settings::default());
        fixture.fill(&shop(), place).await;
        let mut found = Vec::new();
        for query in &queries {
            let path = "/api/metrics/query_range?start=60&end=360&step=60";
            let asked = fixture.get(&format!("{path}&q={}", escaped(query))).await;
            assert_eq!(asked.status, 200, "{place:?} {query}: {}", asked.text());
            found.push((query, asked.json()["series"].clone()));
        }
        answers.push(found);
        fixture.close().await;
    }
    assert_eq!(answers[0], answers[1], "live and stored");
    assert_eq!(answers[0], answers[2], "live and half stored");
}

#[tokio::test]
async fn pages_follow_each_other_without_gap_or_repetition() {
    for place in PLACES {
        let fixture = Fixture::open(Settings::default());
        fixture.fill(&shop(), place).await;
        for (query, order) in [
            ("{ }", ["3", "2", "1"]),
            ("{ } | order by duration asc", ["3", "1", "2"]),
        ] {
            let (mut page, mut seen) = (String::new(), Vec::new());
            loop {
                let asked = fixture
                    .get(&format!(
                        "/api/search?limit=1&q={}&page={page}",
                        escaped(query)
                    ))
                    .await;
                assert_eq!(asked.status, 200, "{}", asked.text());
                seen.extend(found(&asked).into_iter().map(|(trace, _)| trace));
                match asked.next_page {
                    Some(next) => page = next,
                    None => break,
                }
            }
            assert_eq!(seen, order, "{place:?} {query}");
            let other = format!(
                "/api/search?limit=1&q={}&page={page}",
                escaped("{ .x = 1 }")
            );
            let other = fixture.get(&other).await;
            assert_eq!(other.status, 400);
            assert!(other.text().contains("another search"), "{}", other.text());
        }
        fixture.close().await;
    }
}

#[tokio::test]
async fn a_query_that_may_be_meant_otherwise_is_answered_with_a_warning() {
    let fixture = Fixture::open(Settings::default());
    fixture.fill(&shop(), Where::Live).await;
    let asked = search(
        &fixture,
        r#"{ status = error || kind = server && name = "load cart" }"#,
    )
    .await;
    let warning = asked.warning.clone().unwrap();
    assert!(
        warning.contains("&&") && warning.contains("||"),
        "{warning}"
    );
    assert_eq!(found(&asked), [("2".to_owned(), vec![1])]);
    assert_eq!(
        search(&fixture, "{ status = error && kind = server }")
            .await
            .warning,
        None
    );
    fixture.close().await;
}

#[tokio::test]
async fn a_query_takes_no_more_memory_than_one_may() {
    let fixture = Fixture::open(Settings {
        query_memory_bytes: 16,
        ..Settings::default()
    });
    fixture.fill(&shop(), Where::Blocks).await;
    for question in [
        format!("/api/search?q={}", escaped("{ }")),
        format!("/api/search?q={}", escaped("{ } | by(name)")),
        format!(
            "/api/metrics/query?start=60&end=360&q={}",
            escaped("{ } | rate() by (name)")
        ),
    ] {
        let asked = fixture.get(&question).await;
        assert_eq!(asked.status, 422, "{}", asked.text());
        assert!(
            asked.text().contains("16 bytes of memory"),
            "{}",
            asked.text()
        );
    }
    fixture.close().await;
}

#[tokio::test]
async fn a_span_that_ends_before_it_starts_lasts_no_time() {
    let spans = [
        vec![span("1", 1).of("shop").at(100, 0).until(99)],
        vec![span("2", 1).of("shop").at(100, 5)],
    ];
    for place in PLACES {
        let fixture = Fixture::open(Settings::default());
        fixture.fill(&spans, place).await;
        let asked = search(&fixture, "{ duration = 0 && traceDuration = 0 }").await;
        assert_eq!(found(&asked), [("1".to_owned(), vec![1])], "{place:?}");
        let shown = asked.json()["traces"][0]["spanSets"][0]["spans"][0].clone();
        assert_eq!(shown["durationNanos"], Value::Null, "zero is left out");
        let longest = search(&fixture, "{ } | order by duration desc").await;
        assert_eq!(found(&longest)[0].0, "2", "{place:?}");
        let trace = fixture.get("/api/traces/1").await.text();
        assert!(
            trace.contains(r#""endTimeUnixNano":"99000000000""#),
            "{trace}"
        );
        let counted = fixture.get("/metrics").await.text();
        let line = r#"takt_live_spans_reversed_total{tenant="single-tenant"} 1"#;
        assert!(counted.contains(line), "{counted}");
        fixture.close().await;
    }
}

#[tokio::test]
async fn every_bucket_of_a_histogram_takes_memory() {
    let fixture = Fixture::open(Settings {
        query_memory_bytes: 4 << 20,
        ..Settings::default()
    });
    let spans: Vec<Span> = (0..20)
        .map(|n| span("1", n + 1).of("shop").at(100, 1 << n))
        .collect();
    fixture.fill(&[spans], Where::Live).await;
    for (function, status) in [("max_over_time", 200), ("histogram_over_time", 422)] {
        let query = format!("{{ }} | {function}(duration) by (resource.service.name)");
        let path = "/api/metrics/query_range?start=60&end=3060&step=1";
        let asked = fixture.get(&format!("{path}&q={}", escaped(&query))).await;
        assert_eq!(asked.status, status, "{query}");
    }
    fixture.close().await;
}

#[tokio::test]
async fn the_same_question_is_not_asked_of_a_block_twice() {
    let fixture = Fixture::open(Settings::default());
    fixture.fill(&shop(), Where::Blocks).await;
    for question in [
        format!("/api/search?q={}", escaped("{ status = error }")),
        format!(
            "/api/metrics/query?start=60&end=360&q={}",
            escaped("{ } | rate()")
        ),
    ] {
        let (first, again) = (
            fixture.get(&question).await.json(),
            fixture.get(&question).await.json(),
        );
        let inspected = |answer: &Value| answer["metrics"]["inspectedSpans"].clone();
        assert_eq!(inspected(&first), json!("6"));
        assert_eq!(
            inspected(&again),
            Value::Null,
            "what was read once is not read again"
        );
        let found = |answer: &Value| (answer["traces"].clone(), answer["series"].clone());
        assert_eq!(found(&first), found(&again));
    }
    fixture.close().await;
}

#[tokio::test]
async fn a_window_that_has_moved_on_does_not_ask_a_block_again() {
    let (stored, live) = (
        Fixture::open(Settings::default()),
        Fixture::open(Settings::default()),
    );
    stored.fill(&shop(), Where::Blocks).await;
    live.fill(&shop(), Where::Live).await;
    let query = escaped("{ } | quantile_over_time(duration, .5) by (resource.service.name)");
    for (start, step, read) in [
        (20, 10, json!("6")),
        (50, 10, Value::Null),
        (50, 5, json!("6")),
    ] {
        let path = format!(
            "/api/metrics/query_range?start={start}&end={}&step={step}&q={query}",
            start + 1000
        );
        let answer = stored.get(&path).await.json();
        assert_eq!(answer["metrics"]["inspectedSpans"], read, "{path}");
        assert_eq!(
            answer["series"],
            live.get(&path).await.json()["series"],
            "{path}"
        );
        assert!(
            answer["series"].to_string().contains("trace:id"),
            "{answer}"
        );
    }
    stored.close().await;
    live.close().await;
}

#[tokio::test]
async fn a_query_longer_than_a_url_is_posted_as_a_form() {
    let fixture = Fixture::open(Settings::default());
    fixture.fill(&shop(), Where::Live).await;
    let query = format!(r#"{{ name != "{}" }}"#, "x".repeat(80_000));
    let form = format!("q={}", escaped(&query));
    let asked = fixture.post_form("/api/search?limit=2", form).await;
    assert_eq!(asked.status, 200, "{}", asked.text());
    assert_eq!(found(&asked).len(), 2);
    fixture.close().await;
}

#[tokio::test(start_paused = true)]
async fn a_form_that_never_ends_is_refused() {
    let fixture = Fixture::open(Settings::default());
    let form = Body::from_stream(futures::stream::pending::<Result<Vec<u8>, Infallible>>());
    let asked = fixture.post_form("/api/search", form).await;
    assert_eq!(asked.status, 400);
    assert!(asked.text().contains("took too long"), "{}", asked.text());
}

#[tokio::test]
async fn numbers_that_json_lacks_are_named_in_attributes_and_labels() {
    let fixture = Fixture::open(Settings::default());
    let odd = span("1", 1).at(100, 5).with("ratio", f64::INFINITY);
    fixture.send(TenantId::SINGLE, &[odd]).await;
    let shown = json!([{"key": "ratio", "value": {"doubleValue": "Infinity"}}]);
    let asked = search(&fixture, "{ } | select(span.ratio)").await.json();
    assert_eq!(
        asked["traces"][0]["spanSets"][0]["spans"][0]["attributes"],
        shown
    );
    let query = escaped("{ } | count_over_time() by (span.ratio)");
    let path = format!("/api/metrics/query?start=60&end=360&q={query}");
    let asked = fixture.get(&path).await.json();
    let label = &asked["series"][0]["labels"][0];
    assert_eq!(label["value"], shown[0]["value"], "{asked}");
    fixture.close().await;
}
