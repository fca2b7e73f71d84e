//! Trusts the certificates in a CA file, and follows changes to the file (ADR 117).

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpService,
};
use object_store::{Certificate, ClientOptions};
use parking_lot::Mutex;
use takt_kit::blocking;
use tokio::time::Instant;

use super::{Settings, read_file};
use crate::Error;

/// Minimum time between two reads of the file. Only a request causes a read.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Creates HTTP clients that trust the CA file, if there is one, in addition to the system's certificates.
#[derive(Debug, Clone)]
pub(super) struct CaFileConnector {
    inner: Arc<dyn HttpConnector>,
    file: Option<CaFile>,
}

#[derive(Clone, derive_more::Debug)]
#[debug("CaFile({path:?})")]
struct CaFile {
    path: PathBuf,
    pem: Vec<u8>,
    certificates: Vec<Certificate>,
}

#[derive(derive_more::Debug)]
#[debug("ReloadingClient({path:?})")]
struct ReloadingClient {
    connector: Arc<dyn HttpConnector>,
    options: ClientOptions,
    path: PathBuf,
    state: Mutex<ClientState>,
}

struct ClientState {
    client: HttpClient,
    /// The contents of the file at the last check, or `None` if they were unusable.
    pem: Option<Vec<u8>>,
    checked_at: Instant,
}

impl CaFileConnector {
    /// Reads the CA file. `ca_bundle` applies if the settings name none.
    pub(super) fn new(
        inner: impl HttpConnector,
        settings: &Settings,
        ca_bundle: Option<&Path>,
    ) -> Result<Self, Error> {
        let path = settings.ca_file.as_deref().or(ca_bundle);
        Ok(Self {
            inner: Arc::new(inner),
            file: path.map(CaFile::read).transpose()?,
        })
    }
}

impl HttpConnector for CaFileConnector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let Some(file) = &self.file else {
            return self.inner.connect(options);
        };
        let state = ClientState {
            client: self.inner.connect(&file.add_to(options))?,
            pem: Some(file.pem.clone()),
            checked_at: Instant::now(),
        };
        Ok(HttpClient::new(ReloadingClient {
            connector: Arc::clone(&self.inner),
            options: options.clone(),
            path: file.path.clone(),
            state: Mutex::new(state),
        }))
    }
}

impl CaFile {
    fn read(path: &Path) -> Result<Self, Error> {
        let pem = read_file(path, "the CA file")?;
        let certificates = Certificate::from_pem_bundle(&pem).unwrap_or_default();
        if certificates.is_empty() {
            return Err(Error::Setup(format!(
                "the CA file `{}` does not contain certificates in PEM format",
                path.display()
            )));
        }
        Ok(Self {
            path: path.to_owned(),
            pem,
            certificates,
        })
    }

    fn add_to(&self, options: &ClientOptions) -> ClientOptions {
        let certificates = self.certificates.iter().cloned();
        certificates.fold(options.clone(), ClientOptions::with_root_certificate)
    }
}

impl ReloadingClient {
    /// Returns true to one caller in each [`CHECK_INTERVAL`].
    fn claim_check(&self) -> bool {
        let mut state = self.state.lock();
        let is_due = state.checked_at.elapsed() >= CHECK_INTERVAL;
        if is_due {
            state.checked_at = Instant::now();
        }
        is_due
    }

    /// Replaces the client if the file has changed. Keeps the client, and warns once, if the file is unusable.
    fn apply(&self, read: Result<CaFile, Error>) {
        let pem = read.as_ref().ok().map(|file| file.pem.clone());
        let mut state = self.state.lock();
        if state.pem == pem {
            return;
        }
        state.pem = pem;
        let options = read.map(|file| file.add_to(&self.options));
        let client = options.and_then(|it| self.connector.connect(&it).map_err(Error::Open));
        match client {
            Ok(client) => {
                state.client = client;
                tracing::info!(file = %self.path.display(), "reloaded the bucket's CA file");
            }
            Err(error) => {
                tracing::warn!(%error, file = %self.path.display(), "cannot reload the bucket's CA file; using the previous version");
            }
        }
    }
}

#[async_trait]
impl HttpService for ReloadingClient {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        if self.claim_check() {
            let path = self.path.clone();
            let read = blocking(move || CaFile::read(&path)).await;
            self.apply(read);
        }
        let client = self.state.lock().client.clone();
        client.execute(request).await
    }
}
