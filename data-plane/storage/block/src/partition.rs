//! An *index partition* is one stored object that indexes some of a tenant's blocks. Readers fetch byte ranges of it (ADR 87).
//!
//! The object contains two [sorted runs](SortedPostingRun), the rollups of each block, and the [split traces](SplitTrace) of its blocks. The
//! catalogue stores an [`IndexPartition`], which says where those parts are. All of it can be rebuilt from the blocks.

mod decisions;
mod marks;
mod run;
mod splits;

use serde::{Deserialize, Serialize};
use takt_model::{BlockId, TimeRange, UnixNano};
use uuid::Uuid;

pub use self::decisions::SamplingDecisionBounds;
pub use self::marks::{
    LocatedSpans, MarkedTrace, SpanRow, decode_marks, encode_marks, find_later_copies,
};
pub use self::run::{FetchedPostingBuckets, Posting, PostingRunWriter, SortedPostingRun};
pub use self::splits::{SplitTrace, StripeId, decode_split_traces, encode_split_traces};
use crate::Extent;
use crate::rollup::RollupSet;

pub type PartitionId = Uuid;

/// The entry for an index partition in the tenant's catalogue. It gives the location of each part of the partition's object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct IndexPartition {
    /// The format version, or 0 if the entry has none.
    #[serde(default)]
    pub version: u32,
    /// The partition's ID. It is a version 7 UUID, so it contains the creation time.
    pub id: PartitionId,
    /// Size and CRC-32 of the whole object.
    pub size: u64,
    pub crc: u32,
    /// The indexed blocks. Their stripes are numbered consecutively, and a [`Posting`] refers to a stripe by that number.
    pub blocks: Vec<IndexedBlock>,
    /// Maps the hash of a trace id to the stripes that have the trace.
    pub traces: SortedPostingRun,
    /// Maps the hash of an attribute value, or of a linked trace id, to the stripes that have it.
    pub values: SortedPostingRun,
    pub compared: ComparisonCoverage,
    /// The result of looking up the rootless traces, if only the hints were followed. Otherwise the
    /// comparison covers them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rootless_coverage: Option<RootlessCoverage>,
    /// The locations of each block's lists of split traces. Includes blocks of other partitions that share traces with this one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub splits: Vec<SplitTraceLists>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct IndexedBlock {
    pub block: BlockId,
    pub stripes: u32,
    pub traces: u64,
    /// Absent if the rollups were outdated, until the index job rebuilds them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollups: Option<RollupSet>,
    /// The location of the list of the block's [rootless traces](crate::SplitHints::rootless), if it has any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rootless: Option<Extent>,
    /// The range of times and policy versions of the block's sampling decisions, if it has any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub decisions: Option<SamplingDecisionBounds>,
    /// Whether the block was removed from the catalogue. If it is restored, it is indexed again, because newer partitions ignored it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_removed: bool,
}

impl IndexedBlock {
    /// Whether the index job has to rebuild the block's rollups before queries can use them.
    #[must_use]
    pub fn has_outdated_rollups(&self) -> bool {
        self.rollups.as_ref().is_none_or(RollupSet::is_outdated)
    }
}

/// How thoroughly a partition was compared with the older partitions to find split traces.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ComparisonCoverage {
    All,
    /// Only the stripes that the [split hints](crate::SplitHints) select were compared. That is enough to find every duplicated span.
    Overlapping,
    /// There were too many split traces to list, so queries compare the blocks themselves.
    Nothing,
}

/// How thoroughly some [rootless traces](crate::SplitHints::rootless) were looked up in the index
/// (ADR 132). The variants are ordered from best to worst.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RootlessCoverage {
    #[default]
    All,
    /// Some partitions were searched only for a sample of the traces, and had no parts of these.
    Sampled,
    /// Parts are known to be missing, or not even a sample was looked up.
    Incomplete,
}

/// The locations of the lists of one block's split traces in an index partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SplitTraceLists {
    pub block: BlockId,
    pub all: Extent,
    /// The location of a second list, with only the traces that have duplicated spans.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copied: Option<Extent>,
    /// The location of the [marks](MarkedTrace) of those traces.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub marks: Option<Extent>,
    /// The locations of the [corrections](crate::rollup::SplitTraceCorrection) whose traces have parts in the block.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub corrections: Vec<Extent>,
    /// The time range that covers all parts of the listed traces. Absent only in
    /// [outdated](IndexPartition::is_outdated) partitions.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        with = "crate::meta::range"
    )]
    pub times: Option<TimeRange>,
}

impl SplitTraceLists {
    /// Returns the locations of the corrections in some `lists` of one partition, sorted. Returns each location once, although
    /// every block of a correction lists it.
    #[must_use]
    pub fn correction_extents<'a>(lists: impl IntoIterator<Item = &'a Self>) -> Vec<Extent> {
        let listed = lists.into_iter().flat_map(|it| &it.corrections);
        let mut extents = Vec::from_iter(listed.copied());
        extents.sort_by_key(|it| it.offset);
        extents.dedup();
        extents
    }
}

impl IndexPartition {
    /// The partition format version that this build writes. Partitions with a later version are ignored.
    pub const VERSION: u32 = 1;

    /// Whether the partition has an earlier version, or does not say how its rootless traces were
    /// looked up. Its blocks then count as not indexed, and the index job removes it.
    #[must_use]
    pub fn is_outdated(&self) -> bool {
        self.version < Self::VERSION
            || (self.compared == ComparisonCoverage::Overlapping
                && self.rootless_coverage.is_none())
    }

    /// Whether the corrections may follow the rules of outdated rollups, and so must not be used.
    /// The rebuild of those rollups replaces them.
    #[must_use]
    pub fn has_outdated_corrections(&self) -> bool {
        self.blocks.iter().any(IndexedBlock::has_outdated_rollups)
    }

    /// Converts the stripe number of a posting, which counts across all indexed blocks, to a stripe ID. Returns `None` for a removed block.
    #[must_use]
    pub fn stripe_for_posting(&self, mut number: u32) -> Option<StripeId> {
        for indexed in &self.blocks {
            if number < indexed.stripes {
                let block = indexed.block;
                return (!indexed.is_removed).then_some(StripeId { block, number });
            }
            number -= indexed.stripes;
        }
        None
    }

    #[must_use]
    pub fn created_at(&self) -> UnixNano {
        let time = self.id.get_timestamp();
        UnixNano::from_secs(time.map_or(0, |time| time.to_unix().0))
    }
}
