//! Tests the commands for operators, such as `doctor`, `top` and `ready`, and those that packaging uses.

use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;

use takt_testkit::{emulator_url, free_ports};

use super::{binary, directory, send, shop_requests, start};

/// Runs `takt`. Returns whether it succeeded, and its standard output followed by its standard error.
fn takt(arguments: &[&str]) -> (bool, String) {
    let mut command = Command::new(binary());
    let output = command.args(arguments).output().expect("the binary runs");
    let said = [output.stdout, output.stderr].concat();
    (
        output.status.success(),
        String::from_utf8_lossy(&said).into_owned(),
    )
}

fn doctor(dir: &Path, more: &str, http: u16) -> (bool, String) {
    let file = dir.join("doctor.yaml");
    let yaml = format!(
        "data_dir: {}/new/data\n\
         server: {{ http_listen_address: 127.0.0.1:{http}, grpc_listen_address: 127.0.0.1:0 }}\n\
         receivers: {{ otlp: {{ grpc: {{ endpoint: 127.0.0.1:0 }}, http: {{ endpoint: 127.0.0.1:0 }} }} }}\n{more}",
        dir.display()
    );
    fs::write(&file, yaml).expect("a file in a temporary directory");
    takt(&["doctor", "--config", &file.display().to_string()])
}

fn problems(said: &str) -> Vec<&str> {
    let lines = said.lines().filter(|line| line.starts_with("problem "));
    lines
        .filter_map(|line| line.split_whitespace().nth(1))
        .collect()
}

#[test]
fn the_doctor_reports_each_problem_and_creates_no_files() {
    let dir = directory();
    let (well, said) = doctor(dir.path(), "", 0);
    assert!(well && said.contains("no server is running"), "{said}");
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);

    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let taken_port = taken.local_addr().unwrap().port();
    // Close each connection, or the doctor would wait to see whether this is a Takt server.
    std::thread::spawn(move || taken.incoming().for_each(drop));
    let ill =
        "journal: { reserve_bytes: 1000TiB, fsync: never }\ncontrol: { dir: /dev/null/control }";
    let (well, said) = doctor(dir.path(), ill, taken_port);
    assert!(!well);
    assert_eq!(problems(&said), ["ports", "disk", "disk"], "{said}");
    for advice in [
        "server.http_listen_address",
        "free up disk space",
        "control.dir",
        "fsync: always",
    ] {
        assert!(said.contains(advice), "{advice}: {said}");
    }

    let keyless = "control: { listen_address: 127.0.0.1:0, tls: { cert_file: no.pem, key_file: no.key, ca_file: no.ca } }";
    let (well, said) = doctor(dir.path(), keyless, 0);
    assert!(!well && said.contains("cannot read `no.key`"), "{said}");

    let (well, said) = doctor(dir.path(), "diary: {}", 0);
    assert!(!well && problems(&said) == ["config"], "{said}");

    let junk = dir.path().join("junk");
    fs::write(&junk, "neither a token nor PEM").unwrap();
    let ([port], file) = (free_ports().unwrap(), dir.path().join("doctor.yaml"));
    let (twice, junk) = (format!("127.0.0.1:{port}"), junk.display());
    let yaml = format!(
        "data_dir: {}
server: {{ http_listen_address: {twice}, grpc_listen_address: 127.0.0.1:0, tls: {{ cert_file: {junk}, key_file: {junk} }} }}
receivers: {{ otlp: {{ grpc: {{ endpoint: {twice} }}, http: {{ endpoint: 127.0.0.1:0 }} }} }}
control: {{ auth: {{ admin_token_file: {junk} }} }}",
        dir.path().display()
    );
    fs::write(&file, yaml).unwrap();
    let (_, said) = takt(&["doctor", "--config", &file.display().to_string()]);
    let expected = ["config", "config", "config", "ports"];
    assert_eq!(problems(&said), expected, "{said}");
}

#[test]
fn the_doctor_reports_a_configuration_with_which_takt_cannot_start() {
    let dir = directory();
    let (well, said) = doctor(dir.path(), "query: { http_api_prefix: '/{tenant}' }", 0);
    assert!(!well && problems(&said) == ["config"], "{said}");
    assert!(said.contains("must be a plain path"), "{said}");
}

