//! Tests processes that lose their disk.

use std::fs;
use std::path::Path;

use anyhow::ensure;
use serde_json::{Value, json};
use takt_testkit::{Server, TIMEOUT, eventually, free_ports, plain_http_client, v1};

use super::{SPANS, attention, config, set_retention, start_with_spans, wait_for_log};
use crate::cluster::{Fixture, complete_count, edit_config, finds, partial_count};
use crate::maintenance::{TENANT, orders};
use crate::terminal::takt_with_config;
use crate::{LIVE, UNBOUNDED, binary, ctl, directory, start};

async fn retention(server: &Server) -> String {
    let scope = Some(v1::scope::Scope::Tenant(TENANT.to_owned()));
    let request = v1::GetOverridesRequest {
        scope: Some(v1::Scope { scope }),
    };
    let response = server.admin().call(request).await.expect("a response");
    let overrides = response.overrides.expect("the tenant has overrides");
    overrides.fields["compaction.block_retention"].clone()
}

/// Asserts that the control log is backed up to `revision` ahead of the next routine backup.
///
/// Routine backups happen with every third heartbeat, so this counts heartbeats instead of time.
async fn assert_backed_up_at_once(store: &Path, revision: u64) {
    let read_heartbeat = || -> Value {
        let file = fs::read(store.join("@control.json")).expect("the owner's heartbeat");
        serde_json::from_slice(&file).expect("JSON")
    };
    let beat = |heartbeat: &Value| heartbeat["beat"].as_u64().expect("a sequence number");
    let is_backed_up =
        |heartbeat: &Value| heartbeat["backup"]["revision"].as_u64() >= Some(revision);

    // The next heartbeat may have been on its way before the change.
    let last_beat = beat(&read_heartbeat()) + 2;
    let heartbeat = eventually(TIMEOUT, || async {
        let heartbeat = read_heartbeat();
        ensure!(is_backed_up(&heartbeat) || beat(&heartbeat) >= last_beat);
        Ok(heartbeat)
    });
    let heartbeat = heartbeat.await.expect("the owner writes heartbeats");
    assert!(is_backed_up(&heartbeat), "{revision}: {heartbeat}");
}

