//! The storage settings, and the creation of an object store client from them.

mod aws;
mod azure;
mod ca_file;
mod container;
mod credentials;
mod echoes;
mod environment;
mod federation;
mod google;
mod network;
mod protection;
mod refresh;
#[cfg(test)]
mod tests;
mod throttling;
mod url;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use object_store::ObjectStore;
use object_store::aws::AwsCredentialProvider;
use object_store::client::HttpConnector;
use object_store::list::PaginatedListStore;
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use takt_model::Secret;
use takt_store_reader::listing::DirectoryLister;

pub use self::credentials::CredentialsError;
pub use self::environment::Environment;
use self::network::ProxyConnector;
pub use self::protection::DeletedObjectRetention;
use self::throttling::RetryThrottledWrites;
pub use self::url::open_url;
use crate::Error;

/// The location of the object store and the options for accessing it. The names follow Tempo's configuration.
#[derive(Debug, Clone)]
pub struct Settings {
    pub backend: Backend,
    /// The environment variables that select the proxy and, if the backend has no credentials, the cloud identity.
    pub environment: Environment,
    /// PEM file with CA certificates to trust in addition to the system's.
    pub ca_file: Option<PathBuf>,
    /// Maximum size in bytes of the in-memory cache of block indexes and columns.
    pub cache_bytes: u64,
    /// Timeout for a single attempt of a request.
    pub try_timeout: Duration,
    /// Time limit for all attempts of a request. Within it, failed attempts are retried with backoff and jitter.
    /// A write that the bucket throttles is retried even after this time.
    pub deadline: Duration,
    /// The backend's storage class for the data of merged blocks. `None` uses the bucket's default.
    pub merged_class: Option<String>,
    /// Whether blocks that Tempo wrote may be replaced and deleted.
    pub adopt: bool,
    /// Whether every write is rejected.
    pub read_only: bool,
    /// Time after which a ranged read from a bucket is sent a second time. Zero disables hedging.
    pub hedge_requests_at: Duration,
    /// The disk cache for ranged reads from a bucket. Ignored for the local backend.
    pub disk_cache: Option<DiskCacheSettings>,
}

/// Location and limits of the disk cache.
#[derive(Debug, Clone)]
pub struct DiskCacheSettings {
    /// Directory in which the cache creates its file.
    pub dir: PathBuf,
    /// Maximum size of the file.
    pub bytes: u64,
    /// Memory for the cache's index, which limits the number of entries.
    pub index_bytes: u64,
}

impl Settings {
    /// Returns the default settings for a store in the local directory `path`.
    #[must_use]
    pub fn local(path: PathBuf) -> Self {
        Self {
            backend: Backend::Local { path },
            environment: Environment::default(),
            ca_file: None,
            cache_bytes: 128 << 20,
            try_timeout: Duration::from_secs(30),
            deadline: Duration::from_secs(90),
            merged_class: None,
            adopt: false,
            read_only: false,
            hedge_requests_at: Duration::from_secs(1),
            disk_cache: None,
        }
    }
}

/// The storage backend: a local directory or a cloud object store.
#[derive(Debug, Clone)]
pub enum Backend {
    Local { path: PathBuf },
    S3(S3),
    Gcs(Gcs),
    Azure(Azure),
}

/// Settings for Amazon S3 or a compatible store. Without keys, the [`Environment`] selects the identity.
#[derive(Debug, Clone, Default)]
pub struct S3 {
    pub bucket: String,
    pub prefix: Option<String>,
    /// Host and port, or a URL.
    pub endpoint: Option<String>,
    pub region: Option<String>,
    pub access_key: Option<Secret>,
    pub secret_key: Option<Secret>,
    pub session_token: Option<Secret>,
    pub insecure: bool,
    pub forcepathstyle: bool,
    /// The server-side encryption to request. `None` uses the bucket's default.
    pub sse: Option<S3Encryption>,
}

/// Server-side encryption that each write to S3 requests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum S3Encryption {
    /// SSE-S3, with keys that S3 manages.
    S3,
    /// SSE-KMS, with this key.
    Kms { key_id: String },
}

/// Google Cloud Storage. Without a credentials file, the [`Environment`] selects the identity.
#[derive(Debug, Clone, Default)]
pub struct Gcs {
    pub bucket_name: String,
    pub prefix: Option<String>,
    pub endpoint: Option<String>,
    pub service_account_file: Option<PathBuf>,
}

/// Azure Blob Storage. Without a key or a client ID, the [`Environment`] selects the identity.
#[derive(Debug, Clone, Default)]
pub struct Azure {
    pub container_name: String,
    pub storage_account_name: String,
    pub storage_account_key: Option<Secret>,
    /// Client ID of a user-assigned managed identity.
    pub user_assigned_id: Option<String>,
    pub prefix: Option<String>,
    pub endpoint: Option<String>,
}

/// Creates a client for the configured backend, and returns it with the path prefix of all objects.
///
/// # Errors
/// When the settings are invalid, or the local directory cannot be used.
pub fn open(settings: &Settings) -> Result<(Arc<dyn ObjectStore>, Path), Error> {
    let client = BackendClient::new(settings)?;
    Ok((client.objects, client.prefix))
}

