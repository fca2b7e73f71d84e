//! Work for workers: planned, leased, done.
//!
//! A job waits for its turn, is leased to a worker with a fencing token, and ends done, cancelled or
//! poisoned; an attempt that fails, or whose worker falls silent, is followed by another after a while, until
//! there were too many. A report with another token than the job's present one is refused. A block is
//! in at most one job that is not finished.

mod fold;
mod payload;
mod queue;
mod rules;

use std::collections::BTreeSet;
use std::str::FromStr;
use std::time::Duration;

use derive_more::Display;
use takt_model::{BlockId, Revision, TenantId, UnixNano, debug_with_name};
use uuid::Uuid;

use crate::Kind::{Conflict, Invalid, NotFound};
use crate::details::rejections;
use crate::nodes::NodeName;
use crate::sentence::Why;
use crate::{Fence, Resource, Subject};

pub(crate) use fold::evolve;
pub use payload::{JobKind, Payload};
pub use queue::{Jobs, Share};
pub(crate) use rules::decide;

/// How many jobs one command plans or trims at most.
pub const MAX_BATCH: usize = 1000;
pub const MAX_OPEN_PER_TENANT: u32 = 2000;
pub const MAX_OPEN: usize = 100_000;
/// How many finished jobs are remembered; the oldest go first.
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
/// The wait before the second attempt; it doubles with each, up to [`MAX_BACKOFF`].
pub const MIN_BACKOFF: Duration = Duration::from_secs(10);
pub const MAX_BACKOFF: Duration = Duration::from_secs(3600);

/// Names a job for ever.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Display)]
pub struct JobId(pub Uuid);

debug_with_name!(JobId);

/// A text is not the id of a job.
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

/// One job as it stands.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Job {
    pub tenant: TenantId,
    pub payload: Payload,
    /// Jobs that belong together; may be empty.
    pub batch: String,
    /// Higher goes first.
    pub priority: u8,
    /// Its place among jobs of one priority.
    pub turn: u64,
    /// Not leased before.
    pub not_before: UnixNano,
    pub attempts: u32,
    pub max_attempts: u32,
    pub planned_at: UnixNano,
    pub standing: Standing,
    /// When it came to stand so.
    pub since: UnixNano,
    /// What the last attempt that did not work said.
    pub error: String,
    /// The revision after its last change.
    pub version: Revision,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Standing {
    /// For its turn, or after an attempt that failed for the time of the next.
    Waiting,
    Leased(Lease),
    Done(Outcome),
    Poisoned,
    Cancelled,
}

impl Job {
    /// Nothing more will come of it by itself.
    #[must_use]
    pub fn finished(&self) -> bool {
        match self.standing {
            Standing::Waiting | Standing::Leased(_) => false,
            Standing::Done(_) | Standing::Poisoned | Standing::Cancelled => true,
        }
    }

    #[must_use]
    pub fn kind(&self) -> JobKind {
        self.payload.kind()
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lease {
    pub worker: NodeName,
    pub fence: Fence,
    /// Unless the worker reports by then, by the clock of who led, somebody else may have it.
    pub expires_at: UnixNano,
    pub progress: Progress,
}

/// Units of work, whatever they are.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Progress {
    pub done: u64,
    pub total: u64,
}

/// What came of a job.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Outcome {
    /// Blocks that were written.
    pub blocks: Vec<BlockId>,
    pub traces: u64,
    pub bytes_read: u64,
    pub bytes_written: u64,
    pub objects_deleted: u64,
}

/// A job to be planned.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Draft {
    pub tenant: TenantId,
    pub payload: Payload,
    pub batch: String,
    pub priority: u8,
    /// Zero: at once.
    pub not_before: UnixNano,
    pub max_attempts: u32,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    /// All of them or none.
    Plan { jobs: Vec<Draft> },
    /// Takes what is next.
    Lease {
        worker: NodeName,
        /// Empty: all.
        kinds: BTreeSet<JobKind>,
        count: u32,
        ttl: Duration,
    },
    /// Says how far it is, and keeps the lease.
    Report {
        job: JobId,
        fence: Fence,
        progress: Progress,
        ttl: Duration,
    },
    Complete {
        job: JobId,
        fence: Fence,
        outcome: Outcome,
    },
    Fail {
        job: JobId,
        fence: Fence,
        error: String,
        /// Another attempt cannot help.
        permanent: bool,
    },
    /// Its worker fell silent, which whoever leads has measured: the clock by which the lease was given may have been set.
    Expire { job: JobId, fence: Fence },
    Cancel {
        job: JobId,
        if_match: Option<Revision>,
    },
    /// From the start: after it was poisoned, or while it waits for another attempt.
    Retry {
        job: JobId,
        if_match: Option<Revision>,
    },
    /// Forgets finished jobs.
    Trim { jobs: Vec<JobId> },
}

