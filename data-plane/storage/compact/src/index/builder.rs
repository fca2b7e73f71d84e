//! Writes one index partition from the spans of new blocks, from existing partitions, or from both.

use std::collections::HashMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::try_join_all;
use takt_block::partition::{
    ComparisonCoverage, IndexPartition, IndexedBlock, PartitionId, Posting, PostingRunWriter,
    SamplingDecisionBounds, SortedPostingRun, SplitTrace, StripeId, encode_split_traces,
};
use takt_block::rollup::RollupSet;
use takt_block::{BlockMeta, Extent, SplitHints, TraceFilter};
use takt_model::{BlockId, RollupAttributes};
use takt_store::catalogue::CommitError;
use takt_store::splits::NewTraces;
use takt_store::{
    BlockDisposal, Error, IndexPartitions, ObjectUpload, PartitionChange, Store, TenantBlocks,
};
use takt_trace::SpanColumns;

use super::compare::SplitTraceLister;
use super::rollups::{BlockRollupBuilder, StripeCounts, max_summary_bytes};
use crate::TenantCompactor;
use crate::rewrite::RewriteError;

/// Target number of postings (pairs of hash and stripe) that are sorted in memory at a time while a partition is written.
const SLICE_POSTINGS: u64 = 512 << 10;
/// Maximum number of attempts to write and commit a partition, when other jobs index blocks concurrently.
const ATTEMPTS: usize = 4;
/// Timeout for writing the partition of uploaded but uncommitted blocks. After 15 minutes such blocks count as abandoned.
const MAX_STAGED: Duration = Duration::from_mins(5);

/// The index data computed from one batch of spans: hashes, trace filter, split hints, rollup and sampling decisions.
#[derive(Debug)]
pub(crate) struct SpanIndexData {
    /// The sorted hashes of trace IDs and of values, indexed by [`PostingRunKind`].
    hashes: [Vec<u64>; 2],
    /// The trace filter and split hints. The arrival time is that of the whole block, which is known only when it is finished.
    traces: NewTraces,
    pub(crate) counts: StripeCounts,
    decisions: Option<SamplingDecisionBounds>,
}

impl SpanIndexData {
    pub(crate) fn from_spans(spans: &SpanColumns, extra: &RollupAttributes) -> Self {
        let ids = spans.traces.id.iter();
        let mut traces: Vec<u64> = ids.map(|id| TraceFilter::hash(*id)).collect();
        traces.sort_unstable();
        let mut values = takt_engine::terms::value_hashes(spans);
        values.shrink_to_fit();
        Self {
            hashes: [traces, values],
            traces: NewTraces {
                filter: TraceFilter::from_ids(&spans.traces.id),
                hints: SplitHints::from_spans(spans),
                arrived: None,
            },
            counts: StripeCounts::from_spans(spans, extra),
            decisions: SamplingDecisionBounds::from_spans(spans),
        }
    }
}

#[derive(Debug, Clone, Copy)]
enum PostingRunKind {
    Traces,
    Values,
}

impl PostingRunKind {
    fn hash_bits(self) -> u32 {
        match self {
            Self::Traces => SortedPostingRun::TRACE_BITS,
            Self::Values => SortedPostingRun::VALUE_BITS,
        }
    }

    fn sorted_run(self, partition: &IndexPartition) -> SortedPostingRun {
        match self {
            Self::Traces => partition.traces,
            Self::Values => partition.values,
        }
    }
}

/// The blocks to add and remove in the same commit as a new partition.
#[derive(Debug, Default)]
pub(crate) struct BlockReplacement {
    pub(crate) staged: Vec<BlockMeta>,
    pub(crate) removes: Vec<BlockId>,
    pub(crate) disposal: BlockDisposal,
}

/// A stored partition whose postings are copied into the partition that is being built.
struct SourcePartition {
    partition: Arc<IndexPartition>,
    /// Maps each stripe number of the source to its number in the new partition, or to `None` if its block was removed.
    stripes: Arc<[Option<u32>]>,
}

/// A part of the new partition that belongs to one block.
enum Section {
    New(Bytes),
    Stored(Arc<IndexPartition>, Extent),
}

/// A block that the new partition indexes.
struct AddedBlock {
    meta: Arc<BlockMeta>,
    /// The partition that indexes the block now, if any.
    partition: Option<PartitionId>,
    /// `None` if the stored rollups are outdated. They are not copied.
    rollups: Option<RollupSet<Section>>,
    /// The list of the block's rootless traces, if it has any.
    rootless: Option<Section>,
    /// The range of the block's sampling decisions, if it has any.
    decisions: Option<SamplingDecisionBounds>,
}

