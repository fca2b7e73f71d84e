//! Clients for buckets that are given as URLs, such as `s3://bucket/prefix`.
//!
//! The cloud identity is selected in the same way as for the configured store. The endpoint and the other options come from the
//! environment variables that `object_store` defines, because a URL has no configuration section.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey};
use object_store::azure::{AzureConfigKey, MicrosoftAzureBuilder};
use object_store::client::HttpConnector;
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::{ObjectStore, ObjectStoreScheme};

use super::ca_file::CaFileConnector;
use super::network::{self, ProxyConnector, check_header, check_url};
use super::refresh::with_background_refresh;
use super::{Azure, Environment, Gcs, S3, Settings, aws, azure, google};
use crate::Error;

type EnvironmentVariables = BTreeMap<String, String>;

/// Pairs of a standard environment variable and the alias that `object_store` has for it.
const ALIASES: [(&str, &str); 6] = [
    ("AWS_EC2_METADATA_SERVICE_ENDPOINT", "AWS_METADATA_ENDPOINT"),
    ("AWS_SESSION_TOKEN", "AWS_TOKEN"),
    ("AZURE_AUTHORITY_HOST", "AZURE_STORAGE_AUTHORITY_HOST"),
    ("AZURE_CLIENT_ID", "AZURE_STORAGE_CLIENT_ID"),
    ("AZURE_CLIENT_SECRET", "AZURE_STORAGE_CLIENT_SECRET"),
    ("AZURE_TENANT_ID", "AZURE_STORAGE_TENANT_ID"),
];

/// Variables that select an Azure identity which only `object_store` supports. If one is set, that crate creates the credentials.
const OTHER_AZURE_IDENTITIES: [&str; 4] = [
    "AZURE_MSI_RESOURCE_ID",
    "AZURE_OBJECT_ID",
    "AZURE_STORAGE_TOKEN",
    "AZURE_USE_AZURE_CLI",
];
const OTHER_GOOGLE_IDENTITIES: [&str; 2] = ["GOOGLE_BEARER_TOKEN", "GOOGLE_SERVICE_ACCOUNT_KEY"];
/// The variables in which `object_store` expects the path of a Google service account key.
const GOOGLE_KEY_FILE: [&str; 2] = ["GOOGLE_SERVICE_ACCOUNT_PATH", "GOOGLE_SERVICE_ACCOUNT"];

/// A placeholder bucket name for clients that are built only to obtain their credential provider, and never send a request.
const UNUSED: &str = "unused";

/// Returns a client for the bucket in `url`, or `None` if `scheme` is not that of a bucket. `variables` is the whole environment.
///
/// # Errors
/// When the URL or a variable is invalid, or the identity is incomplete or unsupported.
pub fn open_url(
    scheme: &ObjectStoreScheme,
    url: &str,
    variables: &EnvironmentVariables,
) -> Result<Option<Arc<dyn ObjectStore>>, Error> {
    connect(
        scheme,
        url,
        variables,
        ProxyConnector(environment(variables)),
    )
}

pub(super) fn connect(
    scheme: &ObjectStoreScheme,
    url: &str,
    variables: &EnvironmentVariables,
    connector: impl HttpConnector + Clone,
) -> Result<Option<Arc<dyn ObjectStore>>, Error> {
    let settings = Settings {
        environment: environment(variables),
        ..Settings::local(PathBuf::new())
    };
    let client = match scheme {
        ObjectStoreScheme::AmazonS3 => s3_client,
        ObjectStoreScheme::MicrosoftAzure => azure_client,
        ObjectStoreScheme::GoogleCloudStorage => gcs_client,
        _ => return Ok(None),
    };
    client(url, variables, &settings, connector).map(Some)
}

fn environment(variables: &EnvironmentVariables) -> Environment {
    Environment::read(&|name| {
        let alias = ALIASES.iter().find(|(standard, _)| *standard == name);
        let of_alias = || variables.get(alias?.1);
        variables.get(name).or_else(of_alias).cloned()
    })
}

/// Parses the non-empty variables whose names start with `prefix` into configuration keys and values for a client builder.
fn options_from_variables<K: FromStr>(
    variables: &EnvironmentVariables,
    prefix: &str,
) -> impl Iterator<Item = (K, String)> {
    variables.iter().filter_map(move |(name, value)| {
        let key = name.to_ascii_lowercase().parse().ok()?;
        let value = value.trim();
        (name.starts_with(prefix) && !value.is_empty()).then(|| (key, value.to_owned()))
    })
}

