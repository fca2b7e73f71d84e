//! The grace period of a deleted tenant.
//!
//! The deletion queues the tenant's purge job with a later start time. A tenant has at most one
//! purge job, so no planner can queue an earlier one. See ADR 43.

use std::time::Duration;

use takt_model::{TenantId, UnixNano};

use super::rules::with_history_trim;
use super::{
    Event, Job, JobCommandError, JobId, JobKind, JobParams, Jobs, MAX_OPEN, MAX_OPEN_PER_TENANT,
    NewJob,
};
use crate::{CommandContext, State};

/// The batch name that tells the job of a grace period from other purges with a start time.
const BATCH: &str = "grace-period";
const PRIORITY: u8 = 5;
const MAX_ATTEMPTS: u32 = 5;

impl NewJob {
    /// Returns the end of the grace period, if this job is the purge that follows one.
    pub(crate) fn grace_period_end(&self) -> Option<UnixNano> {
        let is_purge = self.payload.kind() == JobKind::TenantPurge;
        (is_purge && self.batch == BATCH).then_some(self.not_before)
    }
}

impl Jobs {
    /// Returns the end of a deleted tenant's grace period, unless a worker has begun the purge.
    #[must_use]
    pub fn scheduled_purge_time(&self, tenant: &TenantId) -> Option<UnixNano> {
        let job = self.get(self.unfinished_job_of_kind(tenant, JobKind::TenantPurge)?)?;
        // A retry resets `attempts`, but changes `since`.
        let is_untouched = job.attempts == 0 && job.since == job.planned_at;
        (is_untouched && job.batch == BATCH).then_some(job.not_before)
    }
}

/// Returns whether `job` is a purge whose grace period has not ended by the trusted time.
pub(super) fn is_purge_too_early(state: &State, job: &Job, clock: UnixNano) -> bool {
    job.kind() == JobKind::TenantPurge
        && state
            .jobs
            .scheduled_purge_time(&job.tenant)
            .is_some_and(|end| state.trusted_now(clock) < end)
}

/// Returns the event that queues the purge of a tenant for the end of its grace period.
pub(crate) fn schedule_purge(
    state: &State,
    tenant: &TenantId,
    grace_period: Duration,
    facts: &CommandContext,
) -> Result<Event, JobCommandError> {
    let jobs = &state.jobs;
    let job = JobId(facts.command.0);
    if jobs.get(job).is_some() {
        return Err(JobCommandError::IdTaken(job));
    }
    if jobs.unfinished_count() >= MAX_OPEN {
        return Err(JobCommandError::TooMany);
    }
    if jobs.counts_for(tenant).open >= MAX_OPEN_PER_TENANT {
        let tenant = tenant.clone();
        return Err(JobCommandError::TooManyOfTenant { tenant });
    }

    // Either time may be wrong, and only a grace period that is too short loses data.
    let start = facts.at.max(state.at);
    let draft = NewJob {
        tenant: tenant.clone(),
        payload: JobParams::TenantPurge,
        batch: BATCH.to_owned(),
        priority: PRIORITY,
        not_before: start.plus(grace_period),
        max_attempts: MAX_ATTEMPTS,
    };
    Ok(Event::Planned {
        job,
        draft,
        turn: jobs.next_queue_position(tenant),
    })
}

/// Returns the events that cancel a tenant's unfinished purge job, if it has one.
pub(crate) fn cancel_purge(state: &State, tenant: &TenantId) -> Vec<Event> {
    match state
        .jobs
        .unfinished_job_of_kind(tenant, JobKind::TenantPurge)
    {
        Some(job) => with_history_trim(&state.jobs, Event::Cancelled { job }),
        None => Vec::new(),
    }
}
