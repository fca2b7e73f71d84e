//! Validates job commands and turns them into events.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use takt_model::{BlockId, Revision, TenantId, UnixNano};
use uuid::Uuid;

use super::payload::check_text_length;
use super::purge::is_purge_too_early;
use super::{
    Command, Event, Job, JobCommandError, JobId, JobKind, JobOutcome, JobStatus, Jobs,
    MAX_ATTEMPTS, MAX_BACKOFF, MAX_BATCH, MAX_BATCH_NAME_BYTES, MAX_BLOCKS, MAX_FINISHED,
    MAX_LEASED_AT_ONCE, MAX_OPEN, MAX_OPEN_PER_TENANT, MAX_PRIORITY, MAX_TEXT_BYTES, MAX_TTL,
    MIN_BACKOFF, MIN_TTL, NewJob, WorkerLease,
};
use crate::nodes::{self, NodeName};
use crate::precondition::check_version;
use crate::{CommandContext, CommandId, DecideResult, FencingToken, State, tenants};

pub(crate) fn decide(
    state: &State,
    command: &Command,
    facts: &CommandContext,
) -> DecideResult<Event> {
    let jobs = &state.jobs;
    Ok(match command {
        Command::Plan { jobs } => plan_jobs(state, jobs, facts.command)?,
        Command::Lease {
            worker,
            kinds,
            count,
            ttl,
        } => lease_jobs(state, worker, kinds, *count, *ttl, facts.at)?,
        Command::Report {
            job,
            fence,
            progress,
            ttl,
        } => {
            find_leased_job(jobs, *job, *fence)?;
            vec![Event::Progressed {
                job: *job,
                fence: *fence,
                progress: *progress,
                expires_at: facts.at.plus(check_lease_ttl(*ttl)?),
            }]
        }
        Command::Complete {
            job,
            fence,
            outcome,
        } => complete(jobs, *job, *fence, outcome)?,
        Command::Fail {
            job,
            fence,
            error,
            permanent,
        } => {
            check_text_length("error", error, MAX_TEXT_BYTES)?;
            let (found, lease) = find_leased_job(jobs, *job, *fence)?;
            fail_attempt(jobs, *job, found, lease, error, *permanent, facts.at)
        }
        Command::Expire { job, fence } => expire_lease(jobs, *job, *fence, facts.at)?,
        Command::Cancel { job, if_match } => {
            let found = find_job_at_version(jobs, *job, *if_match)?;
            check_not_in_grace_period(state, found)?;
            cancel(jobs, *job, found)?
        }
        Command::Retry { job, if_match } => {
            retry(jobs, *job, find_job_at_version(jobs, *job, *if_match)?)?
        }
        Command::Trim { jobs: ids } => trim_history(jobs, ids)?,
    })
}

fn find_job(jobs: &Jobs, id: JobId) -> Result<&Job, JobCommandError> {
    let found = jobs.get(id).map(AsRef::as_ref);
    found.ok_or(JobCommandError::Unknown(id))
}

fn find_job_at_version(
    jobs: &Jobs,
    id: JobId,
    if_match: Option<Revision>,
) -> Result<&Job, crate::CommandError> {
    let found = find_job(jobs, id)?;
    check_version(if_match, found.version)?;
    Ok(found)
}

/// Returns the job and its lease, if `fence` is the token of the current lease.
fn find_leased_job(
    jobs: &Jobs,
    id: JobId,
    fence: FencingToken,
) -> Result<(&Job, &WorkerLease), JobCommandError> {
    let found = find_job(jobs, id)?;
    match &found.status {
        JobStatus::Leased(lease) if lease.fence == fence => Ok((found, lease)),
        JobStatus::Leased(lease) => Err(JobCommandError::Fenced {
            job: id,
            asked: fence,
            current: lease.fence,
        }),
        JobStatus::Waiting => Err(JobCommandError::NotLeased(id)),
        JobStatus::Done(_) | JobStatus::Poisoned | JobStatus::Cancelled => {
            Err(JobCommandError::Finished(id))
        }
    }
}

