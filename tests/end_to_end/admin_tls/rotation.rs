//! Tests that a running server reloads its certificates, its CA files and its admin token.

use std::fs;
use std::net::{IpAddr, Ipv4Addr};
use std::os::unix::fs::symlink;
use std::path::Path;
use std::time::Duration;

use anyhow::ensure;
use rcgen::SanType;
use takt_kit::{Clock as _, SystemClock};
use takt_model::Limits;
use takt_server::auth::generate_secret;
use takt_testkit::{ControlPlane, eventually};

use super::{ADA, Authority, Server, tls_client};
use crate::sampling::timing::{send_spans, span};
use crate::{UNBOUNDED, ctl, directory, send, shop, start};

const SOON: Duration = Duration::from_secs(60);
const LOOPBACK: SanType = SanType::IpAddress(IpAddr::V4(Ipv4Addr::LOCALHOST));
/// The response to a client that trusts the destination, but has no token.
const REJECTED_AFTER_HANDSHAKE: &str = "401 Unauthorized";

/// Creates a new CA, and writes it to `dir` with certificates for the server and for one client.
fn write_certificates(dir: &Path) -> Authority<'_> {
    let authority = Authority::new(dir, "ours");
    authority.issue("server", LOOPBACK);
    authority.issue("ada", SanType::URI(ADA.try_into().unwrap()));
    authority
}

