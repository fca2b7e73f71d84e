//! The kinds of jobs and their parameters.

use std::collections::BTreeSet;
use std::str::FromStr;

use derive_more::Display;
use takt_model::{BlockId, CriteriaReference, TraceId, UnixNano, named};

use super::{JobCommandError, MAX_BLOCKS, MAX_TEXT_BYTES, MAX_TRACES};

/// The work that a job does, with one variant for each kind of job.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum JobParams {
    /// Merge blocks into one.
    Compaction {
        blocks: Vec<BlockId>,
        /// Total size of the blocks in the object store.
        bytes: u64,
        /// Time at which the last of the blocks' spans was received.
        oldest: UnixNano,
    },
    /// Delete data that is older than the tenant's retention.
    Retention,
    /// Remove traces from one block, or from [`EVERY_BLOCK`](JobParams::EVERY_BLOCK).
    Redaction {
        block: BlockId,
        /// Traces to remove. Exactly one of `trace_ids` and `query` must be non-empty.
        trace_ids: Vec<TraceId>,
        /// A [`CriteriaReference`], or a TraceQL query in a job from an earlier release.
        query: String,
        /// Only count the matches, without changing anything.
        dry_run: bool,
        /// Limits the job to traces that overlap `start` to `end`. There is no limit if both are zero.
        start: UnixNano,
        end: UnixNano,
    },
    /// Delete all data of a deleted tenant.
    TenantPurge,
    /// Rewrite blocks in another format.
    Conversion {
        blocks: Vec<BlockId>,
        format: String,
    },
    /// Write the index of a tenant's blocks.
    Index,
    /// Delete decision segments that are past the tenant's retention.
    DecisionRetention,
}

named! {
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Display)]
    #[display("{}", self.name())]
    pub enum JobKind {
        Compaction => "compaction",
        Retention => "retention",
        Redaction => "redaction",
        TenantPurge => "tenant_purge",
        Conversion => "conversion",
        Index => "index",
        DecisionRetention => "decision_retention",
    }
}

impl JobKind {
    /// Returns whether a tenant can have only one unfinished job of this kind, because a second would repeat its work.
    #[must_use]
    pub fn is_one_per_tenant(self) -> bool {
        match self {
            Self::Retention | Self::TenantPurge | Self::Index | Self::DecisionRetention => true,
            Self::Compaction | Self::Redaction | Self::Conversion => false,
        }
    }
}

/// Error for a string that is not a job kind.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not a job kind; the valid kinds are {kinds}", kinds = JobKind::ALL.map(JobKind::name).join(", "))]
pub struct JobKindError(String);

impl FromStr for JobKind {
    type Err = JobKindError;
    fn from_str(text: &str) -> Result<Self, JobKindError> {
        Self::ALL
            .into_iter()
            .find(|kind| kind.name() == text)
            .ok_or_else(|| JobKindError(text.chars().take(64).collect()))
    }
}

impl JobParams {
    /// Special block ID (the nil UUID) that stands for all blocks of a tenant.
    pub const EVERY_BLOCK: BlockId = BlockId(uuid::Uuid::nil());

    #[must_use]
    pub fn kind(&self) -> JobKind {
        match self {
            Self::Compaction { .. } => JobKind::Compaction,
            Self::Retention => JobKind::Retention,
            Self::Redaction { .. } => JobKind::Redaction,
            Self::TenantPurge => JobKind::TenantPurge,
            Self::Conversion { .. } => JobKind::Conversion,
            Self::Index => JobKind::Index,
            Self::DecisionRetention => JobKind::DecisionRetention,
        }
    }

    /// Returns the reference to the query and rules of a redaction, if they are in the store.
    #[must_use]
    pub fn criteria(&self) -> Option<CriteriaReference> {
        let Self::Redaction { query, .. } = self else {
            return None;
        };
        CriteriaReference::parse(query)
    }

    /// Returns the blocks that the job works on. No other job can reserve them until this job finishes.
    #[must_use]
    pub fn reserved_blocks(&self) -> &[BlockId] {
        match self {
            Self::Compaction { blocks, .. } | Self::Conversion { blocks, .. } => blocks,
            Self::Redaction { block, dry_run, .. } if !dry_run && *block != Self::EVERY_BLOCK => {
                std::slice::from_ref(block)
            }
            Self::Redaction { .. }
            | Self::Retention
            | Self::TenantPurge
            | Self::Index
            | Self::DecisionRetention => &[],
        }
    }

    pub(super) fn check(&self) -> Result<(), JobCommandError> {
        match self {
            Self::Compaction { blocks, .. } => check_blocks(self.kind(), blocks, 2),
            Self::Conversion { blocks, format } => {
                check_blocks(self.kind(), blocks, 1)?;
                check_text_length("jobs.payload", format, 64)
            }
            Self::Redaction {
                trace_ids,
                query,
                start,
                end,
                ..
            } => {
                let bounded = (*start, *end) != (UnixNano(0), UnixNano(0));
                if bounded && end <= start {
                    return Err(JobCommandError::Window);
                }
                if trace_ids.is_empty() == query.is_empty() || trace_ids.len() > MAX_TRACES {
                    return Err(JobCommandError::Traces);
                }
                check_text_length("jobs.payload", query, MAX_TEXT_BYTES)
            }
            Self::Retention | Self::TenantPurge | Self::Index | Self::DecisionRetention => Ok(()),
        }
    }
}

fn check_blocks(kind: JobKind, blocks: &[BlockId], min: usize) -> Result<(), JobCommandError> {
    let different: BTreeSet<&BlockId> = blocks.iter().collect();
    let count = blocks.len();
    if different.len() == count && (min..=MAX_BLOCKS).contains(&count) {
        return Ok(());
    }
    Err(JobCommandError::Blocks {
        kind,
        count: different.len(),
        min,
        max: MAX_BLOCKS,
    })
}

pub(super) fn check_text_length(
    field: &'static str,
    text: &str,
    max: usize,
) -> Result<(), JobCommandError> {
    if text.len() > max {
        let bytes = text.len();
        return Err(JobCommandError::TextTooLong { field, bytes, max });
    }
    Ok(())
}
