//! Signs tokens with a service account key, and follows changes to the key's file.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use object_store::gcp::{GcpCredential, GoogleCloudStorageBuilder};
use parking_lot::Mutex;
use takt_kit::{blocking, root_cause};
use tokio::time::Instant;

use super::{OAUTH_ENDPOINT, read_json};
use crate::Error;
use crate::open::refresh::{
    CredentialSource, RefreshingProvider, SharedCredentialProvider, TimedCredential,
};

/// Maximum time for which a token is used without reading the file again.
const MAX_AGE: Duration = Duration::from_secs(60);

type Provider = SharedCredentialProvider<GcpCredential>;

struct KeyFileSource {
    file: PathBuf,
    builder: GoogleCloudStorageBuilder,
    /// The key that is in use, as JSON, and the provider that signs with it.
    current: Mutex<(String, Provider)>,
}

/// Returns a provider that signs with the key in `file`, or with the last valid key that the file had.
pub(super) fn reloading_provider(
    builder: GoogleCloudStorageBuilder,
    file: PathBuf,
) -> Result<Provider, Error> {
    let key = read_json(&file)?.to_string();
    let provider = signing_provider(&builder, &key)?;
    let source = KeyFileSource {
        file,
        builder,
        current: Mutex::new((key, provider)),
    };
    Ok(Arc::new(RefreshingProvider::new(source, OAUTH_ENDPOINT)))
}

fn signing_provider(builder: &GoogleCloudStorageBuilder, key: &str) -> Result<Provider, Error> {
    let client = builder.clone().with_service_account_key(key).build();
    Ok(Arc::clone(client.map_err(Error::Open)?.credentials()))
}

impl KeyFileSource {
    async fn reload(&self) -> Result<(), Error> {
        let file = self.file.clone();
        let key = blocking(move || read_json(&file)).await?.to_string();
        let mut current = self.current.lock();
        if current.0 != key {
            let provider = signing_provider(&self.builder, &key)?;
            *current = (key, provider);
            tracing::info!(file = %self.file.display(), "reloaded the Google service account key");
        }
        Ok(())
    }
}

#[async_trait]
impl CredentialSource<GcpCredential> for KeyFileSource {
    async fn fetch(&self) -> Result<TimedCredential<GcpCredential>, String> {
        let began = Instant::now();
        if let Err(error) = self.reload().await {
            tracing::warn!(%error, file = %self.file.display(), "cannot reload the Google service account key; using the previous key");
        }
        let provider = Arc::clone(&self.current.lock().1);
        let credential = provider.get_credential().await;
        Ok(TimedCredential {
            credential: credential.map_err(|error| root_cause(&error))?,
            refresh_at: began,
            valid_until: began + MAX_AGE,
        })
    }
}