pub(crate) struct IndexPartitionBuilder<'a> {
    job: TenantCompactor<'a>,
    store: Store,
    blocks: Vec<AddedBlock>,
    /// The stripes of `blocks`, indexed by their number in the new partition.
    stripes: Vec<StripeId>,
    /// The attributes that the tenant had added to its rollups when this builder was created.
    pub(crate) rollup_attributes: RollupAttributes,
    /// The rollups of the block that is being added, once it has spans.
    rollups: Option<BlockRollupBuilder>,
    /// The trace and value hashes that are still in memory, not spilled to the store, with the number of their stripe.
    hashes: Vec<(u32, [Vec<u64>; 2])>,
    /// The stripe number, trace filter and split hints of each row group of the newly indexed blocks.
    new_traces: Vec<(u32, NewTraces)>,
    /// The ranges of the sampling decisions in the block that is being added.
    new_decisions: Vec<SamplingDecisionBounds>,
    spills: Vec<SourcePartition>,
    replaced: Vec<SourcePartition>,
}

impl<'a> IndexPartitionBuilder<'a> {
    pub(crate) fn new(job: TenantCompactor<'a>) -> Self {
        Self {
            job,
            store: job.catalogue.store().uncached(),
            blocks: Vec::new(),
            stripes: Vec::new(),
            rollup_attributes: job.rollup_attributes(),
            rollups: None,
            hashes: Vec::new(),
            new_traces: Vec::new(),
            new_decisions: Vec::new(),
            spills: Vec::new(),
            replaced: Vec::new(),
        }
    }

    /// Adds the index data of a batch of spans in `stripe` of the current block. [`Self::finish_block`] completes the block.
    pub(crate) async fn add_spans(
        &mut self,
        stripe: u32,
        digest: SpanIndexData,
    ) -> Result<(), Error> {
        let stripe = self.next_stripe_number() + stripe;
        let max_bytes = self.job.sizes.max_hash_buffer_bytes();
        self.new_decisions.extend(digest.decisions);
        self.hashes.push((stripe, digest.hashes));
        self.new_traces.push((stripe, digest.traces));
        let mut rollups = self.take_rollups();
        let add = move || {
            rollups.add(&digest.counts);
            rollups
        };
        self.rollups = Some(takt_kit::blocking(add).await);
        let hashes = self.hashes.iter().flat_map(|(_, hashes)| hashes);
        if hashes.map(|it| size_of_val(&it[..])).sum::<usize>() > max_bytes {
            let partition = Arc::new(Box::pin(self.write(&[], None)).await?);
            let stripes = (0..=stripe).map(Some).collect();
            self.spills.push(SourcePartition { partition, stripes });
            self.hashes.clear();
        }
        Ok(())
    }

    pub(crate) async fn finish_block(&mut self, meta: Arc<BlockMeta>) {
        let (rollups, rootless) = (self.take_rollups(), self.encode_rootless_traces(meta.block));
        let max_bytes = max_summary_bytes(&meta);
        let rollups = takt_kit::blocking(move || rollups.finish(max_bytes)).await;
        let added = AddedBlock {
            meta,
            partition: None,
            rollups: Some(new_sections(&rollups)),
            rootless: rootless.map(|it| Section::New(it.into())),
            decisions: SamplingDecisionBounds::union(self.new_decisions.drain(..)),
        };
        self.add_block(added);
    }

    /// Gives a block of [an existing partition](Self::add_partition) new rollups, unless the block is gone.
    pub(crate) fn replace_rollups(&mut self, block: BlockId, rollups: &RollupSet<Bytes>) {
        if let Some(added) = self.blocks.iter_mut().find(|it| it.meta.block == block) {
            added.rollups = Some(new_sections(rollups));
        }
    }

    fn take_rollups(&mut self) -> BlockRollupBuilder {
        let new =
            || BlockRollupBuilder::new(&self.rollup_attributes, self.job.sizes.max_rollup_bytes());
        self.rollups.take().unwrap_or_else(new)
    }

    /// Encodes the list of the rootless traces in the block that is being added, unless it has none.
    fn encode_rootless_traces(&self, block: BlockId) -> Option<Vec<u8>> {
        let (first, mut traces) = (self.next_stripe_number(), Vec::new());
        for (stripe, new) in self.new_traces.iter().filter(|it| it.0 >= first) {
            let number = stripe - first;
            traces.extend(
                new.hints
                    .rootless
                    .fingerprints()
                    .map(|fingerprint| SplitTrace {
                        fingerprint,
                        has_duplicates: false,
                        stripes: vec![StripeId { block, number }],
                    }),
            );
        }
        (!traces.is_empty()).then(|| encode_split_traces(&Vec::from_iter(&traces)))
    }

