//! Tests that spans which a client sends again are billed and counted once.

use std::collections::BTreeMap;

use takt_testkit::{Server, Work, free_ports, plain_http_client, settle, settle_for};

use super::{COSTS_BY_SERVICE, TENANT, get_usage};
use crate::cluster::{Fixture, complete_count, edit_config};
use crate::kafka::{FLUSH_AT_ONCE, send_with_retries, shared_deployment};
use crate::sampling::keep_errors_and_half;
use crate::sampling::traffic::{
    SPANS_PER_TRACE, encode_traces, kept_spans, send_traces, test_traces,
};
use crate::{AT_ONCE, FREQUENT_REPORTS, ctl, directory, start};

const STORED: &str = " with (extrapolate=false)";

/// Returns the billed quantities that depend only on the sent spans. The first server must have the admin API.
async fn billed(servers: &[&Server]) -> BTreeMap<String, u64> {
    settle_for(servers, Work::Usage).await.unwrap();
    let usage = servers[0].admin().usage(TENANT).await.unwrap().into_iter();
    let is_of_spans = |name: &str| !name.starts_with("queried") && !name.starts_with("stored");
    usage.filter(|(name, _)| is_of_spans(name)).collect()
}

/// Sends the first twenty traces in two requests, as a Collector that batches them again would.
async fn send_in_other_batches(server: &Server) {
    for numbers in [0..7, 7..20] {
        send_with_retries(server, encode_traces(&test_traces(numbers))).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn sampled_spans_are_billed_once_after_a_flush_and_a_restart() {
    let dir = directory();
    let ingest = format!("ingest: {{ decision_wait: 10ms{FLUSH_AT_ONCE} }}\n");
    let mut server = start(&dir, &format!("{FREQUENT_REPORTS}{ingest}")).await;
    let admin = server.admin();
    admin.create_tenant(TENANT).await.unwrap();
    let attributed = admin.set_default_overrides(&[COSTS_BY_SERVICE]).await;
    attributed.unwrap();
    keep_errors_and_half(&server).await;
    server.settle().await.unwrap();

    let traces = test_traces(0..20);
    send_traces(&server, &traces).await;
    let once = billed(&[&server]).await;
    assert_eq!(once["received_spans"], 20 * SPANS_PER_TRACE);
    assert_eq!(once["received_bytes"], encode_traces(&traces).len() as u64);
    assert!(once["kept_bytes"] > 0, "{once:?}");

    server.settle_for(Work::Blocks).await.unwrap();
    send_traces(&server, &traces).await;
    assert_eq!(billed(&[&server]).await, once);

    server.stop().await.unwrap();
    server.run().await.unwrap();
    send_in_other_batches(&server).await;
    assert_eq!(billed(&[&server]).await, once);
    assert_eq!(complete_count(&server, STORED).await, kept_spans(&traces));

    let months = get_usage(&server).await.usage;
    let parts = months.iter().flat_map(|month| &month.parts);
    let of_services = parts.filter(|part| part.labels.contains_key("service"));
    let attributed: u64 = of_services.map(|part| part.quantity).sum();
    assert_eq!(attributed, once["received_bytes"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn turning_on_sampling_between_two_copies_changes_no_bill_and_no_estimate() {
    let dir = directory();
    let ingest = format!("ingest: {{ decision_wait: 10ms{FLUSH_AT_ONCE} }}\n");
    let server = start(&dir, &format!("{FREQUENT_REPORTS}{ingest}")).await;
    server.admin().create_tenant(TENANT).await.unwrap();
    let traces = test_traces(0..20);
    send_traces(&server, &traces).await;
    let once = billed(&[&server]).await;

    keep_errors_and_half(&server).await;
    server.settle().await.unwrap();
    send_traces(&server, &traces).await;
    assert_eq!(billed(&[&server]).await, once);
    assert_eq!(complete_count(&server, "").await, 20 * SPANS_PER_TRACE);
}

/// The request has one trace, so only its owner's journal stalls. The other processes would accept the retries.
#[tokio::test(flavor = "multi_thread")]
async fn a_request_that_fails_during_a_bucket_outage_is_billed_once() {
    let fixture = Fixture::new(FREQUENT_REPORTS).await;
    let servers = fixture.start(["a", "b", "c"]).await;
    let all = servers.each_ref();
    all[0].admin().create_tenant(TENANT).await.unwrap();
    settle(&all).await.unwrap();

    let request = encode_traces(&test_traces(0..1));
    fixture.bucket.set_unavailable(true);
    for server in all {
        server.send(request.clone()).await.unwrap_err();
    }
    fixture.bucket.set_unavailable(false);
    for server in all {
        send_with_retries(server, request.clone()).await;
    }

    let bytes = request.len() as u64;
    let expected = [
        ("received_bytes", bytes),
        ("received_spans", SPANS_PER_TRACE),
        ("kept_bytes", bytes),
    ];
    let expected = expected.map(|(name, quantity)| (name.to_owned(), quantity));
    assert_eq!(billed(&all).await, BTreeMap::from(expected));
    assert_eq!(complete_count(all[0], "").await, SPANS_PER_TRACE);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_of_a_cluster_recognizes_a_retry_after_its_restart() {
    let fixture = Fixture::new(FREQUENT_REPORTS).await;
    let [mut server] = fixture.start(["a"]).await;
    server.admin().create_tenant(TENANT).await.unwrap();
    send_traces(&server, &test_traces(0..20)).await;
    let once = billed(&[&server]).await;
    assert_eq!(once["received_spans"], 20 * SPANS_PER_TRACE);

    server.stop().await.unwrap();
    server.run().await.unwrap();
    send_in_other_batches(&server).await;
    assert_eq!(billed(&[&server]).await, once);
}

/// The traces of the stopped process move to the others, and then back to its new journal.
#[tokio::test(flavor = "multi_thread")]
async fn retries_during_a_rolling_restart_are_billed_once() {
    let fixture = Fixture::new(FREQUENT_REPORTS).await;
    let [first, second, mut third] = fixture.start(["a", "b", "c"]).await;
    first.admin().create_tenant(TENANT).await.unwrap();
    settle(&[&first, &second, &third]).await.unwrap();
    send_with_retries(&first, encode_traces(&test_traces(0..40))).await;
    let once = billed(&[&first, &second, &third]).await;
    assert_eq!(once["received_spans"], 40 * SPANS_PER_TRACE);

    third.stop().await.unwrap();
    send_with_retries(&first, encode_traces(&test_traces(0..40))).await;
    assert_eq!(billed(&[&first, &second]).await, once);

    let while_stopped = encode_traces(&test_traces(40..80));
    send_with_retries(&first, while_stopped.clone()).await;
    let once = billed(&[&first, &second]).await;
    assert_eq!(once["received_spans"], 80 * SPANS_PER_TRACE);

    third.run().await.unwrap();
    settle(&[&first, &second, &third]).await.unwrap();
    send_with_retries(&third, while_stopped).await;
    assert_eq!(billed(&[&first, &second, &third]).await, once);
    assert_eq!(complete_count(&first, "").await, 80 * SPANS_PER_TRACE);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn the_next_owners_of_a_kafka_partition_recognize_a_retry() {
    let dir = directory();
    let mut deployment = shared_deployment(&dir, FREQUENT_REPORTS);
    deployment.ingest = format!(", decision_wait: 10ms{FLUSH_AT_ONCE}");
    let nodes = [
        ("gateway", "control-plane, gateway, live-store"),
        ("owner", "sampler, block-builder"),
    ];
    let [gateway, mut owner] = deployment.start(Some(1), nodes).await.unwrap();
    gateway.admin().create_tenant(TENANT).await.unwrap();
    keep_errors_and_half(&gateway).await;
    settle(&[&gateway, &owner]).await.unwrap();

    let traces = test_traces(0..20);
    send_with_retries(&gateway, encode_traces(&traces)).await;
    let once = billed(&[&gateway, &owner]).await;
    assert_eq!(once["received_spans"], 20 * SPANS_PER_TRACE);

    owner.stop().await.unwrap();
    send_in_other_batches(&gateway).await;
    owner.run().await.unwrap();
    assert_eq!(billed(&[&gateway, &owner]).await, once);
    assert_eq!(complete_count(&gateway, STORED).await, kept_spans(&traces));
}

/// Attribute rules rewrite each span, and this one even drops the attribute that says that it had no timestamp.
#[tokio::test(flavor = "multi_thread")]
async fn a_zipkin_span_without_a_timestamp_counts_once() {
    let dir = directory();
    let mut server = start(&dir, &format!("{AT_ONCE}{FREQUENT_REPORTS}")).await;
    let [port] = free_ports().unwrap();
    let receivers = format!("receivers: {{ zipkin: {{ endpoint: 127.0.0.1:{port} }},");
    server.stop().await.unwrap();
    edit_config(&server, "receivers: {", &receivers);
    server.run().await.unwrap();
    let rule = "attribute-rules set single-tenant --name flag --action drop --keys zipkin.timestamp.absent";
    ctl(&server, &Vec::from_iter(rule.split(' ')));
    server.settle().await.unwrap();

    let untimed = r#"{"traceId":"a","id":"1","name":"brew"}"#;
    let more_tags = r#"{"traceId":"a","id":"1","tags":{"cups":"2"}}"#;
    let timed = r#"{"traceId":"a","id":"2","timestamp":1700000000000000}"#;
    for (spans, is_after_restart, expected) in [
        (format!("[{untimed}]"), false, 1),
        (format!("[{untimed}]"), false, 1),
        (format!("[{timed},{untimed}]"), false, 2),
        (format!("[{more_tags}]"), false, 3),
        (format!("[{more_tags},{untimed}]"), true, 3),
    ] {
        if is_after_restart {
            server.stop().await.unwrap();
            server.run().await.unwrap();
        }
        let request = plain_http_client()
            .post(format!("http://127.0.0.1:{port}/api/v2/spans"))
            .header("content-type", "application/json")
            .body(spans.clone());
        request.send().await.unwrap().error_for_status().unwrap();

        server.settle_for(Work::Blocks).await.unwrap();
        assert_eq!(complete_count(&server, "").await, expected, "{spans}");
        let usage = billed(&[&server]).await;
        assert_eq!(usage["received_spans"], expected, "{spans}");
    }
}
