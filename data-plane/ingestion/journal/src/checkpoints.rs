//! Checkpoints that record which spans of a journal are in which block. The block builder, crash recovery and replay
//! all use this protocol.
//!
//! ```text
//! live --begun--> pending --stored--> stored --mark passes it--> forgotten
//!                    |
//!                    +--dropped--> live again, by replay
//! ```
//! The block builder records `begun` before it writes a block, and `stored` once the block's `meta.json` exists. A
//! restart resolves the pending blocks by looking for them in the store. ADR 41 explains the design.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use takt_model::{BlockId, TenantId, TraceId};

use crate::{LogId, NewRecord, Offset, RecordOrigin};

/// The range of a tenant's records, `from..to`, whose spans are in `block`.
///
/// The traces in `carried` were still receiving spans when the block was built, so their spans stay in memory for the
/// next block. Likewise, this block can include earlier spans that the previous range carried over.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BlockRecordRange {
    pub block: BlockId,
    pub from: Offset,
    pub to: Offset,
    pub carried: BTreeSet<TraceId>,
    pub is_stored: bool,
}

/// A journal entry that records processing progress, such as a stored block. It is one change to [`CheckpointState`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "SerializedCheckpoint", try_from = "SerializedCheckpoint")]
pub enum Checkpoint {
    /// Records that the block builder is about to write the block.
    Begun(TenantId, BlockRecordRange),
    Stored(TenantId, BlockId),
    /// The block was abandoned, so a replay reads its spans again.
    Dropped(TenantId, BlockId),
    /// The low watermark: every span before this offset is in a stored block.
    Mark(Offset),
    /// Records of another log have been copied to this log, up to and including this source record. Appending a record
    /// that has an origin implies this checkpoint.
    Copied(RecordOrigin),
    /// The serialised state of the usage meter: how far it has counted the records, and the usage that is not billed
    /// yet. It replaces the previous `Usage` checkpoint.
    Usage(Arc<str>),
    /// The offset and timestamp of the furthest record read from a Kafka partition. If Kafka later has another
    /// timestamp at that offset, the partition was recreated or truncated. Other kinds of log do not use this
    /// checkpoint.
    Seen(RecordFingerprint),
    /// A snapshot of the whole state. Each segment file starts with one.
    All(CheckpointState),
}

/// The offset and timestamp (in Unix milliseconds) of a Kafka record. Together they identify the record even if Kafka
/// reuses the offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RecordFingerprint {
    pub offset: u64,
    pub timestamp: i64,
}

impl Checkpoint {
    /// Returns a [`Checkpoint::Copied`] for each source log of `records`, with the last record copied from that log.
    #[must_use]
    pub fn for_copied_records(records: &[NewRecord]) -> Vec<Self> {
        let origins = records.iter().filter_map(|record| record.origin);
        let last: BTreeMap<_, _> = origins.map(|origin| (origin.log, origin)).collect();
        last.into_values().map(Self::Copied).collect()
    }
}

/// The processing progress of a log, built by applying its checkpoints in order. It mainly records which spans are in
/// which block, so that a restart can skip the stored spans when it reads the log again.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CheckpointState {
    tenants: BTreeMap<TenantId, Vec<BlockRecordRange>>,
    low_watermark: Offset,
    /// The last record copied from each source log.
    copied: Vec<RecordOrigin>,
    usage: Option<Arc<str>>,
    fingerprint: Option<RecordFingerprint>,
}

impl CheckpointState {
    /// Returns the low watermark: the offset before which all spans are in blocks. A replay starts there.
    #[must_use]
    pub fn low_watermark(&self) -> Offset {
        self.low_watermark
    }

    /// Returns the highest end offset of any block range, or the low watermark if that is higher.
    #[must_use]
    pub fn end_offset(&self) -> Offset {
        let cuts = self.tenants.values().flatten();
        cuts.map(|range| range.to)
            .fold(self.low_watermark, Offset::max)
    }

    /// Returns the highest end offset of a tenant's stored blocks, or 0 if none is after the low watermark.
    #[must_use]
    pub fn stored_end_offset(&self, tenant: &TenantId) -> Offset {
        let ranges = self.tenants.get(tenant).into_iter().flatten();
        let stored = ranges.filter(|range| range.is_stored);
        stored.map(|range| range.to).max().unwrap_or_default()
    }

