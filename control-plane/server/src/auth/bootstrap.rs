//! The initial admin token. It is stored in a file, so any user who can read that file has admin access.

use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use takt_domain::access::TokenHash;

use takt_policy::secret::{TokenSecret, constant_time_eq};

use super::secret::{RandomnessError, generate_secret};

/// The hash of the token in the admin token file. Clones share the hash.
#[derive(Debug, Clone)]
pub struct AdminToken(Arc<Mutex<TokenHash>>);

#[derive(Debug, thiserror::Error)]
pub enum AdminTokenError {
    #[error("cannot read or write the admin token file `{path}`")]
    File {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error(
        "`{path}` does not contain a token; delete the file, and Takt creates a new token at the next start"
    )]
    NotASecret { path: PathBuf },
    #[error(transparent)]
    NoRandomness(#[from] RandomnessError),
}

impl AdminToken {
    /// Reads the token from the file. If the file is missing, creates it with a new token, readable only by its owner,
    /// and also returns the secret so that the caller can show it once.
    ///
    /// # Errors
    /// Fails if the file cannot be read or created or does not contain a token, or if no secret can be generated.
    pub fn open(path: &Path) -> Result<(Self, Option<TokenSecret>), AdminTokenError> {
        if let Some(token) = Self::read(path)? {
            return Ok((token, None));
        }

        let secret = generate_secret()?;
        let created = create_private_file(path, |file| writeln!(file, "{}", secret.reveal()));
        created.map_err(|source| AdminTokenError::File {
            path: path.to_owned(),
            source,
        })?;
        Ok((Self::from_secret(&secret), Some(secret)))
    }

    /// Reads the token from the file. Returns `None` if the file is missing.
    ///
    /// # Errors
    /// Fails if the file cannot be read or does not contain a token.
    pub fn read(path: &Path) -> Result<Option<Self>, AdminTokenError> {
        let path = path.to_owned();
        let bytes = match std::fs::read(&path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(source) => return Err(AdminTokenError::File { path, source }),
        };
        let text = String::from_utf8_lossy(&bytes);
        let secret = TokenSecret::parse(text.trim());
        let secret = secret.ok_or(AdminTokenError::NotASecret { path })?;
        Ok(Some(Self::from_secret(&secret)))
    }

    #[must_use]
    pub fn from_secret(secret: &TokenSecret) -> Self {
        Self(Arc::new(Mutex::new(secret.hash())))
    }

    #[must_use]
    pub fn current_hash(&self) -> TokenHash {
        *self.0.lock()
    }

    /// Accepts the token with this hash from now on, instead of the previous token.
    pub fn replace(&self, hash: TokenHash) {
        *self.0.lock() = hash;
    }

    pub(super) fn matches(&self, secret: &TokenSecret) -> bool {
        constant_time_eq(&self.current_hash(), &secret.hash())
    }
}

fn create_private_file(
    path: &Path,
    write: impl FnOnce(&mut File) -> io::Result<()>,
) -> io::Result<()> {
    // An existing directory keeps its mode, because `control.auth.admin_token_file` may be outside Takt's own.
    if let Some(parent) = path.parent()
        && !parent.as_os_str().is_empty()
        && !parent.exists()
    {
        takt_kit::file::create_private_dir(parent)?;
    }
    let mut options = OpenOptions::new();
    options.write(true).create_new(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let mut file = options.open(path)?;
    let written = write(&mut file).and_then(|()| file.sync_all());
    // Remove the file on failure, because an empty file would make every later start fail.
    written.inspect_err(|_| drop(std::fs::remove_file(path)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_token_is_made_once_and_only_its_owner_can_read_it() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("control/admin.token");
        let (made, shown) = AdminToken::open(&path).unwrap();
        let shown = shown.unwrap();
        assert!(made.matches(&shown));
        let (read, again) = AdminToken::open(&path).unwrap();
        assert!(read.matches(&shown));
        assert!(again.is_none(), "shown once");
        #[cfg(unix)]
        {
            use std::os::unix::fs::PermissionsExt as _;
            let mode = std::fs::metadata(&path).unwrap().permissions().mode();
            assert_eq!(mode & 0o777, 0o600);
        }
    }

    #[test]
    fn a_file_with_something_else_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("admin.token");
        std::fs::write(&path, "admin").unwrap();
        let refused = AdminToken::open(&path).unwrap_err();
        assert!(matches!(refused, AdminTokenError::NotASecret { .. }));
    }

    #[test]
    fn a_token_that_could_not_be_written_does_not_stop_the_next_start() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("admin.token");
        create_private_file(&path, |_| Err(io::ErrorKind::StorageFull.into())).unwrap_err();
        let (_, shown) = AdminToken::open(&path).unwrap();
        assert!(shown.is_some());
    }
}
