//! Server-side TLS with rustls.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::RwLock;
use rustls::RootCertStore;
use rustls::ServerConfig;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier as _;
use rustls::pki_types::pem::{Error as PemError, PemObject as _};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::WebPkiClientVerifier;
use takt_kit::Clock;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::{Accept, TlsAcceptor};

use crate::certificate::CertificateValidity;

/// The server's certificate chain and private key in PEM format, and its policy for client certificates.
#[derive(Clone, PartialEq, Eq, derive_more::Debug)]
#[debug("ServerTls {{ clients: {clients:?}, .. }}")]
pub struct ServerTls {
    pub certificates: Vec<u8>,
    pub private_key: Vec<u8>,
    pub clients: ClientCertPolicy,
}

/// Whether clients must present a certificate. The bytes are the trusted CA certificates in PEM format.
#[derive(Clone, PartialEq, Eq)]
pub enum ClientCertPolicy {
    Disabled,
    /// A certificate is optional, but one that none of these CAs signed fails the handshake.
    Optional(Vec<u8>),
    Required(Vec<u8>),
}

impl std::fmt::Debug for ClientCertPolicy {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Disabled => "Unasked",
            Self::Optional(_) => "Asked(..)",
            Self::Required(_) => "Required(..)",
        })
    }
}