    /// Returns the offset after the last record that was copied from `log`, or 0 if there is none.
    #[must_use]
    pub fn next_offset_to_copy(&self, log: LogId) -> Offset {
        let last = self.copied.iter().find(|origin| origin.log == log);
        last.map_or(Offset(0), |origin| Offset(origin.offset.0 + 1))
    }

    /// Returns the meter's serialised state from the last [`Checkpoint::Usage`].
    #[must_use]
    pub fn serialized_meter_state(&self) -> Option<&str> {
        self.usage.as_deref()
    }

    /// Returns the offset and timestamp of the furthest Kafka record read, from the last [`Checkpoint::Seen`].
    #[must_use]
    pub fn last_record_fingerprint(&self) -> Option<RecordFingerprint> {
        self.fingerprint
    }

    /// Moves the low watermark back to `to`. Only fault injection uses this.
    pub(crate) fn rewind_watermark(&mut self, to: Offset) {
        self.low_watermark = to;
    }

    /// Applies a checkpoint. Applying it twice in a row has the same effect as applying it once.
    pub fn apply(&mut self, checkpoint: &Checkpoint) {
        match checkpoint {
            Checkpoint::Begun(tenant, range) => {
                let cuts = self.tenants.entry(tenant.clone()).or_default();
                cuts.retain(|known| known.block != range.block);
                cuts.push(range.clone());
            }
            Checkpoint::Stored(tenant, block) => {
                let cuts = self.tenants.get_mut(tenant).into_iter().flatten();
                cuts.filter(|range| range.block == *block)
                    .for_each(|range| range.is_stored = true);
            }
            Checkpoint::Dropped(tenant, block) => {
                if let Some(cuts) = self.tenants.get_mut(tenant) {
                    cuts.retain(|range| range.block != *block);
                }
            }
            Checkpoint::Mark(offset) => {
                self.low_watermark = self.low_watermark.max(*offset);
                self.tenants.retain(|_, cuts| {
                    cuts.retain(|range| !range.is_stored || range.to > *offset);
                    !cuts.is_empty()
                });
            }
            Checkpoint::Copied(origin) => {
                self.copied.retain(|other| other.log != origin.log);
                self.copied.push(*origin);
            }
            Checkpoint::Usage(usage) => self.usage = Some(Arc::clone(usage)),
            Checkpoint::Seen(seen) => self.fingerprint = Some(*seen),
            Checkpoint::All(cuts) => *self = cuts.clone(),
        }
    }

    /// Returns the blocks that were begun, but are not recorded as stored or abandoned.
    #[must_use]
    pub fn pending_blocks(&self) -> Vec<(TenantId, BlockId)> {
        let of = |(tenant, cuts): (&TenantId, &Vec<BlockRecordRange>)| {
            let pending = cuts.iter().filter(|range| !range.is_stored);
            pending
                .map(|range| (tenant.clone(), range.block))
                .collect::<Vec<_>>()
        };
        self.tenants.iter().flat_map(of).collect()
    }

    /// Returns, for each tenant, the ranges of records whose spans are in stored blocks. A restart skips those spans.
    #[must_use]
    pub fn stored_ranges(&self) -> BTreeMap<TenantId, StoredBlockRanges> {
        let of = |(tenant, cuts): (&TenantId, &Vec<BlockRecordRange>)| {
            let stored = cuts.iter().filter(|range| range.is_stored).cloned();
            (tenant.clone(), StoredBlockRanges::new(stored.collect()))
        };
        self.tenants.iter().map(of).collect()
    }
}

/// The ranges of journal records that one tenant's stored blocks cover, sorted by offset.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StoredBlockRanges(Vec<BlockRecordRange>);

impl StoredBlockRanges {
    #[must_use]
    pub fn new(mut cuts: Vec<BlockRecordRange>) -> Self {
        cuts.sort_by_key(|range| (range.from, range.to));
        Self(cuts)
    }

    /// Returns the end offset of the last range, or 0 if there is none.
    #[must_use]
    pub fn end_offset(&self) -> Offset {
        self.0.last().map_or(Offset(0), |range| range.to)
    }

    /// Returns whether the record at `offset` may have spans that are already in a block.
    #[must_use]
    pub fn may_contain(&self, offset: Offset) -> bool {
        offset < self.end_offset()
    }

