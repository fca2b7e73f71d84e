//! Tests that a process reports certificates with which handshakes would fail.

use std::fs;
use std::time::Duration;

use anyhow::ensure;
use rcgen::{CertificateParams, KeyPair};
use takt_testkit::{Server, eventually, free_ports};

use super::Authority;
use super::members::{issue, start_node};
use crate::directory;

const SOON: Duration = Duration::from_secs(60);

fn valid_params() -> CertificateParams {
    CertificateParams::new(vec!["127.0.0.1".to_owned()]).unwrap()
}

/// Replaces the certificate of node `a` in one step, and keeps its key.
fn replace_certificate(authority: &Authority<'_>, params: &CertificateParams) {
    let dir = authority.dir;
    let key = KeyPair::from_pem(&fs::read_to_string(dir.join("a.key")).unwrap()).unwrap();
    let certificate = params.signed_by(&key, &authority.issuer).unwrap();
    fs::write(dir.join("next.pem"), certificate.pem()).unwrap();
    fs::rename(dir.join("next.pem"), dir.join("a.pem")).unwrap();
}

async fn wait_for_problems(server: &Server, kind: &str, expected: u64) {
    let metric = format!("takt_problems{{kind=\"{kind}\"}}");
    let reported = eventually(SOON, || async {
        ensure!(server.metric(&metric).await? == expected, "not {expected}");
        Ok(())
    });
    assert!(reported.await.is_ok(), "{kind}: {}", server.log());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_expired_certificate_is_reported_until_it_is_renewed() {
    let temporary = directory();
    let (dir, [port]) = (temporary.path(), free_ports().unwrap());
    let authority = Authority::new(dir, "ours");
    issue(&authority, "a");
    let mut expired = valid_params();
    expired.not_after = rcgen::date_time_ymd(2020, 1, 1);
    replace_certificate(&authority, &expired);
    let server = start_node(dir, "a", port, "").await;
    wait_for_problems(&server, "control.tls.cert_file", 1).await;

    replace_certificate(&authority, &valid_params());
    wait_for_problems(&server, "control.tls.cert_file", 0).await;
}
