//! The stored formats of a tenant's catalogue index (`<tenant>/takt/index`) and change records (`<tenant>/takt/changes/<number>`).
//!
//! `docs/developers/block-format.md` describes both.

use std::collections::{BTreeMap, BTreeSet};

use object_store::path::Path;
use serde::{Deserialize, Serialize};
use takt_block::BlockMeta;
use takt_block::partition::{IndexPartition, PartitionId};
use takt_model::{BlockId, UnixNano};
use uuid::{NoContext, Timestamp, Uuid};

use super::partitions::PartitionState;
use super::tenant::LISTING_MARGIN;

/// A change record: the blocks and partitions that were added and removed in one atomic step.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CatalogueChange {
    pub at: UnixNano,
    pub adds: Vec<BlockMeta>,
    pub removes: Vec<BlockId>,
    /// Blocks that were found to be damaged, with the reason.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub damaged: BTreeMap<BlockId, String>,
    /// The blocks of `removes` that can be restored until a later change removes them again.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub expires: Vec<BlockId>,
    /// The blocks of `adds` that an earlier change had expired.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub restores: Vec<BlockId>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub adds_partitions: Vec<IndexPartition>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub removes_partitions: Vec<PartitionId>,
}

impl CatalogueChange {
    pub fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec(&with_version(self)).expect("text and numbers serialise")
    }

    pub(crate) fn from_json(text: &[u8]) -> Result<Self, String> {
        parse_versioned(text)
    }
}

/// The stored snapshot of a tenant's list of blocks. Readers apply the later change records on top of it.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CatalogueIndex {
    /// The version (usually the `ETag`) of the object from which the index was read.
    #[serde(skip)]
    pub(crate) object_version: String,
    /// The number of the first change that the index does not include.
    pub next_change: u64,
    /// The block ID at which readers start to list new blocks. The index covers all blocks with lower time-ordered IDs.
    pub listed: BlockId,
    pub blocks: Vec<BlockMeta>,
    /// Blocks that cannot be read, with the reason.
    pub unreadable: BTreeMap<BlockId, String>,
    /// The blocks of `unreadable` whose data is damaged or missing.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub damaged: BTreeSet<BlockId>,
    /// Blocks that are no longer active but may still be stored, with the time of their removal.
    pub removed: BTreeMap<BlockId, UnixNano>,
    /// The blocks of `removed` that can be restored.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub expired: BTreeSet<BlockId>,
    #[serde(default, skip_serializing_if = "PartitionState::is_empty")]
    pub partitions: PartitionState,
}

/// Returns the block ID at which readers must start to list new blocks, for a catalogue index created at `time`.
pub(super) fn listing_cursor_at(time: UnixNano) -> BlockId {
    let made = Timestamp::from_unix(NoContext, time.minus(LISTING_MARGIN).as_secs(), 0);
    let first = Uuid::new_v7(made).as_u128() & !((1 << 76) - 1);
    BlockId(Uuid::from_u128(first))
}

impl CatalogueIndex {
    /// Caps the `listed` cursor by `time`, the store's timestamp of the index, so that a writer's fast clock cannot hide new blocks.
    pub(crate) fn clamp_listing_cursor(mut self, time: UnixNano) -> Self {
        self.listed = self.listed.min(listing_cursor_at(time));
        self
    }

    /// Returns why `block` cannot be read, if the index lists it as unreadable or damaged.
    pub(super) fn unreadable_reason(&self, block: BlockId) -> Option<String> {
        let reason = self.unreadable.get(&block).cloned();
        reason.or_else(|| self.damaged.contains(&block).then(String::new))
    }

    pub fn to_bytes(&self) -> Vec<u8> {
        // The frame has a checksum, so a flipped bit cannot change which blocks are active.
        takt_block::to_compressed_json(&with_version(self))
    }

    /// Decodes the index that is stored at `path`. Returns `None` if it is damaged, and fails if its version is not supported.
    pub(crate) fn from_bytes(path: &Path, bytes: &[u8]) -> Result<Option<Self>, String> {
        let reason = match zstd::decode_all(bytes) {
            Ok(text) => match parse_versioned(&text) {
                Ok(index) => return Ok(Some(index)),
                Err(reason) if matches!(parse_version(&text), Ok(VERSION) | Err(_)) => reason,
                Err(unsupported) => return Err(unsupported),
            },
            Err(error) => error.to_string(),
        };
        tracing::error!(%path, reason, "the tenant's block index is damaged; listing all of its blocks instead");
        Ok(None)
    }
}

const VERSION: u32 = 1;

/// Wraps `content` so that it is serialized with a leading `version` field.
fn with_version(content: impl Serialize) -> impl Serialize {
    #[derive(Serialize)]
    struct Versioned<T> {
        version: u32,
        #[serde(flatten)]
        content: T,
    }
    Versioned {
        version: VERSION,
        content,
    }
}

fn parse_version(text: &[u8]) -> Result<u32, String> {
    #[derive(Deserialize)]
    struct VersionFieldOnly {
        version: u32,
    }
    let head: VersionFieldOnly = serde_json::from_slice(text).map_err(|error| error.to_string())?;
    Ok(head.version)
}

/// Parses versioned JSON. If the version is not supported, the error names it.
fn parse_versioned<'a, T: Deserialize<'a>>(text: &'a [u8]) -> Result<T, String> {
    match parse_version(text)? {
        VERSION => serde_json::from_slice(text).map_err(|error| error.to_string()),
        other => Err(format!(
            "the file has format version {other}, but this build reads version {VERSION}"
        )),
    }
}
