//! Tracks which partitions index a tenant's blocks. The catalogue's change records add and retire partitions (ADR 87).

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use takt_block::BlockMeta;
use takt_block::partition::{
    ComparisonCoverage, IndexPartition, IndexedBlock, PartitionId, SplitTraceLists,
};
use takt_model::{BlockId, TenantId};

use super::{CatalogueChange, CatalogueReader};

/// The current and retired partitions of a tenant, as stored in its catalogue index.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct PartitionState {
    pub(super) current: Vec<IndexPartition>,
    /// Partitions that were replaced and may still be stored, with the time of their replacement in Unix nanoseconds.
    pub retired: BTreeMap<PartitionId, u64>,
}

impl PartitionState {
    pub(crate) fn is_empty(&self) -> bool {
        self.current.is_empty() && self.retired.is_empty()
    }

    pub fn contains(&self, id: PartitionId) -> bool {
        self.current.iter().any(|partition| partition.id == id)
    }

    pub(super) fn apply(&mut self, change: &CatalogueChange) {
        for partition in &change.adds_partitions {
            if !self.contains(partition.id) && !self.retired.contains_key(&partition.id) {
                self.current.push(partition.clone());
            }
        }
        for id in &change.removes_partitions {
            self.current.retain(|partition| partition.id != *id);
            self.retired.entry(*id).or_insert(change.at.0);
        }
        let removed: BTreeSet<_> = change.removes.iter().chain(change.damaged.keys()).collect();
        for indexed in self.current.iter_mut().flat_map(|it| &mut it.blocks) {
            indexed.is_removed |= removed.contains(&indexed.block);
        }
    }
}

/// A snapshot of a tenant's index partitions, with lookups by block.
#[derive(Debug, Clone, Default)]
pub struct IndexPartitions {
    all: Vec<Arc<IndexPartition>>,
    /// For each indexed block: the position of its partition in `all`, and its position in that partition's `blocks`.
    indexed: HashMap<BlockId, (usize, usize)>,
    lists: HashMap<BlockId, Vec<(usize, usize)>>,
    outdated: Vec<PartitionId>,
}

impl IndexPartitions {
    pub(super) fn new(state: &PartitionState, metas: &BTreeMap<BlockId, Arc<BlockMeta>>) -> Self {
        let (outdated, others): (Vec<_>, Vec<_>) =
            state.current.iter().partition(|it| it.is_outdated());
        let readable = others
            .into_iter()
            .filter(|it| it.version == IndexPartition::VERSION)
            .map(|it| Arc::new(it.clone()));
        Self {
            outdated: outdated.iter().map(|it| it.id).collect(),
            ..Self::from_partitions(readable, |block| metas.contains_key(block))
        }
    }

    fn from_partitions(
        all: impl Iterator<Item = Arc<IndexPartition>>,
        has_block: impl Fn(&BlockId) -> bool,
    ) -> Self {
        let mut this = Self::default();
        for (at, partition) in all.enumerate() {
            for (entry, indexed) in partition.blocks.iter().enumerate() {
                if !indexed.is_removed && has_block(&indexed.block) {
                    this.indexed.insert(indexed.block, (at, entry));
                }
            }
            for (entry, lists) in partition.splits.iter().enumerate() {
                this.lists.entry(lists.block).or_default().push((at, entry));
            }
            this.all.push(partition);
        }
        this
    }

    /// Returns a copy without the `ignored` partitions, whose blocks then count as not indexed.
    #[must_use]
    pub fn without(&self, ignored: &[PartitionId]) -> Self {
        let others = self.all.iter().filter(|it| !ignored.contains(&it.id));
        Self::from_partitions(others.cloned(), |block| self.indexed.contains_key(block))
    }

    /// Whether `block` is indexed by a partition that was checked for split traces, so that the stored lists cover the block.
    #[must_use]
    pub fn lists_split_traces_of(&self, block: BlockId) -> bool {
        let indexed = self.find_for_block(block);
        indexed.is_some_and(|(partition, _)| partition.compared != ComparisonCoverage::Nothing)
    }

    /// Returns the [outdated](IndexPartition::is_outdated) partitions, which all other methods ignore.
    #[must_use]
    pub fn outdated(&self) -> &[PartitionId] {
        &self.outdated
    }

    /// Returns all usable partitions, in the order in which they were added.
    #[must_use]
    pub fn all(&self) -> &[Arc<IndexPartition>] {
        &self.all
    }

    /// Returns the partition that indexes a block, and its entry for the block.
    #[must_use]
    pub fn find_for_block(&self, block: BlockId) -> Option<(&Arc<IndexPartition>, &IndexedBlock)> {
        let (at, entry) = *self.indexed.get(&block)?;
        Some((&self.all[at], &self.all[at].blocks[entry]))
    }

    /// Returns the entries of `partition` for the blocks that are still active and indexed by it.
    pub fn live_blocks<'a>(
        &'a self,
        partition: &'a IndexPartition,
    ) -> impl Iterator<Item = &'a IndexedBlock> {
        partition.blocks.iter().filter(|indexed| {
            let current = self.find_for_block(indexed.block);
            !indexed.is_removed && current.is_some_and(|(it, _)| it.id == partition.id)
        })
    }

    /// Returns each partition that lists split traces of `block`, with the location of its lists.
    pub fn split_trace_lists(
        &self,
        block: BlockId,
    ) -> impl Iterator<Item = (&Arc<IndexPartition>, &SplitTraceLists)> {
        let lists = self.lists.get(&block).into_iter().flatten();
        lists.map(|(at, entry)| (&self.all[*at], &self.all[*at].splits[*entry]))
    }

    pub fn indexed_blocks(&self) -> impl Iterator<Item = BlockId> {
        self.indexed.keys().copied()
    }
}

impl CatalogueReader {
    /// Returns the partitions that failed a read in this process, or that the last listing did not find with the right size.
    #[must_use]
    pub fn suspect_partitions(&self, tenant: &TenantId) -> Vec<Arc<IndexPartition>> {
        let entry = self.tenant_entry(tenant);
        let (blocks, failed) = (entry.blocks(), self.store.suspects.lock().clone());
        let is_suspect = |partition: &&Arc<IndexPartition>| {
            failed.contains(&partition.id)
                || entry.listed_partition_size(partition.id) != Some(partition.size)
        };
        let all = blocks.partitions.all().iter();
        all.filter(is_suspect).cloned().collect()
    }
}
