//! Lists the traces that a new partition has in several stripes, or shares with other partitions.
//!
//! If the tenant is small enough, every trace is looked up in all other partitions while the trace postings are written (a full
//! comparison). Otherwise the [search for split traces](takt_store::splits) follows the new blocks' hints, and a later merge makes the
//! full comparison. The spans of the traces found are then read, to detect spans that were stored twice.

mod catch_up;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use takt_block::partition::{
    ComparisonCoverage, IndexPartition, Posting, RootlessCoverage, SortedPostingRun, SplitTrace,
    SplitTraceLists, StripeId, decode_split_traces, encode_split_traces,
};
use takt_block::{BlockMeta, TraceFilter, covering_range};
use takt_model::BlockId;
use takt_store::splits::{NewTraces, SplitScope, SplitSearch};
use takt_store::{Error, IndexPartitions, ObjectUpload, Store, TenantBlocks};
use takt_trace::span_groups::{exemplar_span_rank, exemplar_trace_rank, mix_bits};
use takt_trace::{Projection, SpanColumns, reorder};

use super::corrections::write_corrections;
use super::marks::write_marks;
use super::plan::{is_due_for_full_comparison, is_partition_full};
use crate::TenantCompactor;
use crate::split_traces::{read_parts, sort_by_stripe};

/// Maximum ratio of the other partitions' traces to a new partition's traces at which a full comparison is made right away.
const MAX_RATIO: u64 = 64;
/// Maximum number of split traces whose spans are read and checked for duplicates in one batch.
pub(super) const TRACES_AT_ONCE: usize = 16 << 10;

pub(super) struct SplitTraceLister<'a> {
    job: TenantCompactor<'a>,
    store: Store,
    /// The blocks that the new partition indexes.
    own: Vec<Arc<BlockMeta>>,
    /// The blocks that the partition's commit removes.
    removes: Vec<BlockId>,
    /// The partitions whose blocks the comparison covers.
    pub(super) compared_with: Arc<IndexPartitions>,
    /// The blocks that the tenant will have after the new partition is committed.
    blocks: HashMap<BlockId, Arc<BlockMeta>>,
    /// The partitions that the new partition supersedes.
    replaced: Vec<Arc<IndexPartition>>,
    /// The other partitions in which every trace of the new partition is looked up. Empty if no full comparison is made.
    others: Vec<Arc<IndexPartition>>,
    compared: ComparisonCoverage,
    rootless_coverage: RootlessCoverage,
    /// The confirmed split traces, by fingerprint. Initially those that the replaced partitions list.
    known: BTreeMap<u64, SplitTrace>,
    /// Candidate split traces that are not verified yet: maps each trace fingerprint to the stripes that contain it.
    found: BTreeMap<u64, BTreeSet<StripeId>>,
}

impl<'a> SplitTraceLister<'a> {
    /// Prepares to list the split traces of a new partition, which indexes the blocks `own` and supersedes `replaced`.
    pub(super) async fn new(
        job: TenantCompactor<'a>,
        blocks: &TenantBlocks,
        removes: &[BlockId],
        own: &[Arc<BlockMeta>],
        replaced: &[Arc<IndexPartition>],
    ) -> Result<Self, Error> {
        let mut this = Self {
            job,
            store: job.catalogue.store().uncached(),
            own: own.to_vec(),
            removes: removes.to_vec(),
            compared_with: Arc::clone(&blocks.partitions),
            blocks: blocks_after_commit(blocks, removes, own),
            replaced: replaced.to_vec(),
            others: Vec::new(),
            compared: ComparisonCoverage::All,
            rootless_coverage: RootlessCoverage::All,
            known: BTreeMap::new(),
            found: BTreeMap::new(),
        };
        if replaced.is_empty()
            || replaced
                .iter()
                .any(|it| it.compared != ComparisonCoverage::All)
        {
            this.choose_partitions_to_compare(&blocks.partitions, own, replaced);
        }
        for partition in replaced {
            this.load_known_split_traces(partition).await?;
        }
        Ok(this)
    }

