//! Guarantee 3, and the time within which a change in the control plane reaches the data plane.

use std::path::PathBuf;
use std::time::Duration;

use futures::TryStreamExt as _;
use futures::future::try_join_all;
use takt_control_wire::takt::admin::v1::RevokeTokenRequest;
use takt_control_wire::takt::admin::v1::token_service_client::TokenServiceClient;
use takt_test_network::Link;
use tokio::time::{Instant, interval, sleep};

use super::server::{SimulatedServer, time_until};

const MAX_PROPAGATION: Duration = Duration::from_secs(1);
const AUTH: &str = "auth: required\n";
const TAGS: &str = "/api/search/tags";

/// Returns the revision of the control log, and the size of its state and history in bytes.
async fn control_log_size(server: &SimulatedServer) -> (u64, usize) {
    let log = &server.control.as_ref().unwrap().log;
    let backup: Vec<_> = log.backup().try_collect().await.unwrap();
    (log.local_state().revision.0, backup.concat().len())
}

/// Returns the growth of the control log while a server receives traces for 35 seconds.
async fn control_log_growth(requests_per_second: u64, traces_per_request: u64) -> (u64, usize) {
    let server = SimulatedServer::cluster("metering: { report_every: 10s }").await;
    server.create_tenant().await;
    server.apply_changes().await;
    let before = control_log_size(&server).await;

    let mut seconds = interval(Duration::from_secs(1));
    let mut traces = (1..).map(|trace| server.new_trace(trace));
    for _ in 0..35 {
        seconds.tick().await;
        let requests = (0..requests_per_second).map(|_| {
            let spans = (0..traces_per_request).filter_map(|_| traces.next());
            server.send(Vec::from_iter(spans))
        });
        try_join_all(requests).await.unwrap();
    }
    let after = control_log_size(&server).await;
    (after.0 - before.0, after.1 - before.1)
}

#[tokio::test(start_paused = true)]
async fn the_control_log_does_not_grow_with_the_number_of_spans() {
    let (light_events, light_bytes) = Box::pin(control_log_growth(1, 1)).await;
    let (heavy_events, heavy_bytes) = Box::pin(control_log_growth(10, 20)).await;
    assert!(light_events >= 3, "usage was not reported");
    assert_eq!(heavy_events, light_events);
    // Larger quantities take a few more bytes to encode.
    assert!(
        heavy_bytes <= light_bytes + light_bytes / 10,
        "{heavy_bytes} bytes instead of {light_bytes}"
    );
}

#[tokio::test(start_paused = true)]
async fn spans_are_acknowledged_without_delay_while_the_control_plane_hangs() {
    let control = SimulatedServer::standalone("").await;
    control.create_tenant().await;
    let data = control
        .add_data_plane("metering: { report_every: 10s }")
        .await;

    control.host.set_link(Link::Silent);
    for trace in 1..=25 {
        let sent_at = Instant::now();
        data.send([data.new_trace(trace)]).await.unwrap();
        assert_eq!(sent_at.elapsed(), Duration::ZERO, "trace {trace}");
        let found = data.get(&format!("/api/traces/{trace:x}")).await;
        assert_eq!(found.status, 200, "{found:?}");
        sleep(Duration::from_millis(trace * 300)).await;
    }
    assert!(!data.following.status().connected);
}

async fn revoke(control: &SimulatedServer, name: &str) {
    let request = RevokeTokenRequest {
        name: name.to_owned(),
        reason: "it leaked".to_owned(),
        change: None,
    };
    let mut tokens = TokenServiceClient::new(control.admin());
    tokens.revoke_token(request).await.unwrap();
}

async fn assert_status_in_time(data: &SimulatedServer, token: &str, status: u16) {
    let delay = time_until(async || data.get_with_token(TAGS, token).await.status == status).await;
    assert!(delay <= MAX_PROPAGATION, "status {status} after {delay:?}");
}

#[tokio::test(start_paused = true)]
async fn another_process_accepts_a_new_token_and_rejects_a_revoked_one_within_a_second() {
    let control = SimulatedServer::standalone(AUTH).await;
    control.create_tenant().await;
    let data = control.add_data_plane(AUTH).await;
    for round in 0..10 {
        let name = format!("reader-{round}");
        let token = control.create_token(&name, &[]).await;
        assert_status_in_time(&data, &token, 200).await;
        sleep(Duration::from_millis(round * 330)).await;
        revoke(&control, &name).await;
        assert_status_in_time(&data, &token, 401).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_change_reaches_the_data_plane_within_a_second_after_an_outage() {
    let control = SimulatedServer::standalone(AUTH).await;
    control.create_tenant().await;
    let data = control.add_data_plane(AUTH).await;
    for outage_millis in [100, 1_300, 4_700, 11_100, 31_900, 60_500] {
        let name = format!("reader-{outage_millis}");
        let token = control.create_token(&name, &[]).await;
        assert_status_in_time(&data, &token, 200).await;

        control.host.set_link(Link::Down);
        sleep(Duration::from_millis(outage_millis)).await;
        revoke(&control, &name).await;
        assert_eq!(data.get_with_token(TAGS, &token).await.status, 200);
        control.host.set_link(Link::Up);
        assert_status_in_time(&data, &token, 401).await;
    }
}

/// The control log's tests of guarantee 11 use the defaults of that crate.
#[test]
fn the_default_timeouts_of_the_control_log_are_those_of_its_failover_tests() {
    let configured = crate::config::load(None, None)
        .unwrap()
        .settings
        .control
        .log;
    let tested = takt_log::Settings::new(PathBuf::new());
    assert_eq!(configured.election_timeout, tested.election_timeout);
    assert_eq!(configured.timeout, tested.timeout);
}
