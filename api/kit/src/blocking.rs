//! Work that waits for a lock, a disk or a processor, kept off the threads of the runtime.

use tokio::task::JoinHandle;

/// Runs `work` on a thread that may wait. If it panics, so does the caller.
pub async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match spawn_blocking(work).await {
        Ok(done) => done,
        Err(died) => std::panic::resume_unwind(died.into_panic()),
    }
}

/// As tokio's, but a simulation keeps it on its one thread.
pub fn spawn_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> JoinHandle<T> {
    #[cfg(debug_assertions)]
    if crate::simulation::is_on() {
        #[expect(clippy::disallowed_methods, reason = "it ends when it is first polled")]
        return tokio::spawn(async move { work() });
    }
    tokio::task::spawn_blocking(work)
}