    fn choose_partitions_to_compare(
        &mut self,
        partitions: &IndexPartitions,
        own: &[Arc<BlockMeta>],
        replaced: &[Arc<IndexPartition>],
    ) {
        let mut others = partitions.all().to_vec();
        others.retain(|other| {
            other.compared != ComparisonCoverage::Nothing
                && !replaced.iter().any(|it| it.id == other.id)
                && partitions
                    .live_blocks(other)
                    .any(|it| self.blocks.contains_key(&it.block))
        });
        let (now, sizes) = (self.job.clock.now(), &self.job.sizes);
        let traces: u64 = own.iter().map(|meta| meta.traces).sum();
        let other_traces: u64 = others.iter().map(|it| it.traces.postings).sum();
        let must_compare = |it: &Arc<IndexPartition>| {
            it.compared == ComparisonCoverage::Nothing || is_due_for_full_comparison(it, now)
        };
        if other_traces <= (MAX_RATIO * traces).max(sizes.block_spans / 2)
            || is_partition_full(traces, sizes)
            || replaced.iter().any(must_compare)
        {
            self.others = others;
        } else {
            self.compared = ComparisonCoverage::Overlapping;
            let coverages = replaced.iter().filter_map(|it| it.rootless_coverage);
            self.rootless_coverage = coverages.max().unwrap_or_default();
        }
    }

    async fn load_known_split_traces(&mut self, partition: &IndexPartition) -> Result<(), Error> {
        let reader = self.store.partition_reader(self.job.tenant, partition);
        let extents = Vec::from_iter(partition.splits.iter().map(|lists| lists.all));
        for list in reader.read_extents(&extents).await? {
            for mut trace in
                decode_split_traces(&list).map_err(|source| reader.report_damage(source))?
            {
                trace
                    .stripes
                    .retain(|it| self.blocks.contains_key(&it.block));
                if trace.stripes.len() > 1 {
                    merge_split_trace(&mut self.known, trace);
                }
            }
        }
        Ok(())
    }

    /// Searches for the split traces of newly indexed stripes by using their hints. Does nothing if a full comparison is made.
    /// Each entry of `batches` has the index of its stripe in `own`.
    pub(super) async fn compare_new_stripes(
        &mut self,
        batches: &[(u32, NewTraces)],
        own: &[StripeId],
        blocks: &TenantBlocks,
    ) -> Result<(), Error> {
        if self.compared != ComparisonCoverage::Overlapping || batches.is_empty() {
            return Ok(());
        }
        let (stripes, new) = self.new_traces_by_stripe(batches, own);
        let partitions = &*blocks.partitions;
        let mut indexed = blocks.metas.clone();
        indexed.retain(|it| {
            self.blocks.contains_key(&it.block) && partitions.lists_split_traces_of(it.block)
        });
        // A rewritten block may share traces with blocks far away in time, so compare it with all that its sources shared traces with.
        let sources = stripes
            .iter()
            .flat_map(|it| &self.blocks[&it.block].takt.replaces);
        let sources = BTreeSet::from_iter(sources.copied());
        let listed = self
            .store
            .read_split_lists(self.job.tenant, partitions, &sources, SplitScope::All)
            .await
            .fail_if_unreadable()?;
        let search = SplitSearch {
            new,
            indexed: &indexed,
            partitions,
            always_compared: listed
                .into_iter()
                .flat_map(|it| it.stripes)
                .map(|it| it.block)
                .collect(),
            scope: SplitScope::All,
            max_nearby_bytes: u64::MAX,
            max_rootless_bytes: self.job.sizes.max_rootless_lookup_bytes(),
            looks_up_joined_traces: false,
        };
        let found = Box::pin(self.store.find_split_traces(search))
            .await
            .fail_if_unreadable()?;
        self.rootless_coverage = self.rootless_coverage.max(found.rootless_coverage);
        for (fingerprint, parts) in found.traces {
            self.add_found(
                fingerprint,
                parts.new.iter().map(|at| stripes[*at]).chain(parts.indexed),
            );
        }
        Ok(())
    }

