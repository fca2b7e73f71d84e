//! Detects whether a bucket keeps the objects that Takt deletes.

use http::Request;
use http::header::AUTHORIZATION;
use object_store::client::HttpConnector;
use object_store::{ObjectStoreExt as _, PutPayload};
use serde_json::Value;

use super::ca_file::CaFileConnector;
use super::federation::{CloudRequestError, send};
use super::network::{self, ProxyConnector};
use super::{Backend, BackendClient, Gcs, Settings, google};
use crate::Error;

/// The features of a bucket that keep deleted objects, including redacted spans.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DeletedObjectRetention {
    pub versioning: bool,
    /// Whether the bucket has a soft delete policy. Detected only on GCS.
    pub soft_delete: bool,
}

impl DeletedObjectRetention {
    /// Detects whether a bucket keeps deleted objects: on GCS from its settings, elsewhere by writing and deleting an empty object.
    ///
    /// # Errors
    /// When a request fails, for example because the identity may not read the bucket's settings.
    pub async fn detect(settings: &Settings) -> Result<Self, Error> {
        let connector = ProxyConnector(settings.environment.clone());
        let detected = Self::detect_with_connector(settings, connector).await;
        detected.map_err(|error| Error::Protection(error.to_string()))
    }

    pub(super) async fn detect_with_connector(
        settings: &Settings,
        connector: impl HttpConnector + Clone,
    ) -> Result<Self, CloudRequestError> {
        match &settings.backend {
            // A test write would not help on GCS, which returns a generation for every write, even without versioning.
            Backend::Gcs(gcs) => Self::detect_gcs(gcs, settings, connector).await,
            _ => {
                let client = BackendClient::connect(settings, connector)?;
                // The `=` keeps this name from colliding with a tenant's directory.
                let name = format!("=doctor-{}", takt_kit::ids::random_uuid());
                let path = client.prefix.join(name);
                let stored = client.objects.put(&path, PutPayload::new()).await?;
                client.objects.delete(&path).await?;
                Ok(Self {
                    // S3 returns `null` while versioning is suspended.
                    versioning: stored.version.is_some_and(|version| version != "null"),
                    soft_delete: false,
                })
            }
        }
    }

    async fn detect_gcs(
        gcs: &Gcs,
        settings: &Settings,
        connector: impl HttpConnector + Clone,
    ) -> Result<Self, CloudRequestError> {
        let endpoint = gcs.endpoint.as_deref().unwrap_or("storage.googleapis.com");
        let options = network::client_options(settings, network::is_plain_http(Some(endpoint)));
        let client = CaFileConnector::new(connector.clone(), settings, None)?.connect(&options)?;
        let (store, _) = google::build_client(gcs, settings, connector)?;
        let credential = store.credentials().get_credential().await?;
        let (base, bucket) = (network::endpoint_url(endpoint, false), &gcs.bucket_name);
        let url = format!("{base}/storage/v1/b/{bucket}?fields=versioning,softDeletePolicy");
        let bearer = format!("Bearer {}", credential.bearer);
        let request = Request::get(url).header(AUTHORIZATION, bearer);
        let response = send(&client, request, String::new()).await?;
        let found: Value = serde_json::from_slice(&response)?;
        let seconds = found["softDeletePolicy"]["retentionDurationSeconds"].as_str();
        Ok(Self {
            versioning: found["versioning"]["enabled"].as_bool() == Some(true),
            soft_delete: seconds.is_some_and(|seconds| seconds != "0"),
        })
    }
}
