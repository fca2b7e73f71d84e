//! Atomic, durable replacement of files.

use std::fs::{self, File};
use std::io;
use std::path::Path;

/// Atomically replaces the file at `path` with what `write` writes. A crash leaves either the old or the new file.
///
/// # Errors
/// Fails on an I/O error. If that occurs before the rename, the old file is unchanged.
pub fn replace(path: &Path, write: impl FnOnce(&mut File) -> io::Result<()>) -> io::Result<()> {
    let beside = path.with_extension("new");
    let mut file = File::create(&beside)?;
    write(&mut file)?;
    file.sync_all()?;
    rename(&beside, path)
}

/// Renames an already synced file within its directory, and syncs the directory to make the rename durable.
///
/// # Errors
/// Fails on an I/O error.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    match to.parent() {
        Some(dir) => File::open(dir)?.sync_all(),
        None => Ok(()),
    }
}
