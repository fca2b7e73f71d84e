//! Streamed answers: what a client that only merges ends with is the answer itself.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::TryStreamExt as _;
use takt_kit::CredentialKey;
use takt_query::Settings;
use takt_query_api::StreamingService;
use takt_wire::tempopb::streaming_querier_client::StreamingQuerierClient;
use takt_wire::tempopb::streaming_querier_server::StreamingQuerier as _;
use takt_wire::tempopb::{
    QueryInstantRequest, QueryRangeRequest, SearchRequest, SearchTagValuesRequest,
    SearchTagsRequest, TimeSeries,
};
use tonic::Request;
use tonic::transport::Channel;

use crate::fixture::{Fixture, Where};
use crate::shop;

/// A fixture that sends whatever is new, in small messages.
async fn fixture() -> (Fixture, StreamingQuerierClient<Channel>) {
    let fixture = Fixture::open(Settings {
        stream_every: Duration::ZERO,
        max_grpc_streaming_packet_size: 64,
        concurrent_blocks: 1,
        ..Settings::default()
    });
    for request in shop() {
        fixture.fill(&[request], Where::Blocks).await;
    }
    let streaming = fixture.client(&fixture.executor).await;
    (fixture, streaming)
}

#[tokio::test]
async fn traces_of_all_messages_are_those_of_the_answer() {
    let (fixture, mut streaming) = fixture().await;
    for limit in [1, 2, 20] {
        let asked = SearchRequest {
            query: "{ }".into(),
            limit,
            spans_per_span_set: 10,
            ..SearchRequest::default()
        };
        let stream = streaming.search(Request::new(asked)).await.unwrap();
        let messages: Vec<_> = stream.into_inner().try_collect().await.unwrap();
        let merged: BTreeMap<_, _> = messages
            .iter()
            .flat_map(|message| &message.traces)
            .map(|trace| (trace.trace_id.clone(), trace.clone()))
            .collect();
        let last = fixture
            .get(&format!("/api/search?q=%7B%7D&spss=10&limit={limit}"))
            .await
            .json();
        let traces = last["traces"].as_array().unwrap();
        assert_eq!(traces.len(), merged.len(), "limit {limit}");
        for trace in traces {
            let mine = &merged[trace["traceID"].as_str().unwrap()];
            assert_eq!(&serde_json::to_value(mine).unwrap(), trace);
        }
        assert!(messages.len() > 1, "{} messages", messages.len());
        let done = |at: usize| messages[at].metrics.as_ref().unwrap().completed_jobs;
        assert!(
            (1..messages.len()).all(|at| done(at - 1) <= done(at)),
            "progress never goes back"
        );
        let sent: usize = messages[..messages.len() - merged.len()]
            .iter()
            .map(|message| message.traces.len())
            .sum();
        assert!(sent > 0 || limit == 1, "something came before the end");
    }
    fixture.close().await;
}

type Samples = BTreeMap<String, BTreeMap<i64, f64>>;

fn merge(merged: &mut Samples, series: &[TimeSeries]) {
    for series in series {
        let known = merged.entry(format!("{:?}", series.labels)).or_default();
        known.extend(
            series
                .samples
                .iter()
                .map(|sample| (sample.timestamp_ms, sample.value)),
        );
    }
}

#[tokio::test]
async fn samples_of_all_messages_are_those_of_the_answer() {
    let (fixture, mut streaming) = fixture().await;
    for query in [
        "{ } | rate() by (name)",
        "{ } | quantile_over_time(duration, .5)",
        "{ } | count_over_time() by (resource.service.name) | topk(1)",
        "({ status = error } | rate()) / ({ } | rate())",
        "{ } | compare({ status = error }, 1)",
    ] {
        let asked = || QueryRangeRequest {
            query: query.into(),
            start: 60_000_000_000,
            end: 360_000_000_000,
            step: 60_000_000_000,
            ..QueryRangeRequest::default()
        };
        let stream = streaming
            .metrics_query_range(Request::new(asked()))
            .await
            .unwrap();
        let messages: Vec<_> = stream.into_inner().try_collect().await.unwrap();
        let mut merged = Samples::new();
        messages
            .iter()
            .for_each(|message| merge(&mut merged, &message.series));
        let whole = streaming_off(&fixture)
            .await
            .metrics_query_range(Request::new(asked()))
            .await
            .unwrap();
        let whole: Vec<_> = whole.into_inner().try_collect().await.unwrap();
        assert_eq!(whole.len(), 1, "one message without diffs");
        let mut last = Samples::new();
        merge(&mut last, &whole[0].series);
        assert_eq!(merged, last, "{query}");
        assert!(!merged.is_empty(), "{query}");
        assert!(messages.len() > 2, "{query}: {} messages", messages.len());
        assert!(messages.iter().all(|it| it.step == asked().step), "{query}");
    }
    fixture.close().await;
}

