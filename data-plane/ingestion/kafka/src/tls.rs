//! The certificates of a Kafka connection. A librdkafka client keeps those with which it was created, so each owner of
//! a client replaces that client when their version changes (ADR 117).

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use parking_lot::Mutex;
use rdkafka::ClientConfig;
use rdkafka::consumer::BaseConsumer;

use crate::Error;

/// The TLS settings of a connection. Clones share the certificates that are in use.
#[derive(Debug, Clone)]
pub struct Tls {
    authority: Option<PathBuf>,
    identity: Option<(PathBuf, PathBuf)>,
    active: Arc<Mutex<ActiveFiles>>,
}

#[derive(Debug, Default)]
struct ActiveFiles {
    files: TlsFiles,
    version: u64,
}

/// The contents of a connection's PEM files, as properties for librdkafka. `Debug` omits them.
#[derive(Clone, Default, PartialEq, Eq, derive_more::Debug)]
#[debug("TlsFiles")]
pub struct TlsFiles(Vec<(&'static str, String)>);

impl TlsFiles {
    fn configure(&self, config: &mut ClientConfig) {
        for (property, value) in &self.0 {
            config.set(*property, value);
        }
    }
}

impl Tls {
    /// Takes the paths of the CA certificates, and of the client certificate and its key. Without `authority`, the
    /// system's certificates are used. Call [`Tls::activate`] before you create a client.
    #[must_use]
    pub fn new(authority: Option<PathBuf>, identity: Option<(PathBuf, PathBuf)>) -> Self {
        Self {
            authority,
            identity,
            active: Arc::default(),
        }
    }

    /// Reads the PEM files.
    ///
    /// # Errors
    /// Fails with a message that names the file that cannot be read.
    pub fn read_files(&self) -> io::Result<TlsFiles> {
        let mut properties = Vec::new();
        match &self.authority {
            Some(path) if path.is_file() => properties.push(("ssl.ca.pem", read_pem(path)?)),
            // librdkafka also accepts a directory.
            Some(path) => properties.push(("ssl.ca.location", path.display().to_string())),
            None => {}
        }
        if let Some((certificate, key)) = &self.identity {
            properties.push(("ssl.certificate.pem", read_pem(certificate)?));
            properties.push(("ssl.key.pem", read_pem(key)?));
        }
        Ok(TlsFiles(properties))
    }

    /// Makes all clients of the connection use `files`. Running clients are replaced within seconds.
    ///
    /// # Errors
    /// Fails, and changes nothing, if a file is invalid or the key does not match the certificate.
    pub fn activate(&self, files: &TlsFiles) -> Result<(), Error> {
        crate::client::init_openssl();

        // A client without brokers checks the files, and connects to nothing.
        let mut config = ClientConfig::new();
        files.configure(config.set("security.protocol", "ssl"));
        drop(config.create::<BaseConsumer>()?);
        let mut active = self.active.lock();
        active.files = files.clone();
        active.version += 1;
        Ok(())
    }

    pub(crate) fn configure(&self, config: &mut ClientConfig) {
        self.active.lock().files.configure(config);
    }

    pub(crate) fn version(&self) -> u64 {
        self.active.lock().version
    }
}

fn read_pem(path: &Path) -> io::Result<String> {
    let bytes = fs::read(path)
        .map_err(|error| io::Error::other(format!("cannot read `{}`: {error}", path.display())))?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}
