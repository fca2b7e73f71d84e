//! API handlers for background jobs, for operators and for workers.

pub(crate) mod criteria;
pub(crate) mod plan;
pub(crate) mod worker;

use std::cmp::Reverse;
use std::collections::BTreeMap;

use takt_control_wire::takt::admin::v1 as wire;
use takt_domain::State;
use takt_domain::jobs::{
    Command, Event, Job, JobCommandError, JobId, JobKind, JobParams, JobStatus, NewJob,
};
use takt_log::{Stored as _, stored_field};
use takt_model::UnixNano;
use tonic::Status;

use crate::call::HandlerRegistry;
use crate::errors::{invalid_argument, require_found};
use crate::page::PageRequest;
use crate::request::parse_tenant;

const ATTEMPTS: u32 = 5;

pub(crate) fn register_handlers(methods: &mut HandlerRegistry) {
    methods.add_unary(|call, request: wire::GetJobRequest| async move {
        let id = parse_job_id(&request.job)?;
        let state = call.read_state().await?;
        let job = require_found(find(&state, id), JobCommandError::Unknown(id))?;
        Ok(wire::GetJobResponse { job })
    });
    methods.add_unary(|call, request: wire::ListJobsRequest| async move {
        let page = PageRequest::parse(request.page_size, &request.page_token, str::parse)?;
        let states: Vec<wire::JobState> = request.states().collect();
        let kinds = parse_kinds(&request.kinds)?;
        let state = call.read_state().await?;
        let jobs = state.jobs.iter_after(page.after);
        let rows = jobs
            .filter(|(_, job)| states.is_empty() || states.contains(&state_to_wire(job)))
            .filter(|(_, job)| kinds.is_empty() || kinds.contains(&job.kind()))
            .filter(|(_, job)| request.tenant.is_empty() || job.tenant.as_str() == request.tenant)
            .filter(|(_, job)| request.batch.is_empty() || job.batch == request.batch)
            .map(|(id, job)| (id, to_wire(id, job)));
        let (jobs, next_page_token) = page.take_page(rows);
        Ok(wire::ListJobsResponse {
            jobs,
            next_page_token,
        })
    });
    methods.add_unary(|call, request: wire::ListBacklogsRequest| async move {
        let state = call.read_state().await?;
        let backlogs = compaction_backlogs(&state, &request.tenant, call.now());
        Ok(wire::ListBacklogsResponse { backlogs })
    });
    methods.add_unary(|call, request: wire::CreateJobsRequest| async move {
        let drafts = request.jobs.into_iter().map(parse_new_job);
        let drafts = drafts.collect::<Result<_, _>>()?;
        let changed = criteria::plan_jobs(&call, drafts, None).await?;
        let planned = changed.events.iter().filter_map(|event| match event {
            takt_domain::Event::Job(Event::Planned { job, .. }) => Some(*job),
            _ => None,
        });
        Ok(wire::CreateJobsResponse {
            jobs: planned.filter_map(|id| find(&changed.state, id)).collect(),
            outcome: changed.outcome,
        })
    });
    methods.add_unary(|call, request: wire::CancelJobRequest| async move {
        let id = parse_job_id(&request.job)?;
        let command = Command::Cancel {
            job: id,
            if_match: call.expected_version(),
        };
        let changed = call.execute(command).await?;
        if let Some(job) = changed.state.jobs.get(id) {
            criteria::delete_of_cancelled_job(&call, job).await;
        }
        Ok(wire::CancelJobResponse {
            job: find(&changed.state, id),
            outcome: changed.outcome,
        })
    });
    methods.add_unary(|call, request: wire::RetryJobRequest| async move {
        let id = parse_job_id(&request.job)?;
        let command = Command::Retry {
            job: id,
            if_match: call.expected_version(),
        };
        let (outcome, job) = call
            .execute_and_get(command, |state| find(state, id))
            .await?;
        Ok(wire::RetryJobResponse { outcome, job })
    });
}