    fn new_traces_by_stripe(
        &self,
        batches: &[(u32, NewTraces)],
        own: &[StripeId],
    ) -> (Vec<StripeId>, Vec<NewTraces>) {
        let (mut stripes, mut new) = (Vec::new(), Vec::new());
        for (number, traces) in batches {
            let (stripe, mut traces) = (own[*number as usize], traces.clone());
            traces.arrived = self.blocks[&stripe.block].takt.arrived;
            stripes.push(stripe);
            new.push(traces);
        }
        (stripes, new)
    }

    /// Finds split trace candidates in a sorted batch of new postings: hashes that repeat, or that occur in other partitions.
    pub(super) async fn compare_postings(
        &mut self,
        own: Vec<Posting>,
        stripes: &[StripeId],
    ) -> Result<(), Error> {
        if self.compared == ComparisonCoverage::Nothing {
            return Ok(());
        }
        let (hashes, mut shared) = (Vec::from_iter(own.iter().map(|it| it.hash)), Vec::new());
        for other in &self.others {
            let reader = self.store.partition_reader(self.job.tenant, other);
            shared.extend(
                Box::pin(reader.find_stripes(other.traces, &hashes, SortedPostingRun::TRACE_BITS))
                    .await?,
            );
        }
        shared.retain(|(_, stripe)| self.blocks.contains_key(&stripe.block));
        shared.sort_unstable();
        let mut shared = shared.into_iter().peekable();
        for same in own.chunk_by(|one, next| one.hash == next.hash) {
            let hash = same[0].hash;
            if same.len() > 1 || shared.peek().is_some_and(|(next, _)| *next == hash) {
                let others =
                    std::iter::from_fn(|| shared.next_if(|(next, _)| *next == hash)).map(|it| it.1);
                let own = same.iter().map(|it| stripes[it.stripe as usize]);
                self.add_found(TraceFilter::fingerprint_from_hash(hash), own.chain(others));
            }
        }
        Ok(())
    }

    fn add_found(&mut self, fingerprint: u64, stripes: impl Iterator<Item = StripeId>) {
        if self.compared != ComparisonCoverage::Nothing {
            self.found.entry(fingerprint).or_default().extend(stripes);
        }
        if self.found.len() > self.job.sizes.max_split_traces() {
            self.compared = ComparisonCoverage::Nothing;
        }
    }

    /// Verifies the candidates, and writes to `upload` one list of split traces for each block that contains any, and their
    /// corrections and marks. Records these and the extent of the comparison in `partition`.
    pub(super) async fn write_split_trace_lists(
        &mut self,
        upload: &mut ObjectUpload,
        partition: &mut IndexPartition,
    ) -> Result<(), Error> {
        partition.compared = self.compared;
        if self.compared == ComparisonCoverage::Nothing {
            return Ok(());
        }
        if self.compared == ComparisonCoverage::Overlapping {
            partition.rootless_coverage = Some(self.rootless_coverage);
        }
        self.verify_candidates().await?;
        let write = write_corrections(self.job, &self.blocks, &self.known, &self.replaced, upload);
        let mut corrections = Box::pin(write).await?;
        let write = write_marks(self.job, &self.blocks, &self.known, &self.replaced, upload);
        let mut marks = Box::pin(write).await?;
        let mut by_block = BTreeMap::<BlockId, Vec<&SplitTrace>>::new();
        for trace in self.known.values() {
            for same in trace.stripes.chunk_by(|one, next| one.block == next.block) {
                by_block.entry(same[0].block).or_default().push(trace);
            }
        }
        let mut lists = Vec::new();
        for (block, traces) in &by_block {
            let all = upload.write(&encode_split_traces(traces)).await?;
            let stripes = traces.iter().flat_map(|it| &it.stripes);
            let times = covering_range(stripes.flat_map(|it| self.blocks[&it.block].time_ranges()));
            lists.push(SplitTraceLists {
                block: *block,
                all,
                copied: None,
                marks: marks.remove(block),
                corrections: corrections.remove(block).unwrap_or_default(),
                times,
            });
        }
        for (lists, mut traces) in lists.iter_mut().zip(Vec::from_iter(by_block.into_values())) {
            traces.retain(|trace| trace.has_duplicates);
            if !traces.is_empty() {
                lists.copied = Some(upload.write(&encode_split_traces(&traces)).await?);
            }
        }
        partition.splits = lists;
        Ok(())
    }

