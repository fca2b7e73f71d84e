//! A certificate authority (CA) for the cluster, and clients that trust it.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use reqwest::tls::TlsInfo;
use reqwest::{Certificate, ClientBuilder, Identity};
use takt_testkit::eventually;

use super::{TIMEOUT, command, run_command};

/// The domain of the names in the certificates.
pub(super) const DOMAIN: &str = "soak.example";
const NEW_CERTIFICATE: &str =
    "req -config /dev/null -x509 -days 30 -noenc -newkey ec -pkeyopt ec_paramgen_curve:P-256";

/// Keeps its files in one directory: `ca.pem`, and `NODE.pem` and `NODE.key` for each node.
#[derive(Debug)]
pub(super) struct Authority<'a> {
    openssl: PathBuf,
    dir: &'a Path,
    certificate: Certificate,
}

impl<'a> Authority<'a> {
    pub(super) async fn create(openssl: PathBuf, dir: &'a Path) -> anyhow::Result<Self> {
        let arguments = format!(
            "{NEW_CERTIFICATE} -subj /CN=ca -addext basicConstraints=critical,CA:TRUE -keyout ca.key -out ca.pem"
        );
        run_command(command(&openssl, dir)?.args(arguments.split(' '))).await?;
        Ok(Self {
            certificate: Certificate::from_pem(&fs::read(dir.join("ca.pem"))?)?,
            openssl,
            dir,
        })
    }

    /// Writes or replaces the key and the certificate of a node.
    pub(super) async fn issue(&self, node: &str) -> anyhow::Result<()> {
        let arguments = format!(
            "{NEW_CERTIFICATE} -CA ca.pem -CAkey ca.key -subj /CN={node} -addext subjectAltName=DNS:{node}.{DOMAIN},IP:127.0.0.1 -keyout {node}.key.new -out {node}.pem.new"
        );
        run_command(command(&self.openssl, self.dir)?.args(arguments.split(' '))).await?;
        for extension in ["key", "pem"] {
            let file = self.dir.join(format!("{node}.{extension}"));
            fs::rename(file.with_extension(format!("{extension}.new")), file)?;
        }
        Ok(())
    }

    pub(super) fn client(&self) -> ClientBuilder {
        let client = reqwest::Client::builder().no_proxy().timeout(TIMEOUT);
        client.tls_certs_only([self.certificate.clone()])
    }

    /// Waits until a new connection to `port` gets the node's latest certificate.
    pub(super) async fn wait_until_served(&self, node: &str, port: u16) -> anyhow::Result<()> {
        let read = |extension| fs::read_to_string(self.dir.join(format!("{node}.{extension}")));
        let (key, pem) = (read("key")?, read("pem")?);
        let encoded: String = pem.lines().filter(|it| !it.starts_with('-')).collect();
        let expected = BASE64_STANDARD.decode(encoded)?;
        // The internal port requires a member's certificate.
        let identity = Identity::from_pem(format!("{key}{pem}").as_bytes())?;
        let served = eventually(TIMEOUT, || async {
            let client = self.client().identity(identity.clone()).tls_info(true);
            let request = client.build()?.get(format!("https://127.0.0.1:{port}/"));
            let response = request.send().await?;
            let info = response.extensions().get::<TlsInfo>();
            let served = info.and_then(TlsInfo::peer_certificate);
            ensure!(served == Some(&expected), "it serves another certificate");
            Ok(())
        });
        let context = || format!("reloading the certificate of {node} on port {port}");
        served.await.with_context(context)
    }
}
