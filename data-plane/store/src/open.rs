//! From settings to a client of the backend.

use std::fmt;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use object_store::aws::{AmazonS3, AmazonS3Builder};
use object_store::azure::{MicrosoftAzure, MicrosoftAzureBuilder};
use object_store::gcp::{GoogleCloudStorage, GoogleCloudStorageBuilder};
use object_store::list::PaginatedListStore;
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{BackoffConfig, ClientOptions, ObjectStore, RetryConfig};

use crate::Error;
use crate::listing::DirectoryLister;

/// Where blocks are and how to get there; the names are Tempo's.
#[derive(Debug, Clone)]
pub struct Settings {
    pub backend: Backend,
    /// Bytes that indexes and columns may hold in memory once they were read.
    pub cache_bytes: u64,
    /// One try of one request.
    pub try_timeout: Duration,
    /// All tries of one request together; within it a failed try is repeated with back-off and jitter.
    pub deadline: Duration,
    /// The storage class of the data of merged blocks, by the backend's name for it; none is the bucket's own.
    pub merged_class: Option<String>,
    /// Whether blocks that Tempo wrote may be replaced and deleted.
    pub adopt: bool,
    /// Whether every write is rejected.
    pub read_only: bool,
    /// Time after which a ranged read from a bucket is sent a second time. Zero disables hedging.
    pub hedge_requests_at: Duration,
    /// Cache for ranged reads from a bucket. A local directory has none.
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
    /// The defaults for a directory.
    #[must_use]
    pub fn local(path: PathBuf) -> Self {
        Self {
            backend: Backend::Local { path },
            cache_bytes: 128 << 20,
            try_timeout: Duration::from_secs(30),
            deadline: Duration::from_secs(90),
            merged_class: None,
            adopt: false,
            read_only: false,
            hedge_requests_at: Duration::ZERO,
            disk_cache: None,
        }
    }
}

/// The kinds of storage.
#[derive(Debug, Clone)]
pub enum Backend {
    Local { path: PathBuf },
    S3(S3),
    Gcs(Gcs),
    Azure(Azure),
}

/// Amazon S3 and what speaks like it. Without keys, credentials come from the instance or web identity.
#[derive(Clone, Default)]
pub struct S3 {
    pub bucket: String,
    pub prefix: Option<String>,
    /// Host and port, or a URL.
    pub endpoint: Option<String>,
    pub region: Option<String>,
    pub access_key: Option<String>,
    pub secret_key: Option<String>,
    pub session_token: Option<String>,
    pub insecure: bool,
    pub forcepathstyle: bool,
}

/// Google Cloud Storage. Without a key file, credentials come from the instance.
#[derive(Debug, Clone, Default)]
pub struct Gcs {
    pub bucket_name: String,
    pub prefix: Option<String>,
    pub endpoint: Option<String>,
    pub service_account_file: Option<PathBuf>,
}

/// Azure Blob Storage.
#[derive(Clone, Default)]
pub struct Azure {
    pub container_name: String,
    pub storage_account_name: String,
    pub storage_account_key: Option<String>,
    pub prefix: Option<String>,
    pub endpoint: Option<String>,
}

/// Without the keys: settings get logged.
impl fmt::Debug for S3 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("S3")
            .field("bucket", &self.bucket)
            .field("endpoint", &self.endpoint)
            .finish_non_exhaustive()
    }
}

/// Without the key: settings get logged.
impl fmt::Debug for Azure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Azure")
            .field("container_name", &self.container_name)
            .field("endpoint", &self.endpoint)
            .finish_non_exhaustive()
    }
}

/// A client of the backend, and the prefix below which everything is.
///
/// # Errors
/// When the settings do not make one.
pub fn open(settings: &Settings) -> Result<(Arc<dyn ObjectStore>, Path), Error> {
    let client = Client::new(settings)?;
    Ok((client.objects, client.prefix))
}

pub(crate) struct Client {
    pub(crate) objects: Arc<dyn ObjectStore>,
    pub(crate) lister: Option<DirectoryLister>,
    pub(crate) prefix: Path,
}

impl Client {
    pub(crate) fn new(settings: &Settings) -> Result<Self, Error> {
        match &settings.backend {
            Backend::Local { path } => local(path, settings.read_only),
            Backend::S3(it) => Self::of_bucket(s3(it, settings), it.prefix.as_deref()),
            Backend::Gcs(it) => Self::of_bucket(gcs(it, settings), it.prefix.as_deref()),
            Backend::Azure(it) => Self::of_bucket(azure(it, settings), it.prefix.as_deref()),
        }
    }