/// Checks that a lost disk makes earlier time ranges partial, also after a restart, until the loss
/// is dismissed. After that, the server must find `spans` spans.
async fn check_loss_until_dismissed(server: &mut Server, spans: u64) {
    partial_count(server, "a disk was lost").await;

    server.stop().await.expect("the server stops");
    server.run().await.expect("the server starts again");
    server.settle().await.expect("the server settles");
    attention(server, "A disk was lost", true).await;
    partial_count(server, "a disk was lost").await;
    let decision = ctl(server, &["decision", "get", TENANT, "abc"]);
    assert_eq!(decision.matches("a disk was lost").count(), 1, "{decision}");

    let later = [
        ("q", "{ } | count_over_time()"),
        ("start", "3999999000"),
        ("end", "4000000000"),
    ];
    let response = server.client().get_with("/api/metrics/query", &later).await;
    let result = response.expect("a response").json().expect("JSON");
    assert_ne!(result["status"], "PARTIAL", "{result}");

    let url = format!("{}/partition/losses", server.client().base_url());
    let response = plain_http_client().delete(url).send().await;
    let dismissed = response.expect("a response").text().await.expect("a body");
    assert!(dismissed.contains(r#""node":"#), "{dismissed}");
    finds(server, "", spans).await;
    attention(server, "A disk was lost", false).await;
}

#[tokio::test]
async fn a_damaged_journal_makes_results_partial_until_the_loss_is_dismissed() {
    const REASON: &str = "could not read or store some acknowledged spans";
    let dir = directory();
    let mut server = start(&dir, LIVE).await;
    server.send(orders(0..3)).await.unwrap();
    server.kill().unwrap();
    for entry in fs::read_dir(server.data_path("journal/spans")).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_stem().unwrap().to_str().unwrap();
        if name.parse::<u64>().is_ok() {
            fs::write(path, [0xff; 4096]).unwrap();
        }
    }

    server.run().await.unwrap();
    attention(&server, REASON, true).await;
    assert_eq!(partial_count(&server, REASON).await, 0);

    // The next start finds no damage, because the file was moved away.
    server.stop().await.unwrap();
    server.run().await.unwrap();
    partial_count(&server, REASON).await;

    let url = format!("{}/partition/losses", server.client().base_url());
    plain_http_client().delete(url).send().await.unwrap();
    finds(&server, "", 0).await;
}

/// The restore first watches the store for 25 seconds, to make sure that its owner has stopped.
#[tokio::test]
async fn a_process_that_lost_its_disk_gets_its_retention_and_revocations_back() {
    let (dir, store) = (directory(), directory());
    let mut server = start_with_spans(&dir, store.path()).await;
    let admin = server.admin();
    set_retention(&server, "365d").await;
    admin
        .grant("leaked", &["traces:read"], TENANT)
        .await
        .unwrap();

    let name = "leaked".to_owned();
    let revoke = v1::RevokeTokenRequest {
        name: name.clone(),
        ..Default::default()
    };
    let revoked = admin.call(revoke).await.unwrap();
    let revision = revoked.outcome.unwrap().revision;
    assert_backed_up_at_once(store.path(), revision).await;
    let status = takt_with_config(dir.path(), &["store", "status"]).unwrap();
    let (_, saved) = status.split_once("includes revision ").expect(&status);
    assert!(saved.trim().parse::<u64>().unwrap() >= revision, "{status}");

    server.kill().unwrap();
    fs::remove_dir_all(server.data_path("")).unwrap();
    server.run().await.unwrap();

    let restored = server.admin().call(v1::GetTokenRequest { name }).await;
    assert_eq!(restored.unwrap().token, revoked.token);
    assert_eq!(retention(&server).await, "8760h");
    attention(&server, "restored from its backup", true).await;
    check_loss_until_dismissed(&mut server, SPANS).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replacement_restores_the_control_log_of_an_owner_that_stops_while_it_waits() {
    let (dir, new_dir, store) = (directory(), directory(), directory());
    let mut owner = start_with_spans(&dir, store.path()).await;
    set_retention(&owner, "365d").await;

    let config = format!("{UNBOUNDED}{}", config(store.path(), ""));
    let mut replacement = Server::prepare(binary(), new_dir.path(), &config).unwrap();
    replacement.spawn().unwrap();
    wait_for_log(&replacement, "has no control log").await;
    owner.stop().await.unwrap();
    replacement.wait_until_ready().await.unwrap();

    // The owner's shutdown was clean, so no spans are lost and the result is complete.
    replacement.settle().await.unwrap();
    assert_eq!(retention(&replacement).await, "8760h");
    assert_eq!(complete_count(&replacement, "").await, SPANS);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_first_start_is_not_a_lost_disk() {
    let dir = directory();
    let [unused_port] = free_ports().unwrap();
    // The server reads this file after its first heartbeat, but before it opens the journal.
    let config = format!(
        "metrics_generator: {{ storage: {{ remote_write: {{ main: {{ url: 'https://127.0.0.1:{unused_port}/', ca_file: missing.pem }} }} }} }}"
    );
    let mut server = Server::prepare(binary(), dir.path(), &config).unwrap();
    let error = server.run().await.unwrap_err();
    assert!(error.to_string().contains("missing.pem"), "{error}");

    server.configure("").unwrap();
    server.run().await.unwrap();

    let response = server.client().get("/partition/losses").await.unwrap();
    assert_eq!(response.json().unwrap()["losses"], json!([]));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster four times; run by `make test-all`"]
async fn a_lost_spool_makes_results_partial_only_after_a_crash() {
    let fixture = Fixture::new("").await;
    let [mut server] = fixture
        .cluster(", ack: disk")
        .start(["only"])
        .await
        .unwrap();

    server.stop().await.unwrap();
    fs::remove_dir_all(server.data_path("journal")).unwrap();
    server.run().await.unwrap();
    server.settle().await.unwrap();
    assert_eq!(complete_count(&server, "").await, 0);

    // The loss is recorded even if the node no longer acknowledges spans from its disk.
    server.kill().unwrap();
    fs::remove_dir_all(server.data_path("journal")).unwrap();
    edit_config(&server, "ack: disk", "ack: bucket");
    server.run().await.unwrap();
    check_loss_until_dismissed(&mut server, 0).await;

    let names = fixture.bucket.object_names().await;
    assert!(!names.iter().any(|it| it.contains("/spools/")), "{names:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "waits for several periodic checks; run by `make test-all`"]
async fn a_crashed_node_with_a_spool_makes_results_partial() {
    let fixture = Fixture::new("").await;
    let marker = "takt-cluster/spools/crashed";
    fixture.bucket.insert(marker, bytes::Bytes::new()).await;

    let [server] = fixture
        .cluster(", ack: bucket")
        .start(["running"])
        .await
        .unwrap();
    attention(&server, marker, true).await;
    partial_count(&server, "may not have uploaded").await;

    // The node returns without its disk, so results stay partial.
    let [_returned] = fixture
        .cluster(", ack: disk")
        .start(["crashed"])
        .await
        .unwrap();
    wait_for_log(&server, "resolved: Node `crashed` stopped").await;
    partial_count(&server, "").await;
}
