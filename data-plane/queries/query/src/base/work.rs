//! The resources of queries: worker threads that tenants share fairly, memory, admission and deadlines.
//!
//! A query stops when its client disconnects. CPU time is measured on the worker threads.

mod admission;
mod memory;
mod partial_reasons;

use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use std::vec::IntoIter;

use futures::future::BoxFuture;
use futures::stream::{self, Buffered, Iter, StreamExt as _};
use parking_lot::Mutex;
use takt_engine::{Bitmap, EvalAborted, EvalContext};
use takt_kit::clock::thread_cpu_time;
use takt_kit::{FairPermit, FairPool, PoolShare};
use takt_model::TimeRange;
use takt_recent::ReadUsage;
use takt_trace::{Segment, SpanColumns};
use tokio::sync::RwLock;
use tokio::task::JoinError;
use tokio::time::Instant;

use super::bill::UsageRecorder;
use super::error::QueryError;
pub(crate) use admission::{AdmissionControl, QueryPermit};
pub use memory::MemoryLease;
use memory::MemoryWait;
pub(crate) use memory::QueryMemory;
use partial_reasons::PartialResultReasons;

/// Work on less data is too short to delay other requests, and would mostly wait for a worker.
const LARGE_INPUT_BYTES: usize = 256 << 10;

/// The worker threads that all queries share. Waiting tenants are served round-robin.
#[derive(Debug, Clone)]
pub struct WorkerPool(FairPool);

impl WorkerPool {
    pub(crate) fn new(count: usize) -> Self {
        Self(FairPool::new(count))
    }

    fn share(&self, handle: &QueryHandle) -> PoolShare {
        let budget = handle.query.memory.budget_handle();
        self.0.share(budget.tenant(), budget.credential())
    }

    /// Waits for a permit of the pool, without starting a thread.
    pub(crate) async fn acquire_permit(&self, handle: &QueryHandle) -> FairPermit {
        self.share(handle).acquire().await
    }

    /// Runs `work` on a worker thread once a permit is free, and counts its CPU time. Dropping the future before then cancels `work`.
    ///
    /// The work starts even if the future is not being polled. A streamed query does not poll its jobs while it builds a message;
    /// if they held permits meanwhile, the message would wait for a worker forever.
    pub async fn spawn<T: Send + 'static>(
        &self,
        handle: &QueryHandle,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, JoinError> {
        let (share, handle) = (self.share(handle), handle.clone());
        // Dropping the last handle bills the query, which thus happens before the caller has its result.
        let timed = move || {
            let began = thread_cpu_time();
            let result = catch_unwind(AssertUnwindSafe(work));
            handle.add_cpu_time(thread_cpu_time().saturating_sub(began));
            result
        };
        // Erasing the type keeps the futures of whole queries within the compiler's recursion limit.
        let call: BoxFuture<'_, _> = Box::pin(share.call(timed));
        match call.await {
            Ok(result) => Ok(result),
            // Only a task can create a `JoinError`.
            Err(panic) => takt_kit::spawn_blocking(|| resume_unwind(panic)).await,
        }
    }

    /// Like [`spawn`](Self::spawn), but skips `work` if the query has ended. `work` should check `should_continue` and stop early.
    pub async fn run<T: Send + 'static>(
        &self,
        handle: &QueryHandle,
        work: impl FnOnce(&QueryHandle) -> Result<T, QueryError> + Send + 'static,
    ) -> Result<T, QueryError> {
        let own = handle.clone();
        let done = self.spawn(handle, move || match own.should_continue() {
            true => work(&own),
            false => Err(QueryError::Cancelled),
        });
        done.await.map_err(|error| match error.is_cancelled() {
            true => QueryError::Cancelled,
            false => QueryError::Internal(format!("a query worker stopped unexpectedly: {error}")),
        })?
    }

    /// [Runs](Self::run) `work` on a worker if its input of `bytes` is large, and otherwise at once.
    ///
    /// Only a worker's CPU time is billed, and the caller may be on a thread of the runtime.
    pub async fn run_if_large<T: Send + 'static>(
        &self,
        handle: &QueryHandle,
        bytes: usize,
        work: impl FnOnce() -> Result<T, QueryError> + Send + 'static,
    ) -> Result<T, QueryError> {
        if bytes < LARGE_INPUT_BYTES {
            return work();
        }
        self.run(handle, |_| work()).await
    }

    /// [Runs](Self::run) `work` on the columns of a live segment.
    pub async fn run_on_segment<T: Send + 'static>(
        &self,
        segment: &Segment,
        handle: &QueryHandle,
        work: impl FnOnce(&SpanColumns, &QueryHandle) -> Result<T, QueryError> + Send + 'static,
    ) -> Result<T, QueryError> {
        let segment = segment.clone();
        self.run(handle, move |handle| work(segment.columns(), handle))
            .await
    }
}