/// Validates the jobs of one `Plan` command. It remembers the jobs accepted so far, to detect conflicts between jobs
/// of the same command.
struct JobPlanner<'a> {
    state: &'a State,
    blocks: BTreeMap<(TenantId, BlockId), JobId>,
    singletons: BTreeMap<(TenantId, JobKind), JobId>,
    opened: BTreeMap<TenantId, u32>,
}

fn plan_jobs(state: &State, drafts: &[NewJob], command: CommandId) -> DecideResult<Event> {
    if drafts.is_empty() || drafts.len() > MAX_BATCH {
        return Err(JobCommandError::BatchSize(drafts.len()).into());
    }
    if state.jobs.unfinished_count() + drafts.len() > MAX_OPEN {
        return Err(JobCommandError::TooMany.into());
    }
    let mut planning = JobPlanner {
        state,
        blocks: BTreeMap::new(),
        singletons: BTreeMap::new(),
        opened: BTreeMap::new(),
    };
    drafts
        .iter()
        .zip(0_u128..)
        .map(|(draft, number)| {
            let job = JobId(Uuid::from_u128(command.0.as_u128().wrapping_add(number)));
            planning.plan_job(job, draft)
        })
        .collect()
}

impl JobPlanner<'_> {
    fn plan_job(&mut self, job: JobId, draft: &NewJob) -> Result<Event, crate::CommandError> {
        check_new_job(draft)?;
        if self.state.jobs.get(job).is_some() {
            return Err(JobCommandError::IdTaken(job).into());
        }
        self.check_tenant(draft)?;
        self.check_no_conflict(job, draft)?;
        let tenant = &draft.tenant;
        let opened = self.opened.entry(tenant.clone()).or_default();
        if self.state.jobs.counts_for(tenant).open + *opened >= MAX_OPEN_PER_TENANT {
            let tenant = tenant.clone();
            return Err(JobCommandError::TooManyOfTenant { tenant }.into());
        }
        let turn = self.state.jobs.next_queue_position(tenant) + u64::from(*opened);
        *opened += 1;
        Ok(Event::Planned {
            job,
            draft: draft.clone(),
            turn,
        })
    }

    /// Checks that the job's tenant is in a suitable state. Except for a purge, an unknown tenant is accepted: without
    /// multi-tenancy, blocks belong to a tenant that the control plane does not know.
    fn check_tenant(&self, draft: &NewJob) -> Result<(), crate::CommandError> {
        if draft.payload.kind() == JobKind::TenantPurge {
            let found = crate::precondition::find_tenant(self.state, &draft.tenant)?;
            return match found.status {
                crate::TenantStatus::Deleting(_) => Ok(()),
                _ => Err(tenants::TenantError::NotDeleting(draft.tenant.clone()).into()),
            };
        }
        if self.state.tenants.contains_key(&draft.tenant) {
            crate::precondition::find_non_deleted_tenant(self.state, &draft.tenant, None)?;
        }
        Ok(())
    }

    fn check_no_conflict(&mut self, job: JobId, draft: &NewJob) -> Result<(), JobCommandError> {
        let kind = draft.payload.kind();
        let tenant = &draft.tenant;
        if kind.is_one_per_tenant() {
            let there = self.state.jobs.unfinished_job_of_kind(tenant, kind);
            let key = (tenant.clone(), kind);
            if let Some(job) = there.or_else(|| self.singletons.get(&key).copied()) {
                let tenant = tenant.clone();
                return Err(JobCommandError::Exists { kind, tenant, job });
            }
            self.singletons.insert(key, job);
        }
        for block in draft.payload.reserved_blocks() {
            let there = self.state.jobs.job_reserving_block(tenant, *block);
            let key = (tenant.clone(), *block);
            if let Some(job) = there.or_else(|| self.blocks.get(&key).copied()) {
                return Err(JobCommandError::BlockBusy { block: *block, job });
            }
            self.blocks.insert(key, job);
        }
        Ok(())
    }
}

fn check_new_job(draft: &NewJob) -> Result<(), JobCommandError> {
    draft.payload.check()?;
    check_text_length("jobs.batch", &draft.batch, MAX_BATCH_NAME_BYTES)?;
    if draft.priority > MAX_PRIORITY {
        return Err(JobCommandError::Priority(draft.priority));
    }
    if draft.max_attempts == 0 || draft.max_attempts > MAX_ATTEMPTS {
        return Err(JobCommandError::Attempts(draft.max_attempts));
    }
    Ok(())
}

