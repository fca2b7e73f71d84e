//! The client for Google Cloud Storage, and the choice of its identity.

mod key_file;

use std::fmt::Display;
use std::path::{Path, PathBuf};

use object_store::ClientOptions;
use object_store::client::HttpConnector;
use object_store::gcp::{GoogleCloudStorage, GoogleCloudStorageBuilder};
use serde::Deserialize as _;
use serde_json::Value;

use super::ca_file::CaFileConnector;
use super::credentials::CloudIdentity;
use super::federation::{ExternalAccount, FederatedTokenSource};
use super::refresh::with_background_refresh;
use super::{Environment, Gcs, Settings, network, read_file};
use crate::Error;

/// Where `gcloud auth application-default login` saves credentials, relative to the home directory.
const GCLOUD_FILE: &str = ".config/gcloud/application_default_credentials.json";
/// The token endpoints that the client uses for the machine's service account and for a user account.
const METADATA_ENDPOINT: &str = "http://metadata.google.internal";
const OAUTH_ENDPOINT: &str = "https://accounts.google.com";

/// Builds the GCS client, and returns it with a description of the identity that it uses.
pub(super) fn build_client(
    gcs: &Gcs,
    settings: &Settings,
    connector: impl HttpConnector,
) -> Result<(GoogleCloudStorage, String), Error> {
    let insecure = network::is_plain_http(gcs.endpoint.as_deref());
    let options = network::client_options(settings, insecure);
    let connector = CaFileConnector::new(connector, settings, None)?;
    let mut builder = GoogleCloudStorageBuilder::new()
        .with_bucket_name(&gcs.bucket_name)
        // Bulk deletion uses the JSON API, which a proxy or an emulator may not serve.
        .with_disable_bulk_delete(true)
        .with_retry(network::retry_config(settings))
        .with_client_options(options.clone());
    if let Some(endpoint) = &gcs.endpoint {
        let url = network::endpoint_url(endpoint, insecure);
        network::check_url(&url, "`storage.gcs.endpoint`")?;
        builder = builder.with_base_url(&url);
    }
    let file = gcs.service_account_file.clone();
    let mut key_path = None;
    let (builder, identity) = match file.or_else(|| default_credentials_file(&settings.environment))
    {
        Some(file) => {
            let json = read_json(&file)?;
            let is_key = matches!(json["type"].as_str(), Some("service_account") | None);
            key_path = is_key.then(|| file.clone());
            from_file(builder, &file, &json, &connector, options)?
        }
        None => {
            let identity = "the service account that the metadata server provides";
            (
                builder,
                CloudIdentity::from_token_endpoint(METADATA_ENDPOINT, identity),
            )
        }
    };
    let mut builder = builder.with_http_connector(connector);
    if let Some(url) = &identity.token_url {
        let unchecked = builder.clone().build().map_err(Error::Open)?;
        builder = builder.with_credentials(with_background_refresh(unchecked.credentials(), url));
    }
    if let Some(file) = key_path {
        let provider = key_file::reloading_provider(builder.clone(), file)?;
        builder = builder.with_credentials(provider);
    }
    Ok((builder.build().map_err(Error::Open)?, identity.description))
}

/// Returns the file with the application default credentials, if there is one.
fn default_credentials_file(environment: &Environment) -> Option<PathBuf> {
    if let Some(file) = environment.get("GOOGLE_APPLICATION_CREDENTIALS") {
        return Some(PathBuf::from(file));
    }
    let file = Path::new(environment.get("HOME")?).join(GCLOUD_FILE);
    file.exists().then_some(file)
}

fn unusable(file: &Path, reason: impl Display) -> Error {
    let path = file.display();
    Error::Setup(format!(
        "cannot use the Google credentials in `{path}`: {reason}"
    ))
}

fn read_json(file: &Path) -> Result<Value, Error> {
    let bytes = read_file(file, "the Google credentials")?;
    let without_bom = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes);
    serde_json::from_slice(without_bom).map_err(|error| unusable(file, error))
}

fn from_file(
    builder: GoogleCloudStorageBuilder,
    file: &Path,
    json: &Value,
    connector: &impl HttpConnector,
    options: ClientOptions,
) -> Result<(GoogleCloudStorageBuilder, CloudIdentity), Error> {
    let path = file.display().to_string();
    let (builder, mut identity) = match json["type"].as_str() {
        Some("service_account") | None => {
            let email = json["client_email"].as_str().unwrap_or_default();
            let builder = builder.with_service_account_key(json.to_string());
            (
                builder,
                CloudIdentity::from_static_key(format!("the service account `{email}`")),
            )
        }
        Some("authorized_user") => {
            let builder = builder.with_application_credentials(&path);
            (
                builder,
                CloudIdentity::from_token_endpoint(OAUTH_ENDPOINT, "a user account"),
            )
        }
        Some("external_account") => {
            // The token may come from a local service without TLS.
            let client = connector.connect(&options.with_allow_http(true));
            let account = ExternalAccount::deserialize(json);
            let account = account.map_err(|error| unusable(file, error))?;
            let federation = FederatedTokenSource::new(account, client.map_err(Error::Open)?)?;
            let identity = CloudIdentity {
                description: federation.describe_identity(),
                token_url: None,
            };
            (
                builder.with_credentials(federation.into_provider()),
                identity,
            )
        }
        Some(other) => {
            return Err(unusable(
                file,
                format!(
                    "the type `{other}` is not supported; use `service_account`, `external_account` or `authorized_user`"
                ),
            ));
        }
    };
    identity.description = format!("{}, from `{path}`", identity.description);
    Ok((builder, identity))
}