    fn of_bucket<T: ObjectStore + PaginatedListStore>(
        bucket: Result<T, object_store::Error>,
        prefix: Option<&str>,
    ) -> Result<Self, Error> {
        let bucket = Arc::new(bucket.map_err(Error::Open)?);
        Ok(Self {
            objects: Arc::<T>::clone(&bucket),
            lister: Some(DirectoryLister(bucket)),
            prefix: Path::from(prefix.unwrap_or_default()),
        })
    }
}

/// Written files and their directories are synced: the journal forgets what the store says it has.
fn local(path: &std::path::Path, read_only: bool) -> Result<Client, Error> {
    let exists = match read_only {
        true => std::fs::read_dir(path).map(drop),
        false => std::fs::create_dir_all(path),
    };
    exists.map_err(|source| Error::Directory {
        path: path.to_owned(),
        source,
    })?;
    let files = LocalFileSystem::new_with_prefix(path).map_err(Error::Open)?;
    let files = files.with_fsync(true).with_automatic_cleanup(true);
    Ok(Client {
        objects: Arc::new(files),
        lister: None,
        prefix: Path::default(),
    })
}

/// A directory of this machine, and not whatever else may stand in its place one day.
#[derive(Debug, Clone)]
pub(crate) struct Files {
    pub(crate) path: PathBuf,
    /// Device and number.
    id: (u64, u64),
}

impl Files {
    pub(crate) fn new(path: &std::path::Path) -> Result<Self, Error> {
        let id = identity(path).map_err(|source| Error::Directory {
            path: path.to_owned(),
            source,
        })?;
        let path = path.to_owned();
        Ok(Self { path, id })
    }

    /// Without this, blocks would go below a disk that is not mounted any more, and those on it would be as good as gone.
    pub(crate) fn ensure_there(&self) -> Result<(), Error> {
        let source = match identity(&self.path) {
            Ok(id) if id == self.id => return Ok(()),
            Ok(_) => std::io::Error::other(
                "the directory was replaced after Takt started; if its disk was unmounted, mount the disk again; if you replaced the directory on purpose, restart Takt",
            ),
            Err(error) => error,
        };
        let path = self.path.clone();
        Err(Error::Directory { path, source })
    }
}

fn identity(path: &std::path::Path) -> std::io::Result<(u64, u64)> {
    let found = std::fs::metadata(path)?;
    Ok((found.dev(), found.ino()))
}

/// Deletes staged files, `<object>#<number>`, that were last written to so long ago, and directories that are empty then. Returns
/// the objects whose staged files remain.
pub(crate) fn sweep_staged(dir: &std::path::Path, age: Duration) -> std::io::Result<Vec<PathBuf>> {
    let mut remaining = Vec::new();
    let entries = match std::fs::read_dir(dir) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(remaining),
        entries => entries?,
    };
    for entry in entries {
        let path = entry?.path();
        if path.is_dir() {
            remaining.extend(sweep_staged(&path, age)?);
            continue;
        }
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let Some((object, _)) = name.rsplit_once('#').filter(|(_, number)| {
            !number.is_empty() && number.bytes().all(|byte| byte.is_ascii_digit())
        }) else {
            continue;
        };
        let written = || path.metadata()?.modified();
        // One that is gone by now was finished.
        if written().is_ok_and(|at| at.elapsed().is_ok_and(|past| past >= age)) {
            std::fs::remove_file(&path)?;
        } else {
            remaining.push(dir.join(object));
        }
    }
    // Fails unless it is empty.
    let _kept = std::fs::remove_dir(dir);
    Ok(remaining)
}

fn s3(s3: &S3, settings: &Settings) -> Result<AmazonS3, object_store::Error> {
    let mut builder = AmazonS3Builder::new()
        .with_bucket_name(&s3.bucket)
        .with_region(s3.region.as_deref().unwrap_or("us-east-1"))
        .with_virtual_hosted_style_request(!s3.forcepathstyle)
        .with_retry(retry(settings))
        .with_client_options(client(settings, s3.insecure));
    if let Some(endpoint) = &s3.endpoint {
        builder = builder.with_endpoint(s3_url(endpoint, s3));
    }
    if let (Some(id), Some(key)) = (&s3.access_key, &s3.secret_key) {
        builder = builder.with_access_key_id(id).with_secret_access_key(key);
    }
    if let Some(token) = &s3.session_token {
        builder = builder.with_token(token);
    }
    builder.build()
}

