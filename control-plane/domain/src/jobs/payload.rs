//! The kinds of jobs and what each has to know.

use std::collections::BTreeSet;
use std::str::FromStr;

use derive_more::Display;
use takt_model::{BlockId, TraceId, UnixNano, named};

use super::{MAX_BLOCKS, MAX_TEXT_BYTES, MAX_TRACES, Rejection};

/// What is to be done. A new kind of job is a new variant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Payload {
    /// Merge blocks into one.
    Compaction {
        blocks: Vec<BlockId>,
        /// What they take in the object store.
        bytes: u64,
        /// When the last of their spans came in.
        oldest: UnixNano,
    },
    /// Delete what is older than the tenant keeps.
    Retention,
    /// Take traces out of a block, or out of [`EVERY_BLOCK`](Payload::EVERY_BLOCK).
    Redaction {
        block: BlockId,
        /// These, or those that the query finds.
        trace_ids: Vec<TraceId>,
        query: String,
        /// Count and change nothing.
        dry_run: bool,
        /// Only traces that overlap this time; all if both are zero.
        start: UnixNano,
        end: UnixNano,
    },
    /// Delete everything of a deleted tenant.
    TenantPurge,
    /// Write blocks anew in another format.
    Conversion {
        blocks: Vec<BlockId>,
        format: String,
    },
    /// Write the index of a tenant's blocks.
    Index,
    /// Delete decision segments older than the tenant keeps.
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
    /// Whether a tenant has at most one of them that is not finished: another would do the same.
    #[must_use]
    pub fn single(self) -> bool {
        match self {
            Self::Retention | Self::TenantPurge | Self::Index | Self::DecisionRetention => true,
            Self::Compaction | Self::Redaction | Self::Conversion => false,
        }
    }
}

/// A text is not a kind of job.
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

impl Payload {
    /// Stands for all blocks of a tenant.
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

    /// The blocks it takes for itself while it is not finished.
    #[must_use]
    pub fn blocks(&self) -> &[BlockId] {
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

    pub(super) fn check(&self) -> Result<(), Rejection> {
        match self {
            Self::Compaction { blocks, .. } => check_blocks(self.kind(), blocks, 2),
            Self::Conversion { blocks, format } => {
                check_blocks(self.kind(), blocks, 1)?;
                check_text("jobs.payload", format, 64)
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
                    return Err(Rejection::Window);
                }
                if trace_ids.is_empty() == query.is_empty() || trace_ids.len() > MAX_TRACES {
                    return Err(Rejection::Traces);
                }
                check_text("jobs.payload", query, MAX_TEXT_BYTES)
            }
            Self::Retention | Self::TenantPurge | Self::Index | Self::DecisionRetention => Ok(()),
        }
    }
}

fn check_blocks(kind: JobKind, blocks: &[BlockId], min: usize) -> Result<(), Rejection> {
    let different: BTreeSet<&BlockId> = blocks.iter().collect();
    let count = blocks.len();
    if different.len() == count && (min..=MAX_BLOCKS).contains(&count) {
        return Ok(());
    }
    Err(Rejection::Blocks {
        kind,
        count: different.len(),
        min,
        max: MAX_BLOCKS,
    })
}

pub(super) fn check_text(field: &'static str, text: &str, max: usize) -> Result<(), Rejection> {
    if text.len() > max {
        let bytes = text.len();
        return Err(Rejection::TextTooLong { field, bytes, max });
    }
    Ok(())
}