    /// Adds the blocks of an existing partition that are still active in `blocks`. The commit then replaces that partition.
    pub(crate) fn add_partition(&mut self, partition: &Arc<IndexPartition>, blocks: &TenantBlocks) {
        let metas = blocks.metas.iter().map(|meta| (meta.block, meta));
        let (metas, mut stripes) = (metas.collect::<HashMap<_, _>>(), Vec::new());
        for indexed in &partition.blocks {
            let current = blocks.partitions.find_for_block(indexed.block);
            let is_live = current.is_some_and(|(it, _)| it.id == partition.id);
            let first = self.next_stripe_number();
            stripes.extend((0..indexed.stripes).map(|at| is_live.then_some(first + at)));
            if is_live {
                let stored = |extent: Extent| Section::Stored(Arc::clone(partition), extent);
                let rollups = indexed.rollups.as_ref().filter(|it| !it.is_outdated());
                self.add_block(AddedBlock {
                    meta: Arc::clone(metas[&indexed.block]),
                    partition: Some(partition.id),
                    rollups: rollups.map(|set| set.map(|extent, _, _| stored(*extent))),
                    rootless: indexed.rootless.map(stored),
                    decisions: indexed.decisions,
                });
            }
        }
        self.replaced.push(SourcePartition {
            partition: Arc::clone(partition),
            stripes: stripes.into(),
        });
    }

    fn add_block(&mut self, added: AddedBlock) {
        let block = added.meta.block;
        let stripes = (0..stripe_count(&added.meta)).map(|number| StripeId { block, number });
        self.stripes.extend(stripes);
        self.blocks.push(added);
    }

    fn next_stripe_number(&self) -> u32 {
        u32::try_from(self.stripes.len()).expect("a partition has few stripes")
    }

    /// Writes the partition and commits it atomically with `replacement`. An inner `Err` means that nothing was committed, so the
    /// caller may commit the blocks without a partition.
    pub(crate) async fn commit(
        &mut self,
        replacement: &BlockReplacement,
    ) -> Result<Result<(), RewriteError>, CommitError> {
        let committed = Box::pin(self.try_commit(replacement)).await;
        self.delete_spilled_partitions().await;
        committed
    }

    async fn try_commit(
        &self,
        replacement: &BlockReplacement,
    ) -> Result<Result<(), RewriteError>, CommitError> {
        let (catalogue, tenant) = (self.job.catalogue, self.job.tenant);
        let deadline = tokio::time::Instant::now() + MAX_STAGED;
        for _ in 0..ATTEMPTS {
            let blocks = catalogue.refresh(tenant).await?;
            if !self.are_inputs_unchanged(&blocks, replacement) {
                break;
            }
            let write = Box::pin(self.write_with_split_traces(&blocks, &replacement.removes));
            let written = match replacement.staged.is_empty() {
                true => write.await,
                false => {
                    let written = tokio::time::timeout_at(deadline, write).await;
                    written.unwrap_or(Err(Error::Timeout))
                }
            };
            let (partition, compared_with) = match written {
                Ok(written) => written,
                Err(error) => return Ok(Err(error.into())),
            };
            let id = partition.id;
            let replaced = self.replaced.iter().map(|it| it.partition.id);
            // The new partition was not compared with outdated ones, which release 0.3.0 still uses.
            let outdated = blocks.partitions.outdated().iter().copied();
            let indexing = PartitionChange {
                adds: Some(partition),
                removes: replaced.chain(outdated).collect(),
                compared_with: self.needs_split_trace_check().then_some(compared_with),
            };
            let (staged, removes) = (replacement.staged.clone(), replacement.removes.clone());
            let commit = catalogue.commit_with_partitions(
                tenant,
                staged,
                removes,
                replacement.disposal,
                indexing,
            );
            match Box::pin(commit).await {
                Ok(true) => return Ok(Ok(())),
                // The commit may have happened, so the object stays.
                Err(error @ CommitError::Store(_)) => return Err(error),
                uncommitted => {
                    self.store.delete_partition(tenant, id).await?;
                    uncommitted?;
                }
            }
        }
        Ok(Err(RewriteError::Contended))
    }

