//! Compares the results from striped and indexed blocks with the results from the live store, on random traces.

mod cliffs;
mod corpus;
mod exemplars;
mod model;

use serde_json::json;
use takt_compact::SizeLimits;
use takt_query::{Executor, QuerierService, Settings};
use tonic::service::Routes;

use self::corpus::{Corpus, TRACES};
use self::exemplars::assert_exemplars;
use crate::access_filter::escaped;
use crate::fixture::{Fixture, Span, Where, ask_as, pages_of, stripes_of};
use crate::results::{
    Results, comparable, differences, instant_query, partial_reason, range_query, search, trace_ids,
};

const SIZES: SizeLimits = stripes_of(16);

/// Searches with their extra parameters. Trace 50 is long: its root runs from second 6150 to 6350, and its last span until 6379.
const SEARCHES: &[(&str, &str)] = &[
    (r#"{ span.order.id = "order-17" }"#, ""),
    (r#"{ .order.id = "order-3" || .customer = 1000190 }"#, ""),
    (r#"{ span.order.id = "absent" }"#, ""),
    ("{ span.customer = 1000033.0 }", ""),
    ("{ span.code = 404 }", "&limit=7"),
    (r#"{ span.code = "500" && status = error }"#, ""),
    ("{ span.code = 0.5 || span.code = true }", "&limit=7"),
    (r#"{ span.flags = "dark-mode" }"#, ""),
    ("{ span.sizes = 42 }", ""),
    (r#"{ event.reason = "timeout" }"#, ""),
    (r#"{ span.rare60 = "rare-60" } | select(span.code)"#, ""),
    (r#"{ anyAttribute = "order-120" }"#, ""),
    (r#"{ anyAttribute = "rare-140" }"#, ""),
    (r#"{ anyAttribute = "reset" }"#, ""),
    ("{ anyAttribute = 1000075 }", ""),
    (r#"{ link:traceID = "30" }"#, ""),
    // Conditions on different spans of a trace.
    (
        r#"{ .order.id = "order-50" } && { .customer = 1000050 }"#,
        "",
    ),
    (
        r#"{ .order.id = "order-75" } >> { .customer = 1000075 }"#,
        "",
    ),
    (
        r#"{ .order.id = "absent" } !>> { .customer = 1000075 }"#,
        "",
    ),
    (r#"{ .customer = 1000100 && rootName = "POST /order" }"#, ""),
    ("{ span.code = 500 } > { status = error }", "&limit=200"),
    ("{ } | count() = 4", "&limit=200"),
    // Windows that cover only a part of a trace.
    ("{ span.customer = 1000050 }", "&start=6140&end=6160"),
    (r#"{ span.order.id = "order-50" }"#, "&start=6360&end=6370"),
    (r#"{ span.order.id = "order-50" }"#, "&start=6400&end=6500"),
    ("{ status = error }", "&start=6240&end=6300&limit=200"),
];

const PAGED_SEARCHES: &[&str] = &[
    "{ status = error }",
    "{ span.code = 500 } | order by duration desc",
];

/// Rollups answer a query with whole minutes. Their best exemplar is that of a scan. [`assert_exemplars`] checks the others.
const WHOLE_MINUTES: &str = "start=3000&end=9000&step=60&exemplars=1";
const RATE: &str = "{ } | rate() by (resource.service.name)";
const WEIGHTED_COUNT: &str = "{ } | count_over_time() by (status) with (extrapolate=true)";

const RANGE_QUERIES: &[(&str, &str)] = &[
    (RATE, WHOLE_MINUTES),
    (RATE, "start=6240&end=6480&step=120&exemplars=1"),
    (RATE, "start=3000&end=9000&step=59"),
    (WEIGHTED_COUNT, WHOLE_MINUTES),
    ("{ nestedSetParent < 0 } | rate()", WHOLE_MINUTES),
    (
        "{ } | quantile_over_time(duration, .5, .99) by (name)",
        WHOLE_MINUTES,
    ),
    (
        "{ status = error } | histogram_over_time(duration)",
        WHOLE_MINUTES,
    ),
    (
        r#"{ span.flags = "beta" } | count_over_time()"#,
        "start=3000&end=9000&step=60",
    ),
];

const INSTANT_QUERIES: &[(&str, &str)] = &[
    (RATE, "start=3000&end=9000"),
    (WEIGHTED_COUNT, "start=3000&end=9000"),
    (WEIGHTED_COUNT, "start=6130&end=6400"),
    (
        r#"{ .order.id = "order-50" } >> { } | count_over_time()"#,
        "start=6300&end=6400",
    ),
];

const LOOKUPS: &[&str] = &[
    "/api/v2/search/tags",
    "/api/v2/search/tags?scope=span&q=%7Bstatus%3Derror%7D",
    "/api/v2/search/tag/span.code/values",
    "/api/v2/search/tag/span.flags/values",
    "/api/v2/search/tag/span.rare60/values",
    "/api/v2/search/tag/event.reason/values",
    "/api/v2/search/tag/span.customer/values?q=%7Bstatus%3Derror%7D",
    "/api/v2/traces/32?start=6360&end=6370",
];

fn settings() -> Settings {
    Settings {
        multitenancy_enabled: true,
        ..Settings::default()
    }
}

/// Leaves no memory for comparing stripes, so only the partitions' lists can find the split traces.
fn without_trace_index() -> Settings {
    Settings {
        trace_index_bytes: 1,
        ..settings()
    }
}

/// Returns the ids of some short traces, some long ones, and an absent one.
fn some_trace_ids() -> Vec<String> {
    let numbers = (1..=TRACES).step_by(13).chain([25, 50, 200, 999]);
    numbers.map(|number| format!("{number:x}")).collect()
}

/// Returns the path of each query that takes one request, with a readable label.
fn queries() -> Vec<(String, String)> {
    let mut queries = Vec::new();
    let mut add = |table: &[(&str, &str)], path: fn(&str, &str) -> String| {
        for (query, parameters) in table {
            queries.push((format!("{query} {parameters}"), path(query, parameters)));
        }
    };
    add(SEARCHES, search);
    add(RANGE_QUERIES, range_query);
    add(INSTANT_QUERIES, instant_query);
    let lookups = LOOKUPS.iter().map(|path| (*path).to_owned());
    let traces = some_trace_ids().into_iter();
    let paths = lookups.chain(traces.map(|id| format!("/api/v2/traces/{id}")));
    queries.extend(paths.map(|path| (path.clone(), path)));
    queries
}

async fn results(executor: &Executor, tenants: &str) -> Results {
    let (pages, mut results) = (pages_of(executor), Results::new());
    let get = async |path: &str| {
        let response = Box::pin(ask_as(&pages, tenants, path)).await;
        assert_eq!(response.status, 200, "{path}: {}", response.text());
        assert_eq!(partial_reason(&response), None, "{path}");
        response
    };
    for (label, path) in queries() {
        let mut result = comparable(&path, &get(&path).await);
        if label.contains("extrapolate") {
            // The message states a margin of error, which depends on how the traces are split.
            result["body"]["message"].take();
        }
        results.push((label, result));
    }
    for query in PAGED_SEARCHES {
        let (mut ids, mut next) = (Vec::new(), Some(String::new()));
        while let Some(page) = next {
            let response = get(&search(query, &format!("&limit=25&page={page}"))).await;
            ids.extend(trace_ids(&response));
            assert!(ids.len() as u64 <= TRACES, "{query} repeats traces");
            next = response.next_page;
        }
        assert!(ids.len() > 25, "{query} has only one page");
        results.push((format!("all pages of {query}"), json!(ids)));
    }
    // Sampling decisions are only available for a single tenant.
    if !tenants.contains('|') {
        let ids = escaped(&some_trace_ids().join(","));
        let mut body = get(&format!("/api/sampling/decisions?ids={ids}"))
            .await
            .json();
        assert_eq!(body["traces"][0]["outcome"], "kept", "{body}");
        for decision in body["traces"].as_array_mut().unwrap() {
            // The index does not always know whether a split trace is complete.
            decision["complete"].take();
        }
        results.push(("sampling decisions".to_owned(), body));
    }
    results
}

/// Returns the results from a live store that has every span once.
async fn live_results(corpus: &Corpus, tenants: &str) -> Results {
    let fixture = Fixture::open(settings());
    fixture.send("a", &corpus.spans).await;
    fixture.send("b", &corpus.of_other_tenant()).await;
    let results = Box::pin(results(&fixture.executor, tenants)).await;
    let searches = results[..SEARCHES.len()].iter();
    let empty = searches.filter(|(_, result)| result["body"]["traces"][0].is_null());
    let empty: Vec<&String> = empty.map(|(label, _)| label).collect();
    // Two searches are meant to find nothing.
    assert_eq!(empty.len(), 2, "{empty:?}");
    fixture.close().await;
    results
}

async fn assert_same(case: &str, executor: &Executor, tenants: &str, expected: &Results) {
    let found = Box::pin(results(executor, tenants)).await;
    let wrong = differences(case, &found, expected);
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Writes each request to a block of tenant `a`.
async fn store(fixture: &Fixture, requests: &[Vec<Span>]) {
    for request in requests.chunks(1) {
        fixture.fill_for("a", request, Where::Blocks).await;
    }
}

#[tokio::test]
async fn indexed_blocks_give_the_same_results_as_live_spans() {
    let (corpus, fixture) = (Corpus::new(1), Fixture::open(settings()));
    let maintenance = fixture.maintenance("a", SIZES);
    store(&fixture, &corpus.requests).await;
    maintenance.index_each_block().await;
    maintenance.run_due_steps().await;
    let partitions = maintenance.blocks().await.partitions.all().len();
    assert!(
        partitions < corpus.requests.len(),
        "no partition was merged"
    );

    let expected = Box::pin(live_results(&corpus, "a")).await;
    let process = fixture.start_process(without_trace_index());
    assert_same("indexed", &process.executor, "a", &expected).await;
    assert_exemplars(&process.executor, &corpus).await;
    fixture.close().await;
}

#[tokio::test]
async fn striped_blocks_give_the_same_results_as_live_spans() {
    let (corpus, fixture) = (Corpus::new(2), Fixture::open(settings()));
    let maintenance = fixture.maintenance("a", SIZES);
    for requests in corpus.requests.chunks(3) {
        store(&fixture, requests).await;
        maintenance.merge_new_blocks().await;
    }
    let expected = Box::pin(live_results(&corpus, "a")).await;
    let process = fixture.start_process(without_trace_index());

    // Rollups must take part in the comparison.
    let blocks = maintenance.blocks().await;
    let stripes: usize = blocks.metas.iter().map(|meta| meta.groups as usize).sum();
    let path = range_query(RATE, WHOLE_MINUTES);
    ask_as(&pages_of(&process.executor), "a", &path).await;
    let opened = process.opened_stripes();
    assert!(opened < stripes, "a rate opened all {stripes} stripes");

    assert_same("striped", &process.executor, "a", &expected).await;
    assert_exemplars(&process.executor, &corpus).await;
    fixture.close().await;
}

#[tokio::test]
async fn mixed_placements_give_the_same_results_for_two_tenants_and_on_other_queriers() {
    let (corpus, fixture) = (Corpus::new(3), Fixture::open(settings()));
    let maintenance = fixture.maintenance("a", SIZES);
    // Two striped blocks, an indexed block, an unindexed block, and live spans.
    for requests in corpus.requests[..7].chunks(4) {
        store(&fixture, requests).await;
        maintenance.merge_new_blocks().await;
    }
    store(&fixture, &corpus.requests[7..8]).await;
    maintenance.index_each_block().await;
    store(&fixture, &corpus.requests[8..9]).await;
    fixture.send("a", &corpus.requests[9]).await;
    let other = [corpus.of_other_tenant()];
    fixture.fill_for("b", &other, Where::Blocks).await;
    fixture.maintenance("b", SIZES).merge_all_blocks().await;

    let expected = Box::pin(live_results(&corpus, "a|b")).await;
    assert_same("two tenants", &fixture.executor, "a|b", &expected).await;

    let expected = Box::pin(live_results(&corpus, "a")).await;
    assert_same("one tenant", &fixture.executor, "a", &expected).await;
    assert_exemplars(&fixture.executor, &corpus).await;

    let querier = QuerierService::new(fixture.start_process(settings()).executor);
    let queriers = vec![fixture.serve(Routes::new(querier.into_server())).await];
    let executor = fixture.another(Settings {
        queriers,
        ..settings()
    });
    assert_same("another querier", &executor, "a", &expected).await;
    assert_exemplars(&executor, &corpus).await;
    fixture.close().await;
}
