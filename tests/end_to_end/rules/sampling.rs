//! Tests that the rules of a sampled tenant wait for its samplers, in each kind of deployment.

use takt_model::TenantId;
use takt_testkit::{Server, settle};
use tempfile::TempDir;

use super::{RulerReceivers, set_rules};
use crate::cluster::Fixture;
use crate::kafka::{send_with_retries, shared_deployment};
use crate::sampling::keep_errors_and_half;
use crate::sampling::traffic::{encode_traces, kept_spans, test_traces};
use crate::{directory, start};

/// A wait of several intervals of the rule.
const DECISION_WAIT: &str = "decision_wait: 4s";

/// A rule that fires with any count, so that its first alert shows its first evaluation.
const RULES: &str = "
groups:
  - name: shop
    interval: 1s
    query_window: 1h
    rules:
      - alert: Count
        expr: '{ } | count_over_time() >= 0 with (extrapolate=false)'
        annotations: { count: '{{ $value }}' }
";

/// Sends traces and then sets a rule, both through the first of `servers`.
async fn assert_first_evaluation_has_all_kept_spans(
    servers: &[&Server],
    dir: &TempDir,
    receivers: &RulerReceivers,
) {
    let server = servers[0];
    let admin = server.admin();
    admin.create_tenant(TenantId::SINGLE).await.unwrap();
    keep_errors_and_half(server).await;
    settle(servers).await.unwrap();

    let traces = test_traces(0..40);
    send_with_retries(server, encode_traces(&traces)).await;
    set_rules(server, dir, RULES);

    let first = &receivers.alertmanager.wait_for_alerts(1).await[0];
    let expected = kept_spans(&traces).to_string();
    assert_eq!(first["annotations"]["count"], expected);
}

fn config(receivers: &RulerReceivers) -> String {
    format!("{}ingest: {{ {DECISION_WAIT} }}\n", receivers.config(""))
}

#[tokio::test]
async fn a_rule_waits_for_the_sampler_of_a_single_process() {
    let dir = directory();
    let receivers = RulerReceivers::start().await;
    let server = start(&dir, &config(&receivers)).await;
    assert_first_evaluation_has_all_kept_spans(&[&server], &dir, &receivers).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rule_waits_for_all_samplers_of_a_bucket_cluster() {
    let receivers = RulerReceivers::start().await;
    let fixture = Fixture::new(&config(&receivers)).await;
    let [a, b] = fixture.start(["a", "b"]).await;
    assert_first_evaluation_has_all_kept_spans(&[&a, &b], &fixture.dir, &receivers).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn a_rule_waits_for_the_sampler_of_a_kafka_partition() {
    let dir = directory();
    let receivers = RulerReceivers::start().await;
    let mut deployment = shared_deployment(&dir, &receivers.config(""));
    deployment.ingest = format!(", {DECISION_WAIT}");
    let nodes = [
        ("gateway", "control-plane, gateway"),
        ("live", "live-store"),
        ("builder", "sampler, block-builder"),
    ];
    let servers = deployment.start(Some(1), nodes).await.unwrap();
    assert_first_evaluation_has_all_kept_spans(&servers.each_ref(), &dir, &receivers).await;
}
