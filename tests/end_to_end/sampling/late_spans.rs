//! Tests spans that arrive after their trace was decided, and traces that are kept only in part.

use anyhow::ensure;
use serde_json::{Value, json};
use takt_testkit::spans::prelude::*;
use takt_testkit::{Server, TIMEOUT, Work, eventually, v1};

use super::backtest::simulate;
use super::traffic::{TestTrace, send_spans};
use super::{
    QUICK, TENANT, assert_mentions, assert_stored_after_restores, count_response, count_spans,
    create_policy, errors_rule, explain, get_json, keep_errors_and_half, percent_rule,
    start_sampling, start_with_tenant, takt_sampling,
};
use crate::{ctl, directory};

const TRACE: TestTrace = TestTrace::DROPPED;

/// Waits for the sampler, asserts the trace's outcome and size, and returns its explanation.
pub(super) async fn assert_decided(
    server: &Server,
    trace: TestTrace,
    outcome: &str,
    spans: u32,
) -> Value {
    server.settle().await.unwrap();
    let explanation = explain(server, &trace.id()).await;
    assert_eq!(explanation["outcome"], outcome, "{explanation}");
    assert_eq!(explanation["trace"]["spanCount"], spans, "{explanation}");
    explanation
}

/// Polls until `spans` spans of the trace are kept, and returns its explanation. Settling does not
/// wait for the background tasks that restore dropped spans.
pub(super) async fn wait_until_kept(server: &Server, trace: TestTrace, spans: u32) -> Value {
    let kept = eventually(TIMEOUT, || async {
        let explanation = explain(server, &trace.id()).await;
        ensure!(explanation["outcome"] == "kept", "{explanation}");
        ensure!(explanation["trace"]["spanCount"] == spans, "{explanation}");
        Ok(explanation)
    });
    kept.await.unwrap()
}

/// Returns whether the lookup by ID, `explain` and the decision index mention `text`.
async fn routes_mention(server: &Server, trace: TestTrace, text: &str) -> Vec<bool> {
    let mut mentions = Vec::new();
    for route in ["v2/traces/", "sampling/explain/", "sampling/decisions?ids="] {
        let response = get_json(server, &format!("/api/{route}{}", trace.id())).await;
        mentions.push(response.to_string().contains(text));
    }
    mentions
}

#[tokio::test]
async fn a_late_error_restores_its_trace_even_after_a_crash() {
    let dir = directory();
    let mut server = start_sampling(&dir, QUICK).await;
    send_spans(&server, [TRACE.root()]).await;
    assert_decided(&server, TRACE, "dropped", 1).await;

    send_spans(&server, [TRACE.child(2)]).await;
    let explanation = assert_decided(&server, TRACE, "dropped", 2).await;
    assert_eq!(explanation["trace"]["lateSpans"], 1);
    let output = takt_sampling(&server, &["explain", &TRACE.id()]);
    assert!(output.contains("`ingest.decision_wait`"), "{output}");

    send_spans(&server, [TRACE.child(3).failed("declined")]).await;
    server.settle_for(Work::Spans).await.unwrap();
    server.kill().unwrap();
    server.run().await.unwrap();

    let explanation = wait_until_kept(&server, TRACE, 3).await;
    assert_eq!(explanation["revived"], true, "{explanation}");
    assert_eq!(explanation["policy"]["name"], "errors");
    assert!(explanation["version"].is_u64(), "{explanation}");
    assert_stored_after_restores(&server, 3).await;

    // Only the error counts, because the traces that `half` keeps stand for the earlier spans.
    assert_eq!(count_spans(&server, "").await, 1);

    // In a backtest, late spans do not count towards `span_count`, but can restore a trace.
    let policies = "
        {spec: {name: long, rule: {span_count: {min_spans: 3}}}},
        {spec: {name: errors, rule: {status_code: {status_codes: [ERROR]}}}}";
    let report = simulate(&server, policies, &[]);
    assert!(report.contains("long: keeps 0,"), "{report}");
    assert!(report.contains("errors: keeps 1,"), "{report}");
}

