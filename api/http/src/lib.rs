//! The HTTP server behind every port that clients reach.
//!
//! Every wait has an end and every buffer a bound: connections, handshakes, heads of requests, silence. What a
//! request costs beyond its head is the business of whoever answers it.

mod body;
mod certificate;
mod connection;
mod idle;
mod lasting;
mod linger;
mod long_url;
mod places;
mod tls;

use std::convert::Infallible;
use std::error::Error;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use http::{Request, Response};
use http_body::Body;
use hyper::body::Incoming;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use takt_kit::rate::Throttle;
use takt_kit::{Credential, Tasks};
use tokio::net::{TcpListener, TcpStream};
use tower::Service;

pub use body::{Unread, discard, read_body};
pub use certificate::{CertificateRule, certificate_names};
pub use lasting::Lasting;
use places::{Place, Places};
pub use tls::{Acceptor, Clients, Tls, TlsError};

/// How long to wait when the machine has no more connections to give.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
const WARN_EVERY: Duration = Duration::from_secs(60);

/// The bounds of one port, and what is counted there.
#[derive(Debug, Clone)]
pub struct Settings {
    /// So many are open at once; the next one is closed at once.
    pub max_connections: usize,
    /// And so many from one address. Behind a proxy, all may have the same.
    pub max_of_one_address: usize,
    /// Requests have credentials: where no more may connect, those go first who have shown none.
    pub asks_who: bool,
    /// How long a TLS handshake may take, the first bytes, and the head of a request.
    pub read_timeout: Duration,
    /// How long a client may say nothing at all. Without it, as long as an answer takes.
    pub idle_timeout: Option<Duration>,
    /// What one HTTP/2 connection may send ahead of being read, in bytes. Larger is faster over long distances.
    pub connection_window: u32,
    /// Without it, connections are not encrypted.
    pub tls: Option<Acceptor>,
    pub open: Gauge,
    pub refused: Counter,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            max_connections: 4096,
            max_of_one_address: 2048,
            asks_who: false,
            read_timeout: Duration::from_secs(30),
            idle_timeout: None,
            connection_window: 8 << 20,
            tls: None,
            open: Gauge::default(),
            refused: Counter::default(),
        }
    }
}

/// Who is at the other end of a connection, as far as the connection tells.
#[derive(Debug, Clone)]
pub struct Peer {
    pub address: IpAddr,
    /// Those of the certificate that it showed and proved, the most exact first: URIs, DNS names, `CN=` and a common name.
    pub names: Arc<[String]>,
    place: Option<Arc<Place>>,
}

impl Peer {
    /// One that takes nobody's place.
    #[must_use]
    pub fn new(address: IpAddr, names: impl IntoIterator<Item = String>) -> Self {
        Self {
            // A socket that listens on `[::]` reports an IPv4 client as `::ffff:10.0.0.1`.
            address: address.to_canonical(),
            names: names.into_iter().collect(),
            place: None,
        }
    }

    /// Whether those who show these credentials may have one more connection. If not, it ends with the answer.
    #[must_use]
    pub fn may_stay(&self, credential: Credential) -> bool {
        let place = self.place.as_ref();
        place.is_none_or(|place| place.is_for(credential))
    }
}

/// Serves until `tasks` stop; connections then finish what they have begun. `answering` makes what answers one connection.
///
/// # Errors
/// Never; the type is what [`Tasks::spawn`] takes.
pub async fn serve<S, B>(
    listener: TcpListener,
    settings: Settings,
    answering: impl Fn(Peer) -> S + Send + Sync + 'static,
    tasks: Tasks,
) -> Result<(), Infallible>
where
    S: Service<Request<Incoming>, Response = Response<B>, Error = Infallible>,
    S: Clone + Send + 'static,
    S::Future: Send,
    B: Body<Error: Into<Box<dyn Error + Send + Sync>>, Data: Send> + Send + 'static,
{
    let places = Places::new(&settings);
    let port = Arc::new((settings, answering, Throttle::every(WARN_EVERY)));
    while let Some((stream, address)) = next(&listener, &tasks).await {
        let Some(place) = places.take(address) else {
            port.0.refused.inc();
            continue;
        };
        // A panic ends its connection and no other.
        let group = tasks.child();
        let (port, own, stranger) = (
            Arc::clone(&port),
            group.clone(),
            Arc::clone(&place.stranger),
        );
        let peer = Peer {
            place: Some(Arc::new(place)),
            ..Peer::new(address, [])
        };
        group.spawn("connection", async move {
            let (settings, answering, warnings) = &*port;
            let (client, local_address) = (peer.address, stream.local_addr());
            tokio::select! {
                served = connection::serve(stream, peer, settings, answering, own) => {
                    if let Err(mismatch) = served && warnings.passes() {
                        let port = local_address.ok().map(|address| address.port());
                        tracing::warn!(%client, port, "rejected a connection: {mismatch}; this message is logged at most once a minute");
                    }
                }
                () = stranger.evicted() => tracing::debug!("closed an unauthenticated connection to free a connection slot"),
            }
            Ok::<(), Infallible>(())
        });
    }
    Ok(())
}

/// The next connection; `None` when it is time to stop.
async fn next(listener: &TcpListener, tasks: &Tasks) -> Option<(TcpStream, IpAddr)> {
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
