//! Evaluates TraceQL selectors on whole traces, for retention and redaction. A trace that is split over several blocks is joined
//! first, because a single part can give a different result than the whole trace.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use takt_block::partition::{ComparisonCoverage, SplitTrace, StripeId};
use takt_block::{BlockMeta, SplitHints, TraceFilter, covering_range};
use takt_model::{BlockId, TraceId};
use takt_store::splits::{NewTraces, SplitScope, SplitSearch, TEMPO_MARGIN};
use takt_store::{Error, IndexPartitions, Store, TenantBlocks};
use takt_trace::{Projection, SpanColumns, reorder};

use crate::TenantCompactor;
use crate::select::TraceSelector;

/// Maximum number of split traces that are read and evaluated in one batch.
const TRACES_AT_ONCE: usize = 1024;

/// A snapshot of where the parts of a tenant's split traces are stored, used to evaluate selectors on whole traces.
pub(crate) struct TenantSplitTraces {
    store: Store,
    blocks: HashMap<BlockId, Arc<BlockMeta>>,
    partitions: Arc<IndexPartitions>,
    /// Maps fingerprints to stripes, for the split traces that no partition lists because they involve unindexed data.
    unlisted: BTreeMap<u64, BTreeSet<StripeId>>,
    /// Spans that are stored outside of blocks, in quarantine files.
    loose: Arc<SpanColumns>,
}

/// Decides which traces of one block match a selector. Split traces were already evaluated as a whole.
pub(crate) struct WholeTraceMatches {
    selector: Arc<TraceSelector>,
    /// The fingerprints of the block's split traces.
    split: BTreeSet<u64>,
    /// The IDs of the block's split traces that match the selector.
    matching: BTreeSet<TraceId>,
}

impl WholeTraceMatches {
    /// Returns the IDs of the matching traces in `spans`, which must come from this block. CPU-bound.
    pub(crate) fn among(&self, spans: &SpanColumns) -> BTreeSet<TraceId> {
        let mut matching = self.selector.matching_traces(spans);
        matching.retain(|id| !self.split.contains(&TraceFilter::fingerprint(*id)));
        let ids = spans.traces.id.iter();
        matching.extend(ids.filter(|id| self.matching.contains(id)));
        matching
    }

    /// Returns a copy of `spans` with only the matching traces. `spans` must come from this block.
    pub(crate) fn select(&self, spans: &SpanColumns) -> SpanColumns {
        let matching = self
            .among(spans)
            .into_iter()
            .filter_map(|id| spans.traces.find(id));
        reorder::select_traces(spans, &Vec::from_iter(matching))
    }
}

/// Locates the split traces of a list of blocks, in batches that fit into a job's memory.
pub(crate) struct SplitTraceBatches<'a> {
    job: TenantCompactor<'a>,
    stored: &'a TenantBlocks,
    targets: &'a [Arc<BlockMeta>],
    loose: Arc<SpanColumns>,
    /// The split traces of the current batch, and the index of the first target after that batch.
    current: Option<(TenantSplitTraces, usize)>,
}

impl<'a> SplitTraceBatches<'a> {
    /// Prepares the search, with the arguments of [`TenantSplitTraces::find`].
    pub(crate) fn new(
        job: TenantCompactor<'a>,
        stored: &'a TenantBlocks,
        targets: &'a [Arc<BlockMeta>],
        loose: Arc<SpanColumns>,
    ) -> Self {
        Self {
            job,
            stored,
            targets,
            loose,
            current: None,
        }
    }

    /// Returns the split traces of the loose spans, and of the target with the index `at` if there is one. The index must not
    /// decrease from one call to the next.
    pub(crate) async fn for_target(&mut self, at: usize) -> Result<&TenantSplitTraces, Error> {
        let current = self.current.take().filter(|(_, end)| at < *end);
        let current = match current {
            Some(current) => current,
            None => {
                let batch = self.batch_from(at);
                let store = self.job.catalogue.store().uncached();
                let find =
                    TenantSplitTraces::find(store, self.stored, batch, Arc::clone(&self.loose));
                (Box::pin(find).await?, at + batch.len())
            }
        };
        Ok(&self.current.insert(current).0)
    }

    /// Returns the targets from the index `at` on that fit into the memory of one search: at least one, unless none is left.
    fn batch_from(&self, at: usize) -> &'a [Arc<BlockMeta>] {
        let rest: &'a [Arc<BlockMeta>] = &self.targets[at..];
        let mut traces = 0;
        let fits = |meta: &&Arc<BlockMeta>| {
            traces += meta.traces;
            traces == meta.traces || traces <= self.job.sizes.max_traces_per_search()
        };
        &rest[..rest.iter().take_while(fits).count()]
    }
}

