//! Tests traces whose parts are hours apart, in a large tenant and in Tempo's blocks (ADR 132).

use takt_model::TenantId;
use takt_query::Settings;

use super::SIZES;
use crate::fixture::{Fixture, Span, span};
use crate::results::{Results, comparable, differences, instant_query, partial_reason, search};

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

/// Checks the results of a large tenant that has indexed the blocks `old`, wherever `new` is.
async fn check_large_tenant(old: &[Vec<Span>], new: &[Span], paths: &[String]) {
    let all = [old.concat(), new.to_vec()].concat();
    let expected = Box::pin(expected_results(&all, paths)).await;
    for placement in ["live", "stored", "indexed"] {
        // The filters of 200 traces take 1,000 bytes, which is too much for a full comparison.
        let fixture = with_trace_index_bytes(2_000);
        let maintenance = fixture.maintenance(TenantId::SINGLE, SIZES);
        for block in old {
            fixture.store_spans(TenantId::SINGLE, block).await;
            Box::pin(maintenance.index_each_block()).await;
        }
        match placement {
            "live" => fixture.send(TenantId::SINGLE, new).await,
            _ => fixture.store_spans(TenantId::SINGLE, new).await,
        }
        if placement == "indexed" {
            Box::pin(maintenance.index_each_block()).await;
        }
        let found = Box::pin(results(&fixture, paths)).await;
        let wrong = differences(placement, &found, &expected);
        assert!(wrong.is_empty(), "{}", wrong.join("\n"));
        fixture.close().await;
    }
}

#[tokio::test]
async fn queries_join_a_distant_server_span_with_its_parent_whichever_arrives_first() {
    let history = Vec::from_iter((2..=200).map(early));
    let order = vec![early(1)];
    let webhook = vec![late("1").under(1).kind(SERVER)];
    let count = |filter: &str| {
        let query = format!("{filter} | count_over_time()");
        instant_query(&query, "start=900&end=9900")
    };
    let paths = [
        search(r#"{ name = "early" } > { name = "late" }"#, AROUND_LATE),
        search("{ trace:duration > 5m }", AROUND_EARLY),
        search(r#"{ name = "early" }"#, AROUND_LATE),
        count(r#"{ name = "early" } && !{ name = "late" }"#),
        count(r#"{ name = "late" && rootName = "early" }"#),
    ];
    for (first, second) in [(&order, &webhook), (&webhook, &order)] {
        let old = [history.clone(), first.clone()];
        Box::pin(check_large_tenant(&old, second, &paths)).await;
    }
}

#[tokio::test]
async fn a_search_of_a_large_tenant_returns_whole_traces() {
    let history = [Vec::from_iter((1..=200).map(early))];
    // No hint leads to the second root of trace 2.
    let parts = [late("1").under(1).kind(SERVER), late("2")];
    let paths = [
        search(r#"{ name = "late" }"#, AROUND_LATE),
        search(r#"{ name = "early" }"#, AROUND_EARLY),
        search(r#"{ name = "late" && traceDuration < 1h }"#, AROUND_LATE),
        search("{ }", "&limit=1"),
    ];
    Box::pin(check_large_tenant(&history, &parts, &paths)).await;
}

#[tokio::test]
async fn a_tenant_behind_an_untraced_proxy_is_partial_only_if_parts_are_known_to_be_missing() {
    // Looking up all new traces would read 8,000 bytes.
    let fixture = with_trace_index_bytes(6_000);
    let history = Vec::from_iter((1..=1000).map(|trace| early(trace).under(9).kind(SERVER)));
    fixture.store_spans(TenantId::SINGLE, &history).await;
    let maintenance = fixture.maintenance(TenantId::SINGLE, SIZES);
    Box::pin(maintenance.index_each_block()).await;
    let request = |trace: u64| late(&format!("{trace:x}")).under(9).kind(SERVER);
    let structural = search("{ } > { }", AROUND_LATE);

    let unrelated = Vec::from_iter((2001..=2100).map(request));
    fixture.send(TenantId::SINGLE, &unrelated).await;
    let response = fixture.get(&search("{ }", AROUND_LATE)).await;
    assert_eq!(partial_reason(&response), None);
    assert_eq!(response.warning, None);
    let response = fixture.get(&structural).await;
    assert_eq!(partial_reason(&response), None);
    let warning = response.warning.unwrap();
    assert!(warning.contains("only a sample"), "{warning}");

    let continued = Vec::from_iter((1..=100).map(request));
    fixture.send(TenantId::SINGLE, &continued).await;
    let reason = partial_reason(&fixture.get(&structural).await).unwrap();
    assert!(reason.contains("without a root span"), "{reason}");
    fixture.close().await;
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