/// Runs up to `concurrency` jobs concurrently, and yields their results in order.
pub fn buffered_in_order<T>(
    jobs: Vec<JobFuture<'_, T>>,
    concurrency: usize,
) -> Buffered<Iter<IntoIter<JobFuture<'_, T>>>> {
    stream::iter(jobs).buffered(concurrency.max(1))
}

/// Runs up to `concurrency` reads concurrently, and returns the results of all of them in order.
pub(crate) async fn join_in_order<T>(reads: Vec<BoxFuture<'_, T>>, concurrency: usize) -> Vec<T> {
    let results = stream::iter(reads).buffered(concurrency.max(1));
    results.collect().await
}

/// The future of one job. Boxed, so that a list of jobs has no closure in its type.
pub type JobFuture<'a, T> = BoxFuture<'a, Result<T, QueryError>>;

/// A handle to a running query. Jobs use it to reserve memory, check for cancellation and report missing data.
#[derive(Debug, Clone)]
pub struct QueryHandle {
    query: Arc<QueryState>,
    is_unattributed: bool,
}

#[derive(Debug)]
struct QueryState {
    memory: QueryMemory,
    is_active: AtomicBool,
    partial_reasons: Mutex<PartialResultReasons>,
    /// Memory reservations that last until the query ends.
    leases: Mutex<Vec<MemoryLease>>,
    /// CPU time used by the query's jobs, in nanoseconds.
    cpu: AtomicU64,
    /// Bills the CPU time. `None` if usage is not metered, or is billed by the calling process.
    usage: Option<UsageRecorder>,
    /// Every job holds this lock for reading. A job that ran out of memory holds it for writing, so that its retry runs alone.
    turns: RwLock<()>,
}

/// Bills the CPU time when the last job has ended, even if the query was cancelled.
impl Drop for QueryState {
    fn drop(&mut self) {
        if let Some(bill) = &self.usage {
            bill.add(ReadUsage::QueriedCpuNanoseconds, *self.cpu.get_mut());
        }
    }
}

impl QueryHandle {
    /// Whether the client is still waiting for the result.
    pub fn should_continue(&self) -> bool {
        self.query.is_active.load(Ordering::Relaxed)
    }

    /// Adds CPU time that this or another process spent on the query.
    pub(crate) fn add_cpu_time(&self, time: Duration) {
        let time = u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
        self.query.cpu.fetch_add(time, Ordering::Relaxed);
    }

    /// Returns the CPU time that the query has used so far, in nanoseconds.
    pub(crate) fn cpu_nanoseconds(&self) -> u64 {
        self.query.cpu.load(Ordering::Relaxed)
    }

    /// Runs a job. If it is short of memory, here or in another process, runs it again without the query's other jobs, and waits
    /// briefly for other queries to release memory. `job` must not call this function itself.
    ///
    /// # Errors
    /// The error of the last attempt.
    pub async fn retry_for_memory<'a, T>(
        &self,
        job: impl Fn() -> JobFuture<'a, T>,
    ) -> Result<T, QueryError> {
        let shared = self.query.turns.read().await;
        match job().await {
            Err(error)
                if error.is_memory_shortage() || matches!(error, QueryError::QueryTooLarge(_)) =>
            {
                drop(shared)
            }
            result => return result,
        }
        let (_alone, mut wait) = (self.query.turns.write().await, MemoryWait::begin());
        loop {
            match job().await {
                Err(error) => wait.pause(error, &self.query.memory).await?,
                done => return done,
            }
        }
    }

    /// Returns an empty reservation in the query's memory.
    pub fn new_memory_lease(&self) -> MemoryLease {
        match self.is_unattributed {
            true => self.query.memory.lease_without_query_limit(),
            false => self.query.memory.new_lease(),
        }
    }

    /// Returns a handle whose reservations count only toward the shared memory budget. Used to scan hidden spans, because
    /// hitting the per-query limit would reveal how many there are.
    pub(crate) fn without_query_memory_limit(&self) -> Self {
        Self {
            query: Arc::clone(&self.query),
            is_unattributed: true,
        }
    }

    /// Keeps a memory reservation until the query ends.
    pub fn retain_lease(&self, lease: MemoryLease) {
        self.query.leases.lock().push(lease);
    }
}

