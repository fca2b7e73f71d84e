//! Runs consecutive jobs on the same blocking thread, so that they reuse its memory and the processor's caches.
//!
//! Tokio would hand each job to another idle thread. Each thread has its own heap, so a first query would spend a third of its time in
//! page faults.

use std::cell::Cell;

use tokio::runtime::Handle;

use crate::FairPermit;

thread_local! {
    /// Whether this thread is releasing a permit, and can take the job that receives it.
    static IS_FREE: Cell<bool> = const { Cell::new(false) };
    static NEXT_JOB: Cell<Option<Box<dyn FnOnce()>>> = const { Cell::new(None) };
}

/// Runs `job` on a blocking thread: the current one if it is [releasing its permit](release_to_same_thread), or else an idle one.
pub(super) fn run(runtime: &Handle, job: impl FnOnce() + Send + 'static) {
    if IS_FREE.replace(false) {
        return NEXT_JOB.set(Some(Box::new(job)));
    }
    runtime.spawn_blocking(move || {
        job();
        while let Some(next) = NEXT_JOB.take() {
            next();
        }
    });
}

/// Releases the permit of a job that is about to end. If another job is waiting for the permit, it runs next on this thread.
pub(super) fn release_to_same_thread(permit: FairPermit) {
    IS_FREE.set(true);
    drop(permit);
    IS_FREE.set(false);
}
