//! The port and credentials with which nodes communicate with each other.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use axum::middleware::from_fn;
use futures::{FutureExt as _, StreamExt as _};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName};
use takt_http::{Acceptor, ClientCertPolicy, ServerTls, TlsError, verify_as_peer};
use takt_kit::{Clock, Tasks};
use takt_log::{AuditArchive, ClientTls, Dialer, TcpDialer, TlsCredentials};
use takt_server::VoterAllowlist;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tonic::service::Routes;
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;

use super::members::certificate_identity;
use super::panics::respond_to_panic;
use super::reload::FileReloader;
use super::tls::read_file;
use crate::config::NodePortConfig;
use crate::location::StorageLocation;

/// HTTP/2 flow control window, which limits the bytes in flight to this node on one connection.
const WINDOW_BYTES: u32 = 16 << 20;
/// Maximum HTTP/2 frame size. Batches of spans are hundreds of kilobytes.
const FRAME_BYTES: u32 = 1 << 20;
/// Maximum number of concurrent calls on one connection. It is high because calls last long: a call that forwards spans
/// waits for a write to the bucket, and a query keeps its call open while it runs.
const MAX_CONCURRENT_STREAMS: u32 = 10_000;
/// How long shutdown waits for other nodes to close their connections. An unreachable node never closes them.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Delay after `accept` fails, for example because the process has run out of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Both sides of mutual TLS between nodes. Clones share the certificates.
#[derive(Debug, Clone)]
pub(super) struct NodeTls {
    server: Acceptor,
    client: ClientTls,
    /// The identity of the current certificate, by which the other processes recognize this one.
    pub(super) identity: watch::Sender<String>,
}

/// Loads this node's TLS files and follows their changes, if `control.tls` is set. Other nodes reach this one at
/// `address`.
pub(super) fn load_tls(
    nodes: &NodePortConfig,
    address: Option<&str>,
    reloader: &FileReloader,
) -> Result<Option<NodeTls>> {
    let Some(files) = nodes.tls.clone() else {
        if let Some(listen) = nodes.listen.filter(|listen| !listen.ip().is_loopback()) {
            tracing::warn!(%listen, "anyone who can reach this port can modify the control plane; set `control.tls` or keep the port private");
        }
        return Ok(None);
    };
    let read = move || -> Result<TlsCredentials> {
        Ok(TlsCredentials {
            certificate: read_file(&files.certificate, "control.tls.cert_file")?,
            key: read_file(&files.key, "control.tls.key_file")?,
            authority: read_file(&files.authority, "control.tls.ca_file")?,
        })
    };
    let credentials = read()?;
    let failed = "cannot load the certificates in `control.tls`";
    let tls = NodeTls {
        server: Acceptor::new(&server_tls(&credentials), &[b"h2"]).context(failed)?,
        client: ClientTls::new(&credentials).context(failed)?,
        identity: watch::Sender::new(own_identity(&credentials).context(failed)?),
    };
    reloader.report_expiry("control.tls", tls.server.clone());
    let (shared, clock) = (tls.clone(), Arc::clone(&reloader.clock));
    let name = address.and_then(server_name);
    // A replacement must pass only the checks that the files in use have passed. Other nodes may trust another CA than
    // this one does, or never connect to it.
    let mut passed = peer_errors(&credentials, name.as_ref(), &*clock).map(|it| it.is_none());
    reloader.watch("control.tls", credentials, read, move |credentials| {
        let errors = peer_errors(credentials, name.as_ref(), &*clock);
        let passes = errors.each_ref().map(Option::is_none);
        for (error, is_required) in errors.into_iter().zip(passed) {
            if is_required && let Some(error) = error {
                return Err(error.into());
            }
        }
        // The server's checks include the client's, so either both sides change or neither does.
        shared.server.replace(&server_tls(credentials), &*clock)?;
        shared.client.replace(credentials)?;
        shared.identity.send_replace(own_identity(credentials)?);
        passed = passes;
        Ok(())
    });
    Ok(Some(tls))
}

/// Returns the name that other nodes expect in the certificate when they connect to `address`, which is `host:port`.
fn server_name(address: &str) -> Option<ServerName<'static>> {
    let (host, _) = address.rsplit_once(':')?;
    ServerName::try_from(host.trim_matches(['[', ']']).to_owned()).ok()
}