    /// Whether the commit must fail if another job has added a partition meanwhile, which was not checked for shared traces.
    fn needs_split_trace_check(&self) -> bool {
        let mut replaced = self.replaced.iter();
        self.replaced.is_empty()
            || replaced.any(|it| it.partition.compared == ComparisonCoverage::Nothing)
    }

    /// Whether every block added to the builder is still active or staged, and no other job has changed its partition since.
    fn are_inputs_unchanged(&self, blocks: &TenantBlocks, replacement: &BlockReplacement) -> bool {
        let active = blocks.metas.iter().map(|meta| meta.block);
        let staged = replacement.staged.iter().map(|meta| meta.block);
        let active: std::collections::HashSet<BlockId> = active.chain(staged).collect();
        let is_as_added = |AddedBlock {
                               meta, partition, ..
                           }: &AddedBlock| {
            let now = blocks
                .partitions
                .find_for_block(meta.block)
                .map(|(it, _)| it.id);
            now == *partition && (now.is_some() || active.contains(&meta.block))
        };
        !self.blocks.is_empty() && self.blocks.iter().all(is_as_added)
    }

    pub(crate) async fn delete_spilled_partitions(&mut self) {
        for SourcePartition { partition, .. } in std::mem::take(&mut self.spills) {
            let tenant = self.job.tenant;
            if let Err(error) = self.store.delete_partition(tenant, partition.id).await {
                tracing::warn!(%tenant, %error, "cannot delete a temporary index object; the next cleanup after a day deletes it");
            }
        }
    }

    /// Uploads the partition. Returns it with the partitions whose blocks it was compared with.
    async fn write_with_split_traces(
        &self,
        blocks: &TenantBlocks,
        removes: &[BlockId],
    ) -> Result<(IndexPartition, Arc<IndexPartitions>), Error> {
        let own = Vec::from_iter(self.blocks.iter().map(|it| Arc::clone(&it.meta)));
        let replaced = Vec::from_iter(self.replaced.iter().map(|it| Arc::clone(&it.partition)));
        let mut comparison =
            SplitTraceLister::new(self.job, blocks, removes, &own, &replaced).await?;
        Box::pin(comparison.compare_new_stripes(&self.new_traces, &self.stripes, blocks)).await?;
        let inputs = Vec::from_iter(self.spills.iter().chain(&self.replaced));
        let partition = self.write(&inputs, Some(&mut comparison)).await?;
        Ok((partition, comparison.compared_with))
    }

    /// Uploads a partition. Without `comparison`, writes a temporary spill object that has only the postings.
    async fn write(
        &self,
        inputs: &[&SourcePartition],
        mut comparison: Option<&mut SplitTraceLister<'_>>,
    ) -> Result<IndexPartition, Error> {
        let id = takt_kit::ids::new_block_id(self.job.clock).0;
        let mut upload = self.store.upload_partition(self.job.tenant, id);
        let traces = self.write_sorted_run(
            PostingRunKind::Traces,
            inputs,
            &mut upload,
            comparison.as_deref_mut(),
        );
        let traces = Box::pin(traces).await?;
        let values =
            Box::pin(self.write_sorted_run(PostingRunKind::Values, inputs, &mut upload, None))
                .await?;
        let mut partition = IndexPartition {
            version: IndexPartition::VERSION,
            id,
            size: 0,
            crc: 0,
            blocks: Vec::new(),
            traces,
            values,
            compared: ComparisonCoverage::Nothing,
            rootless_coverage: None,
            splits: Vec::new(),
        };
        if let Some(comparison) = comparison {
            Box::pin(comparison.catch_up(&self.new_traces, &self.stripes)).await?;
            Box::pin(comparison.write_split_trace_lists(&mut upload, &mut partition)).await?;
            partition.blocks = Box::pin(self.write_block_sections(&mut upload)).await?;
        }
        let object = upload.finish().await?;
        (partition.size, partition.crc) = (object.length, object.crc);
        Ok(partition)
    }

