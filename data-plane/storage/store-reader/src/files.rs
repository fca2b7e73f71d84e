//! Detects that the directory of a local store was replaced.

use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;

use crate::Error;

/// The root directory of a local store. Remembers the inode, to detect that another directory has replaced it.
#[derive(Debug, Clone)]
pub struct LocalDirectory {
    pub path: PathBuf,
    /// Device and inode number.
    id: (u64, u64),
}

impl LocalDirectory {
    pub fn new(path: &std::path::Path) -> Result<Self, Error> {
        let id = file_id(path).map_err(|source| Error::Directory {
            path: path.to_owned(),
            source,
        })?;
        let path = path.to_owned();
        Ok(Self { path, id })
    }

    /// Fails if the path now refers to another directory, as after an unmount. New blocks would otherwise go to the wrong disk.
    pub fn ensure_not_replaced(&self) -> Result<(), Error> {
        let source = match file_id(&self.path) {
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

fn file_id(path: &std::path::Path) -> std::io::Result<(u64, u64)> {
    let found = std::fs::metadata(path)?;
    Ok((found.dev(), found.ino()))
}
