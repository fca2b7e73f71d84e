//! The directory of a local store: detects that it was replaced, and reads data that the operating system has cached.

use std::ops::Range;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;

use bytes::Bytes;

use crate::Error;

/// Maximum number of bytes that one call of [`LocalDirectory::read_cached`] copies, so that it does not hold up other tasks.
const MAX_CACHED_READ: u64 = 512 << 10;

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

    /// Reads byte ranges of an object if that needs no disk access. Handing such a read to another thread would cost more than the read.
    /// Returns `None` if the read is large, would block or fails; the caller must then read the object in the usual way.
    pub(crate) fn read_cached(&self, object: &str, ranges: &[Range<u64>]) -> Option<Vec<Bytes>> {
        let sizes = ranges.iter().map(|it| it.end.saturating_sub(it.start));
        if sizes.fold(0, u64::saturating_add) > MAX_CACHED_READ {
            return None;
        }
        read_without_blocking(&self.path.join(object), ranges)
    }
}

#[cfg(target_os = "linux")]
fn read_without_blocking(path: &std::path::Path, ranges: &[Range<u64>]) -> Option<Vec<Bytes>> {
    use rustix::fs::{CWD, Mode, OFlags, ResolveFlags, openat2};
    use rustix::io::{ReadWriteFlags, preadv2};

    let file = openat2(
        CWD,
        path,
        OFlags::RDONLY | OFlags::CLOEXEC,
        Mode::empty(),
        ResolveFlags::CACHED,
    )
    .ok()?;
    let read = |range: &Range<u64>| {
        let mut bytes = vec![0; usize::try_from(range.end.checked_sub(range.start)?).ok()?];
        let read = preadv2(
            &file,
            &mut [std::io::IoSliceMut::new(&mut bytes)],
            range.start,
            ReadWriteFlags::NOWAIT,
        );
        (read.ok()? == bytes.len()).then(|| bytes.into())
    };
    ranges.iter().map(read).collect()
}

#[cfg(not(target_os = "linux"))]
fn read_without_blocking(_: &std::path::Path, _: &[Range<u64>]) -> Option<Vec<Bytes>> {
    None
}

fn file_id(path: &std::path::Path) -> std::io::Result<(u64, u64)> {
    let found = std::fs::metadata(path)?;
    Ok((found.dev(), found.ino()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cached_read_is_complete_or_left_to_the_caller() {
        let directory = tempfile::tempdir().unwrap();
        let contents = b"0123456789".repeat(60_000);
        std::fs::write(directory.path().join("object"), &contents).unwrap();
        let files = LocalDirectory::new(directory.path()).unwrap();
        // Some kernels and file systems have no reads without blocking.
        if let Some(parts) = files.read_cached("object", &[7..12, 3..3, 599_999..600_000]) {
            assert_eq!(parts, ["78901", "", "9"]);
        }
        assert_eq!(files.read_cached("object", &[0..1, 599_999..600_001]), None);
        assert_eq!(
            files.read_cached("object", &[0..300_000, 300_000..600_000]),
            None
        );
        assert_eq!(files.read_cached("absent", &[0..1, 2..3]), None);
    }
}
