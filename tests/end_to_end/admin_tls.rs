//! Tests a real server's ports over TLS, with clients that authenticate by certificate.
#![expect(
    clippy::unwrap_used,
    reason = "helpers of tests stop at the first surprise"
)]

mod members;
mod rotation;
mod unusable_certificates;

use std::fs;
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::Duration;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair, SanType};
use serde_json::json;
use takt_testkit::free_ports;

const ADA: &str = "spiffe://takt/operator/ada";

#[tokio::test(flavor = "multi_thread")]
async fn a_client_is_known_by_its_certificate_and_no_other() {
    let dir = tempfile::tempdir().unwrap();
    let ours = Authority::new(dir.path(), "ours");
    let theirs = Authority::new(dir.path(), "theirs");
    ours.issue(
        "server",
        SanType::IpAddress(IpAddr::V4(Ipv4Addr::LOCALHOST)),
    );
    ours.issue("ada", SanType::URI(ADA.try_into().unwrap()));
    ours.issue(
        "eve",
        SanType::URI("spiffe://takt/nobody/eve".try_into().unwrap()),
    );
    theirs.issue("mallory", SanType::URI(ADA.try_into().unwrap()));
    let server = Server::start(dir.path(), "optional").await;

    let created = server.ctl(Some("ada"), &["tenant", "create", "team-a"]);
    assert!(created.status.success(), "{created:?}");
    let entries = server.ctl(Some("ada"), &["audit", "list-entries", "-o", "json"]);
    let entries = String::from_utf8(entries.stdout).unwrap();
    assert!(entries.contains(&format!("certificate:{ADA}")), "{entries}");

    // Rejected callers: a trusted certificate without a role, no certificate, and a certificate from another CA.
    for caller in [Some("eve"), None] {
        let refused = server.ctl(caller, &["tenant", "list"]);
        let said = String::from_utf8(refused.stderr).unwrap();
        assert!(!refused.status.success(), "{caller:?}");
        assert!(
            said.contains("authentication required"),
            "{caller:?}: {said}"
        );
    }
    let forged = server.ctl(Some("mallory"), &["tenant", "list"]);
    assert!(!forged.status.success());
    let said = String::from_utf8(forged.stderr).unwrap();
    assert!(
        !said.contains("authentication required"),
        "it does not come so far: {said}"
    );

    // The JSON API over HTTP applies the same rules.
    let ada = server.client(Some("ada"));
    let url = server.url("admin/api/v3/tenants");
    let list = ada.get(&url).send().await.unwrap();
    let list: serde_json::Value = list.json().await.unwrap();
    assert_eq!(list["items"][0]["name"], json!("team-a"));
    assert_eq!(
        server.client(None).get(&url).send().await.unwrap().status(),
        401
    );
    assert!(
        server
            .client(Some("mallory"))
            .get(&url)
            .send()
            .await
            .is_err()
    );
    let plain = url.replace("https:", "http:");
    assert!(
        ada.get(&plain).send().await.is_err(),
        "nothing is said in the clear"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn certificates_stand_for_access_policies_where_spans_come_and_go() {
    let dir = tempfile::tempdir().unwrap();
    let ours = Authority::new(dir.path(), "ours");
    let loopback = SanType::IpAddress(IpAddr::V4(Ipv4Addr::LOCALHOST));
    ours.issue("server", loopback);
    for (name, uri) in [
        ("ada", ADA),
        ("root", "spiffe://takt/root"),
        ("collector", "spiffe://shop/collector/1"),
        ("grafana", "spiffe://shop/grafana"),
    ] {
        ours.issue(name, SanType::URI(uri.try_into().unwrap()));
    }
    let server = Server::start(dir.path(), "optional").await;
    for (name, scope) in [("writers", "traces:write"), ("readers", "traces:read")] {
        let realm = ["--realms", "{tenant: single-tenant}"];
        let create = ["access-policy", "create", name, "--scopes", scope];
        let created = server.ctl(Some("root"), &[&create[..], &realm].concat());
        assert!(created.status.success(), "{created:?}");
    }
    let [otlp, jaeger, zipkin] = server
        .receivers
        .map(|port| format!("https://127.0.0.1:{port}"));
    let found = server.url("api/search");
    for (caller, may_send, may_ask) in [
        (Some("collector"), 200, 403),
        (Some("grafana"), 403, 200),
        // This certificate has a role in the control plane, but no access policy for sending or reading spans.
        (Some("ada"), 401, 401),
        (None, 401, 401),
    ] {
        let client = server.client(caller);
        for request in [
            client.post(format!("{otlp}/v1/traces")).json(&json!({})),
            client
                .post(format!("{zipkin}/api/v2/spans"))
                .json(&json!([])),
            (client.post(format!("{jaeger}/api/traces")))
                .header("content-type", "application/x-thrift")
                // A batch with an empty list of spans.
                .body(&[15, 0, 2, 12, 0, 0, 0, 0, 0][..]),
        ] {
            let answer = request.send().await.unwrap();
            let status = answer
                .error_for_status()
                .map_or_else(|it| it.status().unwrap().as_u16(), |_| 200);
            assert_eq!(status, may_send, "{caller:?} sends");
        }
        let ask = client.get(&found).send().await;
        assert_eq!(ask.unwrap().status(), may_ask, "{caller:?} asks");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn other_commands_trust_an_authority_that_they_are_told_of() {
    let dir = tempfile::tempdir().unwrap();
    let ours = Authority::new(dir.path(), "ours");
    ours.issue(
        "server",
        SanType::IpAddress(IpAddr::V4(Ipv4Addr::LOCALHOST)),
    );
    ours.issue("ada", SanType::URI(ADA.try_into().unwrap()));
    let server = Server::start(dir.path(), "optional").await;
    let otlp = format!("https://127.0.0.1:{}", server.receivers[0]);
    let shop = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/tests/golden/shop-3k/shop-3k.otlp.zst"
    );
    for words in [
        [
            "query",
            "{ }",
            "--endpoint",
            &server.url(""),
            "--limit",
            "1",
        ],
        ["send", shop, "--endpoint", &otlp, "--retry-for", "0"],
    ] {
        let said = |authority: Option<&str>| {
            let mut takt = takt();
            takt.args(words).env_remove("TAKT_CA");
            if let Some(authority) = authority {
                takt.arg("--ca").arg(dir.path().join(authority));
            }
            let tried = takt.output().unwrap();
            assert!(!tried.status.success(), "there is no token: {tried:?}");
            String::from_utf8([tried.stdout, tried.stderr].concat()).unwrap()
        };
        let comes_so_far = |said: &str| said.contains("authentication required");
        assert!(!comes_so_far(&said(None)), "{words:?}");
        let answer = said(Some("ours.ca"));
        assert!(comes_so_far(&answer), "{words:?}: {answer}");
        let missing = said(Some("nobody.ca"));
        assert!(missing.contains("nobody.ca"), "{missing}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn where_a_certificate_is_required_nobody_gets_in_without_one() {
    let dir = tempfile::tempdir().unwrap();
    let ours = Authority::new(dir.path(), "ours");
    ours.issue(
        "server",
        SanType::IpAddress(IpAddr::V4(Ipv4Addr::LOCALHOST)),
    );
    ours.issue("ada", SanType::URI(ADA.try_into().unwrap()));
    let server = Server::start(dir.path(), "required").await;
    let url = server.url("ready");
    assert_eq!(
        server
            .client(Some("ada"))
            .get(&url)
            .send()
            .await
            .unwrap()
            .status(),
        200
    );
    assert!(server.client(None).get(&url).send().await.is_err());
}

#[test]
fn certificates_that_cannot_be_used_are_named() {
    let dir = tempfile::tempdir().unwrap();
    let said = Server::refused(dir.path());
    assert!(
        said.contains("server.pem` (`server.tls.cert_file`)"),
        "{said}"
    );
    let ours = Authority::new(dir.path(), "ours");
    ours.issue(
        "server",
        SanType::IpAddress(IpAddr::V4(Ipv4Addr::LOCALHOST)),
    );
    fs::write(dir.path().join("server.key"), "nothing").unwrap();
    let said = Server::refused(dir.path());
    assert!(
        said.contains("cannot set up TLS from `server.tls`"),
        "{said}"
    );
    assert!(said.contains("private key"), "{said}");
}

/// A test CA that signs certificates and writes them to the directory that the server and its clients use.
struct Authority<'a> {
    dir: &'a Path,
    issuer: CertifiedIssuer<'static, KeyPair>,
}

impl<'a> Authority<'a> {
    fn new(dir: &'a Path, name: &str) -> Self {
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params
            .distinguished_name
            .push(rcgen::DnType::CommonName, name);
        let issuer = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
        fs::write(dir.join(format!("{name}.ca")), issuer.pem()).unwrap();
        Self { dir, issuer }
    }

    fn issue(&self, name: &str, subject: SanType) {
        self.issue_with_names(name, vec![subject]);
    }

    fn issue_with_names(&self, name: &str, subjects: Vec<SanType>) {
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.subject_alt_names = subjects;
        let key = KeyPair::generate().unwrap();
        let certificate = params.signed_by(&key, &self.issuer).unwrap();
        fs::write(self.dir.join(format!("{name}.pem")), certificate.pem()).unwrap();
        fs::write(self.dir.join(format!("{name}.key")), key.serialize_pem()).unwrap();
    }
}

/// A server process that is killed when this value is dropped.
struct Server {
    dir: PathBuf,
    port: u16,
    /// Ports of the OTLP/HTTP, Jaeger HTTP and Zipkin receivers.
    receivers: [u16; 3],
    process: Child,
}

impl Server {
    async fn start(dir: &Path, client_auth: &str) -> Self {
        let ([port, receivers @ ..], config) = configure(dir, client_auth);
        let log = fs::File::create(dir.join("server.log")).unwrap();
        let process = takt()
            .args(["serve", "--config"])
            .arg(config)
            .current_dir(dir)
            .stderr(log)
            .stdout(Stdio::null())
            .spawn();
        let server = Self {
            dir: dir.to_owned(),
            port,
            receivers,
            process: process.unwrap(),
        };
        let (client, url) = (server.client(Some("ada")), server.url("ready"));
        for _ in 0..300 {
            let answer = client.get(&url).send().await;
            if answer.is_ok_and(|answer| answer.status() == 200) {
                return server;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        let log = fs::read_to_string(dir.join("server.log")).unwrap();
        unreachable!("the server is not ready within 30 s:\n{log}");
    }

    /// Runs a server that must fail to start, and returns its standard error.
    fn refused(dir: &Path) -> String {
        let (_, config) = configure(dir, "optional");
        let tried = takt()
            .args(["serve", "--config"])
            .arg(config)
            .current_dir(dir)
            .output();
        let tried = tried.unwrap();
        assert!(!tried.status.success(), "{tried:?}");
        String::from_utf8(tried.stderr).unwrap()
    }

    fn url(&self, path: &str) -> String {
        format!("https://127.0.0.1:{}/{path}", self.port)
    }

    /// Runs `takt ctl` with the certificate of `caller`, if any, in a directory that has no admin token.
    fn ctl(&self, caller: Option<&str>, words: &[&str]) -> Output {
        let elsewhere = self.dir.join("elsewhere");
        fs::create_dir_all(&elsewhere).unwrap();
        let mut takt = takt();
        takt.args(["ctl", "--endpoint", &self.url("")])
            .current_dir(elsewhere);
        takt.arg("--ca").arg(self.dir.join("ours.ca"));
        if let Some(caller) = caller {
            takt.arg("--cert")
                .arg(self.dir.join(format!("{caller}.pem")));
            takt.arg("--key")
                .arg(self.dir.join(format!("{caller}.key")));
        }
        takt.args(words).output().unwrap()
    }

    fn client(&self, caller: Option<&str>) -> reqwest::Client {
        tls_client(&self.dir, caller)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // The process may already have exited.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Returns a client that trusts the CA in `dir`, with the certificate of `caller`, if any.
fn tls_client(dir: &Path, caller: Option<&str>) -> reqwest::Client {
    let read = |name: String| fs::read(dir.join(name)).unwrap();
    let root = reqwest::Certificate::from_pem(&read("ours.ca".to_owned())).unwrap();
    let client = reqwest::Client::builder().tls_certs_only([root]).no_proxy();
    let client = match caller {
        Some(caller) => {
            let mut pem = read(format!("{caller}.pem"));
            pem.extend(read(format!("{caller}.key")));
            client.identity(reqwest::Identity::from_pem(&pem).unwrap())
        }
        None => client,
    };
    client.build().unwrap()
}

fn takt() -> Command {
    Command::new(env!("CARGO_BIN_EXE_takt"))
}

fn configure(dir: &Path, client_auth: &str) -> ([u16; 4], PathBuf) {
    let [http, grpc, otlp_grpc, otlp_http, jaeger, zipkin] = free_ports().unwrap();
    let tls = "{ cert_file: server.pem, key_file: server.key, client_ca_file: ours.ca }";
    let yaml = format!(
        "\
data_dir: data
auth: required
certificates: spiffe://shop/collector/*=writers, spiffe://shop/grafana=readers
server:
  http_listen_address: 127.0.0.1:{http}
  grpc_listen_address: 127.0.0.1:{grpc}
  tls:
    cert_file: server.pem
    key_file: server.key
    client_ca_file: ours.ca
    client_auth: {client_auth}
receivers:
  otlp:
    grpc: {{ endpoint: 127.0.0.1:{otlp_grpc} }}
    http: {{ endpoint: 127.0.0.1:{otlp_http} }}
    tls: {tls}
  jaeger: {{ thrift_http: {{ endpoint: 127.0.0.1:{jaeger} }}, tls: {tls} }}
  zipkin: {{ endpoint: 127.0.0.1:{zipkin}, tls: {tls} }}
control:
  auth:
    certificates: spiffe://takt/operator/*=operator, spiffe://takt/root=admin
"
    );
    let config = dir.join("takt.yaml");
    fs::write(&config, yaml).unwrap();
    ([http, otlp_http, jaeger, zipkin], config)
}