/// Grafana needs the step to draw a gap where a series has no sample.
#[tokio::test]
async fn only_a_range_response_has_a_step() {
    let (fixture, _) = fixture().await;
    let parameters = "q=%7B%7D%20%7C%20avg_over_time(duration)&start=60&end=360&step=60s";
    let range = format!("/api/metrics/query_range?{parameters}");
    assert_eq!(fixture.get(&range).await.json()["step"], "60000000000");

    let instant = format!("/api/metrics/query?{parameters}");
    assert!(fixture.get(&instant).await.json()["step"].is_null());
    fixture.close().await;
}

/// The same spans, without anything sent before the end.
async fn streaming_off(fixture: &Fixture) -> StreamingQuerierClient<Channel> {
    let executor = fixture.another(Settings {
        stream_every: Duration::from_secs(3600),
        ..Settings::default()
    });
    fixture.client(&executor).await
}

/// Grafana keeps every series that it receives, so it would draw a series that the limit removes later.
#[tokio::test]
async fn a_range_query_streams_no_series_beyond_its_limit() {
    let (fixture, mut streaming) = fixture().await;
    let request = QueryRangeRequest {
        query: "{ } | rate() by (name)".into(),
        start: 60_000_000_000,
        end: 360_000_000_000,
        step: 60_000_000_000,
        max_series: 1,
        ..QueryRangeRequest::default()
    };
    let request = crate::missing_data::lenient(request);
    let stream = streaming.metrics_query_range(request).await.unwrap();
    let messages: Vec<_> = stream.into_inner().try_collect().await.unwrap();
    let mut merged = Samples::new();
    for message in &messages {
        merge(&mut merged, &message.series);
    }
    assert_eq!(merged.len(), 1, "{merged:?}");
    fixture.close().await;
}

/// Grafana replaces the result of an instant query with each message.
#[tokio::test]
async fn the_last_message_of_an_instant_query_has_all_series() {
    let (fixture, mut streaming) = fixture().await;
    let asked = QueryInstantRequest {
        query: "{ } | count_over_time() by (name)".into(),
        start: 60_000_000_000,
        end: 360_000_000_000,
    };
    let stream = streaming
        .metrics_query_instant(Request::new(asked))
        .await
        .unwrap();
    let messages: Vec<_> = stream.into_inner().try_collect().await.unwrap();
    let series = &messages.last().unwrap().series;
    assert_eq!(series.len(), 4);
    assert_eq!(series.iter().map(|it| it.value).sum::<f64>(), 6.0);
    fixture.close().await;
}

