//! Stored form of jobs. The API uses the same messages for payloads and results.

use std::sync::Arc;

use takt_control_wire::takt::control::log::v1 as stored;
use takt_control_wire::takt::control::log::v1::job::Standing as StoredStanding;
use takt_domain::jobs::{
    Event, Job, JobId, JobOutcome, JobParams, JobProgress, JobStatus, Jobs, NewJob, WorkerLease,
};

use super::DecodeError;
use super::mapping::{Row, Stored, field, message, required, row, variants};

variants! { Event = JobEvent { event: job_event::Event } {
    Planned = JobPlanned { job, turn } + draft: NewJob { tenant, payload, batch, priority, not_before, max_attempts }
    Leased = JobLeased { job, worker, fence, expires_at, attempt }
    Progressed = JobProgressed { job, fence, expires_at } + progress: JobProgress { done, total }
    Completed = JobCompleted { job, fence, worker, result }
    Failed = JobFailed { job, fence, worker, error, retry_at }
    Expired = JobExpired { job, fence, worker, retry_at }
    Poisoned = JobPoisoned { job, fence, worker, error }
    Cancelled = JobCancelled { job }
    Retried = JobRetried { job, turn }
    Trimmed = JobTrimmed { job }
} }

variants! { JobParams = JobPayload { kind: job_payload::Kind } {
    Compaction = CompactionJob { blocks, bytes, oldest }
    Retention = RetentionJob {}
    Redaction = RedactionJob { block, trace_ids, query, dry_run, start, end }
    TenantPurge = TenantPurgeJob {}
    Conversion = ConversionJob { blocks, format }
    Index = IndexJob {}
    DecisionRetention = DecisionRetentionJob {}
} }
required! { JobParams = JobPayload }

message! { JobOutcome = JobResult { blocks, traces, bytes_read, bytes_written, objects_deleted } }
message! { WorkerLease = JobLease { worker, fence, expires_at } + progress: JobProgress { done, total } }
row! {
    Job, job: JobId = Job {
        tenant, payload, batch, priority, not_before, attempts, max_attempts, planned_at, since, error, version;
        queue_position = turn, status = standing
    }
}

impl Stored<Option<StoredStanding>> for JobStatus {
    fn to_stored(&self) -> Option<StoredStanding> {
        Some(match self {
            Self::Waiting => StoredStanding::Waiting(stored::JobWaiting {}),
            Self::Leased(lease) => StoredStanding::Lease(lease.to_stored()),
            Self::Done(outcome) => StoredStanding::Result(outcome.to_stored()),
            Self::Poisoned => StoredStanding::Poisoned(stored::JobGivenUp {}),
            Self::Cancelled => StoredStanding::Cancelled(stored::JobCalledOff {}),
        })
    }

    fn from_stored(standing: Option<StoredStanding>) -> Result<Self, DecodeError> {
        Ok(match standing.ok_or(DecodeError::Missing(""))? {
            StoredStanding::Waiting(_) => Self::Waiting,
            StoredStanding::Lease(lease) => Self::Leased(Stored::from_stored(lease)?),
            StoredStanding::Result(result) => Self::Done(Stored::from_stored(result)?),
            StoredStanding::Poisoned(_) => Self::Poisoned,
            StoredStanding::Cancelled(_) => Self::Cancelled,
        })
    }
}

impl Stored<stored::Jobs> for Jobs {
    fn to_stored(&self) -> stored::Jobs {
        let jobs = self.iter_after(None);
        stored::Jobs {
            jobs: jobs.map(|(id, job)| job.to_row(&id)).collect(),
            fence: self.fence.to_stored(),
            turn: self.queue_position,
        }
    }

    fn from_stored(stored: stored::Jobs) -> Result<Self, DecodeError> {
        let mut jobs = Self::default();
        jobs.fence = field("fence", stored.fence)?;
        jobs.queue_position = stored.turn;
        for row in stored.jobs {
            let (id, job) = Arc::<Job>::from_row(row)?;
            jobs.put(id, job);
        }
        Ok(jobs)
    }
}
