//! The queue of background jobs, which workers lease and run.
//!
//! A job waits in the queue until a worker leases it with a fencing token. It ends as done, cancelled or poisoned
//! (failed permanently). If an attempt fails or its worker stops responding, the job is retried after a backoff, up
//! to its maximum number of attempts. A worker's report is rejected unless it has the job's current fencing token. At
//! most one unfinished job can reserve a given block.

mod apply;
mod payload;
mod purge;
mod queue;
mod rules;

use std::collections::BTreeSet;
use std::str::FromStr;
use std::time::Duration;

use derive_more::Display;
use takt_model::{BlockId, Revision, TenantId, UnixNano, debug_with_name};
use uuid::Uuid;

use crate::RejectionKind::{Conflict, Invalid, NotFound};
use crate::describe::{DisplayReasonSuffix, describe_queued_job};
use crate::details::rejections;
use crate::nodes::NodeName;
use crate::{FencingToken, ResourceKey, ResourceKind};

pub(crate) use apply::apply_event;
pub use payload::{JobKind, JobParams};
pub(crate) use purge::{cancel_purge, schedule_purge};
pub use queue::{Jobs, TenantJobCounts};
pub(crate) use rules::decide;

/// Maximum number of jobs that one command can queue, or remove from the history.
pub const MAX_BATCH: usize = 1000;
pub const MAX_OPEN_PER_TENANT: u32 = 2000;
pub const MAX_OPEN: usize = 100_000;
/// Maximum number of finished jobs in the history. The oldest are removed first.
pub const MAX_FINISHED: usize = 10_000;
pub const MAX_LEASED_AT_ONCE: u32 = 64;
pub const MAX_BLOCKS: usize = 256;
pub const MAX_TRACES: usize = 10_000;
pub const MAX_TEXT_BYTES: usize = 4096;
pub const MAX_BATCH_NAME_BYTES: usize = 128;
pub const MAX_PRIORITY: u8 = 9;
pub const MAX_ATTEMPTS: u32 = 100;
pub const MIN_TTL: Duration = Duration::from_secs(1);
pub const MAX_TTL: Duration = Duration::from_secs(3600);
/// Delay before the second attempt. It doubles with each further attempt, up to [`MAX_BACKOFF`].
pub const MIN_BACKOFF: Duration = Duration::from_secs(10);
pub const MAX_BACKOFF: Duration = Duration::from_secs(3600);

/// Permanent ID of a job.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Display)]
pub struct JobId(pub Uuid);

debug_with_name!(JobId);

/// Error for a string that is not a valid job ID.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not a job id (a UUID)")]
pub struct JobIdError(String);

impl FromStr for JobId {
    type Err = JobIdError;
    fn from_str(text: &str) -> Result<Self, JobIdError> {
        Uuid::parse_str(text)
            .map(Self)
            .map_err(|_| JobIdError(text.chars().take(64).collect()))
    }
}

/// The current state of a job.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Job {
    pub tenant: TenantId,
    pub payload: JobParams,
    /// Name that groups related jobs. May be empty.
    pub batch: String,
    /// Jobs with a higher priority are leased first.
    pub priority: u8,
    /// Position in the queue among jobs of the same priority.
    pub queue_position: u64,
    /// Earliest time at which the job can be leased.
    pub not_before: UnixNano,
    pub attempts: u32,
    pub max_attempts: u32,
    pub planned_at: UnixNano,
    pub status: JobStatus,
    /// Time at which the job entered its current status.
    pub since: UnixNano,
    /// Error message of the last failed attempt.
    pub error: String,
    /// Revision of the last change.
    pub version: Revision,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum JobStatus {
    /// Queued for its first attempt, or for a retry.
    Waiting,
    Leased(WorkerLease),
    Done(JobOutcome),
    Poisoned,
    Cancelled,
}

impl Job {
    /// Returns whether the job has completed, failed permanently or been cancelled.
    #[must_use]
    pub fn is_finished(&self) -> bool {
        match self.status {
            JobStatus::Waiting | JobStatus::Leased(_) => false,
            JobStatus::Done(_) | JobStatus::Poisoned | JobStatus::Cancelled => true,
        }
    }

