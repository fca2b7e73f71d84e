//! The disk of a node: a small tmpfs that a test can fill, and whose syncs it can slow down.
//!
//! A preloaded library delays the syncs. A cgroup limit would throttle bytes rather than syncs, and most machines lack
//! the `dm-delay` module.

use std::fs::{self, File};
use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf};

use anyhow::Context as _;

use super::sandbox::{run, run_with_stdin};

/// Enough for what a run writes; filled within a moment.
const SIZE: &str = "size=96m";
const SLOW_SYNC: &str = include_str!("slow_sync.c");

#[derive(Debug)]
pub(super) struct Disk {
    dir: PathBuf,
    /// The file that contains the sync delay in milliseconds.
    wait: PathBuf,
}

impl Disk {
    /// # Errors
    /// Fails if nothing can be mounted there.
    pub(super) fn mount(dir: PathBuf, wait: PathBuf) -> anyhow::Result<Self> {
        fs::create_dir_all(&dir)?;
        let at = dir.to_string_lossy();
        run("mount", &["-t", "tmpfs", "-o", SIZE, "tmpfs", &at])?;
        let disk = Self { dir, wait };
        disk.set_sync_delay(0)?;
        Ok(disk)
    }

    pub(super) fn data_dir(&self) -> PathBuf {
        self.dir.join("data")
    }

    /// Where the control log is.
    pub(super) fn log_dir(&self) -> PathBuf {
        self.data_dir().join("control")
    }

    /// Returns the path that the server gets in its `SLOW_SYNC` environment variable.
    pub(super) fn sync_delay_file(&self) -> &Path {
        &self.wait
    }

    /// Makes every sync take at least `milliseconds`.
    pub(super) fn set_sync_delay(&self, milliseconds: u64) -> anyhow::Result<()> {
        // The rename is atomic, so the server never reads a partly written number.
        let next = self.wait.with_extension("next");
        fs::write(&next, milliseconds.to_string())?;
        fs::rename(next, &self.wait).context("making syncs slow")
    }

    /// Fills all free space with a ballast file.
    pub(super) fn fill(&self) -> anyhow::Result<()> {
        let mut ballast = File::create(self.ballast_file())?;
        for size in [1 << 20, 1 << 12, 1] {
            let piece = vec![0; size];
            loop {
                match ballast.write_all(&piece) {
                    Ok(()) => {}
                    Err(error) if error.kind() == ErrorKind::StorageFull => break,
                    Err(error) => return Err(error).context("filling a disk"),
                }
            }
        }
        Ok(())
    }

    pub(super) fn free_space(&self) -> anyhow::Result<()> {
        match fs::remove_file(self.ballast_file()) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error.into()),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// Deletes the node's data directory.
    pub(super) fn wipe(&self) -> anyhow::Result<()> {
        fs::remove_dir_all(self.data_dir()).context("wiping a disk")
    }

    fn ballast_file(&self) -> PathBuf {
        self.dir.join("ballast")
    }
}

/// Compiles the library that delays syncs, and returns its path.
///
/// # Errors
/// Fails if `cc` is missing or the compilation fails.
pub(super) fn build_slow_sync_library(dir: &Path) -> anyhow::Result<PathBuf> {
    let library = dir.join("slow_sync.so");
    let to = library.to_string_lossy();
    let arguments = [
        "-std=c23", "-shared", "-fPIC", "-O1", "-o", &to, "-x", "c", "-", "-ldl",
    ];
    run_with_stdin("cc", &arguments, SLOW_SYNC)?;
    Ok(library)
}
