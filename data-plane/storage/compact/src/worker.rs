//! The compaction worker: leases maintenance jobs from the control plane and runs them.

mod admission;
mod dispatch;
mod expire;
mod index;
#[cfg(test)]
mod lease_tests;
mod redact;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use takt_block::BlockMeta;
use takt_follower::{ControlChannel, TenantState};
use takt_kit::Tasks;
use takt_model::{BlockFormat, BlockId, TenantId, UnixNano};
use takt_placement::FlushScope;
use takt_store::{BlockDisposal, TenantBlocks};
use takt_wire::takt::control::log::v1 as log;
use takt_wire::takt::control::log::v1::job_payload::Kind;
use takt_wire::takt::control::v1 as wire;
use takt_wire::takt::control::v1::record_purge_request::Step;
use uuid::Uuid;

use self::admission::{JobAdmission, JobReservation};
use crate::control::TTL;
use crate::job_memory;
use crate::plan::rewrite_memory;
use crate::rewrite::{RewriteError, RewriteOptions, stored_bytes};
use crate::{CompactorContext, JobClient, SpanFilterFn};

/// How long shutdown waits for the response to a lease request.
const LEASE_WAIT_AT_SHUTDOWN: Duration = Duration::from_secs(2);
/// Number of blocks that a tenant purge deletes between two progress reports.
const PURGED_AT_ONCE: usize = 100;
/// Maximum number of remaining copies that a job's error names. The control plane stores only a short message.
const MAX_NAMED_COPIES: usize = 3;

/// Why a job failed.
#[derive(Debug, thiserror::Error)]
enum JobError {
    #[error(transparent)]
    Rewrite(#[from] RewriteError),
    /// A failure that a retry cannot fix.
    #[error("{0}")]
    Permanent(String),
    #[error("{0}")]
    Retryable(String),
    #[error("cannot report to the control plane: {0}")]
    Control(Box<tonic::Status>),
}

impl From<takt_lifecycle::Error> for JobError {
    fn from(error: takt_lifecycle::Error) -> Self {
        Self::Retryable(error.to_string())
    }
}

impl From<takt_store::Error> for JobError {
    fn from(error: takt_store::Error) -> Self {
        Self::Rewrite(error.into())
    }
}

/// Descriptions of the copies of a tenant's spans that a job cannot remove.
#[derive(Debug)]
struct RemainingCopies(Vec<String>);

impl RemainingCopies {
    fn ensure_none(&self) -> Result<(), JobError> {
        let count = self.0.len();
        if count == 0 {
            return Ok(());
        }
        Err(JobError::Retryable(format!(
            "spans may remain in places that the job cannot clean up ({count} in total); fix each, then run `takt ctl job retry`: {}",
            self.0[..count.min(MAX_NAMED_COPIES)].join("; ")
        )))
    }
}

/// Leases maintenance jobs from the control plane and runs them.
#[derive(Debug, Clone)]
pub(crate) struct CompactionWorker<S> {
    parts: CompactorContext,
    control: JobClient<S>,
    is_for_dropped_traces: bool,
    rebuilds: Arc<index::RebuildThrottle>,
    /// The resources of the current job. Each job runs on its own copy of the worker.
    reservation: Arc<JobReservation>,
}

/// The progress of a running job, counted in blocks or index steps.
#[derive(Debug, Default)]
struct ProgressCounter {
    done: AtomicU64,
    total: AtomicU64,
}

impl ProgressCounter {
    fn reset(&self, total: usize) {
        self.total.store(total as u64, Ordering::Relaxed);
        self.done.store(0, Ordering::Relaxed);
    }

    fn increment(&self) {
        self.done.fetch_add(1, Ordering::Relaxed);
    }
}

/// Returns the output of `work`, or `None` if shutdown begins first.
async fn run_until_stopped<T>(tasks: &Tasks, work: impl Future<Output = T>) -> Option<T> {
    tokio::select! {
        biased;
        () = tasks.stopped() => None,
        done = work => Some(done),
    }
}

impl<S: ControlChannel> CompactionWorker<S> {
    pub(crate) fn new(parts: CompactorContext, control: JobClient<S>) -> Self {
        let (reservation, _) = JobAdmission::new(parts.settings.memory_bytes).new_reservation();
        Self {
            reservation: Arc::new(reservation),
            parts,
            control,
            is_for_dropped_traces: false,
            rebuilds: Arc::new(index::RebuildThrottle::new()),
        }
    }

