//! Results of queries that request a sample, and of tenants whose traces are sampled.

use std::time::Duration;

use serde_json::Value;
use takt_model::{TenantId, TimeRange};
use takt_query::Settings;

use crate::access_filter::escaped;
use crate::essence;
use crate::fixture::{Fixture, Span, Where, span, stripes_of};

/// Trace state of a span that policy 2 kept with a probability of one half.
const KEPT: &str = "takt=at:5;th:8;p:2;v:1,ot=th:8";
/// Trace state of a span that no policy kept.
const DROPPED: &str = "takt=at:6;v:1";
/// Trace state of a span that policy 3 dropped.
const VETOED: &str = "takt=at:6;p:3;v:1";
/// Part of the warning about trace filters that a query has skipped.
const OVER_BUDGET: &str = "exceed a quarter of `query.trace_index_bytes`";

pub(crate) fn count_path(query: &str) -> String {
    format!("/api/metrics/query?start=0&end=1000&q={}", escaped(query))
}

pub(crate) fn search_path(query: &str) -> String {
    format!("/api/search?spss=10&q={}", escaped(query))
}

async fn count(fixture: &Fixture, query: &str) -> Value {
    fixture.get(&count_path(query)).await.json()
}

fn is_partial(result: &Value) -> bool {
    result["status"] == "PARTIAL"
}

/// A hundred traces of one span, three of which failed.
fn few_errors() -> Vec<Span> {
    let each = (1..=100).map(|trace| {
        let span = span(&trace.to_string(), 1).at(100, 5);
        match trace % 30 {
            0 => span.failed("declined"),
            _ => span,
        }
    });
    each.collect()
}

#[tokio::test]
async fn sample_true_is_exact() {
    for place in [Where::Live, Where::Blocks] {
        let fixture = Fixture::open(Settings::default());
        fixture.fill(&[few_errors()], place).await;
        for (filter, expected) in [("{ status = error }", 3.0), ("{ true }", 100.0)] {
            let query = format!("{filter} | count_over_time() with (sample=true)");
            let result = count(&fixture, &query).await;
            assert_eq!(result["series"][0]["value"], expected, "{result}");
            assert!(!is_partial(&result), "{result}");
        }
        fixture.close().await;
    }
}

#[tokio::test]
async fn a_sample_is_reported_even_if_it_contains_every_trace() {
    let fixture = Fixture::open(Settings::default());
    let spans = vec![span("1", 1).at(100, 5)];
    fixture.fill(&[spans], Where::Live).await;
    let result = count(&fixture, "{ } | count_over_time() with (sample=0.999)").await;
    assert!(
        result["series"][0]["value"].as_f64() > Some(1.0),
        "{result}"
    );
    let message = result["message"].to_string();
    assert!(is_partial(&result), "{result}");
    assert!(message.contains("requested sampling"), "{result}");
    fixture.close().await;
}

/// Trace 1 is kept in part, trace 2 is dropped, and a drop policy removed a part of trace 3.
async fn with_split_traces(kept: Where) -> Fixture {
    let fixture = Fixture::forgetful(Settings::default());
    fixture.sample(TenantId::SINGLE).await;
    let root = |trace| span(trace, 1).named("root").of("red").at(100, 500);
    let child = |trace| span(trace, 2).under(1).named("child").of("red").at(100, 5);
    let dropped = [
        root("1").state(DROPPED),
        root("2").state(DROPPED),
        root("3").state(VETOED),
    ];
    fixture.drop_spans(TenantId::SINGLE, &dropped).await;
    let children = vec![child("1").state(KEPT), child("3").state(KEPT)];
    fixture.fill(&[children], kept).await;
    fixture
}