fn gcs(gcs: &Gcs, settings: &Settings) -> Result<GoogleCloudStorage, object_store::Error> {
    let insecure = gcs
        .endpoint
        .as_deref()
        .is_some_and(|endpoint| endpoint.starts_with("http://"));
    let mut builder = GoogleCloudStorageBuilder::new()
        .with_bucket_name(&gcs.bucket_name)
        .with_retry(retry(settings))
        .with_client_options(client(settings, insecure));
    if let Some(endpoint) = &gcs.endpoint {
        builder = builder.with_base_url(&url(endpoint, insecure));
    }
    if let Some(file) = &gcs.service_account_file {
        builder = builder.with_service_account_path(file.to_string_lossy());
    }
    builder.build()
}

fn azure(azure: &Azure, settings: &Settings) -> Result<MicrosoftAzure, object_store::Error> {
    let insecure = azure
        .endpoint
        .as_deref()
        .is_some_and(|endpoint| endpoint.starts_with("http://"));
    let mut builder = MicrosoftAzureBuilder::new()
        .with_account(&azure.storage_account_name)
        .with_container_name(&azure.container_name)
        .with_retry(retry(settings))
        .with_client_options(client(settings, insecure));
    if let Some(endpoint) = &azure.endpoint {
        builder = builder.with_endpoint(url(endpoint, insecure));
    }
    if let Some(key) = &azure.storage_account_key {
        builder = builder.with_access_key(key);
    }
    builder.build()
}

/// The client takes an endpoint as it is, so a bucket that belongs into the host name is put there.
fn s3_url(endpoint: &str, s3: &S3) -> String {
    let url = url(endpoint, s3.insecure);
    match url.split_once("://") {
        Some((scheme, host)) if !s3.forcepathstyle => format!("{scheme}://{}.{host}", s3.bucket),
        _ => url,
    }
}

fn url(endpoint: &str, insecure: bool) -> String {
    match (endpoint.contains("://"), insecure) {
        (true, _) => endpoint.to_owned(),
        (false, true) => format!("http://{endpoint}"),
        (false, false) => format!("https://{endpoint}"),
    }
}

fn client(settings: &Settings, insecure: bool) -> ClientOptions {
    ClientOptions::new()
        .with_timeout(settings.try_timeout)
        .with_connect_timeout(settings.try_timeout.min(Duration::from_secs(5)))
        .with_allow_http(insecure)
}

fn retry(settings: &Settings) -> RetryConfig {
    let backoff = BackoffConfig {
        init_backoff: Duration::from_millis(100),
        max_backoff: Duration::from_secs(10),
        base: 2.0,
    };
    RetryConfig {
        backoff,
        max_retries: 8,
        retry_timeout: settings.deadline,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bucket_is_in_the_host_name_or_in_the_path() {
        let s3 = |forcepathstyle| S3 {
            bucket: "b".to_owned(),
            forcepathstyle,
            ..S3::default()
        };
        assert_eq!(
            s3_url("store.example:9000", &s3(false)),
            "https://b.store.example:9000"
        );
        assert_eq!(
            s3_url("http://store.example", &s3(true)),
            "http://store.example"
        );
    }

    #[test]
    fn what_a_killed_put_left_goes_when_it_is_old_and_nothing_else() {
        let dir = tempfile::tempdir().unwrap();
        let block = dir.path().join("tenant/block");
        std::fs::create_dir_all(&block).unwrap();
        for name in ["data.parquet", "data.parquet#1", "index#name"] {
            std::fs::write(block.join(name), "bytes").unwrap();
        }
        let left = || std::fs::read_dir(&block).unwrap().count();
        sweep_staged(dir.path(), Duration::from_secs(60)).unwrap();
        assert_eq!(left(), 3, "somebody may be writing it");
        sweep_staged(dir.path(), Duration::ZERO).unwrap();
        assert_eq!(left(), 2);
        assert!(!block.join("data.parquet#1").exists());
    }

    #[test]
    fn settings_that_are_logged_show_no_keys() {
        let s3 = S3 {
            secret_key: Some("hidden".to_owned()),
            ..S3::default()
        };
        let azure = Azure {
            storage_account_key: Some("hidden".to_owned()),
            ..Azure::default()
        };
        assert!(!format!("{s3:?}{azure:?}").contains("hidden"));
    }
}
