//! Loads TLS certificates, keys and CA files.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use reqwest::{Certificate, Client, ClientBuilder};
use takt_http::{Acceptor, ClientCertPolicy, ServerTls, check_last_pem_line};
use tokio::sync::watch;

use super::reload::FileReloader;
use crate::config::{ClientAuth, ListenerTlsConfig, ServerConfig};

/// Returns the TLS acceptor for the API ports, if `server.tls` is set. Otherwise warns about each non-loopback port.
pub(super) fn api_acceptor(
    server: &ServerConfig,
    reloader: &FileReloader,
) -> Result<Option<Acceptor>> {
    let Some(tls) = &server.tls else {
        let ports = [server.http_listen_address, server.grpc_listen_address];
        for listen in ports.iter().filter(|listen| !listen.ip().is_loopback()) {
            tracing::warn!(%listen, "this port has no TLS, so tokens and spans travel unencrypted; set `server.tls`, or use a proxy that terminates TLS");
        }
        return Ok(None);
    };
    reloading_acceptor(tls, "server.tls", reloader).map(Some)
}

/// Builds a TLS acceptor that follows changes to the files of the configuration section `section`.
pub(super) fn reloading_acceptor(
    tls: &ListenerTlsConfig,
    section: &'static str,
    reloader: &FileReloader,
) -> Result<Acceptor> {
    let pem = read_pem_files(tls, section)?;
    let acceptor = Acceptor::new(&pem, &[b"h2", b"http/1.1"]);
    let acceptor = acceptor.with_context(|| format!("cannot set up TLS from `{section}`"))?;
    reloader.report_expiry(section, acceptor.clone());
    let (tls, shared, clock) = (tls.clone(), acceptor.clone(), Arc::clone(&reloader.clock));
    reloader.watch(
        section,
        pem,
        move || read_pem_files(&tls, section),
        move |pem| Ok(shared.replace(pem, &*clock)?),
    );
    Ok(acceptor)
}

/// Reads the certificate, key and client CA files of a listener. `section` names the configuration section in errors.
fn read_pem_files(tls: &ListenerTlsConfig, section: &str) -> Result<ServerTls> {
    let read = |field: &str, path: &Path| read_file(path, &format!("{section}.{field}"));
    let authority = tls.client_authority.as_deref();
    let authority = authority.map(|path| read("client_ca_file", path));
    Ok(ServerTls {
        certificates: read("cert_file", &tls.certificate)?,
        private_key: read("key_file", &tls.key)?,
        clients: match (authority.transpose()?, tls.client_auth) {
            (None, _) => ClientCertPolicy::Disabled,
            (Some(authority), ClientAuth::Optional) => ClientCertPolicy::Optional(authority),
            (Some(authority), ClientAuth::Required) => ClientCertPolicy::Required(authority),
        },
    })
}

/// Reads the file that the configuration key `setting` names.
pub(super) fn read_file(path: &Path, setting: &str) -> Result<Vec<u8>> {
    fs::read(path).with_context(|| format!("cannot read `{}` (`{setting}`)", path.display()))
}

/// Builds an HTTP client that also trusts the `ca_file` of `section`, if it has one. Replaces the client whenever that
/// file changes.
pub(super) fn reloading_client(
    builder: impl Fn() -> ClientBuilder + Send + 'static,
    ca_file: Option<PathBuf>,
    section: &str,
    reloader: &FileReloader,
) -> Result<watch::Receiver<Client>> {
    let Some(file) = ca_file else {
        return Ok(watch::channel(builder().build()?).1);
    };
    // The name identifies the file's problem until the process ends.
    let setting: &'static str = format!("{section}.ca_file").leak();
    let named = format!("`{}` (`{setting}`)", file.display());
    let build = move |pem: &[u8]| -> Result<Client> {
        let authorities = Certificate::from_pem_bundle(pem).unwrap_or_default();
        ensure!(
            !authorities.is_empty(),
            "{named} contains no PEM certificate"
        );
        Ok(builder().tls_certs_merge(authorities).build()?)
    };
    let current = read_file(&file, setting)?;
    let (sender, client) = watch::channel(build(current.as_slice())?);
    let read = move || read_file(&file, setting);
    reloader.watch(setting, current, read, move |pem: &Vec<u8>| {
        check_last_pem_line(pem, "CA certificates")?;
        sender.send_replace(build(pem.as_slice())?);
        Ok(())
    });
    Ok(client)
}
