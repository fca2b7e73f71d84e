//! Tests that the internal port serves only the members of a cluster.

use std::net::Ipv4Addr;

use rcgen::SanType;
use takt_testkit::free_ports;

use super::{Authority, tls_client};
use crate::{directory, start};

#[tokio::test(flavor = "multi_thread")]
async fn the_internal_port_rejects_other_certificates_from_the_same_authority() {
    let dir = directory();
    let authority = Authority::new(dir.path(), "ours");
    let host = |name: &str| SanType::DnsName(name.try_into().unwrap());
    let loopback = SanType::IpAddress(Ipv4Addr::LOCALHOST.into());
    authority.issue_with_names("server", vec![loopback, host("a.takt.example")]);
    authority.issue("member", host("b.takt.example"));
    authority.issue("outsider", host("b.shop.example"));
    let [port] = free_ports().unwrap();
    let config = format!(
        "\
cluster: {{ enabled: true }}
storage: {{ backend: local, local: {{ path: blocks }} }}
control:
  node: a
  listen_address: 127.0.0.1:{port}
  tls: {{ cert_file: server.pem, key_file: server.key, ca_file: ours.ca, members: '*.takt.example' }}
"
    );
    let server = start(&dir, &config).await;

    for (caller, is_member) in [("member", true), ("outsider", false)] {
        let client = tls_client(dir.path(), Some(caller));
        for path in [
            "takt.query.v1.LiveService/Open",
            "takt.query.v1.QuerierService/Run",
            "takt.ingest.v1.IngestService/Append",
            "takt.control.v1.ControlService/Subscribe",
            "takt.control.raft.v1.PeerService/Describe",
            "takt/v1/ruler/state",
        ] {
            let request = client.post(format!("https://127.0.0.1:{port}/{path}"));
            let request = request.header("content-type", "application/grpc");
            let response = request.send().await.unwrap();
            let status = response.headers().get("grpc-status");
            let is_denied = status.is_some_and(|status| status == "7");
            assert_eq!(is_denied, !is_member, "{caller} {path}: {response:?}");
        }
    }
    let log = server.log();
    assert!(log.contains("b.shop.example"), "{log}");
    assert!(!log.contains("`control.tls.members` is not set"), "{log}");
}