/// Returns results that depend on the dropped root of trace 1, after checking that they contain it.
async fn whole_results(fixture: &Fixture) -> Vec<Value> {
    let mut results = Vec::new();
    for path in [
        count_path("{ } | count_over_time()"),
        search_path(r#"{ name = "root" }"#),
        search_path(r#"{ name = "root" } > { name = "child" }"#),
        "/api/v2/search/tag/name/values".to_owned(),
    ] {
        let response = fixture.get(&path).await;
        assert_eq!((&response.partial, &response.warning), (&None, &None));
        results.push(essence(&response)["body"].clone());
    }
    // Three spans with a weight of two.
    assert_eq!(results[0]["series"][0]["value"], 6.0, "{}", results[0]);
    assert!(!is_partial(&results[0]), "{}", results[0]);
    for search in &results[1..3] {
        let traces = search["traces"].as_array().unwrap();
        assert_eq!(traces.len(), 1, "{search}");
        assert_eq!(traces[0]["traceID"], "1");
        assert_eq!(traces[0]["serviceStats"]["red"]["spanCount"], 2);
    }
    assert!(results[3].to_string().contains("root"), "{}", results[3]);
    // The margin of error treats the parts of a trace in two blocks as two traces.
    results[0]["message"].take();
    results
}

#[tokio::test]
async fn a_trace_that_was_sampled_in_two_parts_is_whole_before_and_after_it_is_restored() {
    let fixture = with_split_traces(Where::Live).await;
    let live = whole_results(&fixture).await;
    fixture.store_live(TenantId::SINGLE).await;
    assert_eq!(whole_results(&fixture).await, live);

    fixture.restore_split_traces();
    wait_until(async || fixture.metas(TenantId::SINGLE).await.len() >= 2).await;
    assert_eq!(whole_results(&fixture).await, live);

    // Nothing is left to restore, so no query reads the dropped block again.
    fixture.damage_dropped("data.parquet");
    assert_eq!(whole_results(&fixture).await, live);
    fixture.close().await;
}

#[tokio::test]
async fn a_lookup_includes_the_dropped_part_unless_a_drop_policy_matched_it() {
    let fixture = with_split_traces(Where::Blocks).await;
    let assert_lookups = async || {
        let whole = fixture.get("/api/traces/1").await;
        assert_eq!(whole.partial, None);
        assert_eq!(whole.text().matches("spanId").count(), 2);
        assert!(whole.text().contains("back:late"), "{}", whole.text());

        let vetoed = fixture.get("/api/traces/3").await;
        assert_eq!(vetoed.text().matches("spanId").count(), 1);
        assert!(vetoed.partial.unwrap().contains("sampled in two parts"));
    };
    assert_lookups().await;

    fixture.restore_split_traces();
    wait_until(async || fixture.metas(TenantId::SINGLE).await.len() >= 2).await;
    assert_lookups().await;
    fixture.close().await;
}

#[tokio::test]
async fn a_result_is_partial_if_the_dropped_part_of_a_trace_cannot_be_read() {
    let fixture = with_split_traces(Where::Blocks).await;
    fixture.damage_dropped("data.parquet");
    for _again in 0..2 {
        let result = count(&fixture, "{ } | count_over_time()").await;
        assert_eq!(result["series"][0]["value"], 4.0, "{result}");
        assert!(is_partial(&result), "{result}");
        let search = fixture.get(&search_path("{ }")).await;
        assert!(search.partial.unwrap().contains("sampled in two parts"));
    }
    fixture.close().await;
}

#[tokio::test]
async fn a_lookup_is_partial_if_some_dropped_traces_cannot_be_listed() {
    let fixture = with_split_traces(Where::Blocks).await;
    fixture.damage_dropped("meta.json");

    let lookup = fixture.get("/api/traces/1").await;
    assert_eq!(lookup.text().matches("spanId").count(), 1);
    assert!(lookup.partial.unwrap().contains("cannot determine"));
    fixture.close().await;
}

#[tokio::test]
async fn a_result_is_partial_if_too_many_traces_were_sampled_in_two_parts() {
    const MAX_TRACES: u32 = 4096;
    let fixture = Fixture::forgetful(Settings::default());
    fixture.sample(TenantId::SINGLE).await;
    let parts = |id: u8, state: &str| -> Vec<Span> {
        let part = |trace: u32| span(&trace.to_string(), id).at(100, 5).state(state);
        (1..=MAX_TRACES + 1).map(part).collect()
    };
    let (dropped, kept) = (parts(1, DROPPED), parts(2, KEPT));
    fixture.drop_spans(TenantId::SINGLE, &dropped).await;
    fixture.fill(&[kept], Where::Blocks).await;
    let result = count(&fixture, "{ } | count_over_time()").await;
    // One trace lacks its dropped span, and each span has a weight of two.
    let expected = 2.0 * f64::from(2 * MAX_TRACES + 1);
    assert_eq!(result["series"][0]["value"], expected, "{result}");
    assert!(is_partial(&result), "{result}");
    fixture.close().await;
}

#[tokio::test]
async fn dropped_traces_that_cannot_be_listed_cause_only_a_warning() {
    let fixture = with_split_traces(Where::Blocks).await;
    fixture.damage_dropped("meta.json");
    let search = fixture.get(&search_path("{ }")).await;
    assert_eq!(search.partial, None);
    assert!(search.warning.unwrap().contains("not all dropped traces"));
    for path in ["/api/search/tags", "/api/v2/search/tag/name/values"] {
        let warning = fixture.get(path).await.warning.unwrap();
        assert!(warning.contains("not all dropped traces"), "{path}");
    }
    fixture.close().await;
}

#[tokio::test]
async fn stripes_that_are_not_checked_for_dropped_parts_cause_a_warning() {
    let fixture = with_split_traces(Where::Blocks).await;
    let maintenance = fixture.maintenance(TenantId::SINGLE, stripes_of(1));
    maintenance.merge_all_blocks().await;
    assert_eq!(maintenance.blocks().await.metas[0].groups, 2);
    let path = search_path("{ }");
    let search = fixture.start_process(Settings::default()).get(&path).await;
    assert_eq!((&search.partial, &search.warning), (&None, &None));

    // The check always reads the filter of the newest stripe, and the second filter does not fit.
    let process = fixture.start_process(Settings {
        trace_index_bytes: 1,
        ..Settings::default()
    });
    let search = process.get(&path).await;
    assert_eq!(search.partial, None);
    let warning = search.warning.unwrap();
    assert!(warning.contains(OVER_BUDGET), "{warning}");
    fixture.close().await;
}

/// Two partly kept traces. Their kept parts arrived ten minutes ago, and only one of their trace filters fits in memory.
async fn with_split_traces_over_budget() -> Fixture {
    let fixture = Fixture::forgetful(Settings {
        trace_index_bytes: 1,
        ..Settings::default()
    });
    fixture.sample(TenantId::SINGLE).await;
    let roots = ["1", "3"].map(|trace| span(trace, 1).at(100, 500).state(DROPPED));
    fixture.drop_spans(TenantId::SINGLE, &roots).await;
    let children = ["1", "3"].map(|trace| span(trace, 2).under(1).at(100, 5).state(KEPT));
    fixture.send(TenantId::SINGLE, &children).await;
    let start = fixture.executor.now().minus(Duration::from_mins(10));
    let arrived = TimeRange { start, end: start };
    fixture.flush(&fixture, arrived, 1000).await;
    let maintenance = fixture.maintenance(TenantId::SINGLE, stripes_of(1));
    maintenance.merge_all_blocks().await;
    assert_eq!(maintenance.blocks().await.metas[0].groups, 2);
    fixture
}

async fn wait_until(condition: impl AsyncFn() -> bool) {
    let wait = async {
        while !condition().await {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let wait = tokio::time::timeout(Duration::from_secs(30), Box::pin(wait));
    wait.await.unwrap();
}

#[tokio::test]
async fn the_repair_restores_traces_whose_filters_exceed_its_budget() {
    let fixture = with_split_traces_over_budget().await;
    fixture.restore_split_traces();
    // Each trace is in the merged block and in a block of restored spans.
    wait_until(async || {
        let blocks = fixture.metas(TenantId::SINGLE).await;
        blocks.iter().map(|meta| meta.traces).sum::<u64>() == 4
    })
    .await;
    fixture.close().await;
}

#[tokio::test]
async fn skipped_stripes_cause_a_warning_until_the_repair_has_checked_them() {
    let fixture = with_split_traces_over_budget().await;
    let has_warning = async || {
        let search = fixture.get(&search_path("{ }")).await;
        assert_eq!(search.status, 200);
        search.warning.is_some_and(|it| it.contains(OVER_BUDGET))
    };
    assert!(has_warning().await);
    fixture.restore_split_traces();
    wait_until(async || !has_warning().await).await;
    fixture.close().await;
}
