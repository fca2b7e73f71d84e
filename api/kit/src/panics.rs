//! Turns a panic during a request into an error response.

use std::any::Any;
use std::panic::AssertUnwindSafe;
use std::time::Duration;

use futures::{FutureExt as _, TryFutureExt as _};
use tokio::task::JoinError;

use crate::{ApiError, ErrorCode};

/// Runs the work of one request, and returns an internal error if it panics.
///
/// The error tells clients not to retry, because the same request would reach the same bug. Without
/// it they would see a broken connection, which they do retry. If the runtime has cancelled a task
/// of [`blocking`](crate::blocking()) at shutdown, the error is temporary instead.
///
/// # Errors
/// Fails if `work` panics.
pub fn catch_panic<F: Future>(work: F) -> impl Future<Output = Result<F::Output, ApiError>> {
    AssertUnwindSafe(work)
        .catch_unwind()
        .map_err(|payload| error_for_panic(payload.as_ref()))
}

fn error_for_panic(payload: &(dyn Any + Send)) -> ApiError {
    let join_error = payload.downcast_ref::<JoinError>();
    if join_error.is_some_and(JoinError::is_cancelled) {
        let error = ApiError::new(ErrorCode::Unavailable, "STOPPING", "the server is stopping");
        return error.with_retry_after(Duration::from_secs(1));
    }
    // The panic's own message may contain other callers' data. The panic hook has printed it.
    let message = "the request failed because of a bug in Takt; see the server's log";
    ApiError::new(ErrorCode::Internal, "INTERNAL_ERROR", message)
}

#[cfg(test)]
mod tests {
    use tokio::runtime::Builder;

    use super::*;
    use crate::blocking;

    #[tokio::test]
    async fn a_panic_on_a_blocking_thread_is_an_internal_error() {
        let work = blocking(|| -> u8 { panic!("private data") });
        let error = catch_panic(work).await.unwrap_err();
        assert_eq!((error.code, error.retry_after), (ErrorCode::Internal, None));
        assert!(!error.message.contains("private data"), "{error}");
    }

    #[test]
    fn work_that_a_shutdown_cancels_can_be_retried() {
        let runtime = Builder::new_current_thread().build().unwrap();
        let stopped = runtime.handle().clone();
        drop(runtime);

        let _context = stopped.enter();
        let result = catch_panic(blocking(|| 1)).now_or_never().unwrap();
        assert_eq!(result.unwrap_err().code, ErrorCode::Unavailable);
    }
}