fn check_lease_ttl(ttl: Duration) -> Result<Duration, JobCommandError> {
    if ttl < MIN_TTL || ttl > MAX_TTL {
        return Err(JobCommandError::Ttl);
    }
    Ok(ttl)
}

/// Leases up to `count` waiting jobs whose start time has come to `worker`. A worker that is being drained gets none.
fn lease_jobs(
    state: &State,
    worker: &NodeName,
    kinds: &BTreeSet<JobKind>,
    count: u32,
    ttl: Duration,
    now: UnixNano,
) -> Result<Vec<Event>, JobCommandError> {
    let expires_at = now.plus(check_lease_ttl(ttl)?);
    if count == 0 || count > MAX_LEASED_AT_ONCE {
        return Err(JobCommandError::LeaseCount(count));
    }
    let node = state.nodes.by_name.get(worker);
    if node.is_some_and(|node| node.status == nodes::NodeStatus::Draining) {
        return Ok(Vec::new());
    }
    let due = state.jobs.waiting().filter(|(_, job)| {
        // The retry time was computed from `since`. If the clock is now earlier than `since`, it was set back, so retry
        // without waiting.
        let set_back = job.since != job.planned_at && now < job.since;
        (job.not_before <= now || set_back)
            && (kinds.is_empty() || kinds.contains(&job.kind()))
            && !is_purge_too_early(state, job, now)
    });
    let mut fence = state.jobs.fence;
    Ok(due
        .take(usize::try_from(count).unwrap_or_default())
        .map(|(id, job)| {
            fence = fence.next();
            Event::Leased {
                job: id,
                worker: worker.clone(),
                fence,
                expires_at,
                attempt: job.attempts + 1,
            }
        })
        .collect())
}

fn complete(
    jobs: &Jobs,
    id: JobId,
    fence: FencingToken,
    outcome: &JobOutcome,
) -> Result<Vec<Event>, JobCommandError> {
    let (found, lease) = find_leased_job(jobs, id, fence)?;
    if outcome.blocks.len() > MAX_BLOCKS {
        return Err(JobCommandError::Blocks {
            kind: found.kind(),
            count: outcome.blocks.len(),
            min: 0,
            max: MAX_BLOCKS,
        });
    }
    let completed = Event::Completed {
        job: id,
        fence,
        worker: lease.worker.clone(),
        result: outcome.clone(),
    };
    Ok(with_history_trim(jobs, completed))
}

/// Schedules a retry after a backoff. Fails the job permanently if the error is permanent or no attempts are left.
fn fail_attempt(
    jobs: &Jobs,
    id: JobId,
    found: &Job,
    lease: &WorkerLease,
    error: &str,
    permanent: bool,
    now: UnixNano,
) -> Vec<Event> {
    if permanent || found.attempts >= found.max_attempts {
        return fail_permanently(jobs, id, lease, error);
    }
    vec![Event::Failed {
        job: id,
        fence: lease.fence,
        worker: lease.worker.clone(),
        error: error.to_owned(),
        retry_at: now.plus(retry_backoff(found.attempts)),
    }]
}

fn fail_permanently(jobs: &Jobs, id: JobId, lease: &WorkerLease, error: &str) -> Vec<Event> {
    let poisoned = Event::Poisoned {
        job: id,
        fence: lease.fence,
        worker: lease.worker.clone(),
        error: error.to_owned(),
    };
    with_history_trim(jobs, poisoned)
}

/// Returns the delay before the next attempt, given the number of attempts so far.
fn retry_backoff(attempts: u32) -> Duration {
    let doublings = attempts.saturating_sub(1).min(16);
    (MIN_BACKOFF * 2_u32.pow(doublings)).min(MAX_BACKOFF)
}

fn expire_lease(
    jobs: &Jobs,
    id: JobId,
    fence: FencingToken,
    now: UnixNano,
) -> Result<Vec<Event>, JobCommandError> {
    let (found, lease) = find_leased_job(jobs, id, fence)?;
    if found.attempts >= found.max_attempts {
        let error = format!("worker `{}` fell silent", lease.worker);
        return Ok(fail_permanently(jobs, id, lease, &error));
    }
    Ok(vec![Event::Expired {
        job: id,
        fence,
        worker: lease.worker.clone(),
        retry_at: now.plus(retry_backoff(found.attempts)),
    }])
}

