//! Decides which of a worker's jobs run at the same time.
//!
//! The jobs of small tenants spend most of their time waiting for the object store, so many run at
//! once. Each job reserves an estimate of its memory from `compaction.memory_bytes`, and a large job
//! runs alone. The jobs of one tenant run one at a time, because their commits would conflict.
//!
//! An *erasure*, which is a redaction or a tenant purge, can take hours. A purge needs no memory. A
//! redaction reserves its tenant and memory for one block at a time, and takes turns with other jobs.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot, watch};
use tokio::time::{Instant, timeout_at};

const MAX_JOBS: usize = 16;
const MAX_ERASURES: usize = 4;
/// Memory that every job needs for its requests and buffers, besides its spans.
const BASE_BYTES: usize = 4 << 20;

/// The resources that the jobs of one worker share.
#[derive(Debug)]
pub(super) struct JobAdmission {
    /// The tenants that have a running job.
    tenants: watch::Sender<BTreeSet<String>>,
    /// The free memory, in KiB.
    memory: Arc<Semaphore>,
    memory_kib: u32,
    /// The number of running erasures.
    erasures: AtomicUsize,
    /// Whether the worker has capacity, but the control plane has no job for it.
    is_queue_empty: watch::Sender<bool>,
}

/// The resources of one job. Dropping the reservation releases them.
#[derive(Debug)]
pub(super) struct JobReservation {
    admission: Arc<JobAdmission>,
    tenant: OnceLock<String>,
    memory: Mutex<Option<OwnedSemaphorePermit>>,
    /// Dropped once the job has memory, or is admitted as an erasure.
    admitted: Mutex<Option<oneshot::Sender<()>>>,
    is_erasure: AtomicBool,
    /// Until when the job's next turn waits for other jobs.
    next_turn: Mutex<Instant>,
}

/// The resources for one step of an erasure. Dropping the turn releases them.
#[derive(Debug)]
pub(super) struct ErasureTurn<'a> {
    job: &'a JobReservation,
    began: Instant,
    _resources: JobReservation,
}

impl JobAdmission {
    pub(super) fn new(memory_bytes: usize) -> Arc<Self> {
        let memory_kib = to_kib(memory_bytes).max(1);
        Arc::new(Self {
            tenants: watch::Sender::default(),
            memory: Arc::new(Semaphore::new(memory_kib as usize)),
            memory_kib,
            erasures: AtomicUsize::new(0),
            is_queue_empty: watch::Sender::new(true),
        })
    }

    /// Returns an empty reservation, and a future that completes when the job is admitted or has
    /// ended. All reservations must be used in one task.
    pub(super) fn new_reservation(
        self: &Arc<Self>,
    ) -> (JobReservation, impl Future<Output = ()> + use<>) {
        let (sender, receiver) = oneshot::channel();
        let reservation = JobReservation {
            admission: Arc::clone(self),
            tenant: OnceLock::new(),
            memory: Mutex::default(),
            admitted: Mutex::new(Some(sender)),
            is_erasure: AtomicBool::new(false),
            next_turn: Mutex::new(Instant::now()),
        };
        (reservation, async { receiver.await.unwrap_or_default() })
    }

    /// Waits until another small job could start.
    pub(super) async fn wait_for_capacity(&self) {
        self.wait_for_tenants(|running| running.len() < MAX_JOBS)
            .await;
        drop(self.acquire_memory(self.job_kib(0)).await);
    }

    pub(super) fn has_capacity_for_erasure(&self) -> bool {
        self.erasures.load(Ordering::Relaxed) < MAX_ERASURES
    }

    pub(super) fn set_queue_empty(&self, is_empty: bool) {
        self.is_queue_empty.send_replace(is_empty);
    }

    async fn wait_for_tenants(&self, is_ready: impl FnMut(&BTreeSet<String>) -> bool) {
        let mut running = self.tenants.subscribe();
        let ready = running.wait_for(is_ready).await;
        drop(ready.expect("the sender is a field of `self`"));
    }

    /// Returns the memory to reserve for a job whose data takes `bytes`. A larger job than the
    /// budget gets all of it, and streams its data.
    fn job_kib(&self, bytes: usize) -> u32 {
        to_kib(bytes.saturating_add(BASE_BYTES)).min(self.memory_kib)
    }

    async fn acquire_memory(&self, kib: u32) -> OwnedSemaphorePermit {
        let permit = Arc::clone(&self.memory).acquire_many_owned(kib).await;
        permit.expect("the semaphore is never closed")
    }
}

impl JobReservation {
    /// Waits until no other job of `tenant` runs, and keeps further ones waiting.
    pub(super) async fn reserve_tenant(&self, tenant: &str) {
        let admission = &self.admission;
        admission
            .wait_for_tenants(|running| !running.contains(tenant))
            .await;

        let tenant = self.tenant.get_or_init(|| tenant.to_owned());
        admission
            .tenants
            .send_if_modified(|running| running.insert(tenant.clone()));
    }

