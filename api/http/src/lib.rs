//! The HTTP server behind the API and receiver ports. The port for other nodes and the canary do not use it.
//!
//! It limits connections, TLS handshakes, request headers, idle time, and the time that a client takes to read a
//! response. Each request handler must limit the other resources of a request, for example with [`read_body`].
//!
//! Start at [`serve`], which the binary and the receivers call. The gateway and the control plane identify clients by
//! their [`Peer`].

mod body;
mod browser;
mod certificate;
mod connection;
mod delivery;
mod frames;
mod idle;
mod keep_alive;
mod linger;
mod long_url;
mod max_age;
mod pooled;
mod revocable;
mod slots;
mod tls;

use std::convert::Infallible;
use std::error::Error;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{Request, Response};
use http_body::Body;
use hyper::body::Incoming;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use takt_kit::rate::Throttle;
use takt_kit::{CredentialKey, Tasks};
use tokio::net::{TcpListener, TcpStream};
use tower::Service;

pub use body::{BodyError, discard_body, read_body};
pub use browser::{BrowserPolicy, matches_pattern};
pub use certificate::{
    CertificateNameRule, CertificateValidity, certificate_names, certificate_subject,
};
pub use pooled::produce_on_pool;
pub use revocable::RevocableBody;
use slots::{ConnectionSlot, ConnectionSlots};
pub use tls::{
    Acceptor, ClientCertPolicy, ServerTls, TlsError, check_last_pem_line, parse_validities,
    verify_as_peer,
};

/// Delay after `accept` fails, for example because the process has run out of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
const WARN_EVERY: Duration = Duration::from_secs(60);

/// The limits, TLS configuration and metrics of one port.
#[derive(Debug, Clone)]
pub struct Settings {
    /// Maximum number of open connections. At the limit, the server closes a new connection at once, unless it can free
    /// a slot: by closing an unauthenticated or idle connection, or one of another address that has more than half of
    /// them.
    pub max_connections: usize,
    /// Whether a connection counts as unauthenticated until its client presents credentials.
    pub authenticates: bool,
    /// Timeout for the TLS handshake, for the first bytes of a connection, and for the headers of a request.
    pub read_timeout: Duration,
    /// Age at which a client is told to replace its connection. Requests in flight still finish.
    pub max_connection_age: Option<Duration>,
    /// HTTP/2 flow-control window of one connection, in bytes. A larger window is faster on high-latency links.
    pub connection_window: u32,
    /// The TLS configuration, or `None` for unencrypted connections.
    pub tls: Option<Acceptor>,
    pub open: Gauge,
    pub rejected: Counter,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            max_connections: 4096,
            authenticates: false,
            read_timeout: Duration::from_secs(30),
            max_connection_age: None,
            connection_window: 8 << 20,
            tls: None,
            open: Gauge::default(),
            rejected: Counter::default(),
        }
    }
}

/// The client of a connection, identified by its IP address and certificate.
#[derive(Debug, Clone)]
pub struct Peer {
    pub address: IpAddr,
    /// Names in the client's verified certificate, most specific first: URIs, DNS names, then `CN=` and the common
    /// name.
    pub names: Arc<[String]>,
    slot: Option<Arc<ConnectionSlot>>,
}

impl Peer {
    /// Creates a peer that does not count towards any connection limit.
    #[must_use]
    pub fn new(address: IpAddr, names: impl IntoIterator<Item = String>) -> Self {
        Self {
            // A socket that listens on `[::]` reports an IPv4 client as `::ffff:10.0.0.1`.
            address: address.to_canonical(),
            names: names.into_iter().collect(),
            slot: None,
        }
    }

    /// Counts the connection as authenticated with `credential`. Returns `false` if the credential has too many
    /// connections, in which case the server closes this connection after the response.
    #[must_use]
    pub fn try_claim_credential_slot(&self, credential: CredentialKey) -> bool {
        let slot = self.slot.as_ref();
        slot.is_none_or(|slot| slot.try_claim_credential_slot(credential))
    }
}

/// Accepts connections until `tasks` stop. Open connections then finish their requests in progress.
///
/// `make_service` creates the service for each connection.
///
/// # Errors
/// Never fails. It returns a `Result` because [`Tasks::spawn`] requires one.
pub async fn serve<S, B>(
    listener: TcpListener,
    settings: Settings,
    make_service: impl Fn(Peer) -> S + Send + Sync + 'static,
    tasks: Tasks,
) -> Result<(), Infallible>
where
    S: Service<Request<Incoming>, Response = Response<B>, Error = Infallible>,
    S: Clone + Send + 'static,
    S::Future: Send,
    B: Body<Data = Bytes, Error: Into<Box<dyn Error + Send + Sync>>> + Send + 'static,
{
    let slots = ConnectionSlots::new(&settings);
    let limit_warnings = Throttle::once_per(WARN_EVERY);
    let port = Arc::new((settings, make_service, Throttle::once_per(WARN_EVERY)));
    while let Some((stream, address)) = accept_next(&listener, &tasks).await {
        let Some(slot) = slots.acquire(address) else {
            port.0.rejected.inc();
            if limit_warnings.allow() {
                let limit = port.0.max_connections;
                let port = listener.local_addr().ok().map(|local| local.port());
                tracing::warn!(client = %address, port, limit, "rejected a connection because of the port's connection limit; see \"Connections and open files\" in docs/sizing.md; this message is logged at most once a minute");
            }
            continue;
        };
        // Use a child group, so that a panic ends only this connection.
        let group = tasks.child();
        let (port, own, evicted) = (Arc::clone(&port), group.clone(), Arc::clone(&slot.evicted));
        let peer = Peer {
            slot: Some(Arc::new(slot)),
            ..Peer::new(address, [])
        };
        group.spawn("connection", async move {
            let (settings, make_service, warnings) = &*port;
            let (client, local_address) = (peer.address, stream.local_addr());
            tokio::select! {
                served = connection::serve(stream, peer, settings, make_service, own) => {
                    if let Err(mismatch) = served && warnings.allow() {
                        let port = local_address.ok().map(|address| address.port());
                        tracing::warn!(%client, port, "rejected a connection: {mismatch}; this message is logged at most once a minute");
                    }
                }
                () = evicted.notified() => tracing::debug!("closed a connection to free its slot or its response"),
            }
            Ok::<(), Infallible>(())
        });
    }
    Ok(())
}

/// Accepts the next connection. Returns `None` when `tasks` stop.
async fn accept_next(listener: &TcpListener, tasks: &Tasks) -> Option<(TcpStream, IpAddr)> {
    loop {
        let accepted = tokio::select! {
            biased;
            () = tasks.stopped() => return None,
            accepted = listener.accept() => accepted,
        };
        match accepted {
            Ok((stream, address)) => return Some((stream, address.ip())),
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection");
                tokio::select! {
                    () = tasks.stopped() => return None,
                    () = tokio::time::sleep(ACCEPT_PAUSE) => {}
                }
            }
        }
    }
}

#[cfg(test)]
mod tests;