/// An invalid TLS configuration.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    #[error("cannot parse the {0} as PEM")]
    Pem(&'static str, #[source] PemError),
    #[error("the PEM data for the {0} is incomplete; write the whole file again")]
    Incomplete(&'static str),
    #[error("no certificate found in the PEM data for the {0}")]
    Empty(&'static str),
    #[error("the client CA certificates are invalid")]
    Authorities(#[source] rustls::server::VerifierBuilderError),
    #[error("the TLS certificates and private key are invalid or do not match")]
    Unusable(#[source] rustls::Error),
    #[error("the new certificate has expired or is not valid yet")]
    OutsideValidity,
    #[error(
        "other nodes would reject the certificate; it needs a CA from `ca_file`, the name in `control.advertise_address`, and the key usages for servers and clients"
    )]
    Unverifiable(#[source] rustls::Error),
}

const CERTIFICATES: &str = "certificates";
const AUTHORITIES: &str = "client CA certificates";

/// Accepts encrypted connections. Clones share the certificates.
#[derive(Clone, derive_more::Debug)]
#[debug("Acceptor(..)")]
pub struct Acceptor(Arc<RwLock<LoadedTls>>);

struct LoadedTls {
    config: Arc<ServerConfig>,
    chain: Vec<CertificateDer<'static>>,
}

impl Acceptor {
    /// Creates an acceptor that offers `protocols` through ALPN.
    ///
    /// # Errors
    /// Fails if a certificate or the private key is missing or invalid.
    pub fn new(tls: &ServerTls, protocols: &[&[u8]]) -> Result<Self, TlsError> {
        let mut config = server_config(tls)?;
        config.alpn_protocols = protocols.iter().map(|name| name.to_vec()).collect();
        let chain = parse_certificates(&tls.certificates, CERTIFICATES)?;
        let config = Arc::new(config);
        Ok(Self(Arc::new(RwLock::new(LoadedTls { config, chain }))))
    }

    /// Uses `tls` for new connections. Open connections continue.
    ///
    /// # Errors
    /// Fails and changes nothing if a certificate or the private key is missing or invalid, or if the server's
    /// certificate is not valid at this time.
    pub fn replace(&self, tls: &ServerTls, clock: &dyn Clock) -> Result<(), TlsError> {
        let mut config = server_config(tls)?;
        // `new` accepts such files, so that a process still starts with them.
        check_last_pem_line(&tls.certificates, CERTIFICATES)?;
        if let ClientCertPolicy::Optional(pem) | ClientCertPolicy::Required(pem) = &tls.clients {
            check_last_pem_line(pem, AUTHORITIES)?;
        }
        let chain = parse_certificates(&tls.certificates, CERTIFICATES)?;
        if !is_valid_now(&chain, clock) {
            return Err(TlsError::OutsideValidity);
        }
        let mut current = self.0.write();
        config
            .alpn_protocols
            .clone_from(&current.config.alpn_protocols);
        let config = Arc::new(config);
        *current = LoadedTls { config, chain };
        Ok(())
    }

    /// Returns the validity of each certificate in use, starting with the server's own.
    #[must_use]
    pub fn validities(&self) -> Vec<CertificateValidity> {
        validities(&self.0.read().chain)
    }

    /// Performs the TLS handshake with the current certificates.
    pub fn accept<S: AsyncRead + AsyncWrite + Unpin>(&self, stream: S) -> Accept<S> {
        let config = Arc::clone(&self.0.read().config);
        TlsAcceptor::from(config).accept(stream)
    }
}

/// Verifies a node's own `certificates` as a peer that trusts `authorities` would: as those of the server named
/// `server`, or as those of a client if that is `None`.
///
/// # Errors
/// Fails if the PEM data is invalid, or if the peer would reject the certificate.
pub fn verify_as_peer(
    certificates: &[u8],
    authorities: &[u8],
    server: Option<&ServerName<'_>>,
    clock: &dyn Clock,
) -> Result<(), TlsError> {
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let roots = Arc::new(root_store(authorities)?);
    let chain = parse_certificates(certificates, CERTIFICATES)?;
    let (own, intermediates) = chain.split_first().ok_or(TlsError::Empty(CERTIFICATES))?;
    let now = UnixTime::since_unix_epoch(Duration::from_secs(clock.now().as_secs()));
    let error = if let Some(name) = server {
        let verifier = WebPkiServerVerifier::builder_with_provider(roots, provider).build();
        let verifier = verifier.map_err(TlsError::Authorities)?;
        verifier
            .verify_server_cert(own, intermediates, name, &[], now)
            .err()
    } else {
        let verifier = WebPkiClientVerifier::builder_with_provider(roots, provider).build();
        let verifier = verifier.map_err(TlsError::Authorities)?;
        verifier.verify_client_cert(own, intermediates, now).err()
    };
    error.map(TlsError::Unverifiable).map_or(Ok(()), Err)
}

/// Returns the validity of each certificate in `pem`.
///
/// # Errors
/// Fails if the PEM data is invalid or has no certificate.
pub fn parse_validities(pem: &[u8]) -> Result<Vec<CertificateValidity>, TlsError> {
    Ok(validities(&parse_certificates(pem, CERTIFICATES)?))
}

/// Omits certificates that do not parse. The TLS library decides whether it can use them.
fn validities(certificates: &[CertificateDer<'_>]) -> Vec<CertificateValidity> {
    certificates
        .iter()
        .filter_map(|der| CertificateValidity::from_der(der))
        .collect()
}

/// Checks only the server's own certificate, because clients may not need the rest of the chain.
fn is_valid_now(chain: &[CertificateDer<'_>], clock: &dyn Clock) -> bool {
    let now = clock.now().as_secs().cast_signed();
    let own = chain
        .first()
        .and_then(|der| CertificateValidity::from_der(der));
    own.is_none_or(|own| own.is_valid_at(now))
}

fn server_config(tls: &ServerTls) -> Result<ServerConfig, TlsError> {
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let key = PrivateKeyDer::from_pem_slice(&tls.private_key)
        .map_err(|error| pem_error("private key", error))?;
    let builder = ServerConfig::builder_with_provider(Arc::clone(&provider))
        .with_safe_default_protocol_versions()
        .map_err(TlsError::Unusable)?;
    let verifier = |authorities: &[u8]| {
        let roots = Arc::new(root_store(authorities)?);
        Ok(WebPkiClientVerifier::builder_with_provider(roots, provider))
    };
    let verifier = match &tls.clients {
        ClientCertPolicy::Disabled => None,
        ClientCertPolicy::Optional(authorities) => {
            Some(verifier(authorities)?.allow_unauthenticated())
        }
        ClientCertPolicy::Required(authorities) => Some(verifier(authorities)?),
    };
    let builder = match verifier {
        None => builder.with_no_client_auth(),
        Some(verifier) => {
            let verifier = verifier.build().map_err(TlsError::Authorities)?;
            builder.with_client_cert_verifier(verifier)
        }
    };
    builder
        .with_single_cert(parse_certificates(&tls.certificates, CERTIFICATES)?, key)
        .map_err(TlsError::Unusable)
}

fn root_store(authorities: &[u8]) -> Result<RootCertStore, TlsError> {
    let mut roots = RootCertStore::empty();
    for authority in parse_certificates(authorities, AUTHORITIES)? {
        roots.add(authority).map_err(TlsError::Unusable)?;
    }
    Ok(roots)
}

fn parse_certificates(
    pem: &[u8],
    what: &'static str,
) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let found: Vec<_> = CertificateDer::pem_slice_iter(pem)
        .collect::<Result<_, _>>()
        .map_err(|error| pem_error(what, error))?;
    if found.is_empty() {
        return Err(TlsError::Empty(what));
    }
    Ok(found)
}

fn pem_error(what: &'static str, error: PemError) -> TlsError {
    match error {
        // The messages of these errors print the line as a list of numbers.
        PemError::MissingSectionEnd { .. } | PemError::IllegalSectionStart { .. } => {
            TlsError::Incomplete(what)
        }
        error => TlsError::Pem(what, error),
    }
}

/// Detects a file that is truncated at the start of a section, which the PEM parser reads as a comment.
///
/// # Errors
/// Fails if `pem` ends with a part of `-----BEGIN`. `what` names the contents in the error.
pub fn check_last_pem_line(pem: &[u8], what: &'static str) -> Result<(), TlsError> {
    let last = pem.rsplit(|byte| *byte == b'\n').next().unwrap_or_default();
    if !last.is_empty() && b"-----BEGIN".starts_with(last) {
        return Err(TlsError::Incomplete(what));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(certificates: &str, private_key: &str) -> String {
        let tls = ServerTls {
            certificates: certificates.as_bytes().to_vec(),
            private_key: private_key.as_bytes().to_vec(),
            clients: ClientCertPolicy::Disabled,
        };
        Acceptor::new(&tls, &[b"h2"]).unwrap_err().to_string()
    }

    #[test]
    fn a_replacement_must_be_valid_now() {
        let valid_in = |year| {
            let key = rcgen::KeyPair::generate().unwrap();
            let mut params = rcgen::CertificateParams::new(vec!["a".to_owned()]).unwrap();
            params.not_before = rcgen::date_time_ymd(year, 1, 1);
            params.not_after = rcgen::date_time_ymd(year + 1, 1, 1);
            ServerTls {
                certificates: params.self_signed(&key).unwrap().pem().into_bytes(),
                private_key: key.serialize_pem().into_bytes(),
                clients: ClientCertPolicy::Disabled,
            }
        };
        let acceptor = Acceptor::new(&valid_in(2022), &[b"h2"]).unwrap();
        let clock = takt_kit::ManualClock::new(takt_model::UnixNano::from_secs(1_700_000_000));
        for year in [2022, 2024] {
            let replaced = acceptor.replace(&valid_in(year), &clock);
            assert!(matches!(replaced, Err(TlsError::OutsideValidity)), "{year}");
        }
        assert!(!acceptor.validities()[0].is_valid_at(1_700_000_000));
        acceptor.replace(&valid_in(2023), &clock).unwrap();
        assert_eq!(acceptor.0.read().config.alpn_protocols, [b"h2".to_vec()]);
        assert!(acceptor.validities()[0].is_valid_at(1_700_000_000));
        assert!(!acceptor.validities()[0].is_valid_at(1_800_000_000));
    }

    #[test]
    fn a_truncated_replacement_is_rejected_as_incomplete() {
        let made = rcgen::generate_simple_self_signed(vec!["a".to_owned()]).unwrap();
        let pem = made.cert.pem();
        let files = |chain_end: &str, bundle_end: &str| ServerTls {
            certificates: format!("{pem}{chain_end}").into_bytes(),
            private_key: made.signing_key.serialize_pem().into_bytes(),
            clients: ClientCertPolicy::Required(format!("{pem}{bundle_end}").into_bytes()),
        };
        let acceptor = Acceptor::new(&files("", "-----"), &[b"h2"]).unwrap();
        let clock = takt_kit::ManualClock::new(takt_model::UnixNano::from_secs(1_700_000_000));
        for length in [1, 5, 10, 11, 20, 27, 100] {
            for tls in [files(&pem[..length], ""), files("", &pem[..length])] {
                let error = acceptor.replace(&tls, &clock).unwrap_err().to_string();
                assert!(error.contains("is incomplete"), "{length}: {error}");
            }
        }
        acceptor.replace(&files("", &pem), &clock).unwrap();
    }

    #[test]
    fn what_cannot_be_used_is_named() {
        let made = rcgen::generate_simple_self_signed(vec!["a".to_owned()]).unwrap();
        let other = rcgen::generate_simple_self_signed(vec!["a".to_owned()]).unwrap();
        let (certificate, key) = (made.cert.pem(), made.signing_key.serialize_pem());
        assert_eq!(
            refused(&certificate, "none"),
            "cannot parse the private key as PEM"
        );
        assert_eq!(
            refused("none", &key),
            "no certificate found in the PEM data for the certificates"
        );
        assert_eq!(
            refused(&certificate, &other.signing_key.serialize_pem()),
            "the TLS certificates and private key are invalid or do not match"
        );
    }
}
