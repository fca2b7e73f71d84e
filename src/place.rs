//! Where things are kept that are not blocks: backups, and decisions of long ago.

use std::path::{Path, absolute};
use std::sync::Arc;

use anyhow::{Context as _, Result};
use object_store::local::LocalFileSystem;
use object_store::{ObjectStore, parse_url_opts};

/// A file or a directory, on this machine or in an object store; credentials are taken from the environment.
pub(crate) struct Place {
    pub(crate) store: Arc<dyn ObjectStore>,
    pub(crate) path: object_store::path::Path,
}

impl Place {
    /// # Errors
    /// When there is no such kind of place, or something it needs is missing.
    pub(crate) fn parse(text: &str) -> Result<Self> {
        if !text.contains("://") {
            return Self::file(Path::new(text));
        }
        let url =
            reqwest::Url::parse(text).with_context(|| format!("`{text}` is not a valid URL"))?;
        let (store, path) = parse_url_opts(&url, std::env::vars())
            .with_context(|| format!("cannot use `{text}` as a storage location; expected a local path or an `s3://`, `gs://` or `az://` URL"))?;
        let store = store.into();
        Ok(Self { store, path })
    }

    fn file(path: &Path) -> Result<Self> {
        let path = absolute(path)?;
        let path = object_store::path::Path::from_absolute_path(path)?;
        let store = Arc::new(LocalFileSystem::new().with_fsync(true));
        Ok(Self { store, path })
    }
}