#[tokio::test]
async fn the_doctor_warns_about_a_sign_in_client_without_an_issuer() {
    let dir = directory();
    let _server = start(&dir, "control: { auth: { sign_in: typo=console } }").await;
    let config = dir.path().join("takt.yaml").display().to_string();
    let (well, said) = takt(&["doctor", "--config", &config]);
    assert!(
        well && said.contains("`typo`, which does not exist"),
        "{said}"
    );
}

#[test]
#[ignore = "needs an S3 emulator; run by `make test-all`"]
fn the_doctor_checks_the_permissions_on_a_bucket() {
    let store = emulator_url("TAKT_TEST_VERSITYGW_ENDPOINT");
    let store = store.trim_start_matches("http://");
    let dir = directory();
    let with = |secret| {
        let yaml = format!(
            "storage: {{ backend: s3, s3: {{ bucket: takt-conformance, prefix: doctor, endpoint: '{store}', region: us-east-1, \
             insecure: true, forcepathstyle: true, access_key: takt-test, secret_key: {secret} }} }}"
        );
        doctor(dir.path(), &yaml, 0)
    };
    let (well, said) = with("takt-test");
    assert!(
        well && said.contains("delete work") && said.contains("agrees with this machine's"),
        "{said}"
    );
    let (well, said) = with("not-the-secret");
    assert!(!well && problems(&said) == ["bucket"], "{said}");
    assert!(
        said.contains("cannot put") && !said.contains("not-the-secret"),
        "{said}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_ready_and_top_report_on_a_running_server() {
    let dir = directory();
    let server = start(&dir, "").await;
    let endpoint = server.client().base_url().to_owned();
    let config = dir.path().join("takt.yaml").display().to_string();
    let (well, said) = takt(&["doctor", "--config", &config]);
    assert!(well && said.contains("1 of 1 members respond"), "{said}");
    assert!(!said.contains("does not use"), "{said}");
    let (other, http) = (directory(), endpoint.rsplit(':').next().unwrap());
    let (_, said) = doctor(other.path(), "", http.parse().unwrap());
    assert!(said.contains("does not use"), "{said}");
    let its_journal = format!(
        "journal: {{ dir: {} }}",
        server.data_path("journal").display()
    );
    let (_, said) = doctor(other.path(), &its_journal, 0);
    assert_eq!(problems(&said), ["disk"], "{said}");
    let (well, said) = takt(&["doctor", "--endpoint", &endpoint]);
    assert!(well && said.contains("pass `--token-file`"), "{said}");
    assert!(takt(&["ready", "--endpoint", &endpoint]).0);

    send(&server, &shop_requests(1), [0]).await;
    server.settle().await.unwrap();
    assert!(takt(&["query", "{ status = error }", "--endpoint", &endpoint]).0);
    let [port] = free_ports().unwrap();
    let nobody = format!("http://127.0.0.1:{port}");
    let (shown, said) = takt(&["top", &endpoint, &nobody, "--interval", "100ms"]);
    assert!(shown, "{said}");
    for part in [
        "live spans",
        "control plane",
        "\nsingle-tenant",
        "status = error",
        &nobody,
    ] {
        assert!(said.contains(part), "{part}: {said}");
    }
    for command in ["top", "ready", "doctor"] {
        let (well, said) = takt(&[command, "--endpoint", &nobody]);
        assert!(!well && said.contains("cannot reach"), "{said}");
    }
}

#[test]
fn shell_completions_and_man_pages_list_the_commands() {
    for shell in ["bash", "zsh", "fish"] {
        assert!(
            takt(&["completion", shell]).1.contains("suspend"),
            "{shell}"
        );
    }
    let dir = directory();
    assert!(takt(&["man", &dir.path().display().to_string()]).0);
    let page = |name| fs::read_to_string(dir.path().join(name)).expect(name);
    assert!(page("takt-ctl-tenant-suspend.1").contains("reason"));
    assert!(page("takt-top.1").contains("Examples") && !page("takt-top.1").contains('\u{1b}'));
}