    async fn write_sorted_run(
        &self,
        kind: PostingRunKind,
        inputs: &[&SourcePartition],
        upload: &mut ObjectUpload,
        mut comparison: Option<&mut SplitTraceLister<'_>>,
    ) -> Result<SortedPostingRun, Error> {
        let in_memory = self
            .hashes
            .iter()
            .map(|it| it.1[kind as usize].len() as u64);
        let stored = inputs
            .iter()
            .map(|it| kind.sorted_run(&it.partition).postings);
        let mut writer = PostingRunWriter::new(
            upload.size(),
            kind.hash_bits(),
            in_memory.chain(stored).sum(),
        );
        for slice in writer.hash_ranges(SLICE_POSTINGS) {
            let reads = inputs.iter().map(|it| self.read_postings(kind, it, &slice));
            let mut postings = try_join_all(Vec::from_iter(reads)).await?.concat();
            for (stripe, hashes) in &self.hashes {
                let hashes = &hashes[kind as usize];
                let start = hashes.partition_point(|hash| hash < slice.start());
                let end = hashes.partition_point(|hash| hash <= slice.end());
                postings.extend(hashes[start..end].iter().map(|hash| Posting {
                    hash: SortedPostingRun::truncate_hash(*hash, kind.hash_bits()),
                    stripe: *stripe,
                }));
            }
            let hashes = slice.clone();
            let encode = move || {
                // `postings` consists of sorted runs, which the stable sort merges quickly.
                postings.sort();
                postings.dedup();
                (writer.write(&hashes, &postings), writer, postings)
            };
            let (bytes, same, postings) = takt_kit::blocking(encode).await;
            writer = same;
            upload.write(&bytes).await?;
            if let Some(comparison) = &mut comparison {
                comparison.compare_postings(postings, &self.stripes).await?;
            }
        }
        let (directory, run) = writer.finish();
        upload.write(&directory).await?;
        Ok(run)
    }

    async fn read_postings(
        &self,
        kind: PostingRunKind,
        input: &SourcePartition,
        slice: &RangeInclusive<u64>,
    ) -> Result<Vec<Posting>, Error> {
        let reader = self
            .store
            .partition_reader(self.job.tenant, &input.partition);
        let run = kind.sorted_run(&input.partition);
        let buckets = reader.read_buckets(run, run.bucket_range(slice)).await?;
        let (slice, stripes) = (slice.clone(), Arc::clone(&input.stripes));
        let decode = move || {
            let mut postings = Vec::new();
            let decoded = buckets.for_each(|Posting { hash, stripe }| {
                if let Some(Some(stripe)) = stripes.get(stripe as usize).copied()
                    && slice.contains(&hash)
                {
                    postings.push(Posting { hash, stripe });
                }
            });
            decoded.map(|()| postings)
        };
        let postings = takt_kit::blocking(decode).await;
        postings.map_err(|source| reader.report_damage(source))
    }

    /// Writes the sections of all blocks. Those of the same kind are adjacent, so that one request can read them for many blocks.
    async fn write_block_sections(
        &self,
        upload: &mut ObjectUpload,
    ) -> Result<Vec<IndexedBlock>, Error> {
        // Each section gets a number, and a kind by which it is sorted.
        let mut sections = Vec::new();
        let mut enqueue = |section, kind: (u32, bool, bool)| {
            sections.push((kind, sections.len(), section));
            sections.len() - 1
        };
        let numbers = Vec::from_iter(self.blocks.iter().map(|added| {
            let rootless = added
                .rootless
                .as_ref()
                .map(|it| enqueue(it, (u32::MAX, false, false)));
            let rollups = added.rollups.as_ref().map(|set| {
                set.map(|part, tier, is_detail| {
                    enqueue(part, (tier.minutes, is_detail, tier.has_attributes()))
                })
            });
            (rollups, rootless)
        }));
        sections.sort_by_key(|(kind, ..)| *kind);
        let mut extents = HashMap::new();
        for (_, number, section) in sections {
            let bytes = match section {
                Section::New(bytes) => bytes.clone(),
                Section::Stored(partition, extent) => {
                    let reader = self.store.partition_reader(self.job.tenant, partition);
                    reader.read_extents(&[*extent]).await?.swap_remove(0)
                }
            };
            extents.insert(number, upload.write(&bytes).await?);
        }
        let blocks = self
            .blocks
            .iter()
            .zip(numbers)
            .map(|(added, (rollups, rootless))| IndexedBlock {
                block: added.meta.block,
                stripes: stripe_count(&added.meta),
                traces: added.meta.traces,
                rollups: rollups.map(|set| set.map(|number, _, _| extents[number])),
                rootless: rootless.map(|number| extents[&number]),
                decisions: added.decisions,
                is_removed: false,
            });
        Ok(blocks.collect())
    }
}

fn new_sections(rollups: &RollupSet<Bytes>) -> RollupSet<Section> {
    rollups.map(|bytes, _, _| Section::New(bytes.clone()))
}

fn stripe_count(meta: &BlockMeta) -> u32 {
    if meta.is_striped() { meta.groups } else { 1 }
}
