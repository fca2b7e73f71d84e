//! Guarantee 7: a truncated, partial or sampled result is marked as such, with the reason.

use std::time::Duration;

use futures::future::join_all;
use tokio::time::{Instant, sleep};

use super::bucket::Fault;
use super::server::{Response, SimulatedServer, time_until};

/// The manual's limit for a query that needs no uncached block while the bucket hangs.
const PARTIAL_RESULT_WITHIN: Duration = Duration::from_secs(20);
/// The default of `query.api_timeout`.
const QUERY_TIMEOUT: Duration = Duration::from_secs(30);

/// A search, a lookup, a list of values and a metrics query. Each result names the first trace.
const QUERIES: [&str; 4] = [
    "/api/search?q=%7B%7D%7Cselect(name)",
    "/api/v2/traces/1",
    "/api/v2/search/tag/name/values",
    "/api/metrics/query?q=%7B%7D%7Ccount_over_time()by(name)&since=1h",
];

/// Starts a cluster with `blocks` blocks, each of which has a span of the first trace.
async fn server_with_blocks(blocks: u64) -> SimulatedServer {
    let server = SimulatedServer::cluster("").await;
    for block in 1..=blocks {
        let mut span = server.new_trace(1);
        span.span_id = takt_test_spans::span_id(block);
        server.send([span]).await.unwrap();
        server.flush().await;
    }
    server
}

/// Starts each query at several times, so that some wait for the requests of earlier queries.
/// Returns the responses and how long each took.
async fn query_repeatedly(server: &SimulatedServer) -> Vec<(Response, Duration)> {
    let starts = [0, 1, 7, 29].map(Duration::from_secs).into_iter();
    let runs = starts.flat_map(|start| QUERIES.map(|query| (start, query)));
    let runs = runs.map(async |(start, query)| {
        sleep(start).await;
        let began = Instant::now();
        (server.get(query).await, began.elapsed())
    });
    join_all(runs).await
}

#[tokio::test(start_paused = true)]
async fn a_query_of_recent_spans_is_partial_within_20_seconds_while_the_bucket_is_down() {
    for fault in [Fault::Hanging, Fault::Failing] {
        let server = server_with_blocks(0).await;
        server.send([server.new_trace(1)]).await.unwrap();
        assert_eq!(server.get(QUERIES[0]).await.partial_reason(), None);

        server.bucket.set_fault(Some(fault));
        let responses = query_repeatedly(&server).await;
        for (response, took) in &responses {
            assert!(*took <= PARTIAL_RESULT_WITHIN, "{fault:?}: {took:?}");
            assert_eq!(response.status, 200, "{fault:?}: {response:?}");
            assert!(response.body.contains("trace-1."), "{response:?}");
        }
        // The lists of journals and blocks are too old for all but the first queries.
        for (response, _) in &responses[2 * QUERIES.len()..] {
            let reason = response.partial_reason().unwrap_or_default();
            assert!(reason.contains("in the bucket"), "{fault:?}: {response:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn queries_of_recent_spans_are_complete_while_the_bucket_is_slow() {
    for millis in [1000, 2500, 4500] {
        let server = server_with_blocks(0).await;
        server.send([server.new_trace(1)]).await.unwrap();
        assert_eq!(server.get(QUERIES[0]).await.partial_reason(), None);

        let latency = Duration::from_millis(millis);
        server.bucket.set_fault(Some(Fault::Slow(latency)));
        let runs = (0..12).map(async |second| {
            sleep(Duration::from_secs(second)).await;
            server.get(QUERIES[0]).await
        });
        for response in join_all(runs).await {
            assert_eq!(response.partial_reason(), None, "{latency:?}");
            assert!(response.body.contains("trace-1."), "{response:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_query_of_uncached_blocks_is_partial_or_unavailable_while_the_bucket_is_down() {
    for (fault, blocks) in [
        (Fault::Hanging, 3),
        (Fault::Failing, 3),
        (Fault::Failing, 1),
    ] {
        let server = server_with_blocks(blocks).await;
        // Loads the list of blocks, but no spans.
        assert_eq!(server.get("/api/traces/2").await.status, 404);

        server.bucket.set_fault(Some(fault));
        let responses = query_repeatedly(&server).await;
        let has_failed = responses.iter().any(|(it, _)| it.status == 503);
        assert_eq!(has_failed, blocks > 1, "{fault:?}: {responses:?}");
        for (response, took) in responses {
            let case = format!("{fault:?}, {blocks} blocks, {took:?}: {response:?}");
            assert!(took <= QUERY_TIMEOUT, "{case}");
            let is_partial = response.status == 200 && response.partial_reason().is_some();
            assert!(is_partial || response.status == 503, "{case}");
        }

        server.bucket.set_fault(None);
        for query in QUERIES {
            time_until(async || {
                let response = server.get(query).await;
                response.partial_reason().is_none() && response.body.contains("trace-1.")
            })
            .await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_truncated_or_sampled_result_names_the_reason() {
    let server = SimulatedServer::cluster("query: { metrics: { max_response_series: 5 } }").await;
    let traces = (1..=100).map(|trace| server.new_trace(trace));
    server.send(traces).await.unwrap();
    let count = "/api/metrics/query?since=1h&q=%7B%7D%7Ccount_over_time()";
    for place in ["the live store", "a block"] {
        for complete in ["/api/search?q=%7B%7D&limit=100", count] {
            let response = server.get(complete).await;
            assert_eq!((response.status, response.partial_reason()), (200, None));
        }
        for (query, reason) in [
            ("/api/search?q=%7B%7D".to_owned(), "limit of 20 traces"),
            (
                "/api/v2/search/tag/name/values?limit=5".to_owned(),
                "limit of values",
            ),
            (format!("{count}by(name)"), "series"),
            (format!("{count}with(sample=0.5)"), "requested sampling"),
        ] {
            let response = server.get(&query).await;
            let given = response.partial_reason().unwrap_or_default();
            assert!(given.contains(reason), "{query} on {place}: {response:?}");
        }
        server.flush().await;
    }
}
