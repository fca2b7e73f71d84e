//! Tests that query results do not depend on where spans are stored, or on whether they were sent twice.

mod distant;
mod split_costs;

use serde_json::{Value, json};
use takt_compact::SizeLimits;
use takt_kit::{Clock as _, SystemClock};
use takt_query::Settings;

use crate::fixture::{Fixture, Span, span, stripes_of};
use crate::results::{Results, comparable, differences, partial_reason, trace_ids};
use crate::{essence, shop, spans};

/// What is done with the requests, one after the other.
#[derive(Debug, Clone, Copy)]
enum Step {
    /// Sends a request.
    Send(usize),
    /// Writes what is live to a block.
    Store,
    /// Closes what is live, as if its block were being written.
    Seal,
    /// Writes a partition for each block that has none.
    Index,
    /// Runs the steps that the index job would choose.
    Maintain,
    /// Merges all partitions into one.
    MergePartitions,
    /// Merges the blocks that have no stripes into a striped block.
    Stripe,
    /// Merges all blocks into a striped block.
    StripeAll,
    /// Merges all blocks with this many bytes of memory, which is too little to write a single block.
    StripeInParts(usize),
}

use Step::{Index, Maintain, MergePartitions, Seal, Send, Store, Stripe, StripeAll, StripeInParts};

/// Gives each trace a stripe of its own.
const SIZES: SizeLimits = stripes_of(1);
/// With this much memory, a merge can still list the four traces as split.
const LITTLE_MEMORY: usize = 2048;

/// The shop, and a build of two hours of which no span covers the others.
fn requests() -> Vec<Vec<Span>> {
    let mut requests = shop();
    requests.extend([
        vec![
            span("4", 1).named("build").of("ci").at(1_000, 1_000),
            span("4", 2).under(1).named("fetch").of("ci").at(1_001, 500),
        ],
        vec![
            span("4", 3)
                .under(1)
                .named("compile")
                .of("worker")
                .at(4_600, 9_000),
        ],
        vec![
            span("4", 4)
                .under(3)
                .named("link")
                .of("worker")
                .at(8_200, 700)
                .failed("no space left"),
        ],
    ]);
    requests
}

