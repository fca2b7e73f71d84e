//! The index and the changes of a tenant as objects: `<tenant>/takt/index` and `<tenant>/takt/changes/<number>`.
//!
//! `docs/block-format.md` describes both.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use takt_block::Meta;
use takt_block::partition::{Partition, PartitionId};
use takt_model::{BlockId, UnixNano};
use uuid::{NoContext, Timestamp, Uuid};

use super::partitions::PartitionState;
use super::tenant::MARGIN;

/// Blocks that came and went at one moment.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Change {
    pub(crate) at: UnixNano,
    pub(crate) adds: Vec<Meta>,
    pub(crate) removes: Vec<BlockId>,
    /// Blocks that were found to be damaged, and how.
    pub(crate) damaged: BTreeMap<BlockId, String>,
    /// Those of `removes` that can be restored until a later change removes them again.
    pub(crate) expires: Vec<BlockId>,
    /// Those of `adds` that an earlier change had expired.
    pub(crate) restores: Vec<BlockId>,
    pub(crate) adds_partitions: Vec<Partition>,
    pub(crate) removes_partitions: Vec<PartitionId>,
}

impl Change {
    pub(crate) fn to_json(&self) -> Vec<u8> {
        let written = WrittenChange {
            version: VERSION,
            at: self.at.0,
            adds: self.adds.clone(),
            removes: self.removes.iter().map(ToString::to_string).collect(),
            damaged: texts(&self.damaged, String::clone),
            expires: self.expires.iter().map(ToString::to_string).collect(),
            restores: self.restores.iter().map(ToString::to_string).collect(),
            adds_partitions: self.adds_partitions.clone(),
            removes_partitions: self.removes_partitions.clone(),
        };
        serde_json::to_vec(&written).expect("text and numbers serialise")
    }

    pub(crate) fn from_json(text: &[u8]) -> Result<Self, String> {
        let written: WrittenChange = read(text)?;
        Ok(Self {
            at: UnixNano(written.at),
            adds: written.adds,
            removes: written.removes.iter().map(id).collect::<Result<_, _>>()?,
            damaged: ids(written.damaged, |reason| reason)?,
            expires: written.expires.iter().map(id).collect::<Result<_, _>>()?,
            restores: written.restores.iter().map(id).collect::<Result<_, _>>()?,
            adds_partitions: written.adds_partitions,
            removes_partitions: written.removes_partitions,
        })
    }
}

/// Why there is no index, though there is an object.
#[derive(Debug)]
pub(crate) enum NoIndex {
    Damaged(String),
    /// A newer build wrote it.
    Later(String),
}

/// Everything that was known at one moment.
#[derive(Debug, Clone)]
pub(crate) struct Index {
    /// Changes before this one are in it.
    pub(crate) next_change: u64,
    /// Blocks whose ids are before this one were looked for, if their ids tell when they were cut.
    pub(crate) listed: BlockId,
    pub(crate) blocks: Vec<Meta>,
    /// Blocks without a readable meta, and why.
    pub(crate) unreadable: BTreeMap<BlockId, String>,
    /// Those of them whose metas could be read.
    pub(crate) damaged: BTreeSet<BlockId>,
    /// Blocks that count no more and may still be stored, and since when.
    pub(crate) removed: BTreeMap<BlockId, UnixNano>,
    /// Those of `removed` that can be restored.
    pub(crate) expired: BTreeSet<BlockId>,
    pub(crate) partitions: PartitionState,
}

/// Returns the id from which readers must list blocks, given an index that was made at `time`.
pub(super) fn listed_at(time: UnixNano) -> BlockId {
    let made = Timestamp::from_unix(NoContext, time.minus(MARGIN).as_secs(), 0);
    let first = Uuid::new_v7(made).as_u128() & !((1 << 76) - 1);
    BlockId(Uuid::from_u128(first))
}