#[tokio::test]
async fn values_and_names_are_those_of_the_answer() {
    let (fixture, mut streaming) = fixture().await;
    let names = SearchTagsRequest::default();
    let stream = streaming
        .search_tags(Request::new(names.clone()))
        .await
        .unwrap();
    let messages: Vec<_> = stream.into_inner().try_collect().await.unwrap();
    let merged: BTreeSet<_> = messages
        .iter()
        .flat_map(|message| &message.tag_names)
        .collect();
    let whole = fixture.get("/api/search/tags").await.json();
    assert_eq!(merged.len(), whole["tagNames"].as_array().unwrap().len());

    let stream = streaming.search_tags_v2(Request::new(names)).await.unwrap();
    let messages: Vec<_> = stream.into_inner().try_collect().await.unwrap();
    let mut merged = BTreeMap::<_, BTreeSet<_>>::new();
    for scope in messages.iter().flat_map(|message| &message.scopes) {
        merged.entry(&scope.name).or_default().extend(&scope.tags);
    }
    let whole = fixture.get("/api/v2/search/tags").await.json();
    for scope in whole["scopes"].as_array().unwrap() {
        let name = scope["name"].as_str().unwrap().to_owned();
        assert_eq!(
            merged[&name].len(),
            scope["tags"].as_array().unwrap().len(),
            "{name}"
        );
    }

    let values = |tag: &str| SearchTagValuesRequest {
        tag_name: tag.into(),
        ..SearchTagValuesRequest::default()
    };
    let stream = streaming
        .search_tag_values(Request::new(values("service.name")))
        .await
        .unwrap();
    let messages: Vec<_> = stream.into_inner().try_collect().await.unwrap();
    let merged: BTreeSet<_> = messages
        .iter()
        .flat_map(|message| &message.tag_values)
        .collect();
    assert_eq!(merged.into_iter().collect::<Vec<_>>(), ["cart", "gateway"]);
    let stream = streaming
        .search_tag_values_v2(Request::new(values("name")))
        .await
        .unwrap();
    let messages: Vec<_> = stream.into_inner().try_collect().await.unwrap();
    assert_eq!(
        messages
            .iter()
            .flat_map(|message| &message.tag_values)
            .count(),
        4
    );
    fixture.close().await;
}

#[tokio::test]
async fn what_is_refused_has_its_code() {
    let (fixture, mut streaming) = fixture().await;
    let asked = SearchRequest {
        query: "{ .a = }".into(),
        ..SearchRequest::default()
    };
    let refused = streaming.search(Request::new(asked)).await.err().unwrap();
    assert_eq!(refused.code(), tonic::Code::InvalidArgument);
    assert!(
        refused
            .message()
            .starts_with("invalid TraceQL query: parse error at line 1"),
        "{}",
        refused.message()
    );
    let values = SearchTagValuesRequest::default();
    let refused = streaming
        .search_tag_values(Request::new(values))
        .await
        .err()
        .unwrap();
    assert_eq!(refused.code(), tonic::Code::InvalidArgument);
    fixture.close().await;
}

#[tokio::test]
async fn every_call_has_the_time_limit_of_a_request() {
    let fixture = Fixture::without_consumer(Settings {
        journal_wait: Duration::from_secs(60),
        api_timeout: Duration::from_millis(20),
        ..Settings::default()
    });
    fixture.append("single-tenant", &shop()[0]).await;
    let mut client = fixture.client(&fixture.executor).await;
    let search = SearchRequest {
        query: "{ }".into(),
        ..SearchRequest::default()
    };
    let names = SearchTagsRequest::default();
    let values = SearchTagValuesRequest {
        tag_name: "name".into(),
        ..SearchTagValuesRequest::default()
    };
    let range = QueryRangeRequest {
        query: "{ } | rate()".into(),
        start: 60_000_000_000,
        end: 360_000_000_000,
        ..QueryRangeRequest::default()
    };
    let instant = QueryInstantRequest {
        query: "{ } | rate()".into(),
        ..QueryInstantRequest::default()
    };
    for refused in [
        client.search(search).await.err(),
        client.search_tags(names.clone()).await.err(),
        client.search_tags_v2(names).await.err(),
        client.search_tag_values(values.clone()).await.err(),
        client.search_tag_values_v2(values).await.err(),
        client.metrics_query_range(range).await.err(),
        client.metrics_query_instant(instant).await.err(),
    ] {
        assert_eq!(refused.unwrap().code(), tonic::Code::DeadlineExceeded);
    }
    drop(client);
    fixture.close().await;
}

#[tokio::test]
async fn who_streams_much_leaves_places_to_others_of_the_tenant() {
    let fixture = Fixture::open(Settings {
        max_outstanding_per_tenant: 8,
        ..Settings::default()
    });
    let search = async |credential| {
        let streaming = StreamingService::new(fixture.executor.clone());
        let mut request = Request::new(SearchRequest::default());
        request.extensions_mut().insert(CredentialKey(credential));
        streaming.search(request).await
    };
    let mut under_way = Vec::new();
    for _ in 0..7 {
        under_way.push(search(1).await.unwrap());
    }
    let refused = search(1).await.err().unwrap();
    assert!(refused.message().starts_with("7 queries"), "{refused:?}");
    assert!(search(2).await.is_ok());
    drop(under_way);
    assert!(search(1).await.is_ok());
    fixture.close().await;
}