    #[must_use]
    pub fn kind(&self) -> JobKind {
        self.payload.kind()
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WorkerLease {
    pub worker: NodeName,
    pub fence: FencingToken,
    /// Deadline for the worker's next report, by the clock of the leader that set it. After that, the job may be
    /// leased to another worker.
    pub expires_at: UnixNano,
    pub progress: JobProgress,
}

/// Progress of a job, in units that the worker chooses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct JobProgress {
    pub done: u64,
    pub total: u64,
}

/// The result of a completed job.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct JobOutcome {
    /// Blocks that were written.
    pub blocks: Vec<BlockId>,
    pub traces: u64,
    pub bytes_read: u64,
    pub bytes_written: u64,
    pub objects_deleted: u64,
}

/// The parameters for creating a job.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewJob {
    pub tenant: TenantId,
    pub payload: JobParams,
    pub batch: String,
    pub priority: u8,
    /// Earliest time at which the job can be leased. Zero means immediately.
    pub not_before: UnixNano,
    pub max_attempts: u32,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    /// Queues the jobs atomically.
    Plan { jobs: Vec<NewJob> },
    /// Leases up to `count` of the next jobs to a worker.
    Lease {
        worker: NodeName,
        /// Kinds of jobs to lease. An empty set means all kinds.
        kinds: BTreeSet<JobKind>,
        count: u32,
        ttl: Duration,
    },
    /// Reports progress and extends the lease.
    Report {
        job: JobId,
        fence: FencingToken,
        progress: JobProgress,
        ttl: Duration,
    },
    Complete {
        job: JobId,
        fence: FencingToken,
        outcome: JobOutcome,
    },
    Fail {
        job: JobId,
        fence: FencingToken,
        error: String,
        /// Whether a retry would be useless.
        permanent: bool,
    },
    /// Ends the lease of a worker that stopped reporting. The command does not check the lease's stored deadline,
    /// because the wall clock may have changed since. The leader times the lease on a monotonic clock instead.
    Expire { job: JobId, fence: FencingToken },
    Cancel {
        job: JobId,
        if_match: Option<Revision>,
    },
    /// Resets the attempts of a job that has failed permanently or is waiting for a retry, and queues it again.
    Retry {
        job: JobId,
        if_match: Option<Revision>,
    },
    /// Removes finished jobs from the history.
    Trim { jobs: Vec<JobId> },
}

#[derive(Debug, Clone, PartialEq, Eq, Display)]
pub enum Event {
    #[display("{}", describe_queued_job(draft))]
    Planned {
        job: JobId,
        draft: NewJob,
        turn: u64,
    },
    #[display("{worker} has started job {job}, attempt {attempt}")]
    Leased {
        job: JobId,
        worker: NodeName,
        fence: FencingToken,
        expires_at: UnixNano,
        /// Number of the attempt, starting at 1.
        attempt: u32,
    },
    #[display("Job {job} has reported progress")]
    Progressed {
        job: JobId,
        fence: FencingToken,
        progress: JobProgress,
        expires_at: UnixNano,
    },
    #[display("{worker} has completed job {job}")]
    Completed {
        job: JobId,
        fence: FencingToken,
        worker: NodeName,
        result: JobOutcome,
    },
    /// An attempt failed, and the job will be retried.
    #[display(
        "Job {job} failed on {worker} and will be retried{}",
        DisplayReasonSuffix(error)
    )]
    Failed {
        job: JobId,
        fence: FencingToken,
        worker: NodeName,
        error: String,
        retry_at: UnixNano,
    },
    /// The worker stopped responding, and the job will be retried.
    #[display("{worker} stopped responding, so job {job} will be retried")]
    Expired {
        job: JobId,
        fence: FencingToken,
        worker: NodeName,
        retry_at: UnixNano,
    },
    /// The job failed and will not be retried automatically.
    #[display("Job {job} has failed permanently{}", DisplayReasonSuffix(error))]
    Poisoned {
        job: JobId,
        fence: FencingToken,
        worker: NodeName,
        error: String,
    },
    #[display("Job {job} is cancelled")]
    Cancelled { job: JobId },
    #[display("Job {job} is queued to run again from the start")]
    Retried { job: JobId, turn: u64 },
    #[display("Job {job} is removed from the job history")]
    Trimmed { job: JobId },
}