impl Index {
    /// Caps `listed` by the store's timestamp. Otherwise a writer whose clock was ahead would hide every block written after it.
    pub(crate) fn stored_at(mut self, time: UnixNano) -> Self {
        self.listed = self.listed.min(listed_at(time));
        self
    }

    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        let written = WrittenIndex {
            version: VERSION,
            next_change: self.next_change,
            listed: self.listed.to_string(),
            blocks: self.blocks.clone(),
            unreadable: texts(&self.unreadable, String::clone),
            damaged: self.damaged.iter().map(ToString::to_string).collect(),
            removed: texts(&self.removed, |at| at.0),
            expired: self.expired.iter().map(ToString::to_string).collect(),
            partitions: self.partitions.clone(),
        };
        // The frame has a checksum, so a flipped bit cannot change which blocks are active.
        takt_block::to_compressed_json(&written)
    }

    pub(crate) fn from_bytes(bytes: &[u8]) -> Result<Self, NoIndex> {
        let damaged = |error: std::io::Error| NoIndex::Damaged(error.to_string());
        let text = zstd::decode_all(bytes).map_err(damaged)?;
        let written: WrittenIndex = read(&text).map_err(|reason| match version(&text) {
            Ok(VERSION) | Err(_) => NoIndex::Damaged(reason),
            Ok(_) => NoIndex::Later(reason),
        })?;
        Self::from_written(written).map_err(NoIndex::Damaged)
    }

    fn from_written(written: WrittenIndex) -> Result<Self, String> {
        Ok(Self {
            next_change: written.next_change,
            listed: id(&written.listed)?,
            blocks: written.blocks,
            unreadable: ids(written.unreadable, |reason| reason)?,
            damaged: written.damaged.iter().map(id).collect::<Result<_, _>>()?,
            removed: ids(written.removed, UnixNano)?,
            expired: written.expired.iter().map(id).collect::<Result<_, _>>()?,
            partitions: written.partitions,
        })
    }
}

const VERSION: u32 = 1;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct WrittenChange {
    version: u32,
    at: u64,
    adds: Vec<Meta>,
    removes: Vec<String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    damaged: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    expires: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    restores: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    adds_partitions: Vec<Partition>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    removes_partitions: Vec<PartitionId>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct WrittenIndex {
    version: u32,
    next_change: u64,
    listed: String,
    blocks: Vec<Meta>,
    unreadable: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    damaged: Vec<String>,
    removed: BTreeMap<String, u64>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    expired: Vec<String>,
    #[serde(default, skip_serializing_if = "PartitionState::is_empty")]
    partitions: PartitionState,
}

fn version(text: &[u8]) -> Result<u32, String> {
    #[derive(Deserialize)]
    struct Head {
        version: u32,
    }
    let head: Head = serde_json::from_slice(text).map_err(|error| error.to_string())?;
    Ok(head.version)
}

/// Reads what has a version, and says so if it is a later one.
fn read<'a, T: Deserialize<'a>>(text: &'a [u8]) -> Result<T, String> {
    match version(text)? {
        VERSION => serde_json::from_slice(text).map_err(|error| error.to_string()),
        other => Err(format!(
            "the file has format version {other}, but this build reads version {VERSION}"
        )),
    }
}

fn id(text: impl AsRef<str>) -> Result<BlockId, String> {
    let id = text.as_ref().parse();
    id.map_err(|error: takt_model::IdError| error.to_string())
}

fn texts<T, U>(map: &BTreeMap<BlockId, T>, value: impl Fn(&T) -> U) -> BTreeMap<String, U> {
    let entries = map.iter();
    entries
        .map(|(id, of)| (id.to_string(), value(of)))
        .collect()
}

fn ids<T, U>(
    map: BTreeMap<String, T>,
    value: impl Fn(T) -> U,
) -> Result<BTreeMap<BlockId, U>, String> {
    let entries = map.into_iter();
    entries
        .map(|(text, of)| Ok((id(text)?, value(of))))
        .collect()
}