    /// Waits until the job has memory for `bytes` of data. The job keeps it until it ends.
    pub(super) async fn reserve_memory(&self, bytes: usize) {
        let needed = self.admission.job_kib(bytes);
        let reserved = self.memory.lock().as_ref().map_or(0, |it| it.num_permits());
        if reserved >= needed as usize {
            return;
        }

        // Release the memory first, so that two growing jobs cannot wait for each other.
        *self.memory.lock() = None;
        let permit = self.admission.acquire_memory(needed).await;
        *self.memory.lock() = Some(permit);
        *self.admitted.lock() = None;
    }

    /// Admits the job as an erasure, which has no resources between its turns.
    pub(super) fn admit_erasure(&self) {
        if !self.is_erasure.swap(true, Ordering::Relaxed) {
            self.admission.erasures.fetch_add(1, Ordering::Relaxed);
        }
        *self.admitted.lock() = None;
    }

    /// Reserves `tenant` and memory for `bytes` of data, for one step of an erasure. If other jobs
    /// are waiting, first leaves them as much time as the previous step took.
    pub(super) async fn take_turn(&self, tenant: &str, bytes: usize) -> ErasureTurn<'_> {
        // Let the jobs run that wait for what the previous turn has released.
        tokio::task::yield_now().await;
        let next_turn = *self.next_turn.lock();
        let mut queue = self.admission.is_queue_empty.subscribe();
        drop(timeout_at(next_turn, queue.wait_for(|is_empty| *is_empty)).await);

        let (resources, _) = self.admission.new_reservation();
        resources.reserve_tenant(tenant).await;
        resources.reserve_memory(bytes).await;
        ErasureTurn {
            job: self,
            began: Instant::now(),
            _resources: resources,
        }
    }
}

impl Drop for ErasureTurn<'_> {
    fn drop(&mut self) {
        *self.job.next_turn.lock() = Instant::now() + self.began.elapsed();
    }
}

impl Drop for JobReservation {
    fn drop(&mut self) {
        if *self.is_erasure.get_mut() {
            self.admission.erasures.fetch_sub(1, Ordering::Relaxed);
        }
        if let Some(tenant) = self.tenant.get() {
            self.admission
                .tenants
                .send_if_modified(|running| running.remove(tenant));
        }
    }
}

fn to_kib(bytes: usize) -> u32 {
    u32::try_from(bytes >> 10).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures::{FutureExt as _, poll};

    use super::*;

    const MIB: usize = 1 << 20;

    /// Starts a job whose data takes `bytes`.
    async fn start(admission: &Arc<JobAdmission>, tenant: &str, bytes: usize) -> JobReservation {
        let (job, admitted) = admission.new_reservation();
        job.reserve_tenant(tenant).await;
        job.reserve_memory(bytes).await;
        admitted.await;
        job
    }

    #[tokio::test]
    async fn jobs_run_at_once_up_to_the_limits_of_count_and_memory() {
        for (budget, bytes, expected) in
            [(512, 0, MAX_JOBS), (100, 16, 5), (100, 500, 1), (1, 0, 1)]
        {
            let admission = JobAdmission::new(budget * MIB);
            let mut jobs = Vec::new();
            while tokio::task::unconstrained(admission.wait_for_capacity())
                .now_or_never()
                .is_some()
            {
                jobs.push(start(&admission, &format!("t{}", jobs.len()), bytes * MIB).await);
            }
            assert_eq!(jobs.len(), expected);

            jobs.pop();
            admission.wait_for_capacity().await;
        }
    }

    #[tokio::test]
    async fn the_jobs_of_one_tenant_run_one_at_a_time() {
        let admission = JobAdmission::new(100 * MIB);
        let first = start(&admission, "a", 0).await;
        let mut second = pin!(start(&admission, "a", 0));
        assert!(poll!(&mut second).is_pending());
        drop(first);
        second.await;
    }

    #[tokio::test]
    async fn two_jobs_that_grow_to_the_whole_budget_take_turns() {
        let admission = JobAdmission::new(100 * MIB);
        let first = start(&admission, "a", 0).await;
        let second = start(&admission, "b", 0).await;

        let mut first_grown = Box::pin(first.reserve_memory(usize::MAX));
        let mut second_grown = pin!(second.reserve_memory(usize::MAX));
        assert!(poll!(&mut first_grown).is_pending());
        assert!(poll!(&mut second_grown).is_pending());
        first_grown.await;
        assert!(poll!(&mut second_grown).is_pending());
        drop(first);
        second_grown.await;
    }

    #[tokio::test(start_paused = true)]
    async fn a_redaction_leaves_half_of_the_time_to_waiting_jobs() {
        let step = std::time::Duration::from_secs(60);
        for (is_queue_empty, steps) in [(true, 3), (false, 5)] {
            let admission = JobAdmission::new(100 * MIB);
            admission.set_queue_empty(is_queue_empty);
            let (redaction, admitted) = admission.new_reservation();
            redaction.admit_erasure();
            admitted.await;

            let began = Instant::now();
            for _ in 0..3 {
                let turn = redaction.take_turn("a", usize::MAX).await;
                let mut other = pin!(start(&admission, "a", usize::MAX));
                assert!(poll!(&mut other).is_pending());
                tokio::time::sleep(step).await;
                drop(turn);
                other.await;
            }
            assert_eq!(began.elapsed().as_secs(), steps * step.as_secs());
        }
    }
}