#[derive(Debug, Clone, PartialEq, Eq, Display)]
pub enum Event {
    #[display("A job is queued for {}: {}", draft.tenant, draft.payload.kind().name().replace('_', " "))]
    Planned { job: JobId, draft: Draft, turn: u64 },
    #[display("{worker} has started job {job}, attempt {attempt}")]
    Leased {
        job: JobId,
        worker: NodeName,
        fence: Fence,
        expires_at: UnixNano,
        /// 1 is the first.
        attempt: u32,
    },
    #[display("Job {job} has reported progress")]
    Progressed {
        job: JobId,
        fence: Fence,
        progress: Progress,
        expires_at: UnixNano,
    },
    #[display("{worker} has completed job {job}")]
    Completed {
        job: JobId,
        fence: Fence,
        worker: NodeName,
        result: Outcome,
    },
    /// An attempt did not work; there will be another.
    #[display("Job {job} failed on {worker} and will be retried{}", Why(error))]
    Failed {
        job: JobId,
        fence: Fence,
        worker: NodeName,
        error: String,
        retry_at: UnixNano,
    },
    /// The worker fell silent; there will be another attempt.
    #[display("{worker} stopped responding, so job {job} will be retried")]
    Expired {
        job: JobId,
        fence: Fence,
        worker: NodeName,
        retry_at: UnixNano,
    },
    /// Given up.
    #[display("Job {job} has failed permanently{}", Why(error))]
    Poisoned {
        job: JobId,
        fence: Fence,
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
    #[error("job `{0}` is unknown; it may have finished long ago and been removed from the history")]
    Unknown(JobId) => NotFound.at("job", "JOB_UNKNOWN"),
    #[error("the request has {0} jobs, but must have 1 to {max}", max = MAX_BATCH)]
    BatchSize(usize) => Invalid.at("jobs", "JOB_BATCH_SIZE"),
    #[error("job `{0}` already exists")]
    IdTaken(JobId) => Conflict.at("change.command_id", "JOB_ID_TAKEN"),
    #[error("tenant `{tenant}` has reached the limit of {max} unfinished jobs; wait for some to finish, or cancel them", max = MAX_OPEN_PER_TENANT)]
    TooManyOfTenant { tenant: TenantId } => Conflict.at("jobs.tenant", "JOB_TOO_MANY_OF_TENANT"),
    #[error("the limit of {max} unfinished jobs is reached; wait for some to finish, or cancel them", max = MAX_OPEN)]
    TooMany => Conflict.because("JOB_TOO_MANY"),
    #[error("tenant `{tenant}` already has an unfinished {kind} job: `{job}`")]
    Exists {
        kind: JobKind,
        tenant: TenantId,
        job: JobId,
    } => Conflict.because("JOB_EXISTS"),
    #[error("block `{block}` is in use by unfinished job `{job}`")]
    BlockBusy { block: BlockId, job: JobId } => Conflict.at("jobs.payload", "JOB_BLOCK_BUSY"),
    #[error("a {kind} job needs {min} to {max} distinct blocks, but has {count}")]
    Blocks {
        kind: JobKind,
        count: usize,
        min: usize,
        max: usize,
    } => Invalid.at("jobs.payload", "JOB_BLOCKS"),
    #[error("specify either trace ids (at most {max}) or a query, but not both", max = MAX_TRACES)]
    Traces => Invalid.at("jobs.payload", "JOB_TRACES"),
    #[error("the end of the time range must be after its start")]
    Window => Invalid.at("jobs.payload", "JOB_WINDOW"),
    #[error("`{field}` is {bytes} bytes long, but the limit is {max}")]
    TextTooLong {
        field: &'static str,
        bytes: usize,
        max: usize,
    } as Self::TextTooLong { field, .. } => Invalid.at(field, "JOB_TEXT_TOO_LONG"),
    #[error("priority {0} exceeds the maximum of {max}", max = MAX_PRIORITY)]
    Priority(u8) => Invalid.at("jobs.priority", "JOB_PRIORITY"),
    #[error("the number of attempts must be between 1 and {max}, not {0}", max = MAX_ATTEMPTS)]
    Attempts(u32) => Invalid.at("jobs.max_attempts", "JOB_ATTEMPTS"),
    #[error("cannot lease {0} jobs at once; request 1 to {max}", max = MAX_LEASED_AT_ONCE)]
    LeaseCount(u32) => Invalid.at("count", "JOB_LEASE_COUNT"),
    #[error("the lease duration must be between one second and one hour")]
    Ttl => Invalid.at("ttl_milliseconds", "JOB_TTL"),
    #[error("job `{0}` is not leased to any worker")]
    NotLeased(JobId) => Conflict.at("job", "JOB_NOT_LEASED"),
    #[error("fencing token `{asked}` is no longer valid for job `{job}`; the current token is `{current}`")]
    Fenced {
        job: JobId,
        asked: Fence,
        current: Fence,
    } => Conflict.at("fence", "JOB_FENCED"),
    #[error("job `{0}` has already finished")]
    Finished(JobId) => Conflict.at("job", "JOB_FINISHED"),
    #[error("job `{0}` has not finished yet")]
    Open(JobId) => Conflict.at("job", "JOB_OPEN"),
    #[error("job `{0}` cannot be retried: only jobs that failed permanently (poisoned) or are waiting for another attempt can be")]
    NotRetryable(JobId) => Conflict.at("job", "JOB_NOT_RETRYABLE"),
}

impl Event {
    #[must_use]
    pub fn job(&self) -> JobId {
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

    /// What it is about. Its tenant stands in the job, not in each event of it.
    #[must_use]
    pub fn subject(&self) -> Subject {
        Subject::named(Resource::Job, self.job().to_string())
    }
}