#[tokio::test]
async fn a_late_error_counts_once_whether_its_trace_was_kept_or_dropped() {
    let dir = directory();
    let server = start_sampling(&dir, QUICK).await;
    let traces = [("dropped", TRACE), ("kept", TestTrace::KEPT_BY_HALF)];
    send_spans(&server, traces.map(|(_, trace)| trace.root())).await;
    server.settle().await.unwrap();

    let errors = traces.map(|(name, trace)| trace.child(2).named(name).failed("declined"));
    send_spans(&server, errors).await;
    wait_until_kept(&server, TRACE, 2).await;
    assert_stored_after_restores(&server, 4).await;

    for (name, expected) in [("dropped", 1.0), ("kept", 1.0), ("checkout", 2.0)] {
        let query = format!(r#"{{ name = "{name}" }} | count_over_time()"#);
        let response = get_json(&server, &format!("/api/metrics/query?since=1h&q={query}")).await;
        assert_eq!(response["series"][0]["value"], expected, "{response}");
    }
}

#[tokio::test]
async fn a_restored_trace_is_billed_and_its_later_spans_are_kept() {
    let dir = directory();
    let server = start_sampling(&dir, QUICK).await;
    send_spans(&server, [TRACE.root()]).await;
    assert_decided(&server, TRACE, "dropped", 1).await;

    // This span is still waiting in the sampler when the trace is restored.
    send_spans(&server, [TRACE.child(2)]).await;
    takt_sampling(&server, &["restore", &TRACE.id()]);
    server.settle_for(Work::Usage).await.unwrap();
    let usage = server.admin().usage(TENANT).await.unwrap();
    assert!(usage["kept_bytes"] > 0, "{usage:?}");

    send_spans(&server, [TRACE.child(3)]).await;
    let explanation = wait_until_kept(&server, TRACE, 3).await;
    assert_eq!(explanation["restored"], true, "{explanation}");
    assert!(explanation["revived"].is_null(), "{explanation}");
}

#[tokio::test]
async fn a_manual_restore_does_not_change_the_weight_of_a_trace_with_a_late_error() {
    let dir = directory();
    let server = start_with_tenant(&dir, QUICK).await;
    create_policy(&server, "errors", errors_rule()).await;
    send_spans(&server, [TRACE.root()]).await;
    assert_decided(&server, TRACE, "dropped", 1).await;

    send_spans(&server, [TRACE.child(2).failed("declined")]).await;
    server.settle_for(Work::Spans).await.unwrap();
    takt_sampling(&server, &["restore", &TRACE.id()]);
    assert_eq!(wait_until_kept(&server, TRACE, 2).await["revived"], true);

    let response = count_response(&server, "").await;
    assert_eq!(response["series"][0]["value"], 2.0, "{response}");
    let caveat = "no sampling policy keeps a fraction of all";
    assert_mentions(&response["message"], caveat);
}

#[tokio::test]
async fn a_partly_kept_trace_is_reported_even_if_dropped_traces_are_discarded() {
    let dir = directory();
    let server = start_with_tenant(&dir, QUICK).await;
    let admin = server.admin();
    let discard = [("sampling.dropped_retention", "0s")];
    admin.set_default_overrides(&discard).await.unwrap();
    send_spans(&server, [TRACE.root()]).await;
    keep_errors_and_half(&server).await;

    // Recommendations need the dropped traces.
    let list = v1::ListRecommendationsRequest {
        tenant: TENANT.into(),
        dismissed: false,
    };
    let error = admin.call(list).await.unwrap_err();
    assert_eq!(error.reason_text.as_deref(), Some("QUERY_INVALID"));

    send_spans(&server, [TRACE.child(2)]).await;
    let explanation = assert_decided(&server, TRACE, "kept", 1).await;
    assert_mentions(&explanation["missing"], "sampled in two parts");
    assert!(explanation["policy"].is_null(), "{explanation}");
    assert_eq!(routes_mention(&server, TRACE, "two parts").await, [true; 3]);

    let warning = "earlier spans of this trace were dropped";
    send_spans(&server, [TRACE.child(3).failed("declined")]).await;
    let explanation = assert_decided(&server, TRACE, "kept", 2).await;
    assert_mentions(&explanation["missing"], warning);
    assert_eq!(routes_mention(&server, TRACE, warning).await, [true; 3]);

    for name in ["errors", "half"] {
        let delete = v1::DeletePolicyRequest {
            tenant: TENANT.into(),
            policy: name.into(),
            ..Default::default()
        };
        admin.call(delete).await.unwrap();
    }
    let explanation = assert_decided(&server, TRACE, "kept", 2).await;
    assert!(explanation["policy"]["name"].is_null(), "{explanation}");
    assert!(!explanation.to_string().contains("half"), "{explanation}");
    assert_eq!(routes_mention(&server, TRACE, warning).await, [true; 3]);
}

/// Here the first policy is created between a trace's two parts. `make sampling-test` covers a
/// change of the trace's owner.
#[tokio::test]
async fn a_partly_kept_trace_is_completed_unless_a_drop_policy_matches_the_other_part() {
    let dir = directory();
    let config = format!("{QUICK}storage: {{ blocklist_poll: 1s }}\n");
    let server = start_with_tenant(&dir, &config).await;
    let [repaired, vetoed, repaired_later] = [1, 3, 7].map(TestTrace);
    let roots = [repaired.root(), vetoed.root(), repaired_later.root()];
    send_spans(&server, roots).await;

    create_policy(&server, "half", percent_rule(50)).await;
    let drop_errors = json!({ "drop": { "policies": [errors_rule()] } });
    create_policy(&server, "veto", drop_errors).await;
    let second_parts = [
        repaired.child(2).with_attribute("late", true),
        vetoed.child(2).failed("declined"),
    ];
    send_spans(&server, second_parts).await;
    wait_until_kept(&server, repaired, 2).await;

    // Only a later scan can restore this span. That scan must restore nothing else.
    send_spans(&server, [repaired_later.child(2)]).await;
    wait_until_kept(&server, repaired_later, 2).await;
    assert_stored_after_restores(&server, 5).await;
    let mentions = async |trace| routes_mention(&server, trace, "two parts").await;
    assert_eq!(mentions(repaired).await, [false; 3]);
    assert_eq!(mentions(vetoed).await, [true; 3]);

    // The restored spans have no weight, because the spans that `half` keeps stand for them.
    assert_eq!(count_spans(&server, "").await, 3);

    // `explain` reads the attributes that a new policy needs from blocks.
    let is_late = json!({ "boolean_attribute": { "key": "late", "value": true } });
    create_policy(&server, "late", is_late).await;
    let explanation = explain(&server, &repaired.id()).await;
    assert_eq!(
        explanation["policies"][2]["effect"], "keep",
        "{explanation}"
    );
}

#[tokio::test]
async fn a_lone_drop_policy_keeps_the_other_traces_and_restores_one_that_fails_late() {
    let dir = directory();
    let server = start_with_tenant(&dir, QUICK).await;
    let is_probe = json!({ "boolean_attribute": { "key": "probe", "value": true } });
    let succeeds = json!({ "not": { "policy": errors_rule() } });
    let rule = json!({ "drop": { "policies": [is_probe, succeeds] } });
    create_policy(&server, "health", rule).await;

    let [checkout, probe] = [1, 3].map(TestTrace);
    let roots = [checkout.root(), probe.root().with_attribute("probe", true)];
    send_spans(&server, roots).await;
    assert_decided(&server, probe, "dropped", 1).await;
    let explanation = wait_until_kept(&server, checkout, 1).await;
    assert_eq!(explanation["share"], 1.0, "{explanation}");
    assert!(explanation["policy"].is_null(), "{explanation}");

    send_spans(&server, [probe.child(2).failed("unhealthy")]).await;
    assert_eq!(wait_until_kept(&server, probe, 2).await["revived"], true);
}

/// Deletes the tenant, and asserts that both spans of `TRACE` are stored during the grace period.
async fn assert_completed_while_deleted(server: &Server) {
    ctl(
        server,
        &["tenant", "delete", TENANT, "--grace-period", "7d"],
    );
    assert_stored_after_restores(server, 2).await;

    ctl(server, &["tenant", "undelete", TENANT]);
    assert_decided(server, TRACE, "kept", 2).await;
}

#[tokio::test]
async fn a_late_error_restores_its_trace_during_a_grace_period() {
    let dir = directory();
    let server = start_sampling(&dir, QUICK).await;
    send_spans(&server, [TRACE.root()]).await;
    assert_decided(&server, TRACE, "dropped", 1).await;

    send_spans(&server, [TRACE.child(2).failed("declined")]).await;
    assert_completed_while_deleted(&server).await;
}

#[tokio::test]
async fn a_partly_kept_trace_is_completed_during_a_grace_period() {
    let dir = directory();
    let config = format!("{QUICK}storage: {{ blocklist_poll: 1s }}\n");
    let server = start_with_tenant(&dir, &config).await;
    send_spans(&server, [TRACE.root()]).await;
    create_policy(&server, "half", percent_rule(50)).await;

    send_spans(&server, [TRACE.child(2)]).await;
    assert_completed_while_deleted(&server).await;
}
