//! Shares zstd decompression contexts between reads.
//!
//! Creating a context queries the CPU's features, which causes a VM exit in a virtual machine, and touches 100 kB of new memory.

use std::sync::{Mutex, PoisonError};

use zstd::bulk::Decompressor;

/// The contexts that no thread is using. There are never more than the threads that have decompressed at the same time.
static IDLE: Mutex<Vec<Decompressor<'static>>> = Mutex::new(Vec::new());

/// Calls `work` with an idle context, or with a new one.
pub(crate) fn with_decompressor<T>(work: impl FnOnce(&mut Decompressor<'static>) -> T) -> T {
    let idle = || IDLE.lock().unwrap_or_else(PoisonError::into_inner);
    let zstd = idle().pop();
    let mut zstd = zstd.unwrap_or_default();
    let result = work(&mut zstd);
    idle().push(zstd);
    result
}