/// Calls `work` with an `EvalContext` for this query, and converts an abort into a memory or cancellation error.
pub(crate) fn with_eval_context<T>(
    window: TimeRange,
    skip: Option<&Bitmap>,
    handle: &QueryHandle,
    work: impl FnOnce(&EvalContext<'_>) -> Result<T, EvalAborted>,
) -> Result<T, QueryError> {
    let refused = RefCell::new(None);
    let lease = RefCell::new(handle.new_memory_lease());
    let result = work(&EvalContext {
        window,
        skip,
        keep_going: &|| handle.should_continue(),
        try_reserve: &|bytes| match lease.borrow_mut().resize(bytes) {
            Ok(()) => true,
            Err(failure) => {
                *refused.borrow_mut() = Some(failure);
                false
            }
        },
    });
    result.map_err(|stopped| match stopped {
        EvalAborted::OverBudget => refused.take().unwrap_or(QueryError::Cancelled),
        EvalAborted::Cancelled => QueryError::Cancelled,
    })
}

/// The owner of a running query. Dropping it cancels the query.
#[derive(Debug)]
pub struct RunningQuery(QueryHandle);

impl RunningQuery {
    pub(crate) fn new(memory: QueryMemory, usage: Option<UsageRecorder>) -> Self {
        let query = QueryState {
            cpu: AtomicU64::new(0),
            usage,
            memory,
            is_active: AtomicBool::new(true),
            partial_reasons: Mutex::default(),
            leases: Mutex::default(),
            turns: RwLock::default(),
        };
        Self(QueryHandle {
            query: Arc::new(query),
            is_unattributed: false,
        })
    }

    pub fn handle(&self) -> &QueryHandle {
        &self.0
    }
}

impl Drop for RunningQuery {
    fn drop(&mut self) {
        self.0.query.is_active.store(false, Ordering::Relaxed);
    }
}

/// The time limit of a query.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Deadline(Option<Instant>);

impl Deadline {
    pub(crate) const NONE: Self = Self(None);

    /// Returns the deadline that is `limit` from now. Zero means no deadline.
    pub(crate) fn after(limit: Duration) -> Self {
        Self((!limit.is_zero()).then(|| Instant::now() + limit))
    }

    /// Returns the result of `work`, or [`QueryError::TimedOut`].
    pub(crate) async fn run<T>(
        self,
        work: impl Future<Output = Result<T, QueryError>>,
    ) -> Result<T, QueryError> {
        match self.0 {
            None => work.await,
            Some(end) => tokio::time::timeout_at(end, work)
                .await
                .unwrap_or(Err(QueryError::TimedOut)),
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use takt_kit::FairBudget;
    use takt_model::TenantId;

    use super::*;

    pub(super) fn running() -> RunningQuery {
        let memory = QueryMemory::new(
            &FairBudget::new(1, 0),
            TenantId::for_single_tenant_mode(),
            None,
            1,
        );
        RunningQuery::new(memory, None)
    }

    #[tokio::test]
    async fn time_on_processors_counts_and_waiting_does_not() {
        let (workers, running) = (WorkerPool::new(1), running());
        let handle = running.handle();
        let wait = |_: &QueryHandle| {
            std::thread::park_timeout(Duration::from_millis(100));
            Ok(())
        };
        workers.run(handle, wait).await.unwrap();
        let waited = Duration::from_nanos(handle.cpu_nanoseconds());
        assert!(waited < Duration::from_millis(50), "{waited:?}");
        let work = |_: &QueryHandle| {
            let began = thread_cpu_time();
            while thread_cpu_time() - began < Duration::from_millis(60) {}
            Ok(())
        };
        workers.run(handle, work).await.unwrap();
        let took = Duration::from_nanos(handle.cpu_nanoseconds()) - waited;
        assert!(took >= Duration::from_millis(60), "{took:?}");
    }

    #[tokio::test]
    async fn pieces_that_are_not_polled_do_not_hold_their_turns() {
        let (workers, running) = (WorkerPool::new(1), running());
        let handle = running.handle();
        let busy = workers.acquire_permit(handle).await;
        let mut piece = workers.run(handle, |_| Ok("piece")).boxed();
        assert!(futures::poll!(&mut piece).is_pending());
        drop(busy);
        let message = workers.run(handle, |_| Ok("message"));
        let message = tokio::time::timeout(Duration::from_secs(30), message).await;
        assert_eq!(message.expect("no deadlock").unwrap(), "message");
        assert_eq!(piece.await.unwrap(), "piece");
    }

    #[tokio::test]
    async fn only_work_on_large_inputs_waits_for_a_worker() {
        let (workers, running) = (WorkerPool::new(1), running());
        let run = |bytes| workers.run_if_large(running.handle(), bytes, move || Ok(bytes));
        let busy = workers.acquire_permit(running.handle()).await;

        assert_eq!(run(100).now_or_never().unwrap().unwrap(), 100);
        let mut large = run(LARGE_INPUT_BYTES).boxed();
        assert!(futures::poll!(&mut large).is_pending());
        drop(busy);
        assert_eq!(large.await.unwrap(), LARGE_INPUT_BYTES);
    }

    #[tokio::test]
    async fn waiting_jobs_run_on_one_thread_even_after_a_panic() {
        let (workers, running) = (WorkerPool::new(1), running());
        let busy = workers.acquire_permit(running.handle()).await;
        let job = |panics: bool| {
            workers.spawn(running.handle(), move || {
                assert!(!panics, "this job fails");
                std::thread::current().id()
            })
        };
        let mut jobs = futures::future::join_all([false, true, false, false].map(job));
        assert!(futures::poll!(&mut jobs).is_pending());
        drop(busy);
        let mut threads = jobs.await;
        assert!(threads.remove(1).unwrap_err().is_panic());
        let threads = Vec::from_iter(threads.into_iter().map(Result::unwrap));
        assert_eq!(threads, [threads[0]; 3]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_job_waits_briefly_for_the_memory_of_other_queries() {
        let all = FairBudget::new(100, 0);
        let query = || {
            RunningQuery::new(
                QueryMemory::new(&all, TenantId::for_single_tenant_mode(), None, 80),
                None,
            )
        };
        let (other, own) = (query(), query());
        let job = |bytes: usize| {
            let handle = own.handle();
            handle.retry_for_memory(move || {
                let hold = async move {
                    let mut lease = handle.new_memory_lease();
                    lease.resize(bytes)?;
                    tokio::time::sleep(Duration::from_secs(60)).await;
                    Ok(())
                };
                hold.boxed()
            })
        };
        // Jobs that do not fit in the query's own limit together take turns.
        futures::try_join!(job(60), job(60), job(60)).unwrap();
        assert!(matches!(job(81).await, Err(QueryError::QueryTooLarge(80))));

        let mut held = other.handle().new_memory_lease();
        held.resize(70).unwrap();
        assert!(matches!(job(60).await, Err(QueryError::Memory(_))));
        let release = async {
            tokio::time::sleep(Duration::from_secs(1)).await;
            drop(held);
        };
        futures::join!(job(60), release).0.unwrap();
    }

    #[tokio::test]
    async fn work_nobody_waits_for_is_not_begun() {
        let workers = WorkerPool::new(1);
        let running = running();
        let handle = running.handle().clone();
        assert!(
            workers
                .run(&handle, |handle| Ok(handle.should_continue()))
                .await
                .unwrap()
        );
        drop(running);
        assert!(matches!(
            workers.run(&handle, |_| Ok(())).await,
            Err(QueryError::Cancelled)
        ));
    }
}
