//! Creates Takt's local directories, and replaces files in them atomically. They have spans, queries and secrets, so
//! the other users of the machine cannot read them.

use std::fs::{self, DirBuilder, File, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::Path;

const PRIVATE_DIR: u32 = 0o700;
const PRIVATE_FILE: u32 = 0o600;
const OTHER_USERS: u32 = 0o007;
/// The mark of a directory that many users share, such as `/tmp`.
const STICKY: u32 = 0o1000;

/// Creates a directory and its missing parents, which only their owner can open. An existing directory keeps the
/// access of its group, but loses that of other users.
///
/// # Errors
/// Fails if the directory cannot be created.
pub fn create_private_dir(path: &Path) -> io::Result<()> {
    DirBuilder::new()
        .recursive(true)
        .mode(PRIVATE_DIR)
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
        tracing::warn!(%error, path = %path.display(), "every user of this machine can read a directory with spans or secrets; use a directory that belongs to Takt's user");
    }
    Ok(())
}

/// Atomically replaces the file at `path` with what `write` writes. A crash leaves either the old or the new file.
/// Only its owner can read the new file.
///
/// # Errors
/// Fails on an I/O error. If that occurs before the rename, the old file is unchanged.
pub fn replace_atomically(
    path: &Path,
    write: impl FnOnce(&mut File) -> io::Result<()>,
) -> io::Result<()> {
    let temporary = path.with_extension("new");
    // A file that a crash has left would keep its mode.
    if temporary.try_exists()? {
        fs::remove_file(&temporary)?;
    }
    let mut options = File::options();
    options.write(true).create_new(true).mode(PRIVATE_FILE);
    let mut file = options.open(&temporary)?;

    write(&mut file)?;
    file.sync_all()?;
    rename_durably(&temporary, path)
}

/// Renames an already synced file within its directory, and syncs the directory to make the rename durable.
///
/// # Errors
/// Fails on an I/O error.
pub fn rename_durably(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    match to.parent() {
        Some(dir) => File::open(dir)?.sync_all(),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mode(path: &Path) -> u32 {
        fs::metadata(path).unwrap().permissions().mode() & 0o1777
    }

    #[test]
    fn other_users_cannot_open_a_new_or_an_existing_directory() {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join("data");
        let journal = data.join("journal");
        create_private_dir(&journal).unwrap();
        assert_eq!([mode(&data), mode(&journal)], [0o700, 0o700]);

        for (before, after) in [(0o755, 0o750), (0o1777, 0o1777)] {
            fs::set_permissions(&journal, Permissions::from_mode(before)).unwrap();
            create_private_dir(&journal).unwrap();
            assert_eq!(mode(&journal), after);
        }
    }
}
