//! Tests that a running server reloads its certificates, its CA files and its admin token.

use std::fs;
use std::net::{IpAddr, Ipv4Addr};
use std::os::unix::fs::symlink;
use std::path::Path;
use std::time::Duration;

use anyhow::ensure;
use rcgen::SanType;
use takt_model::Limits;
use takt_server::auth::generate_secret;
use takt_testkit::{ControlPlane, eventually};

use super::{ADA, Authority, Server, tls_client};
use crate::{UNBOUNDED, ctl, directory, send, shop, start};

const SOON: Duration = Duration::from_secs(60);
const LOOPBACK: SanType = SanType::IpAddress(IpAddr::V4(Ipv4Addr::LOCALHOST));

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

#[tokio::test(flavor = "multi_thread")]
async fn a_forwarder_reloads_its_ca_file() {
    let (dir, sender_dir) = (directory(), directory());
    write_certificates(dir.path());
    Authority::new(dir.path(), "trusted");
    let destination = Server::start(dir.path(), "optional").await;
    let file = dir.path().join("trusted.ca");
    let config = format!(
        "{}forwarders: {{ next: {{ endpoint: 'https://127.0.0.1:{}', protocol: http, ca_file: {} }} }}",
        UNBOUNDED.replace("defaults: {", "defaults: { forwarders: [next],"),
        destination.receivers[0],
        file.display(),
    );
    let binary = Path::new(env!("CARGO_BIN_EXE_takt"));
    let sender = takt_testkit::Server::start(binary, sender_dir.path(), &config).await;
    let sender = sender.unwrap();

    fs::copy(dir.path().join("ours.ca"), &file).unwrap();
    send(&sender, &shop(), 0..1).await;
    // The forwarder has no token, so a handshake leads to this response.
    let connected = eventually(SOON, || async {
        ensure!(sender.log().contains("401 Unauthorized"));
        Ok(())
    });
    assert!(connected.await.is_ok(), "{}", sender.log());
}
