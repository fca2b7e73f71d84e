//! Handlers with which workers lease jobs, report progress, and complete or fail jobs.

use std::time::Duration;

use takt_domain::jobs::{Command, Event, Job, JobId, Lease, Progress, Standing};
use takt_domain::{Fence, State};
use takt_log::{Stored as _, stored_field};
use takt_wire::takt::control::v1 as wire;

use super::{job_id, kinds};
use crate::call::Methods;
use crate::nodes::node_name;
use crate::refusal::invalid;

const TTL: Duration = Duration::from_secs(300);

pub(crate) fn methods(methods: &mut Methods) {
    methods.on(|call, request: wire::LeaseJobsRequest| async move {
        let command = Command::Lease {
            worker: node_name(&request.worker)?,
            kinds: kinds(&request.kinds)?,
            count: request.count.max(1),
            ttl: ttl(request.ttl_milliseconds),
        };
        let changed = call.change(command).await?;
        let leased = changed.decided.iter().filter_map(|event| match event {
            takt_domain::Event::Job(Event::Leased { job, fence, .. }) => Some((*job, *fence)),
            _ => None,
        });
        let jobs = leased.filter_map(|(id, fence)| {
            let (job, lease) = held(&changed.state, id, fence)?;
            Some(leased_to_wire(id, job, lease))
        });
        Ok(wire::LeaseJobsResponse {
            jobs: jobs.collect(),
        })
    });
    methods.on(|call, request: wire::ReportJobRequest| async move {
        let (id, fence) = (job_id(&request.job)?, Fence(request.fence));
        let command = Command::Report {
            job: id,
            fence,
            progress: Progress {
                done: request.done,
                total: request.total,
            },
            ttl: ttl(request.ttl_milliseconds),
        };
        let changed = call.change(command).await?;
        let held = held(&changed.state, id, fence);
        let expires_at = held.map(|(_, lease)| lease.expires_at.0);
        Ok(wire::ReportJobResponse {
            expires_at: expires_at.unwrap_or_default(),
        })
    });
    methods.on(|call, request: wire::CompleteJobRequest| async move {
        let outcome = stored_field("result", request.result.unwrap_or_default());
        let command = Command::Complete {
            job: job_id(&request.job)?,
            fence: Fence(request.fence),
            outcome: outcome.map_err(|error| invalid("JOB_RESULT_INVALID", error.to_string()))?,
        };
        call.change(command).await?;
        Ok(wire::CompleteJobResponse {})
    });
    methods.on(|call, request: wire::FailJobRequest| async move {
        let id = job_id(&request.job)?;
        let command = Command::Fail {
            job: id,
            fence: Fence(request.fence),
            error: request.error,
            permanent: request.permanent,
        };
        let changed = call.change(command).await?;
        let job = changed.state.jobs.get(id);
        let waiting = job.filter(|job| job.standing == Standing::Waiting);
        Ok(wire::FailJobResponse {
            poisoned: job.is_some_and(|job| job.standing == Standing::Poisoned),
            retry_at: waiting.map(|job| job.not_before.0).unwrap_or_default(),
        })
    });
}

fn ttl(milliseconds: u64) -> Duration {
    match milliseconds {
        0 => TTL,
        milliseconds => Duration::from_millis(milliseconds),
    }
}

/// Returns the job and its lease, if the job is still leased under `fence`.
fn held(state: &State, id: JobId, fence: Fence) -> Option<(&Job, &Lease)> {
    let job = state.jobs.get(id)?;
    match &job.standing {
        Standing::Leased(lease) if lease.fence == fence => Some((job, lease)),
        Standing::Leased(_)
        | Standing::Waiting
        | Standing::Done(_)
        | Standing::Poisoned
        | Standing::Cancelled => None,
    }
}

fn leased_to_wire(id: JobId, job: &Job, lease: &Lease) -> wire::LeasedJob {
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
