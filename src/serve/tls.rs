//! Loads TLS certificates, keys and CA files.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use reqwest::Certificate;
use takt_http::{Acceptor, Clients, Tls};

use crate::config::{self, ClientAuth, Server};

/// Returns the TLS acceptor for the API ports, if `server.tls` is set. Otherwise warns about each non-loopback port.
pub(super) fn acceptor(server: &Server) -> Result<Option<Acceptor>> {
    let Some(tls) = &server.tls else {
        let ports = [server.http_listen_address, server.grpc_listen_address];
        for listen in ports.iter().filter(|listen| !listen.ip().is_loopback()) {
            tracing::warn!(%listen, "this port has no TLS, so tokens and spans travel unencrypted; set `server.tls`, or use a proxy that terminates TLS");
        }
        return Ok(None);
    };
    usable(tls, "server.tls").map(Some)
}

/// Builds a TLS acceptor from the configuration section `section`.
///
/// # Errors
/// Fails if the files cannot be read, or are not a certificate and its key.
pub(crate) fn usable(tls: &config::Tls, section: &str) -> Result<Acceptor> {
    let acceptor = Acceptor::new(&pem(tls, section)?, &[b"h2", b"http/1.1"]);
    acceptor.with_context(|| format!("cannot set up TLS from `{section}`"))
}

/// Reads the files of a `section`.
pub(super) fn pem(tls: &config::Tls, section: &str) -> Result<Tls> {
    let read = |field: &str, path: &Path| {
        let file = path.display();
        fs::read(path).with_context(|| format!("cannot read `{file}` (`{section}.{field}`)"))
    };
    let authority = tls.client_authority.as_deref();
    let authority = authority.map(|path| read("client_ca_file", path));
    Ok(Tls {
        certificates: read("cert_file", &tls.certificate)?,
        private_key: read("key_file", &tls.key)?,
        clients: match (authority.transpose()?, tls.client_auth) {
            (None, _) => Clients::Unasked,
            (Some(authority), ClientAuth::Optional) => Clients::Asked(authority),
            (Some(authority), ClientAuth::Required) => Clients::Required(authority),
        },
    })
}

/// Reads the `ca_file` of a `section`, if it has one.
pub(super) fn authorities(file: Option<&Path>, section: &str) -> Result<Vec<Certificate>> {
    let Some(file) = file else {
        return Ok(Vec::new());
    };
    let named = format!("`{}` (`{section}.ca_file`)", file.display());
    let pem = fs::read(file).with_context(|| format!("cannot read {named}"))?;
    let authorities = Certificate::from_pem_bundle(&pem).unwrap_or_default();
    ensure!(
        !authorities.is_empty(),
        "{named} contains no PEM certificate"
    );
    Ok(authorities)
}
