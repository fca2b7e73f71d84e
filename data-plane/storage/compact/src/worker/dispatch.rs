//! Leases jobs for as long as the worker has capacity for them.
//!
//! The worker leases a job only once the previous one has its memory. It therefore holds at most one
//! job that it cannot start, and leaves the others to other workers.

use std::convert::Infallible;
use std::sync::Arc;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use futures::{StreamExt as _, stream};
use takt_follower::ControlChannel;
use takt_kit::Tasks;
use takt_wire::takt::control::log::v1::job_payload::Kind;
use takt_wire::takt::control::v1 as wire;
use tokio::time::Instant;

use super::admission::JobAdmission;
use super::{CompactionWorker, run_until_stopped};

/// The kinds of jobs that the worker leases from the control plane.
const KINDS: &[&str] = &[
    "index",
    "compaction",
    "retention",
    "redaction",
    "tenant_purge",
];
const KINDS_EXCEPT_INDEX: &[&str] = KINDS.split_at(1).1;
const ERASURE_KINDS: &[&str] = &["redaction", "tenant_purge"];

/// Divides the worker's time between index jobs and merges.
///
/// Index jobs have a higher priority, and with many tenants one is always due. So the two kinds take
/// turns, and a turn lasts as long as the previous job kept the worker from leasing another.
#[derive(Debug)]
struct Turn {
    is_for_merges: bool,
    ends: Instant,
}

impl Turn {
    fn for_index_jobs() -> Self {
        Self {
            is_for_merges: false,
            ends: Instant::now(),
        }
    }

    fn kinds(&self) -> &'static [&'static str] {
        if self.is_for_merges {
            KINDS_EXCEPT_INDEX
        } else {
            KINDS
        }
    }

    /// Records that a merge or an index job has occupied the worker since `leased_at`.
    fn record_job(&mut self, is_merge: bool, leased_at: Instant) {
        let now = Instant::now();
        if is_merge != self.is_for_merges || now >= self.ends {
            self.is_for_merges = !is_merge;
            self.ends = now + (now - leased_at);
        }
    }
}

/// The job that the worker has leased last.
struct LastJob {
    kind: Option<Kind>,
    leased_at: Instant,
    /// Completes when the job has its memory, or has ended.
    admitted: BoxFuture<'static, ()>,
}

struct Dispatcher<'a, S> {
    worker: &'a CompactionWorker<S>,
    tasks: &'a Tasks,
    admission: Arc<JobAdmission>,
    turn: Turn,
    last_job: Option<LastJob>,
}

impl<S: ControlChannel> CompactionWorker<S> {
    /// Leases and runs jobs until shutdown. A job that shutdown interrupts is left for another worker to retry.
    ///
    /// # Errors
    /// Never.
    pub(crate) async fn run(self, tasks: Tasks) -> Result<(), Infallible> {
        let dispatcher = Dispatcher {
            worker: &self,
            tasks: &tasks,
            admission: JobAdmission::new(self.parts.settings.memory_bytes),
            turn: Turn::for_index_jobs(),
            last_job: None,
        };
        let jobs = stream::unfold(dispatcher, |mut dispatcher| async move {
            let job = dispatcher.next_job().await?;
            Some((job, dispatcher))
        });
        jobs.for_each_concurrent(None, std::convert::identity)
            .boxed()
            .await;
        Ok(())
    }
}

impl<S: ControlChannel> Dispatcher<'_, S> {
    /// Waits for capacity and for a job, and returns the future that runs it. Returns `None` if
    /// shutdown has begun.
    async fn next_job(&mut self) -> Option<BoxFuture<'static, ()>> {
        self.admission.set_queue_empty(false);
        run_until_stopped(self.tasks, self.wait_for_capacity()).await?;
        let job = self.lease_next().await?;

        let (reservation, admitted) = self.admission.new_reservation();
        self.last_job = Some(LastJob {
            kind: job.payload.clone().and_then(|payload| payload.kind),
            leased_at: Instant::now(),
            admitted: admitted.boxed(),
        });
        let worker = CompactionWorker {
            reservation: Arc::new(reservation),
            ..self.worker.clone()
        };
        let tasks = self.tasks.clone();
        Some(async move { worker.run_and_report(&job, &tasks).await }.boxed())
    }

    async fn wait_for_capacity(&mut self) {
        let Some(last) = self.last_job.take() else {
            return;
        };
        last.admitted.await;
        self.admission.wait_for_capacity().await;

        match last.kind {
            Some(Kind::Index(_)) => self.turn.record_job(false, last.leased_at),
            Some(Kind::Compaction(_)) => self.turn.record_job(true, last.leased_at),
            _ => {}
        }
    }

    async fn lease_next(&mut self) -> Option<wire::LeasedJob> {
        let poll_interval = self.worker.parts.settings.poll_interval;
        loop {
            let mut kinds = self.turn.kinds().to_vec();
            if !self.admission.has_capacity_for_erasure() {
                kinds.retain(|kind| !ERASURE_KINDS.contains(kind));
            }
            let pause = match self.worker.lease_job(&kinds, self.tasks).await? {
                Ok(Some(job)) => return Some(job),
                Ok(None) if self.turn.is_for_merges => {
                    self.turn = Turn::for_index_jobs();
                    continue;
                }
                Ok(None) => poll_interval,
                Err(status) => {
                    tracing::debug!(%status, "cannot get the next job from the control plane");
                    2 * poll_interval
                }
            };
            self.admission.set_queue_empty(true);
            run_until_stopped(self.tasks, tokio::time::sleep(pause)).await?;
            self.admission.set_queue_empty(false);
            // A running job may have grown meanwhile.
            run_until_stopped(self.tasks, self.admission.wait_for_capacity()).await?;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_backlog_of_long_merges_leaves_half_of_the_time_to_short_index_jobs() {
        let start = Instant::now();
        let mut turn = Turn::for_index_jobs();
        let mut index_jobs = 0;
        while start.elapsed() < Duration::from_mins(12) {
            let leased_at = Instant::now();
            let is_merge = !turn.kinds().contains(&"index");
            tokio::time::advance(Duration::from_secs(if is_merge { 180 } else { 1 })).await;
            turn.record_job(is_merge, leased_at);
            index_jobs += usize::from(!is_merge);
        }
        assert_eq!(index_jobs, 360);
    }
}