    /// Returns whether the spans of `trace` in the record at `offset` are in a block.
    ///
    /// A trace that is still receiving spans can be left out of a block and *carried over* to the next one, even
    /// several times. Its spans are therefore stored once the range with `offset`, or a later range, does not carry it
    /// over.
    #[must_use]
    pub fn contains(&self, offset: Offset, trace: TraceId) -> bool {
        let first = self.0.partition_point(|range| range.to <= offset);
        let met = self.0.get(first).is_some_and(|range| range.from <= offset);
        met && self.0[first..]
            .iter()
            .any(|range| !range.carried.contains(&trace))
    }
}

/// The serialised form of a checkpoint. Unknown keys are rejected, because skipping an unknown checkpoint is not safe.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
enum SerializedCheckpoint {
    Begun(SerializedRange),
    Stored(SerializedBlockId),
    Dropped(SerializedBlockId),
    Mark(u64),
    Copied(RecordOrigin),
    Usage(Arc<str>),
    Seen(RecordFingerprint),
    All {
        mark: u64,
        cuts: Vec<SerializedRange>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        copied: Option<RecordOrigin>,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        also_copied: Vec<RecordOrigin>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        usage: Option<Arc<str>>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        seen: Option<RecordFingerprint>,
    },
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct SerializedBlockId {
    tenant: TenantId,
    block: BlockId,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct SerializedRange {
    tenant: TenantId,
    block: BlockId,
    from: u64,
    to: u64,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    carried: Vec<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    stored: bool,
}

impl From<Checkpoint> for SerializedCheckpoint {
    fn from(checkpoint: Checkpoint) -> Self {
        let block = |tenant: &TenantId, block: BlockId| SerializedBlockId {
            tenant: tenant.clone(),
            block,
        };
        match checkpoint {
            Checkpoint::Begun(tenant, range) => Self::Begun(serialize_range(&tenant, &range)),
            Checkpoint::Stored(tenant, id) => Self::Stored(block(&tenant, id)),
            Checkpoint::Dropped(tenant, id) => Self::Dropped(block(&tenant, id)),
            Checkpoint::Mark(offset) => Self::Mark(offset.0),
            Checkpoint::Copied(origin) => Self::Copied(origin),
            Checkpoint::Usage(usage) => Self::Usage(usage),
            Checkpoint::Seen(seen) => Self::Seen(seen),
            Checkpoint::All(cuts) => {
                let all = cuts.tenants.iter();
                let all =
                    all.flat_map(|(tenant, cuts)| cuts.iter().map(move |range| (tenant, range)));
                let mut copied = cuts.copied.iter().copied();
                Self::All {
                    mark: cuts.low_watermark.0,
                    cuts: all
                        .map(|(tenant, range)| serialize_range(tenant, range))
                        .collect(),
                    copied: copied.next(),
                    also_copied: copied.collect(),
                    usage: cuts.usage.clone(),
                    seen: cuts.fingerprint,
                }
            }
        }
    }
}

fn serialize_range(tenant: &TenantId, range: &BlockRecordRange) -> SerializedRange {
    SerializedRange {
        tenant: tenant.clone(),
        block: range.block,
        from: range.from.0,
        to: range.to.0,
        carried: range.carried.iter().map(ToString::to_string).collect(),
        stored: range.is_stored,
    }
}

impl TryFrom<SerializedCheckpoint> for Checkpoint {
    type Error = String;
    fn try_from(written: SerializedCheckpoint) -> Result<Self, String> {
        Ok(match written {
            SerializedCheckpoint::Begun(range) => {
                let (tenant, range) = range.into_range()?;
                Self::Begun(tenant, range)
            }
            SerializedCheckpoint::Stored(of) => Self::Stored(of.tenant, of.block),
            SerializedCheckpoint::Dropped(of) => Self::Dropped(of.tenant, of.block),
            SerializedCheckpoint::Mark(offset) => Self::Mark(Offset(offset)),
            SerializedCheckpoint::Copied(origin) => Self::Copied(origin),
            SerializedCheckpoint::Usage(usage) => Self::Usage(usage),
            SerializedCheckpoint::Seen(fingerprint) => Self::Seen(fingerprint),
            SerializedCheckpoint::All {
                mark,
                cuts,
                copied,
                also_copied,
                usage,
                seen: fingerprint,
            } => {
                let mut tenants = BTreeMap::<_, Vec<BlockRecordRange>>::new();
                for range in cuts {
                    let (tenant, range) = range.into_range()?;
                    tenants.entry(tenant).or_default().push(range);
                }
                Self::All(CheckpointState {
                    tenants,
                    low_watermark: Offset(mark),
                    copied: copied.into_iter().chain(also_copied).collect(),
                    usage,
                    fingerprint,
                })
            }
        })
    }
}

impl SerializedRange {
    fn into_range(self) -> Result<(TenantId, BlockRecordRange), String> {
        let carried = self.carried.iter().map(|id| TraceId::parse(id));
        let range = BlockRecordRange {
            block: self.block,
            from: Offset(self.from),
            to: Offset(self.to),
            carried: carried
                .collect::<Result<_, _>>()
                .map_err(|error| error.to_string())?,
            is_stored: self.stored,
        };
        Ok((self.tenant, range))
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    fn trace(n: u8) -> TraceId {
        TraceId([n; 16])
    }

    fn cut(block: u128, from: u64, to: u64, carried: &[u8]) -> BlockRecordRange {
        BlockRecordRange {
            block: BlockId(Uuid::from_u128(block)),
            from: Offset(from),
            to: Offset(to),
            carried: carried.iter().map(|n| trace(*n)).collect(),
            is_stored: true,
        }
    }

    #[test]
    fn a_trace_that_stayed_behind_is_covered_by_the_cut_that_took_it() {
        let covered = StoredBlockRanges::new(vec![cut(1, 0, 10, &[1, 2]), cut(2, 10, 20, &[2])]);
        assert!(
            covered.contains(Offset(3), trace(9)),
            "went with the first cut"
        );
        assert!(
            covered.contains(Offset(3), trace(1)),
            "carried once, went with the second"
        );
        assert!(
            !covered.contains(Offset(3), trace(2)),
            "carried twice, still live"
        );
        assert!(!covered.contains(Offset(20), trace(9)), "came after both");
        assert!(
            !StoredBlockRanges::new(vec![cut(1, 10, 20, &[])]).contains(Offset(3), trace(9)),
            "before every cut"
        );
        assert!(covered.may_contain(Offset(19)) && !covered.may_contain(Offset(20)));
    }

    #[test]
    fn notes_come_back_from_their_text_and_make_the_same_cuts() {
        let tenant = TenantId::for_single_tenant_mode();
        let pending = |block, from, to| BlockRecordRange {
            is_stored: false,
            ..cut(block, from, to, &[7])
        };
        let block = |n| BlockId(Uuid::from_u128(n));
        let notes = [
            Checkpoint::Begun(tenant.clone(), pending(1, 0, 10)),
            Checkpoint::Stored(tenant.clone(), block(1)),
            Checkpoint::Begun(tenant.clone(), pending(2, 10, 20)),
            Checkpoint::Dropped(tenant.clone(), block(2)),
            Checkpoint::Begun(tenant.clone(), pending(3, 10, 30)),
            Checkpoint::Mark(Offset(5)),
        ];
        let mut cuts = CheckpointState::default();
        for note in &notes {
            let text = serde_json::to_string(note).unwrap();
            cuts.apply(&serde_json::from_str(&text).unwrap());
            cuts.apply(note);
        }
        assert_eq!(cuts.pending_blocks(), [(tenant.clone(), block(3))]);
        assert_eq!(
            (
                cuts.low_watermark(),
                cuts.stored_ranges()[&tenant].end_offset()
            ),
            (Offset(5), Offset(10))
        );
        let text = serde_json::to_string(&Checkpoint::All(cuts.clone())).unwrap();
        assert_eq!(
            serde_json::from_str::<Checkpoint>(&text).unwrap(),
            Checkpoint::All(cuts.clone())
        );
        cuts.apply(&Checkpoint::Mark(Offset(30)));
        assert_eq!(
            cuts.pending_blocks().len(),
            1,
            "what is not stored is not forgotten"
        );
        assert!(serde_json::from_str::<Checkpoint>(r#"{"mark":1,"more":2}"#).is_err());
    }
}