/// Returns why a node with the same CA file would reject this one as a client, and as the server `name`.
fn peer_errors(
    credentials: &TlsCredentials,
    name: Option<&ServerName<'_>>,
    clock: &dyn Clock,
) -> [Option<TlsError>; 2] {
    let (own, authority) = (&credentials.certificate, &credentials.authority);
    [
        verify_as_peer(own, authority, None, clock).err(),
        name.and_then(|name| verify_as_peer(own, authority, Some(name), clock).err()),
    ]
}

fn own_identity(credentials: &TlsCredentials) -> Result<String> {
    let own = CertificateDer::from_pem_slice(&credentials.certificate)?;
    Ok(certificate_identity(&own))
}

fn server_tls(credentials: &TlsCredentials) -> ServerTls {
    ServerTls {
        certificates: credentials.certificate.clone(),
        private_key: credentials.key.clone(),
        clients: ClientCertPolicy::Required(credentials.authority.clone()),
    }
}

/// Returns the certificate names of the nodes that may act as Raft voters (`control.tls.voters`).
pub(super) fn trusted_voters(nodes: &NodePortConfig) -> VoterAllowlist {
    let names = nodes.tls.as_ref().map(|tls| tls.voters.as_slice());
    VoterAllowlist::new(names.unwrap_or_default())
}

/// Returns the dialer for connections to other nodes.
pub(super) fn build_dialer(tls: Option<&NodeTls>) -> Arc<dyn Dialer> {
    let dialer = tls.map(|tls| TcpDialer::with_tls(tls.client.clone()));
    Arc::new(dialer.unwrap_or_default())
}

/// Opens the archive for old audit events, if one is configured.
pub(super) fn open_audit_archive(location: Option<&str>) -> Result<Option<AuditArchive>> {
    let location = location.map(StorageLocation::parse).transpose();
    let location = location.context("cannot open the audit archive (`control.audit_archive`)")?;
    Ok(location.map(|StorageLocation { store, path }| AuditArchive { store, dir: path }))
}

/// Serves the other nodes until `tasks` stop.
pub(super) fn serve(listener: TcpListener, routes: Routes, tls: Option<&NodeTls>, tasks: &Tasks) {
    let mut server = Server::builder()
        .initial_connection_window_size(WINDOW_BYTES)
        .max_frame_size(FRAME_BYTES)
        .max_concurrent_streams(MAX_CONCURRENT_STREAMS)
        .initial_stream_window_size(WINDOW_BYTES);
    let routes = routes.into_axum_router().layer(from_fn(respond_to_panic));
    let router = server.add_routes(Routes::from(routes));
    // tonic's own `tcp_nodelay` setting applies only to listeners that it binds itself.
    let incoming = TcpIncoming::from(listener).with_nodelay(Some(true));
    let incoming = incoming.filter_map(pause_on_error);
    let serving = match tls.map(|tls| tls.server.clone()) {
        None => {
            let incoming = incoming.map(Ok::<TcpStream, io::Error>);
            let serving = router.serve_with_incoming_shutdown(incoming, tasks.stopped());
            serving.boxed()
        }
        // tonic's own TLS cannot replace its certificates. tonic skips the connections whose handshake fails.
        Some(acceptor) => {
            let handshakes = incoming.map(move |stream: TcpStream| {
                let handshake = tokio::time::timeout(HANDSHAKE_TIMEOUT, acceptor.accept(stream));
                handshake.map(|done| done.unwrap_or_else(|late| Err(io::Error::from(late))))
            });
            // With a limit, clients that stay silent could block the handshakes of other nodes.
            let incoming = handshakes.buffer_unordered(usize::MAX);
            let serving = router.serve_with_incoming_shutdown(incoming, tasks.stopped());
            serving.boxed()
        }
    };
    let stopped = tasks.stopped();
    tasks.spawn("control_nodes", async move {
        let late = async {
            stopped.await;
            tokio::time::sleep(CLOSE_TIMEOUT).await;
        };
        tokio::select! {
            served = serving => served,
            () = late => Ok(()),
        }
    });
}

async fn pause_on_error(accepted: io::Result<TcpStream>) -> Option<TcpStream> {
    if let Err(error) = &accepted {
        tracing::warn!(%error, "cannot accept a connection from another node");
        tokio::time::sleep(ACCEPT_PAUSE).await;
    }
    accepted.ok()
}
