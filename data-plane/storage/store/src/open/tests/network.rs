//! Proxies and CA certificates. These tests use the real connector, so every address in them is on loopback.

use std::sync::Arc;

use takt_kit::Tasks;
use takt_testkit::eventually;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::crypto::aws_lc_rs::default_provider;
use tokio_rustls::rustls::pki_types::PrivateKeyDer;

use super::aws::credentials;
use super::{Mock, SOON, TextFile, assert_contains, put, settings, try_put};
use crate::open::BackendClient;
use crate::{Backend, S3, Settings};

const KEY_ID: (&str, &str) = ("AWS_ACCESS_KEY_ID", "a");
const SECRET_KEY: (&str, &str) = ("AWS_SECRET_ACCESS_KEY", "b");

fn bucket_at(endpoint: &str) -> Backend {
    Backend::S3(S3 {
        bucket: "traces".to_owned(),
        endpoint: Some(endpoint.to_owned()),
        insecure: true,
        ..S3::default()
    })
}

#[tokio::test]
async fn the_proxy_gets_requests_to_the_bucket_but_not_to_the_metadata_service() {
    let (proxy, agent) = (Mock::start().await, Mock::start().await);
    // Of the loopback addresses, only 127.0.0.1 bypasses the proxy.
    let (bucket, token) = (Mock::start_at("127.0.0.2:0").await, TextFile::new("t"));
    agent.respond("/", 200, &credentials("POD"));
    for (no_proxy, receiver) in [("", &proxy), ("127.0.0.2", &bucket)] {
        let variables = [
            ("AWS_CONTAINER_CREDENTIALS_FULL_URI", agent.url.as_str()),
            ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", token.path()),
            ("http_proxy", proxy.url.as_str()),
            ("NO_PROXY", no_proxy),
        ];
        put(&BackendClient::new(&settings(bucket_at(&bucket.url), &variables)).unwrap()).await;
        let [request] = agent.requests();
        assert_eq!(request.header("authorization"), "t");
        let [stored] = receiver.requests();
        assert_contains(&stored.url, "/traces/object");
    }
}

/// Starts a bucket with a self-signed certificate. Returns its URL and the certificate.
async fn bucket_with_tls() -> (String, TextFile) {
    let issued = rcgen::generate_simple_self_signed(vec!["127.0.0.1".to_owned()]).unwrap();
    let key = PrivateKeyDer::Pkcs8(issued.signing_key.serialize_der().into());
    let config = ServerConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![issued.cert.der().clone()], key)
        .unwrap();
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("https://{}", listener.local_addr().unwrap());
    Tasks::default().spawn("bucket", accept_puts(listener, acceptor));
    (url, TextFile::new(&issued.cert.pem()))
}

async fn accept_puts(listener: TcpListener, acceptor: TlsAcceptor) -> std::io::Result<()> {
    loop {
        let (connection, _) = listener.accept().await?;
        let Ok(mut stream) = acceptor.accept(connection).await else {
            continue;
        };
        let mut request = Vec::<u8>::new();
        while !request.ends_with(b"\r\n\r\nspans") {
            request.push(stream.read_u8().await?);
        }
        let response = "HTTP/1.1 200 OK\r\netag: \"1\"\r\ncontent-length: 0\r\n\r\n";
        stream.write_all(response.as_bytes()).await?;
        stream.flush().await?;
    }
}

#[tokio::test]
async fn a_private_ca_is_trusted_only_if_it_is_configured() {
    let (url, ca) = bucket_with_tls().await;
    let without_ca = settings(bucket_at(&url), &[KEY_ID, SECRET_KEY]);
    let error = try_put(&BackendClient::new(&without_ca).unwrap()).await;
    assert_contains(&takt_kit::root_cause(&error.unwrap_err()), "certificate");

    let bundle = ("AWS_CA_BUNDLE", ca.path());
    let from_variable = settings(bucket_at(&url), &[KEY_ID, SECRET_KEY, bundle]);
    put(&BackendClient::new(&from_variable).unwrap()).await;
    let from_file = Settings {
        ca_file: Some(ca.path().into()),
        ..without_ca
    };
    put(&BackendClient::new(&from_file).unwrap()).await;

    ca.write("not a certificate");
    let error = BackendClient::new(&from_file).err().unwrap();
    assert_contains(&error.to_string(), "PEM format");
}

#[tokio::test]
async fn a_replaced_ca_file_is_used_without_a_new_client() {
    let (url, ca) = bucket_with_tls().await;
    let other = rcgen::generate_simple_self_signed(vec!["other".to_owned()]).unwrap();
    let file = TextFile::new(&other.cert.pem());
    let trusting = Settings {
        ca_file: Some(file.path().into()),
        ..settings(bucket_at(&url), &[KEY_ID, SECRET_KEY])
    };
    let client = BackendClient::new(&trusting).unwrap();
    assert!(try_put(&client).await.is_err());

    file.write(&std::fs::read_to_string(ca.path()).unwrap());
    let stored = eventually(SOON, || async {
        try_put(&client).await?;
        Ok(())
    });
    stored.await.unwrap();
}
