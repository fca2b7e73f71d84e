//! The table of jobs and its indexes.
//!
//! Everything except the rows and the two counters is derived from the rows. [`Jobs::put`] and [`Jobs::remove`]
//! maintain the indexes, so a snapshot does not store them.

use std::cmp::Reverse;
use std::sync::Arc;

use imbl::OrdSet;
use takt_model::{BlockId, TenantId, UnixNano};

use super::{Job, JobId, JobKind, Standing};
use crate::{Fence, Map};

/// All unfinished jobs and the history of finished ones.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Jobs {
    rows: Map<JobId, Arc<Job>>,
    /// The highest fencing token issued.
    pub fence: Fence,
    /// The highest queue position of any job leased so far.
    pub turn: u64,
    /// Waiting jobs, ordered by descending priority and then by queue position.
    waiting: OrdSet<(Reverse<u8>, u64, JobId)>,
    /// Leased jobs, ordered by lease expiry.
    leased: OrdSet<(UnixNano, JobId)>,
    /// Finished jobs, ordered by finish time.
    finished: OrdSet<(UnixNano, JobId)>,
    /// The job that has reserved each block.
    blocks: Map<(TenantId, BlockId), JobId>,
    /// Each tenant's unfinished job, for the kinds that allow only one.
    single: Map<(TenantId, JobKind), JobId>,
    shares: Map<TenantId, Share>,
}

/// Counts of a tenant's unfinished jobs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Share {
    pub open: u32,
    pub leased: u32,
}

impl Jobs {
    #[must_use]
    pub fn get(&self, id: JobId) -> Option<&Arc<Job>> {
        self.rows.get(&id)
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.rows.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Returns the number of unfinished jobs.
    #[must_use]
    pub fn open(&self) -> usize {
        self.waiting.len() + self.leased.len()
    }

    /// Returns the jobs ordered by ID, starting after `after` if it is given.
    pub fn iter_after(&self, after: Option<JobId>) -> impl Iterator<Item = (JobId, &Arc<Job>)> {
        use std::ops::Bound::{Excluded, Unbounded};
        let from = after.map_or(Unbounded, Excluded);
        self.rows
            .range((from, Unbounded))
            .map(|(id, job)| (*id, job))
    }

    /// Returns the waiting jobs in queue order, including those that cannot be leased yet.
    pub fn waiting(&self) -> impl Iterator<Item = (JobId, &Arc<Job>)> {
        self.waiting
            .iter()
            .filter_map(|(_, _, id)| Some((*id, self.rows.get(id)?)))
    }

    /// Returns the leased jobs with their lease expiry, earliest first.
    pub fn leased(&self) -> impl Iterator<Item = (UnixNano, JobId)> {
        self.leased.iter().copied()
    }

    /// Returns the finished jobs with their finish time, earliest first.
    pub fn finished(&self) -> impl DoubleEndedIterator<Item = (UnixNano, JobId)> {
        self.finished.iter().copied()
    }

    pub(super) fn finished_len(&self) -> usize {
        self.finished.len()
    }

    /// Returns the job that has reserved `block`.
    #[must_use]
    pub fn of_block(&self, tenant: &TenantId, block: BlockId) -> Option<JobId> {
        self.blocks.get(&(tenant.clone(), block)).copied()
    }

    /// Returns the tenant's unfinished job of `kind`, for the kinds that allow only one.
    #[must_use]
    pub fn of_kind(&self, tenant: &TenantId, kind: JobKind) -> Option<JobId> {
        self.single.get(&(tenant.clone(), kind)).copied()
    }

    #[must_use]
    pub fn share(&self, tenant: &TenantId) -> Share {
        self.shares.get(tenant).copied().unwrap_or_default()
    }

    /// Returns the queue position for a tenant's next job. The position depends on the tenant's own number of
    /// unfinished jobs, so tenants take turns, and a tenant's first job does not wait for another tenant's backlog.
    pub(super) fn next_turn(&self, tenant: &TenantId) -> u64 {
        self.turn + 1 + u64::from(self.share(tenant).open)
    }

    /// Inserts a job, replacing any job with the same ID.
    pub fn put(&mut self, id: JobId, job: Arc<Job>) {
        self.remove(id);
        self.index(id, &job);
        self.rows.insert(id, job);
    }

    pub(super) fn remove(&mut self, id: JobId) -> Option<Arc<Job>> {
        let job = self.rows.remove(&id)?;
        self.unindex(id, &job);
        Some(job)
    }

    fn index(&mut self, id: JobId, job: &Job) {
        match &job.standing {
            Standing::Waiting => {
                self.waiting.insert((Reverse(job.priority), job.turn, id));
            }
            Standing::Leased(lease) => {
                self.leased.insert((lease.expires_at, id));
            }
            Standing::Done(_) | Standing::Poisoned | Standing::Cancelled => {
                self.finished.insert((job.since, id));
                return;
            }
        }
        let share = self.shares.entry(job.tenant.clone()).or_default();
        share.open += 1;
        share.leased += u32::from(matches!(job.standing, Standing::Leased(_)));
        for block in job.payload.blocks() {
            self.blocks.insert((job.tenant.clone(), *block), id);
        }
        if job.kind().single() {
            self.single.insert((job.tenant.clone(), job.kind()), id);
        }
    }

    fn unindex(&mut self, id: JobId, job: &Job) {
        match &job.standing {
            Standing::Waiting => {
                self.waiting.remove(&(Reverse(job.priority), job.turn, id));
            }
            Standing::Leased(lease) => {
                self.leased.remove(&(lease.expires_at, id));
            }
            Standing::Done(_) | Standing::Poisoned | Standing::Cancelled => {
                self.finished.remove(&(job.since, id));
                return;
            }
        }
        if let Some(share) = self.shares.get_mut(&job.tenant) {
            share.open -= 1;
            share.leased -= u32::from(matches!(job.standing, Standing::Leased(_)));
            if share.open == 0 {
                self.shares.remove(&job.tenant);
            }
        }
        for block in job.payload.blocks() {
            self.blocks.remove(&(job.tenant.clone(), *block));
        }
        if job.kind().single() {
            self.single.remove(&(job.tenant.clone(), job.kind()));
        }
    }
}