fn is_any_enabled(variables: &EnvironmentVariables, names: &[&str]) -> bool {
    let mut values = names.iter().filter_map(|name| variables.get(*name));
    values.any(|value| !matches!(value.trim(), "" | "false" | "0"))
}

fn s3_client(
    url: &str,
    variables: &EnvironmentVariables,
    settings: &Settings,
    connector: impl HttpConnector + Clone,
) -> Result<Arc<dyn ObjectStore>, Error> {
    let s3 = S3 {
        bucket: UNUSED.to_owned(),
        ..S3::default()
    };
    let (authenticated, _) = aws::build_client(&s3, settings, connector.clone())?;
    let ca_bundle = settings.environment.get("AWS_CA_BUNDLE").map(Path::new);
    let mut builder = AmazonS3Builder::new()
        .with_url(url)
        .with_client_options(network::client_options(settings, false))
        .with_http_connector(CaFileConnector::new(connector, settings, ca_bundle)?)
        .with_credentials(Arc::clone(authenticated.credentials()));
    for (key, value) in options_from_variables(variables, "AWS_") {
        if let AmazonS3ConfigKey::Endpoint | AmazonS3ConfigKey::S3Endpoint = key {
            check_url(&value, "`AWS_ENDPOINT_URL`")?;
        }
        builder = builder.with_config(key, value);
    }
    Ok(Arc::new(builder.build().map_err(Error::Open)?))
}

fn azure_client(
    url: &str,
    variables: &EnvironmentVariables,
    settings: &Settings,
    connector: impl HttpConnector + Clone,
) -> Result<Arc<dyn ObjectStore>, Error> {
    let mut builder = MicrosoftAzureBuilder::new()
        .with_url(url)
        .with_http_connector(connector.clone());
    for (key, value) in options_from_variables(variables, "AZURE_") {
        if key == AzureConfigKey::AccountName {
            check_header(&value, "`AZURE_STORAGE_ACCOUNT_NAME`")?;
        }
        builder = builder.with_config(key, value);
    }
    if !is_any_enabled(variables, &OTHER_AZURE_IDENTITIES) {
        let account = Azure {
            container_name: UNUSED.to_owned(),
            storage_account_name: UNUSED.to_owned(),
            ..Azure::default()
        };
        let (authenticated, _) = azure::build_client(&account, settings, connector)?;
        builder = builder.with_credentials(Arc::clone(authenticated.credentials()));
    } else {
        let endpoint = settings.environment.get("IDENTITY_ENDPOINT");
        if let Some(url) = endpoint {
            builder = builder.with_msi_endpoint(url);
        }
        // Errors name this as the source of the credentials.
        let source = match is_any_enabled(variables, &["AZURE_USE_AZURE_CLI"]) {
            true => "az",
            false => endpoint.unwrap_or(azure::METADATA_ENDPOINT),
        };
        let plain = builder.clone().build().map_err(Error::Open)?;
        builder = builder.with_credentials(with_background_refresh(plain.credentials(), source));
    }
    Ok(Arc::new(builder.build().map_err(Error::Open)?))
}

fn gcs_client(
    url: &str,
    variables: &EnvironmentVariables,
    settings: &Settings,
    connector: impl HttpConnector + Clone,
) -> Result<Arc<dyn ObjectStore>, Error> {
    let mut builder = GoogleCloudStorageBuilder::new()
        .with_url(url)
        .with_disable_bulk_delete(true);
    for (key, value) in options_from_variables(variables, "GOOGLE_") {
        builder = builder.with_config(key, value);
    }
    if !is_any_enabled(variables, &OTHER_GOOGLE_IDENTITIES) {
        let values = GOOGLE_KEY_FILE
            .iter()
            .filter_map(|name| variables.get(*name));
        let file = values.map(|it| it.trim()).find(|it| !it.is_empty());
        let gcs = Gcs {
            bucket_name: UNUSED.to_owned(),
            service_account_file: file.map(PathBuf::from),
            ..Gcs::default()
        };
        let (authenticated, _) = google::build_client(&gcs, settings, connector.clone())?;
        builder = builder.with_credentials(Arc::clone(authenticated.credentials()));
    }
    let client = builder.with_http_connector(connector).build();
    Ok(Arc::new(client.map_err(Error::Open)?))
}
