//! Tests traces whose parts are hours apart, in a large tenant and in Tempo's blocks (ADR 132).

use takt_model::TenantId;
use takt_query::Settings;

use super::SIZES;
use crate::fixture::{Fixture, Span, span};
use crate::results::{Results, comparable, differences, partial_reason, search};

const SERVER: i32 = 2;
const AROUND_EARLY: &str = "&start=900&end=1100";
const AROUND_LATE: &str = "&start=8000&end=9900";
const LOOKUP_AROUND_LATE: &str = "/api/v2/traces/1?start=8000&end=9900";

fn early(trace: u64) -> Span {
    let name = if trace <= 2 { "early" } else { "other" };
    span(&format!("{trace:x}"), 1)
        .named(name)
        .of("web")
        .at(1_000 + trace, 5)
}

fn late(trace: &str) -> Span {
    span(trace, 2).named("late").of("mail").at(9_000, 5)
}

fn with_trace_index_bytes(trace_index_bytes: usize) -> Fixture {
    Fixture::open(Settings {
        trace_index_bytes,
        ..Settings::default()
    })
}

async fn results(fixture: &Fixture, paths: &[String]) -> Results {
    let mut results = Results::new();
    for path in paths {
        let response = Box::pin(fixture.get(path)).await;
        assert_eq!(response.status, 200, "{path}: {}", response.text());
        results.push((path.clone(), comparable(path, &response)));
    }
    results
}

/// Returns the results for spans that are all in one live segment.
async fn expected_results(spans: &[Span], paths: &[String]) -> Results {
    let fixture = Fixture::open(Settings::default());
    fixture.send(TenantId::SINGLE, spans).await;
    let results = Box::pin(results(&fixture, paths)).await;
    fixture.close().await;
    results
}

#[tokio::test]
async fn a_search_of_a_large_tenant_returns_whole_traces() {
    let history = Vec::from_iter((1..=200).map(early));
    // No hint leads to a part that begins with a server span, or to a second root.
    let parts = [late("1").under(1).kind(SERVER), late("2")];
    let paths = [
        search(r#"{ name = "late" }"#, AROUND_LATE),
        search(r#"{ name = "early" }"#, AROUND_EARLY),
        search(r#"{ name = "late" && traceDuration < 1h }"#, AROUND_LATE),
        search("{ }", "&limit=1"),
    ];
    let all = [&history[..], &parts[..]].concat();
    let expected = Box::pin(expected_results(&all, &paths)).await;
    for placement in ["live", "stored", "indexed"] {
        // The filters of the history take 1,000 bytes, which is too much for a full comparison.
        let fixture = with_trace_index_bytes(2_000);
        let maintenance = fixture.maintenance(TenantId::SINGLE, SIZES);
        fixture.store_spans(TenantId::SINGLE, &history).await;
        Box::pin(maintenance.index_each_block()).await;
        match placement {
            "live" => fixture.send(TenantId::SINGLE, &parts).await,
            _ => fixture.store_spans(TenantId::SINGLE, &parts).await,
        }
        if placement == "indexed" {
            Box::pin(maintenance.index_each_block()).await;
        }
        let found = Box::pin(results(&fixture, &paths)).await;
        let wrong = differences(placement, &found, &expected);
        assert!(wrong.is_empty(), "{}", wrong.join("\n"));
        fixture.close().await;
    }
}

#[tokio::test]
async fn a_search_is_partial_if_each_run_returns_another_incomplete_trace() {
    let fixture = with_trace_index_bytes(2_000);
    let history = Vec::from_iter((1..=200).map(early));
    fixture.store_spans(TenantId::SINGLE, &history).await;
    let maintenance = fixture.maintenance(TenantId::SINGLE, SIZES);
    Box::pin(maintenance.index_each_block()).await;
    let second_roots = ["1", "2", "3", "4", "5"].map(late);
    fixture.send(TenantId::SINGLE, &second_roots).await;
    let response = fixture.get(&search("{ }", "&limit=1")).await;
    let reason = partial_reason(&response).unwrap();
    assert!(reason.contains("look them up by ID"), "{reason}");
    fixture.close().await;
}

#[tokio::test]
async fn queries_join_a_distant_part_in_a_block_of_tempo() {
    let parts = [early(1), late("1").under(1)];
    let paths = [
        search(r#"{ name = "early" } >> { name = "late" }"#, AROUND_LATE),
        search(r#"{ name = "early" }"#, AROUND_LATE),
        LOOKUP_AROUND_LATE.to_owned(),
    ];
    let expected = Box::pin(expected_results(&parts, &paths)).await;
    for placement in ["not indexed", "indexed"] {
        let fixture = Fixture::open(Settings::default());
        fixture.store_as_tempo(1, &parts[..1]).await;
        if placement == "indexed" {
            let maintenance = fixture.maintenance(TenantId::SINGLE, SIZES);
            Box::pin(maintenance.index_each_block()).await;
        }
        fixture.send(TenantId::SINGLE, &parts[1..]).await;
        let found = Box::pin(results(&fixture, &paths)).await;
        let wrong = differences(placement, &found, &expected);
        assert!(wrong.is_empty(), "{}", wrong.join("\n"));
        fixture.close().await;
    }
}

#[tokio::test]
async fn results_say_so_if_tempo_has_too_many_distant_blocks_to_check() {
    let fixture = with_trace_index_bytes(100);
    for number in 1..=65 {
        fixture.store_as_tempo(number, &[early(number)]).await;
    }
    fixture.send(TenantId::SINGLE, &[late("1").under(1)]).await;

    let response = fixture.get(&search("{ }", AROUND_LATE)).await;
    assert_eq!(partial_reason(&response), None);
    let warning = response.warning.unwrap();
    assert!(warning.contains("storage.adopt_tempo_blocks"), "{warning}");

    let reason = partial_reason(&fixture.get(LOOKUP_AROUND_LATE).await).unwrap();
    assert!(reason.contains("were not searched"), "{reason}");
    fixture.close().await;
}