/// Returns the compaction backlog of `tenant`, or of each tenant if it is empty, largest first.
fn compaction_backlogs(state: &State, tenant: &str, now: UnixNano) -> Vec<wire::Backlog> {
    let mut backlogs = BTreeMap::<&str, wire::Backlog>::new();
    let jobs = state.jobs.iter_after(None);
    for (_, job) in jobs.filter(|(_, job)| !job.is_finished()) {
        let JobParams::Compaction {
            blocks,
            bytes,
            oldest,
        } = &job.payload
        else {
            continue;
        };
        if !tenant.is_empty() && job.tenant.as_str() != tenant {
            continue;
        }
        let backlog = backlogs.entry(job.tenant.as_str()).or_default();
        backlog.jobs += 1;
        backlog.blocks += blocks.len() as u64;
        backlog.bytes = backlog.bytes.saturating_add(*bytes);
        // If the job does not record the age of its blocks, use the age of the job.
        let since = if oldest.0 == 0 {
            job.planned_at
        } else {
            *oldest
        };
        backlog.hours = backlog.hours.max(now.since(since).as_secs() / 3600);
    }
    let named = backlogs.into_iter().map(|(tenant, backlog)| wire::Backlog {
        tenant: tenant.to_owned(),
        ..backlog
    });
    let mut backlogs: Vec<wire::Backlog> = named.collect();
    backlogs.sort_by_key(|backlog| Reverse(backlog.bytes));
    backlogs
}

fn parse_new_job(draft: wire::JobDraft) -> Result<NewJob, Status> {
    let payload = stored_field("payload", draft.payload);
    let payload: JobParams =
        payload.map_err(|error| invalid_argument("JOB_PAYLOAD_INVALID", error.to_string()))?;
    let kind = payload.kind();
    if let JobKind::Conversion | JobKind::DecisionRetention = kind {
        // A job that cannot run would block every other job on its blocks.
        let text = format!("this version cannot run `{kind}` jobs");
        return Err(invalid_argument("JOB_KIND_UNKNOWN", text));
    }
    Ok(NewJob {
        tenant: parse_tenant(&draft.tenant)?,
        payload,
        batch: draft.batch,
        // Saturate, so that the domain rejects an oversized priority.
        priority: u8::try_from(draft.priority).unwrap_or(u8::MAX),
        not_before: UnixNano(draft.not_before),
        max_attempts: match draft.max_attempts {
            0 => ATTEMPTS,
            attempts => attempts,
        },
    })
}

pub(crate) fn parse_job_id(text: &str) -> Result<JobId, Status> {
    text.parse()
        .map_err(|error: takt_domain::jobs::JobIdError| {
            invalid_argument("JOB_ID_INVALID", error.to_string())
        })
}

fn parse_kinds(texts: &[String]) -> Result<std::collections::BTreeSet<JobKind>, Status> {
    let kind = |text: &String| {
        let kind = text.parse::<JobKind>();
        kind.map_err(|error| invalid_argument("JOB_KIND_UNKNOWN", error.to_string()))
    };
    texts.iter().map(kind).collect()
}

/// Looks up a job and converts it to its API message.
pub(crate) fn find(state: &State, id: JobId) -> Option<wire::Job> {
    Some(to_wire(id, state.jobs.get(id)?))
}

fn state_to_wire(job: &Job) -> wire::JobState {
    match job.status {
        JobStatus::Waiting => wire::JobState::Waiting,
        JobStatus::Leased(_) => wire::JobState::Leased,
        JobStatus::Done(_) => wire::JobState::Done,
        JobStatus::Poisoned => wire::JobState::Poisoned,
        JobStatus::Cancelled => wire::JobState::Cancelled,
    }
}

/// Returns the error of the last failed attempt, unless a later attempt has succeeded.
pub(crate) fn shown_error(job: &Job) -> String {
    match job.status {
        JobStatus::Done(_) => String::new(),
        JobStatus::Waiting | JobStatus::Leased(_) | JobStatus::Poisoned | JobStatus::Cancelled => {
            job.error.clone()
        }
    }
}

fn to_wire(id: JobId, job: &Job) -> wire::Job {
    let row = wire::Job {
        job: id.to_string(),
        tenant: job.tenant.to_string(),
        kind: job.kind().name().to_owned(),
        state: state_to_wire(job).into(),
        batch: job.batch.clone(),
        priority: job.priority.into(),
        payload: job.payload.to_stored(),
        not_before: job.not_before.0,
        attempts: job.attempts,
        max_attempts: job.max_attempts,
        planned_at: job.planned_at.0,
        since: job.since.0,
        error: shown_error(job),
        version: job.version.0,
        ..wire::Job::default()
    };
    match &job.status {
        JobStatus::Leased(lease) => wire::Job {
            worker: lease.worker.to_string(),
            fence: lease.fence.0,
            expires_at: lease.expires_at.0,
            done: lease.progress.done,
            total: lease.progress.total,
            ..row
        },
        JobStatus::Done(outcome) => wire::Job {
            result: outcome.to_stored(),
            ..row
        },
        JobStatus::Waiting | JobStatus::Poisoned | JobStatus::Cancelled => row,
    }
}
