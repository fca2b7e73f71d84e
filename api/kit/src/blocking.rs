//! Runs work that blocks on a lock, the disk or the CPU outside the async runtime's threads.

use std::panic::resume_unwind;

use tokio::task::JoinHandle;

/// Runs `work` on the blocking thread pool. If it panics, so does the caller.
///
/// If the runtime shuts down before `work` starts, the caller unwinds with the `JoinError`, which
/// [`catch_panic`](crate::catch_panic) reports as a temporary error.
pub async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match spawn_blocking(work).await {
        Ok(done) => done,
        Err(died) => match died.try_into_panic() {
            Ok(panic) => resume_unwind(panic),
            Err(cancelled) => resume_unwind(Box::new(cancelled)),
        },
    }
}

/// Calls `tokio::task::spawn_blocking`, except in a simulation, where `work` runs on the simulation's only thread.
pub fn spawn_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> JoinHandle<T> {
    #[cfg(debug_assertions)]
    if crate::simulation::is_active() {
        #[expect(clippy::disallowed_methods, reason = "it ends when it is first polled")]
        return tokio::spawn(async move { work() });
    }
    tokio::task::spawn_blocking(work)
}