async fn wait_for_handshake(client: &reqwest::Client, url: &str) {
    let connected = eventually(SOON, || async {
        client.get(url).send().await?;
        Ok(())
    });
    connected.await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_api_and_the_receivers_reload_valid_certificates_and_keep_open_connections() {
    let dir = directory();
    let authority = write_certificates(dir.path());
    let server = Server::start(dir.path(), "required").await;
    let ready = server.url("ready");
    let wait_for_warnings = async |client: &reqwest::Client, expected: usize| {
        let reported = eventually(SOON, || async {
            let text = client.get(&ready).send().await?.text().await?;
            ensure!(text.matches("cannot reload").count() == expected, "{text}");
            Ok(())
        });
        reported.await.unwrap();
    };

    // Replace the certificate, but not its key. The API and three receivers use these files.
    authority.issue("next", LOOPBACK);
    fs::rename(dir.path().join("next.pem"), dir.path().join("server.pem")).unwrap();
    wait_for_warnings(&server.client(Some("ada")), 4).await;
    let old_client = server.client(Some("ada"));
    wait_for_warnings(&old_client, 4).await;

    write_certificates(dir.path());
    let new_client = server.client(Some("ada"));
    for port in server.receivers {
        wait_for_handshake(&new_client, &format!("https://127.0.0.1:{port}/")).await;
    }
    wait_for_warnings(&new_client, 0).await;
    // The old client no longer trusts the server, so it can use only the connection that it already has.
    assert_eq!(old_client.get(&ready).send().await.unwrap().status(), 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_reconnect_with_the_certificates_of_a_new_authority() {
    let (control_dir, follower_dir, secrets) = (directory(), directory(), directory());
    let current = secrets.path().join("current");
    // Kubernetes updates a Secret in this way.
    let publish = |version: &str| {
        let (files, link) = (secrets.path().join(version), secrets.path().join("link"));
        fs::create_dir(&files).unwrap();
        write_certificates(&files);
        symlink(&files, &link).unwrap();
        fs::rename(&link, &current).unwrap();
    };
    publish("first");
    let tls = format!(
        "tls: {{ cert_file: {0}/server.pem, key_file: {0}/server.key, ca_file: {0}/ours.ca }}",
        current.display()
    );
    let binary = Path::new(env!("CARGO_BIN_EXE_takt"));
    let control = ControlPlane::start(binary, control_dir.path()).await;
    let ControlPlane { mut server, nodes } = control.unwrap();
    server.kill().unwrap();
    let config = format!("control: {{ listen_address: {nodes}, {tls} }}\n");
    server.configure(&config).unwrap();
    server.run().await.unwrap();
    let config = format!("control: {{ addresses: {nodes}, {tls} }}\n");
    let follower = start(&follower_dir, &config).await;
    // Without `members`, the follower is admitted, and the port's owner warns.
    let warning = server.metric("takt_problems{kind=\"no_members\"}").await;
    assert_eq!(warning.unwrap(), 1);

    publish("second");
    let client = tls_client(&current, Some("ada"));
    wait_for_handshake(&client, &format!("https://{nodes}/")).await;

    // The follower's channel is older than the certificates, and must now reconnect.
    server.kill().unwrap();
    server.run().await.unwrap();
    ctl(&server, &["tenant", "create", "team-a"]);
    let status = ctl(&server, &["status", "get", "-o", "json"]);
    let status: serde_json::Value = serde_json::from_str(&status).unwrap();
    let latest = status["revision"].as_u64().unwrap();
    let view_dir = follower.data_path("control/view");
    let followed = eventually(SOON, || async {
        let view = takt_follower::load_saved_view(&view_dir, Limits::default())?;
        let saved = view.map(|view| view.revision.0);
        ensure!(saved >= Some(latest), "revision {saved:?} of {latest}");
        Ok(())
    });
    assert!(followed.await.is_ok(), "{}", follower.log());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_valid_admin_token_replaces_the_previous_one() {
    let dir = directory();
    let server = start(&dir, "").await;
    let file = server.data_path("control/admin.token");
    let old_token = fs::read_to_string(&file).unwrap();
    let status = async |token: &str| {
        let client = server.client().with_token(token.trim());
        client.get("/admin/api/v3/tenants").await.unwrap().status
    };
    let wait_for_problems = async |expected: u64| {
        let metric = "takt_problems{kind=\"control.auth.admin_token_file\"}";
        let reported = eventually(SOON, || async {
            ensure!(server.metric(metric).await? == expected, "not {expected}");
            Ok(())
        });
        reported.await.unwrap();
    };

    fs::write(&file, "not a token").unwrap();
    wait_for_problems(1).await;
    assert_eq!(status(&old_token).await, 200);

    let new_token = generate_secret().unwrap().reveal().to_owned();
    fs::write(&file, &new_token).unwrap();
    wait_for_problems(0).await;
    assert_eq!(status(&new_token).await, 200);
    assert_eq!(status(&old_token).await, 401);
}

/// Starts a destination with TLS, and a sender whose CA file does not verify it. Then corrects that file. `config`
/// returns the sender's configuration for the destination's OTLP URL and the path of the file.
async fn start_and_replace_ca_file(
    dir: &Path,
    config: impl FnOnce(&str, &str) -> String,
) -> (Server, takt_testkit::Server) {
    write_certificates(dir);
    Authority::new(dir, "trusted");
    let destination = Server::start(dir, "optional").await;
    let url = format!("https://127.0.0.1:{}", destination.receivers[0]);
    let (file, sender_dir) = (dir.join("trusted.ca"), dir.join("sender"));
    fs::create_dir(&sender_dir).unwrap();
    let config = config(&url, file.to_str().unwrap());
    let binary = Path::new(env!("CARGO_BIN_EXE_takt"));
    let sender = takt_testkit::Server::start(binary, &sender_dir, &config).await;
    fs::copy(dir.join("ours.ca"), &file).unwrap();
    (destination, sender.unwrap())
}

async fn wait_for_log(server: &takt_testkit::Server, text: &str) {
    let logged = eventually(SOON, || async {
        ensure!(server.log().contains(text));
        Ok(())
    });
    assert!(logged.await.is_ok(), "no `{text}` in:\n{}", server.log());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forwarder_reloads_its_ca_file() {
    let dir = directory();
    let config = |url: &str, file: &str| {
        format!(
            "{}forwarders: {{ next: {{ endpoint: '{url}', protocol: http, ca_file: {file} }} }}",
            UNBOUNDED.replace("defaults: {", "defaults: { forwarders: [next],"),
        )
    };
    let (_destination, sender) = start_and_replace_ca_file(dir.path(), config).await;
    send(&sender, &shop(), 0..1).await;
    wait_for_log(&sender, REJECTED_AFTER_HANDSHAKE).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_canary_reloads_its_ca_file() {
    let dir = directory();
    let config = |url: &str, file: &str| {
        format!(
            "canary: {{ tenant: single-tenant, pause: 1s, patience: 1s, otlp_url: '{url}', ca_file: {file} }}"
        )
    };
    let (_destination, sender) = start_and_replace_ca_file(dir.path(), config).await;
    wait_for_log(&sender, REJECTED_AFTER_HANDSHAKE).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn remote_write_reloads_its_ca_file() {
    let dir = directory();
    let config = |url: &str, file: &str| {
        format!(
            "overrides: {{ defaults: {{ metrics_generator: {{ processors: [span-metrics], ingestion_time_range_slack: 12h }} }} }}
metrics_generator:
  registry: {{ collection_interval: 250ms }}
  storage: {{ remote_write: {{ main: {{ url: '{url}/v1/traces', ca_file: {file} }} }} }}"
        )
    };
    let (_destination, sender) = start_and_replace_ca_file(dir.path(), config).await;
    // Remote write logs only one failure a minute, so its first request must follow the reload.
    wait_for_log(&sender, "reloaded `metrics_generator.storage").await;
    let mut recent = span(1, false);
    recent.name = "checkout".into();
    recent.start_time_unix_nano = SystemClock.now().0;
    recent.end_time_unix_nano = recent.start_time_unix_nano;
    send_spans(&sender, "single-tenant", vec![recent]).await;
    wait_for_log(&sender, REJECTED_AFTER_HANDSHAKE).await;
}
