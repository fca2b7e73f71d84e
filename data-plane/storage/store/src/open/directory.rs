//! Keeps the other users of the machine out of a local store. It has spans, and the backup of the
//! control log with its secrets.

use std::fs::{self, DirBuilder, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::Path;

const OWNER_ONLY: u32 = 0o700;
const OTHER_USERS: u32 = 0o007;
/// The mark of a directory that many users share, such as `/tmp`.
const STICKY: u32 = 0o1000;

/// Creates a directory that only its owner can open. An existing one keeps the access of its group.
pub(super) fn create_private(path: &Path) -> io::Result<()> {
    DirBuilder::new()
        .recursive(true)
        .mode(OWNER_ONLY)
        .create(path)?;
    let mode = fs::metadata(path)?.permissions().mode();
    if mode & OTHER_USERS == 0 {
        return Ok(());
    }

    let closed = match mode & STICKY {
        0 => fs::set_permissions(path, Permissions::from_mode(mode & !OTHER_USERS)),
        _ => Err(io::Error::other("other users share the directory")),
    };
    if let Err(error) = closed {
        tracing::warn!(%error, path = %path.display(), "every user of this machine can read the store, including its secrets; use a directory that belongs to Takt's user");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_users_cannot_open_a_new_or_an_existing_store() {
        let dir = tempfile::tempdir().unwrap();
        let store = dir.path().join("blocks");
        let mode_after_opening = || {
            create_private(&store).unwrap();
            fs::metadata(&store).unwrap().permissions().mode() & 0o1777
        };
        assert_eq!(mode_after_opening(), 0o700);

        for (before, after) in [(0o755, 0o750), (0o1777, 0o1777)] {
            fs::set_permissions(&store, Permissions::from_mode(before)).unwrap();
            assert_eq!(mode_after_opening(), after);
        }
    }
}
