//! Returns freed memory to the operating system when the process is close to `server.max_memory` (ADR 5).

use std::time::Duration;

use crate::config::resident_bytes;

const CHECK_PERIOD: Duration = Duration::from_millis(100);

/// Purges the allocator's unused pages while the process uses more than three quarters of `max_memory`. Does nothing on
/// systems without `/proc`.
pub(super) async fn release_memory_near_limit(max_memory: u64) {
    loop {
        if resident_bytes().is_some_and(|resident| resident > max_memory / 4 * 3) {
            takt_kit::blocking(|| mimalloc::collect(true)).await;
        }
        tokio::time::sleep(CHECK_PERIOD).await;
    }
}