    /// Reads the spans of the candidates in `found` to rule out hash collisions and detect duplicates, and adds them to `known`.
    async fn verify_candidates(&mut self) -> Result<(), Error> {
        let mut found = std::mem::take(&mut self.found);
        found.retain(|fingerprint, stripes| {
            let known = self.known.get(fingerprint);
            let known = known.map_or(&[][..], |it| &it.stripes);
            stripes.extend(known);
            stripes.len() > known.len()
        });
        let candidates = sort_by_stripe(found);
        let identity = Projection::only(reorder::IDENTITY_COLUMNS);
        for batch in candidates.chunks(TRACES_AT_ONCE) {
            let parts = read_parts(&self.store, &self.blocks, batch, &identity).await?;
            let ids = parts.iter().flat_map(|part| &part.traces.id);
            // A trace is split if its full ID occurs in several stripes. The remaining candidates are hash collisions.
            let ids = ids.map(|id| (TraceFilter::fingerprint(*id), id));
            let split = traces_with_duplicates(ids.collect());
            let duplicated = traces_with_duplicates(parts.iter().flat_map(span_hashes).collect());
            for trace in batch.iter().filter(|it| split.contains(&it.fingerprint)) {
                let mut trace = trace.clone();
                trace.has_duplicates = duplicated.contains(&trace.fingerprint);
                merge_split_trace(&mut self.known, trace);
            }
        }
        Ok(())
    }
}

/// Returns the blocks that a tenant has once a commit has replaced `removes` and added `own`.
fn blocks_after_commit(
    blocks: &TenantBlocks,
    removes: &[BlockId],
    own: &[Arc<BlockMeta>],
) -> HashMap<BlockId, Arc<BlockMeta>> {
    let staying = blocks.metas.iter();
    let staying = staying.filter(|it| !removes.contains(&it.block));
    let all = staying.chain(own).map(|it| (it.block, Arc::clone(it)));
    all.collect()
}

/// Returns the trace fingerprint of each `(fingerprint, value)` pair that occurs more than once in `entries`.
fn traces_with_duplicates<T: Ord>(mut entries: Vec<(u64, T)>) -> BTreeSet<u64> {
    entries.sort_unstable();
    let twice = entries.windows(2).filter(|pair| pair[0] == pair[1]);
    twice.map(|pair| pair[0].0).collect()
}

fn merge_split_trace(known: &mut BTreeMap<u64, SplitTrace>, mut trace: SplitTrace) {
    if let Some(before) = known.remove(&trace.fingerprint) {
        trace.has_duplicates |= before.has_duplicates;
        trace.stripes.extend(before.stripes);
        trace.stripes.sort_unstable();
        trace.stripes.dedup();
    }
    known.insert(trace.fingerprint, trace);
}

/// Returns for each span the fingerprint of its trace, and a hash of the fields that identify duplicates of the span.
fn span_hashes(spans: &SpanColumns) -> Vec<(u64, u64)> {
    let fingerprint = |row: usize| {
        let id = spans.traces.id[spans.trace[row] as usize];
        let (span, kind) = (
            exemplar_span_rank(spans.span_id[row]),
            spans.kind[row].into(),
        );
        let fields = [span, kind, spans.start[row], spans.duration[row]];
        let hash = fields
            .into_iter()
            .fold(exemplar_trace_rank(id), |all, it| mix_bits(all ^ it));
        (TraceFilter::fingerprint(id), hash)
    };
    (0..spans.len()).map(fingerprint).collect()
}