type Placements = Vec<(&'static str, Vec<Step>)>;

fn placements() -> Placements {
    let all = || (0..requests().len()).map(Send);
    let each_then = |step: Step| all().flat_map(move |send| [send, step]);
    let half = requests().len() / 2;
    let first = || all().take(half);
    let rest = || all().skip(half);
    vec![
        ("sealed", all().chain([Seal]).collect()),
        ("each sealed", each_then(Seal).collect()),
        (
            "sealed and live",
            first().chain([Seal]).chain(rest()).collect(),
        ),
        ("one block", all().chain([Store]).collect()),
        ("a block each", each_then(Store).collect()),
        (
            "a block each, the last first",
            all().rev().flat_map(|send| [send, Store]).collect(),
        ),
        (
            "stored and live",
            first().chain([Store]).chain(rest()).collect(),
        ),
        ("stored, sealed and live", {
            let one = [Send(0), Send(2), Store, Send(1), Send(4), Seal];
            one.into_iter().chain([Send(3), Send(5), Send(6)]).collect()
        }),
        ("twice live", all().chain(all()).collect()),
        (
            "sealed and again live",
            all().chain([Seal]).chain(all()).collect(),
        ),
        (
            "stored and again live",
            all().chain([Store]).chain(all()).collect(),
        ),
        (
            "stored and again sealed",
            all().chain([Store]).chain(all()).chain([Seal]).collect(),
        ),
        (
            "stored twice",
            all().chain([Store]).chain(all()).chain([Store]).collect(),
        ),
        (
            "a block each, twice",
            each_then(Store).chain(each_then(Store)).collect(),
        ),
        (
            "a block each, and again in one",
            each_then(Store).chain(all()).chain([Store]).collect(),
        ),
    ]
}

/// Sends each of some requests, and then takes the same steps after each.
fn each(requests: impl IntoIterator<Item = usize>, then: &[Step]) -> Vec<Step> {
    let steps = |request| [Send(request)].into_iter().chain(then.iter().copied());
    requests.into_iter().flat_map(steps).collect()
}

/// Placements in which partitions index all spans, and list all split traces.
fn indexed_placements() -> Placements {
    let all = || 0..requests().len();
    let (sent, stored) = (each(all(), &[]), each(all(), &[Store]));
    let (indexed, striped) = (each(all(), &[Store, Index]), each(all(), &[Store, Stripe]));
    let then = |first: &[Step], more: &[Step]| [first, more].concat();
    let one_striped = then(&sent, &[Store, Stripe]);
    let (stored_twice, indexed_twice) = (stored.repeat(2), indexed.repeat(2));
    let in_parts = [StripeInParts(LITTLE_MEMORY)];
    vec![
        ("a partition each", indexed.clone()),
        (
            "a partition each, the last first",
            each(all().rev(), &[Store, Index]),
        ),
        ("indexed by the index job", then(&stored, &[Maintain])),
        ("some partitions merged", then(&indexed, &[Maintain])),
        ("all partitions merged", then(&indexed, &[MergePartitions])),
        ("one block in stripes", one_striped.clone()),
        ("merged into stripes", then(&stored, &[Stripe])),
        ("indexed, then merged", then(&indexed, &[StripeAll])),
        ("a striped block each", striped.clone()),
        (
            "striped blocks merged",
            then(&striped, &[StripeAll, Maintain]),
        ),
        ("merged in parts", then(&stored, &in_parts)),
        ("twice, a partition each", indexed_twice.clone()),
        (
            "twice, partitions merged",
            then(&indexed_twice, &[MergePartitions]),
        ),
        ("twice, merged into stripes", then(&stored_twice, &[Stripe])),
        ("twice, merged in parts", then(&stored_twice, &in_parts)),
        ("twice, in two striped blocks", one_striped.repeat(2)),
        ("striped and again indexed", then(&one_striped, &indexed)),
    ]
}

/// Placements in which the query must find some of the split traces itself.
fn partly_indexed_placements() -> Placements {
    let all = || 0..requests().len();
    let (sent, stored) = (each(all(), &[]), each(all(), &[Store]));
    let striped = [&stored[..], &[Stripe]].concat();
    // Each of the three has a part of the build.
    let mixed = |step: Step| {
        let indexed = [Send(0), Send(2), Send(4), Store, step];
        [&indexed[..], &[Send(1), Send(5), Store, Send(3), Send(6)]].concat()
    };
    vec![
        ("indexed, unindexed and live", mixed(Index)),
        ("striped, unindexed and live", mixed(Stripe)),
        ("striped and again live", [&striped[..], &sent[..]].concat()),
        (
            "striped and again unindexed",
            [&striped[..], &stored[..]].concat(),
        ),
        (
            "striped, and twice more",
            [&striped[..], &stored[..], &sent[..]].concat(),
        ),
        (
            "too many split traces to list",
            [&stored[..], &[StripeInParts(1)]].concat(),
        ),
        (
            "twice, too many to list",
            [stored.repeat(2), vec![StripeInParts(1)]].concat(),
        ),
    ]
}

/// Searches: the query, more parameters, and the traces that it finds in their order.
const SEARCHES: &[(&str, &str, &[&str])] = &[
    ("{ }", "", &["4", "3", "2", "1"]),
    ("{ }", "&limit=2", &["4", "3"]),
    ("{ } | select(span:parentID)", "", &["4", "3", "2", "1"]),
    (r#"{ name = "build" } >> { status = error }"#, "", &["4"]),
    (
        r#"{ name = "link" } << { name = "build" }"#,
        "&limit=1",
        &["4"],
    ),
    (r#"{ name = "build" } && { name = "link" }"#, "", &["4"]),
    ("{ } | count() = 4", "", &["4"]),
    ("{ } | sum(duration) > 11100ms", "", &["4"]),
    ("{ } | count() > 2", "&limit=1", &["4"]),
    ("!{ status = error }", "", &["3", "1"]),
    ("{ traceDuration > 2h }", "", &["4"]),
    (r#"{ rootName = "build" && status = error }"#, "", &["4"]),
    ("{ status = error }", "", &["4", "2"]),
    // Where a trace stands, and whether it lies in the window, is a matter of all its spans.
    ("{ status = error }", "&limit=1", &["4"]),
    ("{ } | order by duration desc", "&limit=1", &["4"]),
    ("{ } | order by duration asc", "&limit=2", &["3", "1"]),
    (
        r#"{ name = "link" || name = "POST /order" } | order by duration desc"#,
        "&limit=1",
        &["4"],
    ),
    (
        r#"{ name = "link" || name = "GET /cart" } | order by start asc"#,
        "&limit=2",
        &["1", "2"],
    ),
    (r#"{ name = "link" }"#, "&start=900&end=1100", &["4"]),
    (r#"{ name = "build" }"#, "&start=8000&end=9000", &["4"]),
    (r#"{ name = "build" }"#, "&start=9000&end=9900", &[]),
];

const METRICS: &[(&str, f64)] = &[
    ("{ } | count_over_time()", 10.0),
    ("{ status = error } | count_over_time()", 3.0),
    ("{ } | sum_over_time(duration)", 12.275),
    (r#"{ name = "build" } >> { } | count_over_time()"#, 3.0),
    (
        "{ } | by(resource.service.name) | count() = 2 | count_over_time()",
        4.0,
    ),
    (r#"{ traceDuration > 2h } | count_over_time()"#, 4.0),
];

/// Answers that are compared as they are.
const OTHERS: &[&str] = &[
    "/api/search?tags=name%3Dbuild%20status.code%3Derror",
    "/api/search?tags=service.name%3Dci&minDuration=2h",
    "/api/traces/1",
    "/api/traces/4",
    "/api/v2/traces/4?start=4000&end=5000",
    "/api/v2/traces/4?start=9000&end=9900",
    "/api/metrics/query_range?q=%7B%7D%7Ccompare(%7Bstatus%3Derror%7D)&start=0&end=9000&step=3000",
    "/api/metrics/query_range?q=%7B%7D%7Crate()by(resource.service.name)&start=0&end=9000&step=300&exemplars=0",
];

fn escaped(query: &str) -> String {
    query.bytes().map(|byte| format!("%{byte:02x}")).collect()
}

async fn placed(requests: &[Vec<Span>], steps: &[Step]) -> Fixture {
    placed_with(Settings::default(), requests, steps).await
}

async fn placed_with(settings: Settings, requests: &[Vec<Span>], steps: &[Step]) -> Fixture {
    let fixture = Fixture::open(settings);
    let maintenance = fixture.maintenance("single-tenant", SIZES);
    for step in steps {
        match *step {
            Send(request) => fixture.send("single-tenant", &requests[request]).await,
            Store => fixture.store_live("single-tenant").await,
            Seal => drop(fixture.seal("single-tenant")),
            Index => maintenance.index_each_block().await,
            Maintain => {
                maintenance.run_due_steps().await;
                maintenance.assert_all_indexed().await;
            }
            MergePartitions => maintenance.merge_all_partitions().await,
            Stripe => maintenance.merge_new_blocks().await,
            StripeAll => assert_eq!(maintenance.merge_all_blocks().await, 1),
            StripeInParts(memory_bytes) => {
                let sizes = SizeLimits {
                    memory_bytes,
                    ..SIZES
                };
                let maintenance = fixture.maintenance("single-tenant", sizes);
                assert!(maintenance.merge_all_blocks().await > 1);
            }
        }
    }
    fixture
}

/// Runs the queries of the table. Adds each result that contradicts the table to `wrong`.
async fn results(fixture: &Fixture, placement: &str, wrong: &mut Vec<String>) -> Results {
    let mut results = Results::new();
    for (query, more, traces) in SEARCHES {
        let path = format!("/api/search?spss=0&q={}{more}", escaped(query));
        let response = fixture.get(&path).await;
        let ids = trace_ids(&response);
        if ids != *traces {
            wrong.push(format!("{placement}: {query} {more} finds {ids:?}"));
        }
        results.push((format!("{query} {more}"), comparable(&path, &response)));
    }
    for (query, value) in METRICS {
        let path = format!("/api/metrics/query?start=60&end=9000&q={}", escaped(query));
        let response = fixture.get(&path).await;
        let body = response.json();
        let found = body["series"][0]["value"].as_f64().unwrap_or_default();
        if (found - value).abs() > 1e-6 {
            wrong.push(format!("{placement}: {query} is {found}: {body}"));
        }
        let remarks = json!([partial_reason(&response), response.warning, body["message"]]);
        results.push(((*query).to_owned(), remarks));
    }
    for path in OTHERS {
        let response = fixture.get(path).await;
        results.push(((*path).to_owned(), comparable(path, &response)));
    }
    results
}

/// Compares each placement with live spans. Warnings and reasons for partial results must be the same too.
async fn check(settings: Settings, placements: Placements) {
    let (requests, mut wrong) = (requests(), Vec::new());
    let live = Box::pin(placed(&requests, &each(0..requests.len(), &[]))).await;
    let expected = results(&live, "live", &mut wrong).await;
    live.close().await;
    for (placement, steps) in placements {
        let fixture = Box::pin(placed_with(settings.clone(), &requests, &steps)).await;
        let found = results(&fixture, placement, &mut wrong).await;
        wrong.extend(differences(placement, &found, &expected));
        fixture.close().await;
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[tokio::test]
async fn no_answer_depends_on_where_spans_are_or_how_often_they_were_sent() {
    Box::pin(check(Settings::default(), placements())).await;
}

#[tokio::test]
async fn no_result_depends_on_stripes_or_partitions() {
    let placements = [indexed_placements(), partly_indexed_placements()].concat();
    Box::pin(check(Settings::default(), placements)).await;
}

#[tokio::test]
async fn partitions_find_split_traces_when_a_query_has_no_memory_to_compare_stripes() {
    let settings = Settings {
        trace_index_bytes: 1,
        ..Settings::default()
    };
    Box::pin(check(settings, indexed_placements())).await;
}

#[tokio::test]
async fn a_result_is_partial_if_unindexed_blocks_are_too_large_to_compare() {
    let fixture = Fixture::open(Settings {
        trace_index_bytes: 1,
        ..Settings::default()
    });
    for part in [span("a", 1), span("a", 2).under(1)] {
        fixture
            .store_spans(takt_model::TenantId::SINGLE, &[part])
            .await;
    }
    let response = fixture.get(&crate::results::search("{ } > { }", "")).await;
    assert!(
        response
            .partial
            .unwrap()
            .contains("`query.trace_index_bytes`")
    );
    fixture.close().await;
}

#[tokio::test]
async fn rollups_answer_like_spans_and_count_no_copy_twice() {
    // Roots in one request, their children in the other; enough of each kind in a minute for a block to count them.
    let requests = [1, 2].map(|id| {
        let each = (1..=900).map(|n: u64| {
            let it = span(&format!("{n:x}"), id)
                .of(["a", "b"][usize::from(id) - 1])
                .at(6_001 + n % 180, n);
            if id == 1 { it } else { it.under(1) }
        });
        each.collect::<Vec<_>>()
    });
    for query in [
        "{ nestedSetParent < 0 } | rate()",
        "{ } | quantile_over_time(duration, .9) by (resource.service.name)",
    ] {
        let path = format!(
            "/api/metrics/query_range?start=3000&end=9000&step=60&exemplars=1&q={}",
            escaped(query)
        );
        let mut expected = None;
        for (steps, is_counted) in [
            (&[Send(0), Send(1)][..], false),
            (&[Send(0), Send(1), Store, Index], true),
            (&[Send(0), Store, Send(1), Store, Index], true),
            (&[Send(0), Store, Index, Send(1)], false),
            (&[Send(0), Send(1), Store, Send(0), Store, Index], false),
        ] {
            let fixture = placed(&requests, steps).await;
            let answer = fixture.get(&path).await.json();
            let bytes = answer["metrics"]["inspectedBytes"]
                .as_str()
                .expect("it is told");
            let reads_no_spans = bytes.parse::<u64>().expect("a number") < 2000;
            assert_eq!(reads_no_spans, is_counted, "{steps:?}: {bytes}");
            assert!(
                answer["series"].to_string().contains("trace:id"),
                "{answer}"
            );
            assert_eq!(
                *expected.get_or_insert_with(|| answer["series"].clone()),
                answer["series"],
                "{steps:?}"
            );
            fixture.close().await;
        }
    }
}

#[tokio::test]
async fn a_search_reads_what_it_shows_of_the_traces_that_it_shows() {
    // Children come later; some of them, of traces that match and of others, only after their roots are in a block.
    let requests = [(1, 1..=900), (2, 1..=880), (2, 881..=900)].map(|(id, traces)| {
        let each = traces.map(|n: u64| {
            let it = span(&format!("{n:x}"), id).at(6_000 + n, n);
            let it = it.with("text", format!("{n:0200}").as_str());
            match (id, n % 4) {
                (1, _) => it,
                (_, 0) => it.under(1).failed("no"),
                _ => it.under(1),
            }
        });
        each.collect::<Vec<_>>()
    });
    for query in [
        "{ status = error } | select(span.text)",
        "{ } > { status = error } | select(span.text)",
    ] {
        let path = format!(
            "/api/search?start=3000&end=9000&limit=10&q={}",
            escaped(query)
        );
        let live = placed(&requests, &[Send(0), Send(1), Send(2)]).await;
        let stored = placed(&requests, &[Send(0), Send(1), Store, Send(2), Store]).await;
        let (expected, found) = (live.get(&path).await.json(), stored.get(&path).await.json());
        assert_eq!(found["traces"].as_array().map(Vec::len), Some(10));
        assert_eq!(found["traces"], expected["traces"]);
        let bytes = found["metrics"]["inspectedBytes"].as_str();
        let bytes: u64 = bytes.expect("it is told").parse().expect("a number");
        assert!(bytes < 900 * 200, "the texts alone are more than {bytes}");
        live.close().await;
        stored.close().await;
    }
}

#[tokio::test]
async fn split_traces_count_as_bytes_read() {
    let requests = [
        vec![span("1", 1).at(6_000, 5)],
        vec![span("1", 2).under(1).at(6_000, 1)],
    ];
    let fixture = placed(&requests, &[Send(0), Store, Send(1), Store]).await;
    let path = format!("/api/search?start=3000&end=9000&q={}", escaped("{ } > { }"));
    // The second search takes its scans from the job cache, so it reads only the split trace.
    for _ in 0..2 {
        let found = fixture.get(&path).await.json();
        assert_eq!(found["traces"].as_array().map(Vec::len), Some(1), "{found}");
        assert!(found["metrics"]["inspectedBytes"].is_string(), "{found}");
    }
    fixture.close().await;
}

#[tokio::test]
async fn a_query_with_room_for_one_row_group_is_answered() {
    let text = |n: u64| format!("{n:01000}");
    let one = |n: u64| {
        span(&format!("{n:x}"), 1)
            .at(6_000, 1)
            .with("text", text(n).as_str())
    };
    let fixture = Fixture::open(Settings {
        query_memory_bytes: 800_000,
        ..Settings::default()
    });
    fixture
        .send("single-tenant", &(1..=2400).map(one).collect::<Vec<_>>())
        .await;
    fixture.store_live("single-tenant").await;
    // The second finds the columns in memory, and so would take those of all groups at once.
    for digit in [7, 8] {
        let query = escaped(&format!(
            r#"{{ span.text =~ ".*{digit}" }} | count_over_time()"#
        ));
        let answer = fixture
            .get(&format!("/api/metrics/query?start=3000&end=9000&q={query}"))
            .await;
        assert_eq!(answer.json()["series"][0]["value"], 240.0);
    }
    fixture.close().await;
}

#[tokio::test]
async fn what_was_found_in_one_window_does_not_hide_an_old_trace_in_a_wider_one() {
    let now = SystemClock.now().as_secs();
    let requests = [vec![
        span("1", 1).at(now - 60, 5),
        span("2", 1).at(now - 200_000, 5),
    ]];
    let fixture = placed(&requests, &[Send(0), Store]).await;
    for (start, traces) in [(now - 600, 1), (now - 300_000, 2), (now - 600, 1)] {
        let answer = fixture
            .get(&format!("/api/search?q=%7B%7D&start={start}&end={now}"))
            .await;
        assert_eq!(
            answer.json()["traces"].as_array().map(Vec::len),
            Some(traces),
            "{}",
            answer.text()
        );
    }
    fixture.close().await;
}

#[tokio::test]
async fn a_span_from_the_future_stands_where_it_arrived() {
    let now = SystemClock.now().0 / 1_000_000_000;
    let requests = [
        vec![
            span("f", 1)
                .named("odd clock")
                .of("a")
                .at(18_000_000_000, 5),
        ],
        vec![span("1", 1).named("now").of("a").at(now + 60, 5)],
    ];
    for is_stored in [false, true] {
        let fixture = Fixture::open(Settings::default());
        for request in &requests {
            fixture.send("single-tenant", request).await;
            if is_stored {
                fixture.store_live("single-tenant").await;
            }
        }
        let (start, end) = (now - 3600, now + 3600);
        let recent = format!("/api/search?q=%7B%7D&start={start}&end={end}");
        let found = fixture.get(&recent).await.json();
        let ids: Vec<&Value> = [0, 1].map(|at| &found["traces"][at]["traceID"]).into();
        assert_eq!(ids, ["1", "f"], "stored: {is_stored}");
        let newest = fixture.get("/api/search?q=%7B%7D&limit=1").await.json();
        assert_eq!(newest["traces"][0]["traceID"], "1");
        let sent = spans(&essence(&fixture.get("/api/traces/f").await));
        assert!(sent[0].contains("18000000000000000000"), "{sent:?}");
        fixture.close().await;
    }
}

#[tokio::test]
async fn a_trace_by_the_clock_of_another_time_zone_keeps_its_length() {
    let ahead = SystemClock.now().0 / 1_000_000_000 + 7_200;
    let root = span("1", 1).of("a").at(ahead, 3_000);
    let child = span("1", 2).under(1).of("a").at(ahead + 1, 1_000);
    for is_stored in [false, true] {
        let fixture = Fixture::open(Settings::default());
        for request in [[root.clone()], [child.clone()]] {
            fixture.send("single-tenant", &request).await;
        }
        if is_stored {
            fixture.store_live("single-tenant").await;
        }
        let query = escaped("{ trace:duration = 3s }");
        let found = fixture.get(&format!("/api/search?q={query}")).await.json();
        assert_eq!(found["traces"][0]["durationMs"], 3_000, "{found}");
        fixture.close().await;
    }
}

#[tokio::test]
async fn another_process_does_not_return_a_redacted_trace_from_its_caches() {
    let fixture = Fixture::open(Settings::default());
    fixture
        .store_spans(takt_model::TenantId::SINGLE, &[span("1", 1).at(1_000, 5)])
        .await;
    let other = fixture.start_process(Settings::default());
    assert_eq!(other.get("/api/traces/1").await.status, 200);
    fixture.redact_all().await;
    assert_eq!(other.get("/api/traces/1").await.status, 404);
    drop(other);
    fixture.close().await;
}