    /// Requests a job of one of `kinds`. Returns `None` if shutdown has begun.
    ///
    /// Shutdown waits briefly for a request that was already sent. The control plane may have granted it, and no other worker
    /// could run that job until the lease expires.
    async fn lease_job(
        &self,
        kinds: &[&str],
        tasks: &Tasks,
    ) -> Option<Result<Option<wire::LeasedJob>, tonic::Status>> {
        let store = self.parts.catalogue.store();
        run_until_stopped(tasks, store.access().wait_until_owner()).await?;
        let mut kinds = kinds.to_vec();
        if !run_until_stopped(tasks, self.may_lease_purge()).await? {
            kinds.retain(|kind| *kind != "tenant_purge");
        }

        let deadline = async {
            tasks.stopped().await;
            tokio::time::sleep(LEASE_WAIT_AT_SHUTDOWN).await;
        };
        tokio::select! {
            leased = self.control.lease_job(&kinds) => Some(leased),
            () = deadline => None,
        }
    }

    async fn may_lease_purge(&self) -> bool {
        let purges = self.parts.view.load().purges();
        let checked = Box::pin(self.parts.may_lease_purge(&purges)).await;
        checked.unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot confirm the end of a deleted tenant's grace period; retrying");
            false
        })
    }

    /// Runs a job while renewing its lease, and reports the result to the control plane. Abandons the job if the lease is lost.
    async fn run_and_report(&self, job: &wire::LeasedJob, tasks: &Tasks) {
        let progress = ProgressCounter::default();
        let ended = {
            let mut work = std::pin::pin!(self.admit_and_execute_job(job, &progress));
            let mut stopped = std::pin::pin!(tasks.stopped());
            loop {
                tokio::select! {
                    biased;
                    // Fail the job, so that another worker need not wait for the lease to expire.
                    () = &mut stopped => break Err(JobError::Retryable("the process stopped".to_owned())),
                    ended = &mut work => break ended,
                    () = tokio::time::sleep(TTL / 4) => {}
                }
                let (done, total) = (&progress.done, &progress.total);
                let (done, total) = (done.load(Ordering::Relaxed), total.load(Ordering::Relaxed));
                if let Err(status) = self.control.report_progress(job, done, total).await
                    && status.code() != tonic::Code::Unavailable
                {
                    tracing::warn!(job = job.job, %status, "this worker lost the lease on a job, so the control plane may give the job to another worker");
                    return;
                }
            }
        };
        let report = match ended {
            Ok(result) => {
                tracing::info!(
                    job = job.job,
                    tenant = job.tenant,
                    traces = result.traces,
                    bytes_read = result.bytes_read,
                    bytes_written = result.bytes_written,
                    deleted = result.objects_deleted,
                    "job done"
                );
                let completed = self.control.complete_job(job, result).await;
                if completed.is_ok() {
                    self.delete_criteria(job).await;
                }
                completed
            }
            Err(error) => {
                self.parts.metrics.errors.inc();
                tracing::warn!(job = job.job, tenant = job.tenant, %error, "job failed");
                let permanent = matches!(
                    error,
                    JobError::Permanent(_)
                        | JobError::Rewrite(RewriteError::Store(takt_store::Error::Foreign(_)))
                );
                let error = error.to_string();
                self.control.fail_job(job, &error, permanent).await
            }
        };
        if let Err(status) = report {
            tracing::warn!(job = job.job, %status, "cannot report a job's result to the control plane");
        }
    }

    async fn admit_and_execute_job(
        &self,
        job: &wire::LeasedJob,
        progress: &ProgressCounter,
    ) -> Result<log::JobResult, JobError> {
        let kind = job
            .payload
            .as_ref()
            .and_then(|payload| payload.kind.as_ref());
        if matches!(kind, Some(Kind::Redaction(_) | Kind::TenantPurge(_))) {
            self.reservation.admit_erasure();
        } else if self.is_being_purged(&job.tenant) {
            // The job would wait for the purge, and keep the worker from leasing others.
            return Ok(log::JobResult::default());
        } else {
            // The job reserves memory once it knows its blocks.
            self.reservation.reserve_tenant(&job.tenant).await;
        }
        self.execute_job(job, progress).await
    }

    fn is_being_purged(&self, tenant: &str) -> bool {
        let view = self.parts.view.load();
        let known = TenantId::new(tenant).ok();
        let state = known.and_then(|id| view.tenants.get(&id).map(|it| it.state));
        state == Some(TenantState::Deleting) && !view.is_in_grace_period(tenant)
    }

    async fn execute_job(
        &self,
        job: &wire::LeasedJob,
        progress: &ProgressCounter,
    ) -> Result<log::JobResult, JobError> {
        let tenant = TenantId::new(&job.tenant);
        let tenant = tenant.map_err(|error| JobError::Permanent(error.to_string()))?;
        let kind = job.payload.clone().and_then(|payload| payload.kind);
        match kind {
            Some(Kind::Compaction(merge)) => self.merge_blocks(&tenant, &merge, progress).await,
            Some(Kind::Retention(_)) => self.apply_retention(&tenant, progress).await,
            Some(Kind::Redaction(redaction)) => {
                let _alone = self.pause_trace_restores(&tenant).await;
                let attempt = redact::Attempt {
                    job: &job.job,
                    number: job.attempt,
                };
                Box::pin(self.run_redaction(&tenant, &redaction, attempt, progress)).await
            }
            Some(Kind::TenantPurge(_)) => {
                let _alone = self.pause_trace_restores(&tenant).await;
                // Flush first, because spans that await a sampling decision may still go to the store of dropped traces.
                let copies = self.flush_recent_spans(&tenant, false).await?;
                self.reservation.reserve_tenant(tenant.as_str()).await;
                self.purge_tenant(&tenant, &copies).await
            }
            Some(Kind::Index(_)) => Box::pin(self.update_index(&tenant, progress)).await,
            Some(Kind::Conversion(_) | Kind::DecisionRetention(_)) | None => Err(
                JobError::Permanent("this worker does not support this kind of job".to_owned()),
            ),
        }
    }

    /// Runs a job without leasing it.
    #[cfg(test)]
    pub(crate) async fn run_job_without_lease(&self, tenant: &TenantId, kind: Kind) {
        let job = wire::LeasedJob {
            job: takt_kit::ids::random_uuid().to_string(),
            tenant: tenant.to_string(),
            payload: Some(log::JobPayload { kind: Some(kind) }),
            ..wire::LeasedJob::default()
        };
        let progress = ProgressCounter::default();
        let done = Box::pin(self.execute_job(&job, &progress)).await;
        done.expect("the job succeeds");
    }

    /// Keeps this process from restoring any of the tenant's dropped traces until the returned guard is dropped.
    async fn pause_trace_restores(&self, tenant: &TenantId) -> tokio::sync::OwnedMutexGuard<()> {
        let lanes = self.parts.placement.local_lanes();
        lanes.trace_restore_lock(tenant).lock_owned().await
    }

    /// Returns a worker for the store of traces that sampling dropped, or `None` if there is no such store.
    fn for_dropped_traces(&self) -> Option<Self> {
        Some(Self {
            parts: self.parts.for_dropped_traces()?,
            control: self.control.clone(),
            is_for_dropped_traces: true,
            rebuilds: Arc::clone(&self.rebuilds),
            reservation: Arc::clone(&self.reservation),
        })
    }

    /// Makes all processes flush the tenant's recent spans, both kept and dropped, to blocks. Unless `is_dry_run`, they also
    /// erase them from the journals. Fails if some spans remain unflushed.
    ///
    /// Returns the copies of the tenant's spans that a flush does not reach.
    async fn flush_recent_spans(
        &self,
        tenant: &TenantId,
        is_dry_run: bool,
    ) -> Result<RemainingCopies, JobError> {
        let scope = match is_dry_run {
            true => FlushScope::Store(tenant.clone()),
            false => FlushScope::Erase(tenant.clone()),
        };
        let Some(flushed) = Box::pin(self.parts.placement.flush(&scope)).await else {
            return Err(JobError::Retryable(
                "the job must wait until all recent spans are stored in blocks: some are not flushed to blocks yet, or a process that has recent spans is not responding".to_owned(),
            ));
        };
        let copies = Box::pin(self.parts.leftovers.find(tenant, &flushed)).await;
        copies.map(RemainingCopies).map_err(|error| {
            JobError::Retryable(format!("cannot check for other copies of spans: {error}"))
        })
    }

    async fn merge_blocks(
        &self,
        tenant: &TenantId,
        job: &log::CompactionJob,
        progress: &ProgressCounter,
    ) -> Result<log::JobResult, JobError> {
        let ids = job.blocks.iter().map(|bytes| Uuid::from_slice(bytes));
        let ids: Result<BTreeSet<BlockId>, _> = ids.map(|id| id.map(BlockId)).collect();
        let ids = ids.map_err(|error| JobError::Permanent(error.to_string()))?;

        // The job does not say whether its blocks have kept or dropped traces.
        for worker in [self.clone()].into_iter().chain(self.for_dropped_traces()) {
            let listed = worker.parts.catalogue.refresh(tenant).await?;
            let mut metas = listed.metas.clone();
            metas.retain(|meta| ids.contains(&meta.block));
            if metas.len() >= 2 {
                progress.reset(metas.len());
                return Box::pin(worker.merge_listed_blocks(tenant, &metas, &listed)).await;
            }
        }
        // The missing blocks were merged or deleted after the job was planned.
        Ok(log::JobResult::default())
    }

    async fn merge_listed_blocks(
        &self,
        tenant: &TenantId,
        metas: &[Arc<BlockMeta>],
        listed: &TenantBlocks,
    ) -> Result<log::JobResult, JobError> {
        let expires = metas.iter().filter_map(|meta| meta.takt.expires).min();
        let options = self.rewrite_options(tenant, expires, BlockDisposal::Delete);
        let needed: usize = metas.iter().map(|meta| rewrite_memory(meta)).sum();
        let max = self.parts.settings.memory_bytes;
        if options.format != BlockFormat::Native && needed > max {
            return Err(JobError::Permanent(format!(
                "compacting these blocks needs {needed} bytes of memory, but the limit is {max}; raise `compaction.memory_bytes`"
            )));
        }
        let memory = job_memory::for_blocks(metas, listed);
        self.reservation.reserve_memory(memory).await;

        let mut result = log::JobResult::default();
        self.rewrite_blocks(tenant, metas, options, None, &mut result)
            .await?;
        Ok(result)
    }

    fn rewrite_options(
        &self,
        tenant: &TenantId,
        expires: Option<UnixNano>,
        disposal: BlockDisposal,
    ) -> RewriteOptions {
        let format = match self.is_for_dropped_traces {
            true => BlockFormat::Native,
            false => self.parts.view.load().block_format(tenant),
        };
        RewriteOptions {
            format,
            expires,
            disposal,
        }
    }

    async fn rewrite_blocks(
        &self,
        tenant: &TenantId,
        metas: &[Arc<BlockMeta>],
        options: RewriteOptions,
        filter: Option<SpanFilterFn>,
        result: &mut log::JobResult,
    ) -> Result<(), RewriteError> {
        let job = self.parts.tenant_compactor(tenant);
        // Tempo's blocks may be so large that they must be divided.
        let is_from_tempo = matches!(metas, [meta] if meta.is_written_by_tempo());
        // An unmerged block of dropped traces keeps its trace filter, which restores check.
        let is_small = self.is_for_dropped_traces && matches!(metas, [meta] if !meta.is_streamed());
        let is_streamed = options.format == BlockFormat::Native && !is_small && !is_from_tempo;
        let done = if is_streamed {
            Box::pin(job.rewrite_striped(metas, options, filter)).await
        } else {
            Box::pin(job.rewrite_in_memory(metas, options, filter, drop)).await
        };
        let done = match done {
            Err(RewriteError::Store(error)) => {
                let reason = error.to_string();
                self.parts.remove_damaged_object(tenant, error).await?;
                return Err(RewriteError::Unreadable(reason));
            }
            done => done?,
        };
        self.parts.metrics.record_rewrite(&done);
        let blocks = done.blocks.iter().map(|block| block.0.as_bytes().to_vec());
        result.blocks.extend(blocks);
        result.bytes_read += done.bytes_read;
        result.bytes_written += done.bytes_written;
        Ok(())
    }

    /// Deletes all stored data of a tenant that is being deleted, and reports the progress to the control plane.
    async fn purge_tenant(
        &self,
        tenant: &TenantId,
        copies: &RemainingCopies,
    ) -> Result<log::JobResult, JobError> {
        let report = |status: tonic::Status| match status.code() {
            tonic::Code::FailedPrecondition | tonic::Code::NotFound => {
                JobError::Permanent(status.message().to_owned())
            }
            _ => JobError::Control(Box::new(status)),
        };
        let name = tenant.as_str();
        let listed = self.parts.catalogue.refresh(tenant).await?;
        let all = listed.metas.iter().map(|meta| meta.block);
        let all = all.chain(listed.unreadable.iter().map(|known| known.block));
        self.parts
            .catalogue
            .check_removable(tenant, &all.collect::<Vec<_>>())?;
        let mut result = log::JobResult::default();
        // The extra empty chunk forces at least one report, which fails if the tenant's deletion was cancelled.
        for blocks in listed.metas.chunks(PURGED_AT_ONCE).chain([&[][..]]) {
            let progress = wire::PurgeProgress {
                blocks: blocks.len() as u64,
                bytes: blocks.iter().map(|meta| stored_bytes(meta)).sum(),
            };
            result.objects_deleted += progress.blocks;
            // Report before deleting, because the report prevents an operator from cancelling the tenant's deletion.
            let step = Step::Progressed(progress);
            self.control
                .record_purge_step(name, step)
                .await
                .map_err(report)?;
            for meta in blocks {
                let store = self.parts.catalogue.store();
                store.delete_block(tenant, meta.block).await?;
            }
        }
        if let Some(dropped) = self.for_dropped_traces() {
            dropped.delete_tenant_data(tenant).await?;
        }
        self.delete_tenant_data(tenant).await?;
        Box::pin(self.parts.holders.purge(tenant)).await?;
        copies.ensure_none()?;
        let finished = Step::Finished(wire::PurgeEnd {});
        self.control
            .record_purge_step(name, finished)
            .await
            .map_err(report)?;
        Ok(result)
    }

    /// Deletes all objects of a tenant, and evicts its cached catalogue.
    async fn delete_tenant_data(&self, tenant: &TenantId) -> Result<(), JobError> {
        self.parts.catalogue.store().delete_tenant(tenant).await?;
        self.parts.catalogue.evict_tenant(tenant);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::DroppedTraceStore;
    use crate::fixture::{Fixture, control};

    #[tokio::test]
    async fn a_purge_that_the_control_plane_rejects_deletes_no_dropped_traces() {
        let mut kept = Fixture::new(Duration::ZERO).await;
        let dropped = Fixture::new(Duration::ZERO).await;
        kept.parts.dropped = Some(DroppedTraceStore {
            catalogue: dropped.parts.catalogue.clone(),
        });
        let kind = Some(Kind::TenantPurge(log::TenantPurgeJob {}));
        let job = wire::LeasedJob {
            tenant: kept.tenant.to_string(),
            payload: Some(log::JobPayload { kind }),
            ..wire::LeasedJob::default()
        };
        let worker = CompactionWorker::new(kept.parts.clone(), control());
        let progress = ProgressCounter::default();
        let ended = Box::pin(worker.execute_job(&job, &progress)).await;
        assert!(matches!(ended, Err(JobError::Control(_))), "{ended:?}");
        assert_eq!(dropped.blocks().await.metas.len(), 1);
    }
}