/// Rejects the cancellation of a purge that waits for the end of a grace period. A planner would
/// queue a new purge, which would start at once.
fn check_not_in_grace_period(state: &State, job: &Job) -> Result<(), tenants::TenantError> {
    let tenant = state.tenants.get(&job.tenant);
    let is_deleting =
        tenant.is_some_and(|it| matches!(it.status, crate::TenantStatus::Deleting(_)));
    let is_open_purge = job.kind() == JobKind::TenantPurge && !job.is_finished();
    if is_deleting && is_open_purge && state.jobs.scheduled_purge_time(&job.tenant).is_some() {
        return Err(tenants::TenantError::InGracePeriod(job.tenant.clone()));
    }
    Ok(())
}

fn cancel(jobs: &Jobs, id: JobId, found: &Job) -> Result<Vec<Event>, JobCommandError> {
    match found.status {
        JobStatus::Waiting | JobStatus::Leased(_) => {
            Ok(with_history_trim(jobs, Event::Cancelled { job: id }))
        }
        JobStatus::Cancelled => Ok(Vec::new()),
        JobStatus::Done(_) | JobStatus::Poisoned => Err(JobCommandError::Finished(id)),
    }
}

fn retry(jobs: &Jobs, id: JobId, found: &Job) -> Result<Vec<Event>, JobCommandError> {
    match found.status {
        JobStatus::Waiting if found.attempts > 0 => {}
        JobStatus::Poisoned => check_can_requeue(jobs, found)?,
        JobStatus::Waiting | JobStatus::Leased(_) | JobStatus::Done(_) | JobStatus::Cancelled => {
            return Err(JobCommandError::NotRetryable(id));
        }
    }
    Ok(vec![Event::Retried {
        job: id,
        turn: jobs.next_queue_position(&found.tenant),
    }])
}

/// Checks that a permanently failed job can be queued again. Since the job failed, other jobs may have reserved its
/// blocks or filled the queue. If a tenant may have only one job of this kind, another such job may exist by now.
fn check_can_requeue(jobs: &Jobs, found: &Job) -> Result<(), JobCommandError> {
    let (tenant, kind) = (&found.tenant, found.kind());
    if let Some(job) = jobs.unfinished_job_of_kind(tenant, kind) {
        let tenant = tenant.clone();
        return Err(JobCommandError::Exists { kind, tenant, job });
    }
    for block in found.payload.reserved_blocks() {
        if let Some(job) = jobs.job_reserving_block(tenant, *block) {
            return Err(JobCommandError::BlockBusy { block: *block, job });
        }
    }
    if jobs.unfinished_count() >= MAX_OPEN {
        return Err(JobCommandError::TooMany);
    }
    if jobs.counts_for(tenant).open >= MAX_OPEN_PER_TENANT {
        let tenant = tenant.clone();
        return Err(JobCommandError::TooManyOfTenant { tenant });
    }
    Ok(())
}

fn trim_history(jobs: &Jobs, ids: &[JobId]) -> Result<Vec<Event>, JobCommandError> {
    if ids.is_empty() || ids.len() > MAX_BATCH {
        return Err(JobCommandError::BatchSize(ids.len()));
    }
    let different: BTreeSet<JobId> = ids.iter().copied().collect();
    different
        .into_iter()
        .filter_map(|id| {
            let found = jobs.get(id)?;
            Some(if found.is_finished() {
                Ok(Event::Trimmed { job: id })
            } else {
                Err(JobCommandError::Open(id))
            })
        })
        .collect()
}

/// Returns `event`, which finishes a job, and an event that removes the oldest finished job if the history is full.
pub(super) fn with_history_trim(jobs: &Jobs, event: Event) -> Vec<Event> {
    let mut events = vec![event];
    if jobs.finished_count() >= MAX_FINISHED
        && let Some((_, oldest)) = jobs.finished().next()
    {
        events.push(Event::Trimmed { job: oldest });
    }
    events
}