/// Describes the identity that a client with these settings uses, such as "the ECS task role". Makes no request.
///
/// # Errors
/// When the settings are invalid, or the identity is incomplete or unsupported.
pub fn describe_identity(settings: &Settings) -> Result<String, Error> {
    Ok(BackendClient::new(settings)?.identity)
}

/// Returns a credential provider for the AWS identity that `environment` selects, and a description of that identity. `region`
/// is the region of the service to call. Makes no request. The provider does not retry failed requests.
///
/// # Errors
/// When the identity is incomplete or unsupported.
pub fn aws_credentials(
    environment: &Environment,
    region: &str,
) -> Result<(AwsCredentialProvider, String), Error> {
    // `object_store` creates credential providers only as part of an S3 client, so build a client for a placeholder bucket.
    let s3 = S3 {
        bucket: "unused".to_owned(),
        region: Some(region.to_owned()),
        ..S3::default()
    };
    let settings = Settings {
        environment: environment.clone(),
        deadline: Duration::ZERO,
        ..Settings::local(PathBuf::new())
    };
    let (client, identity) =
        aws::build_client(&s3, &settings, ProxyConnector(environment.clone()))?;
    Ok((Arc::clone(client.credentials()), identity))
}

pub(crate) struct BackendClient {
    pub(crate) objects: Arc<dyn ObjectStore>,
    pub(crate) lister: Option<DirectoryLister>,
    pub(crate) prefix: Path,
    pub(crate) identity: String,
}

impl BackendClient {
    pub(crate) fn new(settings: &Settings) -> Result<Self, Error> {
        Self::connect(settings, ProxyConnector(settings.environment.clone()))
    }

    fn connect(settings: &Settings, connector: impl HttpConnector + Clone) -> Result<Self, Error> {
        if let Some(class) = &settings.merged_class {
            network::check_header(class, "`storage.merged_class`")?;
        }
        let connector = RetryThrottledWrites(connector);
        Ok(match &settings.backend {
            Backend::Local { path } => local_client(path, settings.read_only)?,
            Backend::S3(it) => Self::from_bucket(
                aws::build_client(it, settings, connector)?,
                it.prefix.as_deref(),
            ),
            Backend::Gcs(it) => Self::from_bucket(
                google::build_client(it, settings, connector)?,
                it.prefix.as_deref(),
            ),
            Backend::Azure(it) => Self::from_bucket(
                azure::build_client(it, settings, connector)?,
                it.prefix.as_deref(),
            ),
        })
    }

    fn from_bucket<T: ObjectStore + PaginatedListStore>(
        (bucket, identity): (T, String),
        prefix: Option<&str>,
    ) -> Self {
        let bucket = Arc::new(bucket);
        Self {
            objects: Arc::<T>::clone(&bucket),
            lister: Some(DirectoryLister(bucket)),
            prefix: Path::from(prefix.unwrap_or_default()),
            identity,
        }
    }
}

/// Reads a file with credentials or certificates. `what` names the file in the error.
fn read_file(path: &std::path::Path, what: &str) -> Result<Vec<u8>, Error> {
    std::fs::read(path)
        .map_err(|error| Error::Setup(format!("cannot read {what} `{}`: {error}", path.display())))
}

/// Creates a client for a local directory. It syncs every write to disk, because the journal discards spans once they are stored.
fn local_client(path: &std::path::Path, read_only: bool) -> Result<BackendClient, Error> {
    let exists = match read_only {
        true => std::fs::read_dir(path).map(drop),
        false => takt_kit::file::create_private_dir(path),
    };
    exists.map_err(|source| Error::Directory {
        path: path.to_owned(),
        source,
    })?;
    let files = LocalFileSystem::new_with_prefix(path).map_err(Error::Open)?;
    let files = files.with_fsync(true).with_automatic_cleanup(true);
    Ok(BackendClient {
        objects: Arc::new(files),
        lister: None,
        prefix: Path::default(),
        identity: "the user of this process".to_owned(),
    })
}

/// Recursively deletes temporary files (`<object>#<number>`) that are at least `age` old, and any directories left empty.
/// Returns the paths of the objects that still have a temporary file.
pub(crate) fn delete_temp_files(
    dir: &std::path::Path,
    age: Duration,
) -> std::io::Result<Vec<PathBuf>> {
    let mut remaining = Vec::new();
    let entries = match std::fs::read_dir(dir) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(remaining),
        entries => entries?,
    };
    for entry in entries {
        let path = entry?.path();
        if path.is_dir() {
            remaining.extend(delete_temp_files(&path, age)?);
            continue;
        }
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let Some((object, _)) = name.rsplit_once('#').filter(|(_, number)| {
            !number.is_empty() && number.bytes().all(|byte| byte.is_ascii_digit())
        }) else {
            continue;
        };
        let written = || path.metadata()?.modified();
        // The file may be gone by now, because its write has finished.
        if written().is_ok_and(|at| at.elapsed().is_ok_and(|past| past >= age)) {
            match std::fs::remove_file(&path) {
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
                removed => removed?,
            }
        } else {
            remaining.push(dir.join(object));
        }
    }
    // Ignore the error, which is expected if the directory is not empty.
    let _kept = std::fs::remove_dir(dir);
    Ok(remaining)
}