impl TenantSplitTraces {
    /// Locates the split traces of the `targets` blocks and of the `loose` (quarantined) spans, among the tenant's `stored` blocks.
    /// Takes memory for each trace of the targets, so [`SplitTraceBatches`] passes one batch at a time.
    pub(crate) async fn find(
        store: Store,
        stored: &TenantBlocks,
        targets: &[Arc<BlockMeta>],
        loose: Arc<SpanColumns>,
    ) -> Result<Self, Error> {
        let partitions = Arc::clone(&stored.partitions);
        let is_listed = |block: BlockId| partitions.lists_split_traces_of(block);
        // Deleting spans cannot be undone, so only the lists of a full comparison are trusted.
        let is_compared = |block: BlockId| {
            let partition = partitions.find_for_block(block);
            partition.is_some_and(|it| it.0.compared == ComparisonCoverage::All)
        };
        let relies_on_hints = partitions
            .all()
            .iter()
            .any(|it| it.compared == ComparisonCoverage::Overlapping);
        let (mut stripes, mut new) = (Vec::new(), Vec::new());
        for meta in targets {
            for stripe in &*store.read_stripes(meta).await? {
                let mut traces = store.read_new_traces(stripe).await?;
                if is_listed(meta.block) && !relies_on_hints {
                    // Clear the hints: the partitions' lists already locate the parts of these traces in other indexed blocks.
                    (traces.hints, traces.arrived) = (SplitHints::default(), None);
                } else {
                    // Treat all traces as rootless, so that each is looked up by ID: even one with a root can have parts in any block.
                    traces.hints.rootless = traces.filter.clone();
                }
                stripes.push(stripe.stripe_id());
                new.push(traces);
            }
        }
        let filter = TraceFilter::from_ids(&loose.traces.id);
        let hints = SplitHints::new([], filter.clone());
        new.push(NewTraces {
            filter,
            hints,
            arrived: None,
        });
        // Tempo's blocks have no trace filters, so only those around the targets' time are opened.
        let times = covering_range(targets.iter().flat_map(|it| it.time_ranges()));
        let is_near =
            |meta: &BlockMeta| times.is_some_and(|it| meta.overlaps(it.widen(TEMPO_MARGIN)));
        let target_ids = BTreeSet::from_iter(targets.iter().map(|it| it.block));
        let are_all_compared = loose.is_empty() && targets.iter().all(|it| is_compared(it.block));
        let mut others = stored.metas.clone();
        others.retain(|it| !(relies_on_hints && are_all_compared && is_compared(it.block)));
        others.retain(|it| {
            !target_ids.contains(&it.block)
                && (is_listed(it.block) || !it.is_written_by_tempo() || is_near(it))
        });
        let search = SplitSearch {
            new,
            indexed: &others,
            partitions: &partitions,
            always_compared: others
                .iter()
                .map(|it| it.block)
                .filter(|it| !is_listed(*it))
                .collect(),
            scope: SplitScope::All,
            max_nearby_bytes: u64::MAX,
            max_rootless_bytes: u64::MAX,
            looks_up_joined_traces: true,
        };
        let found = Box::pin(store.find_split_traces(search))
            .await
            .fail_if_unreadable()?;
        let unlisted = found.traces.into_iter().map(|(fingerprint, mut parts)| {
            parts
                .indexed
                .extend(parts.new.iter().filter_map(|at| stripes.get(*at)));
            (fingerprint, parts.indexed)
        });
        Ok(Self {
            unlisted: unlisted.collect(),
            blocks: stored
                .metas
                .iter()
                .map(|it| (it.block, Arc::clone(it)))
                .collect(),
            loose,
            partitions,
            store,
        })
    }

    /// Reads all parts of the split traces of `block`, and evaluates `selector` on the joined traces.
    pub(crate) async fn evaluate(
        &self,
        block: &BlockMeta,
        selector: &Arc<TraceSelector>,
    ) -> Result<WholeTraceMatches, Error> {
        let ids = BTreeSet::from([block.block]);
        let listed = self
            .store
            .read_split_lists(&block.tenant, &self.partitions, &ids, SplitScope::All)
            .await
            .fail_if_unreadable()?;
        let own = self
            .unlisted
            .iter()
            .filter(|(_, stripes)| stripes.iter().any(|it| it.block == block.block));
        let mut stripes =
            BTreeMap::from_iter(own.map(|(trace, stripes)| (*trace, stripes.clone())));
        for trace in listed {
            let stored = trace
                .stripes
                .into_iter()
                .filter(|it| self.blocks.contains_key(&it.block));
            stripes.entry(trace.fingerprint).or_default().extend(stored);
        }
        Ok(WholeTraceMatches {
            selector: Arc::clone(selector),
            split: stripes.keys().copied().collect(),
            matching: self.evaluate_joined(stripes, selector).await?,
        })
    }

