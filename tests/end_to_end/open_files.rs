//! Tests a server whose limit on open files is low.

use std::fs;
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::ensure;
use takt_testkit::{ReplayOptions, Server, eventually};

use super::{AT_ONCE, UNBOUNDED, directory, shop};

const TIMEOUT: Duration = Duration::from_secs(60);

/// Writes a script that runs Takt after `ulimit` with these arguments.
fn limited_takt(dir: &Path, ulimit: &str) -> PathBuf {
    let (script, takt) = (dir.join("limited"), env!("CARGO_BIN_EXE_takt"));
    let text = format!("#!/bin/sh\nulimit {ulimit}\nexec '{takt}' \"$@\"\n");
    fs::write(&script, text).expect("a file in a temporary directory");
    fs::set_permissions(&script, fs::Permissions::from_mode(0o755)).expect("an own file");
    script
}

fn connect_silent_clients(url: &str, count: usize) -> Vec<TcpStream> {
    let address = url.replace("http://", "");
    let connect = |_| TcpStream::connect(&address).expect("the server listens");
    (0..count).map(connect).collect()
}

async fn wait_for_metric(server: &Server, name: &str, expected: u64) {
    let reached = eventually(TIMEOUT, || async {
        let value = server.metric(name).await?;
        ensure!(value == expected, "`{name}` is {value}");
        Ok(())
    });
    reached.await.expect("the metric reaches the value");
}

#[tokio::test]
async fn the_server_raises_a_low_soft_limit() {
    let dir = directory();
    let takt = limited_takt(dir.path(), "-Sn 128");
    let server = Server::start(&takt, dir.path(), "").await.unwrap();
    let _senders = connect_silent_clients(&server.otlp_http(), 150);
    wait_for_metric(&server, "takt_receive_connections", 150).await;
}

#[tokio::test]
async fn senders_leave_files_for_storage_and_probes_under_a_low_hard_limit() {
    let dir = directory();
    let takt = limited_takt(dir.path(), "-n 200");
    let config = format!("{UNBOUNDED}{AT_ONCE}");
    let server = Server::start(&takt, dir.path(), &config).await.unwrap();
    let mut sender = server.sender().await.unwrap();
    // Each of the two receivers gets a quarter of the limit.
    let _senders = connect_silent_clients(&server.otlp_http(), 250);
    wait_for_metric(&server, "takt_receive_refused_connections_total", 200).await;

    let request = shop().request(0, ReplayOptions::default());
    sender.send(request).await.unwrap();
    server.wait_until_stored(1, TIMEOUT).await.unwrap();
    let _readers = connect_silent_clients(server.client().base_url(), 100);
    let ready = server.client().get("/ready").await.unwrap();
    assert_eq!(ready.status, 200);

    let mut doctor = Command::new(&takt);
    doctor.args(["doctor", "--config"]);
    let output = doctor.arg(dir.path().join("takt.yaml")).output().unwrap();
    for text in [ready.text(), String::from_utf8(output.stdout).unwrap()] {
        let warning = "the limit of 200 open files allows only 50 connections";
        assert!(text.contains(warning), "{text}");
    }
    assert!(server.log().contains("the port's connection limit"));
}