rejections! {
    pub enum JobCommandError;

    #[error("job `{0}` is unknown; it may have finished long ago and been removed from the history")]
    Unknown(JobId) => NotFound.into_field_details("job", "JOB_UNKNOWN"),
    #[error("the request has {0} jobs, but must have 1 to {max}", max = MAX_BATCH)]
    BatchSize(usize) => Invalid.into_field_details("jobs", "JOB_BATCH_SIZE"),
    #[error("job `{0}` already exists")]
    IdTaken(JobId) => Conflict.into_field_details("change.command_id", "JOB_ID_TAKEN"),
    #[error("tenant `{tenant}` has reached the limit of {max} unfinished jobs; wait for some to finish, or cancel them", max = MAX_OPEN_PER_TENANT)]
    TooManyOfTenant { tenant: TenantId } => Conflict.into_field_details("jobs.tenant", "JOB_TOO_MANY_OF_TENANT"),
    #[error("the limit of {max} unfinished jobs is reached; wait for some to finish, or cancel them", max = MAX_OPEN)]
    TooMany => Conflict.into_details("JOB_TOO_MANY"),
    #[error("tenant `{tenant}` already has an unfinished {kind} job: `{job}`")]
    Exists {
        kind: JobKind,
        tenant: TenantId,
        job: JobId,
    } => Conflict.into_details("JOB_EXISTS"),
    #[error("block `{block}` is in use by unfinished job `{job}`")]
    BlockBusy { block: BlockId, job: JobId } => Conflict.into_field_details("jobs.payload", "JOB_BLOCK_BUSY"),
    #[error("a {kind} job needs {min} to {max} distinct blocks, but has {count}")]
    Blocks {
        kind: JobKind,
        count: usize,
        min: usize,
        max: usize,
    } => Invalid.into_field_details("jobs.payload", "JOB_BLOCKS"),
    #[error("specify either trace ids (at most {max}) or a query, but not both", max = MAX_TRACES)]
    Traces => Invalid.into_field_details("jobs.payload", "JOB_TRACES"),
    #[error("the end of the time range must be after its start")]
    Window => Invalid.into_field_details("jobs.payload", "JOB_WINDOW"),
    #[error("`{field}` is {bytes} bytes long, but the limit is {max}")]
    TextTooLong {
        field: &'static str,
        bytes: usize,
        max: usize,
    } as Self::TextTooLong { field, .. } => Invalid.into_field_details(field, "JOB_TEXT_TOO_LONG"),
    #[error("priority {0} exceeds the maximum of {max}", max = MAX_PRIORITY)]
    Priority(u8) => Invalid.into_field_details("jobs.priority", "JOB_PRIORITY"),
    #[error("the number of attempts must be between 1 and {max}, not {0}", max = MAX_ATTEMPTS)]
    Attempts(u32) => Invalid.into_field_details("jobs.max_attempts", "JOB_ATTEMPTS"),
    #[error("cannot lease {0} jobs at once; request 1 to {max}", max = MAX_LEASED_AT_ONCE)]
    LeaseCount(u32) => Invalid.into_field_details("count", "JOB_LEASE_COUNT"),
    #[error("the lease duration must be between one second and one hour")]
    Ttl => Invalid.into_field_details("ttl_milliseconds", "JOB_TTL"),
    #[error("job `{0}` is not leased to any worker")]
    NotLeased(JobId) => Conflict.into_field_details("job", "JOB_NOT_LEASED"),
    #[error("fencing token `{asked}` is no longer valid for job `{job}`; the current token is `{current}`")]
    Fenced {
        job: JobId,
        asked: FencingToken,
        current: FencingToken,
    } => Conflict.into_field_details("fence", "JOB_FENCED"),
    #[error("job `{0}` has already finished")]
    Finished(JobId) => Conflict.into_field_details("job", "JOB_FINISHED"),
    #[error("job `{0}` has not finished yet")]
    Open(JobId) => Conflict.into_field_details("job", "JOB_OPEN"),
    #[error("job `{0}` cannot be retried: only jobs that failed permanently (poisoned) or are waiting for another attempt can be")]
    NotRetryable(JobId) => Conflict.into_field_details("job", "JOB_NOT_RETRYABLE"),
}

impl Event {
    #[must_use]
    pub fn job_id(&self) -> JobId {
        match self {
            Self::Planned { job, .. }
            | Self::Leased { job, .. }
            | Self::Progressed { job, .. }
            | Self::Completed { job, .. }
            | Self::Failed { job, .. }
            | Self::Expired { job, .. }
            | Self::Poisoned { job, .. }
            | Self::Cancelled { job }
            | Self::Retried { job, .. }
            | Self::Trimmed { job } => *job,
        }
    }

    /// Returns the resource key of the event's job. The key has no tenant, because most job events do not store one.
    #[must_use]
    pub fn affected_resource(&self) -> ResourceKey {
        ResourceKey::named(ResourceKind::Job, self.job_id().to_string())
    }
}
