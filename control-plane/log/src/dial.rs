//! Connections to other nodes. Simulations implement [`Dialer`] to substitute their own network.

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use futures::TryFutureExt as _;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::crypto::aws_lc_rs;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};
use tonic::ConnectError;
use tonic::transport::{Channel, Endpoint, Uri};
use tower::{BoxError, ServiceExt as _, service_fn};

/// HTTP/2 flow-control window. It is large because many small responses share a connection (see h2's data frame
/// budget).
const WINDOW_BYTES: u32 = 16 << 20;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
const KEEPALIVE: Duration = Duration::from_secs(5);

/// Creates gRPC channels to other nodes.
pub trait Dialer: Debug + Send + Sync + 'static {
    /// Returns a channel that connects on first use and reconnects after the connection is lost.
    ///
    /// # Errors
    /// Fails if the address is invalid. An unreachable node causes errors only on use.
    fn dial(&self, address: &str) -> Result<Channel, DialError>;
}

/// Error from creating a channel to another node.
#[derive(Debug, thiserror::Error)]
pub enum DialError {
    #[error("`{address}` is not a valid node address; use `host:port`")]
    Address {
        address: String,
        #[source]
        source: tonic::transport::Error,
    },
    #[error("cannot use the TLS certificates for connections to other nodes")]
    Tls(#[source] BoxError),
}

/// PEM-encoded certificates and key for mutual TLS between nodes.
#[derive(Clone, PartialEq, Eq, derive_more::Debug)]
#[debug("TlsCredentials {{ .. }}")]
pub struct TlsCredentials {
    pub certificate: Vec<u8>,
    pub key: Vec<u8>,
    /// The certificate authority that signs the other nodes' certificates.
    pub authority: Vec<u8>,
}

/// The client side of mutual TLS. Clones share the credentials.
#[derive(Clone, derive_more::Debug)]
#[debug("ClientTls(..)")]
pub struct ClientTls(Arc<ArcSwap<ClientConfig>>);

impl ClientTls {
    /// # Errors
    /// Fails if a certificate or the key is invalid.
    pub fn new(credentials: &TlsCredentials) -> Result<Self, DialError> {
        let config = client_config(credentials).map_err(DialError::Tls)?;
        Ok(Self(Arc::new(ArcSwap::from_pointee(config))))
    }

    /// Uses `credentials` for new connections, including those of existing channels. Open connections continue.
    ///
    /// # Errors
    /// Fails and changes nothing if a certificate or the key is invalid.
    pub fn replace(&self, credentials: &TlsCredentials) -> Result<(), DialError> {
        let config = client_config(credentials).map_err(DialError::Tls)?;
        self.0.store(Arc::new(config));
        Ok(())
    }

    async fn connect(self, uri: Uri) -> Result<TokioIo<TlsStream<TcpStream>>, BoxError> {
        let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
        let name = ServerName::try_from(host.to_owned())?;
        // tonic does not apply the endpoint's TCP settings to a custom connector.
        let mut tcp = HttpConnector::new();
        tcp.enforce_http(false);
        tcp.set_connect_timeout(Some(CONNECT_TIMEOUT));
        tcp.set_nodelay(true);
        tcp.set_keepalive(Some(KEEPALIVE));
        let stream = tcp.oneshot(uri).await?;
        let handshake = TlsConnector::from(self.0.load_full()).connect(name, stream.into_inner());
        let stream = tokio::time::timeout(HANDSHAKE_TIMEOUT, handshake).await??;
        Ok(TokioIo::new(stream))
    }
}

fn client_config(credentials: &TlsCredentials) -> Result<ClientConfig, BoxError> {
    let mut roots = RootCertStore::empty();
    for authority in CertificateDer::pem_slice_iter(&credentials.authority) {
        roots.add(authority?)?;
    }
    let chain = CertificateDer::pem_slice_iter(&credentials.certificate);
    let chain = chain.collect::<Result<Vec<_>, _>>()?;
    let key = PrivateKeyDer::from_pem_slice(&credentials.key)?;
    let mut config = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_client_auth_cert(chain, key)?;
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(config)
}

/// Connects over TCP, with mutual TLS or in plaintext.
#[derive(Debug, Clone, Default)]
pub struct TcpDialer {
    tls: Option<ClientTls>,
}

impl TcpDialer {
    /// Creates a dialer that uses mutual TLS.
    #[must_use]
    pub fn with_tls(tls: ClientTls) -> Self {
        Self { tls: Some(tls) }
    }
}

impl Dialer for TcpDialer {
    fn dial(&self, address: &str) -> Result<Channel, DialError> {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        let endpoint = peer_endpoint(&format!("{scheme}://{address}")).map_err(|source| {
            let address = address.to_owned();
            DialError::Address { address, source }
        })?;
        let Some(tls) = self.tls.clone() else {
            return Ok(endpoint.connect_lazy());
        };
        // tonic's own TLS keeps one certificate for the life of a channel. A `ConnectError` becomes `UNAVAILABLE`.
        let connect = move |uri: Uri| tls.clone().connect(uri).map_err(ConnectError);
        Ok(Channel::new(service_fn(connect), endpoint))
    }
}

/// Returns an endpoint with the settings for connections between nodes, which a custom [`Dialer`] can use too.
///
/// # Errors
/// Fails if `uri` is invalid.
pub fn peer_endpoint(uri: &str) -> Result<Endpoint, tonic::transport::Error> {
    Ok(Endpoint::from_shared(uri.to_owned())?
        .connect_timeout(CONNECT_TIMEOUT)
        .tcp_nodelay(true)
        .tcp_keepalive(Some(KEEPALIVE))
        .http2_keep_alive_interval(KEEPALIVE)
        .keep_alive_timeout(KEEPALIVE)
        .keep_alive_while_idle(true)
        .initial_connection_window_size(WINDOW_BYTES)
        .initial_stream_window_size(WINDOW_BYTES))
}
