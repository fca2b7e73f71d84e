//! Threads for the work whose cost a user chooses, such as parsing a query (ADR 154).
//!
//! The runtime's own threads receive every tenant's spans and answer `/ready`, so one long poll
//! delays them all. A [`FairPool`] runs functions and whole futures on a limited number of other
//! threads, on which tenants take turns as in a [`FairSemaphore`].

mod threads;

use std::ops::ControlFlow;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use futures::future::BoxFuture;
use takt_model::TenantId;
use tokio::runtime::Handle;
use tokio::sync::{Notify, oneshot};
use tracing::Instrument as _;

use crate::{CredentialKey, FairPermit, FairSemaphore};

/// Threads that tenants share fairly. Clones share them.
#[derive(Debug, Clone)]
pub struct FairPool(FairSemaphore);

/// The share of one caller in a [`FairPool`].
#[derive(Debug, Clone)]
pub struct PoolShare {
    permits: FairSemaphore,
    tenant: TenantId,
    credential: Option<CredentialKey>,
}

impl FairPool {
    /// Creates a pool of at least one thread. Tenants that use none can borrow as many again.
    #[must_use]
    pub fn new(threads: usize) -> Self {
        Self(FairSemaphore::new(threads.max(1)))
    }

    #[must_use]
    pub fn share(&self, tenant: &TenantId, credential: Option<CredentialKey>) -> PoolShare {
        PoolShare {
            permits: self.0.clone(),
            tenant: tenant.clone(),
            credential,
        }
    }
}

impl PoolShare {
    /// Waits for the caller's turn, without starting a thread.
    pub async fn acquire(&self) -> FairPermit {
        self.permits.acquire(&self.tenant, self.credential).await
    }

    /// Calls `work` in the caller's turn. Dropping the future before then cancels `work`. Panics and
    /// a shutdown of the runtime reach the caller as in [`blocking`](crate::blocking()).
    ///
    /// The work starts even if the future is no longer polled, so such a future blocks no other.
    pub async fn call<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        let (finish, finished) = oneshot::channel();
        let runtime = Handle::current();
        let start = move |permit: FairPermit| {
            threads::run(&runtime, move || {
                let result = catch_unwind(AssertUnwindSafe(work));
                threads::release_to_same_thread(permit);
                let _cancelled = finish.send(result);
            });
        };
        let _request = self
            .permits
            .acquire_with_callback(&self.tenant, self.credential, start);

        let Ok(result) = finished.await else {
            // The runtime has dropped the work. It cancels this task too, which tells the caller why.
            return crate::blocking(|| resume_unwind(Box::new("the runtime is shutting down")))
                .await;
        };
        result.unwrap_or_else(|panic| resume_unwind(panic))
    }

    /// Runs `future` to its end, with each poll in one turn. It uses no thread while it waits.
    ///
    /// Dropping the returned future drops `future`, at the latest when its current poll ends. The
    /// tasks that `future` spawns run on the runtime's own threads.
    pub async fn run<T: Send + 'static>(&self, future: BoxFuture<'static, T>) -> T {
        let mut future: BoxFuture<'static, T> = Box::pin(future.in_current_span());
        let wakeup = Arc::new(Wakeup::default());
        loop {
            let waker = Waker::from(Arc::clone(&wakeup));
            match self.call(move || poll_once(future, &waker)).await {
                ControlFlow::Break(output) => return output,
                ControlFlow::Continue(pending) => future = pending,
            }
            wakeup.0.notified().await;
        }
    }
}

/// Returns the output of `future`, or the future itself if it is pending.
fn poll_once<F: Future + Unpin>(mut future: F, waker: &Waker) -> ControlFlow<F::Output, F> {
    match Pin::new(&mut future).poll(&mut Context::from_waker(waker)) {
        Poll::Ready(output) => ControlFlow::Break(output),
        Poll::Pending => ControlFlow::Continue(future),
    }
}

/// Remembers that a future was woken, even if that happens during its poll.
#[derive(Default)]
struct Wakeup(Notify);

impl Wake for Wakeup {
    fn wake(self: Arc<Self>) {
        self.0.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;
    use std::thread;
    use std::time::Duration;

    use futures::FutureExt as _;

    use super::*;
    use crate::{ErrorCode, catch_panic};

    fn share(pool: &FairPool, tenant: &str) -> PoolShare {
        pool.share(&TenantId::new(tenant).unwrap(), None)
    }

    #[tokio::test(start_paused = true)]
    async fn no_poll_runs_on_the_thread_of_the_runtime() {
        let future = async {
            let first = thread::current().id();
            tokio::task::yield_now().await;
            let second = thread::current().id();
            tokio::time::sleep(Duration::from_hours(1)).await;
            [first, second, thread::current().id()]
        };
        let threads = share(&FairPool::new(1), "a").run(future.boxed()).await;
        assert!(!threads.contains(&thread::current().id()));
    }

    #[tokio::test]
    async fn a_long_poll_delays_only_its_own_tenant() {
        let pool = FairPool::new(1);
        let (busy, other) = (share(&pool, "busy"), share(&pool, "other"));
        let barrier = Arc::new(Barrier::new(2));
        let blocked = Arc::clone(&barrier);
        let mut long = busy.run(async move { blocked.wait() }.boxed()).boxed();
        let (began, mut has_begun) = oneshot::channel();
        let mut next = busy.run(async { began.send(()) }.boxed()).boxed();
        assert!(futures::poll!(&mut long).is_pending());
        assert!(futures::poll!(&mut next).is_pending());

        assert_eq!(other.run(async { 1 }.boxed()).await, 1);
        assert!(has_begun.try_recv().is_err());
        barrier.wait();
        long.await;
        next.await.unwrap();
    }

    #[tokio::test]
    async fn a_waiting_future_uses_no_thread_and_is_dropped_with_its_caller() {
        let share = share(&FairPool::new(1), "a");
        let (alive, dropped) = oneshot::channel::<()>();
        let future = async move {
            let _alive = alive;
            std::future::pending::<()>().await;
        };
        let mut waiting = share.run(future.boxed()).boxed();
        assert!(futures::poll!(&mut waiting).is_pending());

        assert_eq!(share.call(|| 1).await, 1);
        drop(waiting);
        dropped.await.unwrap_err();
    }

    #[tokio::test]
    async fn a_panic_reaches_the_caller_and_frees_the_thread() {
        let share = share(&FairPool::new(1), "a");
        let result = catch_panic(share.call(|| -> u8 { panic!("on purpose") })).await;
        assert_eq!(result.unwrap_err().code, ErrorCode::Internal);
        assert_eq!(share.call(|| 1).await, 1);
    }
}
