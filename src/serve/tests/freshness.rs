//! Guarantee 2: an acknowledged span is searchable within one second.

use std::time::Duration;

use takt_control_wire::takt::admin::v1::CreatePolicyRequest;
use takt_control_wire::takt::admin::v1::policy_service_client::PolicyServiceClient;
use takt_control_wire::takt::control::log::v1::policy_rule::Rule;
use takt_control_wire::takt::control::log::v1::{
    AlwaysSampleRule, PolicyRule, PolicySpec, SpanCountRule,
};
use takt_model::{TenantId, TraceId};
use takt_recent::RecentSpanLocator as _;
use tokio::time::{Instant, sleep};

use super::server::{SimulatedServer, time_until};

const MAX_DELAY: Duration = Duration::from_secs(1);

/// Checks that a search and a lookup by ID both find the trace within the limit.
async fn assert_found_in_time(server: &SimulatedServer, trace: u64) {
    let name = format!("trace-{trace}.");
    let search = format!("/api/search?q=%7Bname=%22{name}%22%7D");
    let lookup = format!("/api/v2/traces/{trace:x}");
    let delay = time_until(async || {
        let (search, lookup) = tokio::join!(server.get(&search), server.get(&lookup));
        search.body.contains(&name) && lookup.body.contains(&name)
    });
    let delay = delay.await;
    assert!(delay <= MAX_DELAY, "trace {trace} took {delay:?}");
}

/// Sends bursts of traces, with pauses of many lengths, until the first block has been written.
async fn check_every_trace(server: &SimulatedServer) {
    let block_age = server.settings.lanes.kept.builder.max_block_age;
    let began = Instant::now();
    let mut trace = 0;
    while began.elapsed() < block_age + block_age / 4 {
        for _ in 0..3 {
            trace += 1;
            server.send([server.new_trace(trace)]).await.unwrap();
            assert_found_in_time(server, trace).await;
        }
        sleep(block_age / 997 * u32::try_from(trace * 37 % 200).unwrap()).await;
    }
    assert!(trace >= 30, "{trace}");
}

#[tokio::test(start_paused = true)]
async fn every_span_of_a_local_journal_is_searchable_within_a_second() {
    check_every_trace(&SimulatedServer::standalone("").await).await;
}

#[tokio::test(start_paused = true)]
async fn every_span_of_a_bucket_journal_is_searchable_within_a_second() {
    check_every_trace(&SimulatedServer::cluster("").await).await;
}

/// Checks traces that `rule` keeps, and returns how long each waited for its decision. Uses the
/// journal in the bucket, to which the sampler's writes take longer than to a disk.
async fn check_kept_traces(rule: Rule) -> Vec<Duration> {
    let server = SimulatedServer::cluster("").await;
    server.create_tenant().await;
    let policy = CreatePolicyRequest {
        tenant: TenantId::SINGLE.to_owned(),
        spec: Some(PolicySpec {
            name: "all".to_owned(),
            rule: Some(PolicyRule { rule: Some(rule) }),
            ..PolicySpec::default()
        }),
        change: None,
    };
    let mut policies = PolicyServiceClient::new(server.admin());
    policies.create_policy(policy).await.unwrap();
    server.apply_changes().await;

    let sampler = server.placement.lanes().remove(0).sampler.unwrap();
    let tenant = TenantId::for_single_tenant_mode();
    let checks = (1..=10).map(async |trace: u64| {
        sleep(Duration::from_millis(trace * 330)).await;
        server.send([server.new_trace(trace)]).await.unwrap();
        let id = TraceId::parse(&format!("{trace:x}")).unwrap();
        let undecided = time_until(async || sampler.trace_status(&tenant, id).1.is_some()).await;
        assert_found_in_time(&server, trace).await;
        undecided
    });
    futures::future::join_all(checks).await
}

#[tokio::test(start_paused = true)]
async fn every_kept_trace_is_searchable_within_a_second_of_its_sampling_decision() {
    let keep_all = Rule::AlwaysSample(AlwaysSampleRule::default());
    let waits = Box::pin(check_kept_traces(keep_all)).await;
    assert!(waits.iter().all(|wait| *wait < MAX_DELAY), "{waits:?}");

    // A later span could exceed the maximum, so this decision waits for the whole trace.
    let keep_small = Rule::SpanCount(SpanCountRule {
        min_spans: 1,
        max_spans: Some(5),
    });
    let waits = Box::pin(check_kept_traces(keep_small)).await;
    assert!(waits.iter().all(|wait| *wait > MAX_DELAY), "{waits:?}");
}
