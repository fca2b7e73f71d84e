//! Locations that are given as a path or a URL: backups, the audit archive, and the `--store` flag of `takt block`.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf, absolute};
use std::sync::Arc;

use anyhow::{Context as _, Result};
use object_store::local::LocalFileSystem;
use object_store::{ObjectStore, ObjectStoreScheme, parse_url_opts};
use takt_model::public_address;

/// A file or a directory, on this machine or in an object store. Credentials for a bucket come from the environment.
pub(crate) struct StorageLocation {
    pub(crate) store: Arc<dyn ObjectStore>,
    pub(crate) path: object_store::path::Path,
}

impl StorageLocation {
    /// Parses `text` as a URL if it contains `://`, and otherwise as a local path.
    ///
    /// # Errors
    /// Fails if the URL is not supported, or the credentials in the environment are incomplete or unsupported.
    pub(crate) fn parse(text: &str) -> Result<Self> {
        if !text.contains("://") {
            return Self::from_path(Path::new(text))
                .with_context(|| format!("cannot use `{text}` as a storage location"));
        }
        let variables = std::env::vars_os()
            .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        Self::from_url(text, &variables.collect())
    }

    fn from_url(text: &str, variables: &BTreeMap<String, String>) -> Result<Self> {
        // The client ignores credentials in the URL, and its errors would quote them.
        let text = public_address(text);
        let (url, scheme, path) = parse_bucket_url(&text)?;
        let unusable = || format!("cannot use `{text}` as a storage location");
        let bucket = takt_store::open_url(&scheme, url.as_str(), variables);
        let store = match bucket.with_context(unusable)? {
            Some(bucket) => bucket,
            None => parse_url_opts(&url, variables)
                .with_context(unusable)?
                .0
                .into(),
        };
        Ok(Self { store, path })
    }

    fn from_path(path: &Path) -> Result<Self> {
        let mut resolved = PathBuf::new();
        for component in absolute(path)?.components() {
            resolved.push(component);
            // An object's path cannot contain `..`. Ask the file system, because it can follow a symbolic link.
            if component == Component::ParentDir {
                resolved = resolved.canonicalize()?;
            }
        }
        let path = object_store::path::Path::from_absolute_path(resolved)?;
        let store = Arc::new(LocalFileSystem::new().with_fsync(true));
        Ok(Self { store, path })
    }
}

fn parse_bucket_url(
    text: &str,
) -> Result<(reqwest::Url, ObjectStoreScheme, object_store::path::Path)> {
    let url = reqwest::Url::parse(text).with_context(|| format!("`{text}` is not a valid URL"))?;
    let (scheme, path) = ObjectStoreScheme::parse(&url)
        .with_context(|| format!("cannot use `{text}` as a storage location; expected a local path or an `s3://`, `gs://` or `az://` URL"))?;
    Ok((url, scheme, path))
}

/// Checks the text of a location, without using credentials or the file system.
///
/// # Errors
/// Fails if it is a URL that [`StorageLocation::parse`] does not support.
pub(crate) fn check_location(text: &str) -> Result<()> {
    if text.contains("://") {
        parse_bucket_url(&public_address(text))?;
    }
    Ok(())
}

/// Returns a path as it is, and a URL without its credentials.
pub(crate) fn printable_location(text: &str) -> String {
    if text.contains("://") {
        public_address(text)
    } else {
        text.to_owned()
    }
}

#[cfg(test)]
mod tests {
    use object_store::ObjectStoreExt as _;

    use super::*;

    #[test]
    fn an_error_does_not_quote_the_credentials_in_a_url() {
        for url in [
            "ftp://id:hunter2@bucket/blocks",
            "ftp://bucket/blocks?sig=hunter2",
            "ftp://id:a/hunter2@bucket:port",
        ] {
            let location = StorageLocation::from_url(url, &BTreeMap::new());
            let error = format!("{:#}", location.err().unwrap());
            assert!(error.contains("ftp://bucket"), "{error}");
            assert!(!error.contains("hunter2"), "{error}");
        }
    }

    #[tokio::test]
    async fn a_bucket_url_needs_a_complete_identity() {
        let bucket = takt_testkit::Bucket::start(0).await.unwrap();
        let variables = [
            ("AWS_ENDPOINT_URL", bucket.address()),
            ("AWS_ALLOW_HTTP", "true"),
            ("AWS_ACCESS_KEY_ID", "a"),
        ];
        let mut variables =
            BTreeMap::from(variables.map(|(name, value)| (name.to_owned(), value.to_owned())));
        let error = StorageLocation::from_url("s3://b/backups/log", &variables)
            .err()
            .unwrap();
        assert!(format!("{error:#}").contains("set `AWS_SECRET_ACCESS_KEY`"));

        variables.insert("AWS_SECRET_ACCESS_KEY".to_owned(), "b".to_owned());
        let storage_location = StorageLocation::from_url("s3://b/backups/log", &variables).unwrap();
        storage_location
            .store
            .put(&storage_location.path, "events".into())
            .await
            .unwrap();
        assert_eq!(bucket.objects_with_suffix("backups/log").await, ["events"]);
    }
}