    /// Returns the matching traces among those that have quarantined spans.
    pub(crate) async fn evaluate_loose(
        &self,
        selector: &Arc<TraceSelector>,
    ) -> Result<BTreeSet<TraceId>, Error> {
        let fingerprints = self
            .loose
            .traces
            .id
            .iter()
            .map(|id| TraceFilter::fingerprint(*id));
        let split: BTreeMap<_, _> = fingerprints
            .filter_map(|it| Some((it, self.unlisted.get(&it)?.clone())))
            .collect();
        let mut matching = selector.matching_traces(&self.loose);
        matching.retain(|id| !split.contains_key(&TraceFilter::fingerprint(*id)));
        matching.extend(self.evaluate_joined(split, selector).await?);
        Ok(matching)
    }

    /// Reads each trace from its stripes, adds its quarantined spans, and returns the traces that match.
    async fn evaluate_joined(
        &self,
        stripes: BTreeMap<u64, BTreeSet<StripeId>>,
        selector: &Arc<TraceSelector>,
    ) -> Result<BTreeSet<TraceId>, Error> {
        let (traces, mut matching) = (sort_by_stripe(stripes), BTreeSet::new());
        for batch in traces.chunks(TRACES_AT_ONCE) {
            let mut parts = read_parts(&self.store, &self.blocks, batch, &Projection::All).await?;
            let (selector, loose) = (Arc::clone(selector), Arc::clone(&self.loose));
            let evaluate = move || {
                let ids = parts.iter().flat_map(|part| &part.traces.id);
                let shared = Vec::from_iter(ids.filter_map(|id| loose.traces.find(*id)));
                parts.push(reorder::select_traces(&loose, &shared));
                selector.matching_traces(&reorder::dedup_spans(reorder::join(&parts)))
            };
            matching.extend(takt_kit::blocking(evaluate).await);
        }
        Ok(matching)
    }
}

/// Lists the traces of a map from fingerprints to stripes. Sorts them by stripe, so that each batch of them opens few stripes.
pub(crate) fn sort_by_stripe(stripes: BTreeMap<u64, BTreeSet<StripeId>>) -> Vec<SplitTrace> {
    let trace = |(fingerprint, stripes): (u64, BTreeSet<StripeId>)| SplitTrace {
        fingerprint,
        has_duplicates: false,
        stripes: Vec::from_iter(stripes),
    };
    let mut traces = Vec::from_iter(stripes.into_iter().map(trace));
    traces.sort_by(|one, other| one.stripes.cmp(&other.stripes));
    traces
}

/// Reads the parts of `traces` from the stripes that contain them. `blocks` must include the block of every such stripe.
/// The parts are in the order of arrival, because deduplication keeps the first copy of a span.
pub(crate) async fn read_parts(
    store: &Store,
    blocks: &HashMap<BlockId, Arc<BlockMeta>>,
    traces: &[SplitTrace],
    projection: &Projection,
) -> Result<Vec<SpanColumns>, Error> {
    let read = read_parts_within(store, blocks, traces, projection, usize::MAX);
    Ok(Box::pin(read).await?.unwrap_or_default())
}

/// Like [`read_parts`], but returns `None` as soon as the parts take more than `max_bytes` of memory.
pub(crate) async fn read_parts_within(
    store: &Store,
    blocks: &HashMap<BlockId, Arc<BlockMeta>>,
    traces: &[SplitTrace],
    projection: &Projection,
    max_bytes: usize,
) -> Result<Option<Vec<SpanColumns>>, Error> {
    let reads = stripes_in_arrival_order(store, blocks, traces).await?;
    let (mut parts, mut bytes) = (Vec::new(), 0);
    for (stripe, fingerprints) in reads {
        let read = store.read_traces_uncached(&stripe, &fingerprints, projection);
        let of_stripe = Box::pin(read).await?;
        bytes += of_stripe.iter().map(SpanColumns::memory).sum::<usize>();
        if bytes > max_bytes {
            return Ok(None);
        }
        parts.extend(of_stripe);
    }
    Ok(Some(parts))
}

/// Returns the stripes of `traces` in order of arrival, each with its sorted fingerprints.
pub(crate) async fn stripes_in_arrival_order(
    store: &Store,
    blocks: &HashMap<BlockId, Arc<BlockMeta>>,
    traces: &[SplitTrace],
) -> Result<Vec<(Arc<BlockMeta>, Vec<u64>)>, Error> {
    let mut by_stripe = BTreeMap::<StripeId, Vec<u64>>::new();
    for trace in traces {
        for stripe in &trace.stripes {
            by_stripe
                .entry(*stripe)
                .or_default()
                .push(trace.fingerprint);
        }
    }
    let mut reads = Vec::new();
    for (id, mut fingerprints) in by_stripe {
        fingerprints.sort_unstable();
        let stripes = store.read_stripes(&blocks[&id.block]).await?;
        let stripe = stripes.get(id.number as usize).ok_or(Error::Block {
            block: id.block,
            source: takt_block::Error::NoGroup(id.number as usize),
        })?;
        reads.push((Arc::clone(stripe), fingerprints));
    }
    reads.sort_by_key(|(stripe, _)| stripe.arrival_sort_key());
    Ok(reads)
}
