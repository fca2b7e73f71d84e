//! Handlers with which workers lease jobs, report progress, and complete or fail jobs.

use std::time::Duration;

use takt_control_wire::takt::control::v1 as wire;
use takt_domain::jobs::{Command, Event, Job, JobId, JobProgress, JobStatus, WorkerLease};
use takt_domain::{FencingToken, State};
use takt_log::{Stored as _, stored_field};

use super::{parse_job_id, parse_kinds};
use crate::call::HandlerRegistry;
use crate::errors::invalid_argument;
use crate::nodes::parse_node_name;

const TTL: Duration = Duration::from_secs(300);

pub(crate) fn register_handlers(methods: &mut HandlerRegistry) {
    methods.add_unary(|call, request: wire::LeaseJobsRequest| async move {
        let command = Command::Lease {
            worker: parse_node_name(&request.worker)?,
            kinds: parse_kinds(&request.kinds)?,
            count: request.count.max(1),
            ttl: lease_ttl_or_default(request.ttl_milliseconds),
        };
        let changed = call.execute(command).await?;
        let leased = changed.events.iter().filter_map(|event| match event {
            takt_domain::Event::Job(Event::Leased { job, fence, .. }) => Some((*job, *fence)),
            _ => None,
        });
        let jobs = leased.filter_map(|(id, fence)| {
            let (job, lease) = leased_job(&changed.state, id, fence)?;
            Some(leased_job_to_wire(id, job, lease))
        });
        Ok(wire::LeaseJobsResponse {
            jobs: jobs.collect(),
        })
    });
    methods.add_unary(|call, request: wire::ReportJobRequest| async move {
        let (id, fence) = (parse_job_id(&request.job)?, FencingToken(request.fence));
        let command = Command::Report {
            job: id,
            fence,
            progress: JobProgress {
                done: request.done,
                total: request.total,
            },
            ttl: lease_ttl_or_default(request.ttl_milliseconds),
        };
        let changed = call.execute(command).await?;
        let held = leased_job(&changed.state, id, fence);
        let expires_at = held.map(|(_, lease)| lease.expires_at.0);
        Ok(wire::ReportJobResponse {
            expires_at: expires_at.unwrap_or_default(),
        })
    });
    methods.add_unary(|call, request: wire::CompleteJobRequest| async move {
        let outcome = stored_field("result", request.result.unwrap_or_default());
        let command = Command::Complete {
            job: parse_job_id(&request.job)?,
            fence: FencingToken(request.fence),
            outcome: outcome
                .map_err(|error| invalid_argument("JOB_RESULT_INVALID", error.to_string()))?,
        };
        call.execute(command).await?;
        Ok(wire::CompleteJobResponse {})
    });
    methods.add_unary(|call, request: wire::FailJobRequest| async move {
        let id = parse_job_id(&request.job)?;
        let command = Command::Fail {
            job: id,
            fence: FencingToken(request.fence),
            error: request.error,
            permanent: request.permanent,
        };
        let changed = call.execute(command).await?;
        let job = changed.state.jobs.get(id);
        let waiting = job.filter(|job| job.status == JobStatus::Waiting);
        Ok(wire::FailJobResponse {
            poisoned: job.is_some_and(|job| job.status == JobStatus::Poisoned),
            retry_at: waiting.map(|job| job.not_before.0).unwrap_or_default(),
        })
    });
}

fn lease_ttl_or_default(milliseconds: u64) -> Duration {
    match milliseconds {
        0 => TTL,
        milliseconds => Duration::from_millis(milliseconds),
    }
}

/// Returns the job and its lease, if the job is still leased with the fencing token `fence`.
fn leased_job(state: &State, id: JobId, fence: FencingToken) -> Option<(&Job, &WorkerLease)> {
    let job = state.jobs.get(id)?;
    match &job.status {
        JobStatus::Leased(lease) if lease.fence == fence => Some((job, lease)),
        JobStatus::Leased(_)
        | JobStatus::Waiting
        | JobStatus::Done(_)
        | JobStatus::Poisoned
        | JobStatus::Cancelled => None,
    }
}

fn leased_job_to_wire(id: JobId, job: &Job, lease: &WorkerLease) -> wire::LeasedJob {
    wire::LeasedJob {
        job: id.to_string(),
        fence: lease.fence.0,
        expires_at: lease.expires_at.0,
        attempt: job.attempts,
        tenant: job.tenant.to_string(),
        batch: job.batch.clone(),
        payload: job.payload.to_stored(),
    }
}
