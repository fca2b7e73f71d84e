//! Evaluates selectors on whole traces, for retention and redaction. A part of a trace can match although the trace does not, and the
//! reverse.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use takt_block::partition::{SplitTrace, StripeId};
use takt_block::{BlockMeta, SplitHints, TraceFilter, covering_range};
use takt_model::{BlockId, TraceId};
use takt_store::splits::{NewTraces, SplitScope, SplitSearch};
use takt_store::{Error, IndexPartitions, Store, TenantBlocks};
use takt_trace::{Projection, SpanColumns, reorder};

use crate::select::TraceSelector;

/// Number of split traces that are in memory together.
const TRACES_AT_ONCE: usize = 1024;

/// The split traces of a tenant at one moment.
pub(crate) struct TenantSplitTraces {
    store: Store,
    blocks: HashMap<BlockId, Arc<BlockMeta>>,
    partitions: Arc<IndexPartitions>,
    /// The stripes of the split traces that no partition lists, by fingerprint.
    unlisted: BTreeMap<u64, BTreeSet<StripeId>>,
    /// Spans that are in no block.
    loose: Arc<SpanColumns>,
}

/// The traces that some selectors match, in one block.
pub(crate) struct WholeTraceMatches {
    selectors: Arc<Vec<TraceSelector>>,
    /// The fingerprints of the block's split traces.
    split: BTreeSet<u64>,
    /// The split traces that match.
    matching: BTreeSet<TraceId>,
}

impl WholeTraceMatches {
    /// Returns the matching traces among spans of the block. Takes CPU time.
    pub(crate) fn among(&self, spans: &SpanColumns) -> BTreeSet<TraceId> {
        let mut matching = matching_traces(&self.selectors, spans);
        matching.retain(|id| !self.split.contains(&TraceFilter::fingerprint(*id)));
        matching.extend(
            spans
                .traces
                .id
                .iter()
                .filter(|id| self.matching.contains(id)),
        );
        matching
    }

    /// Returns the spans of the matching traces among spans of the block.
    pub(crate) fn select(&self, spans: &SpanColumns) -> SpanColumns {
        let matching = self
            .among(spans)
            .into_iter()
            .filter_map(|id| spans.traces.find(id));
        reorder::select_traces(spans, &Vec::from_iter(matching))
    }
}

impl TenantSplitTraces {
    /// Prepares to evaluate the traces of `targets`, which are among `stored`, and of `loose`.
    pub(crate) async fn find(
        store: Store,
        stored: &TenantBlocks,
        targets: &[Arc<BlockMeta>],
        loose: SpanColumns,
    ) -> Result<Self, Error> {
        let (partitions, all) = (Arc::clone(&stored.partitions), stored.metas.iter().cloned());
        let (indexed, unlisted): (Vec<_>, Vec<_>) =
            all.partition(|it| partitions.lists_split_traces_of(it.block));
        // Tempo's blocks have no trace filters, so only those of the targets' time are opened.
        let times = covering_range(targets.iter().flat_map(|it| it.time_ranges()));
        let is_compared = |it: &&Arc<BlockMeta>| {
            it.has_trace_filter() || times.is_some_and(|times| it.overlaps(times))
        };
        let (mut stripes, mut new) = (Vec::new(), Vec::new());
        for meta in Vec::from_iter(unlisted.iter().filter(is_compared)) {
            for stripe in &*store.read_stripes(meta).await? {
                stripes.push(stripe.stripe_id());
                new.push(store.read_new_traces(stripe).await?);
            }
        }
        let filter = TraceFilter::from_ids(&loose.traces.id);
        let hints = SplitHints::new([], filter.clone());
        new.push(NewTraces {
            filter,
            hints,
            arrived: None,
        });
        let search = SplitSearch {
            new,
            indexed: &indexed,
            partitions: &partitions,
            always_compared: targets.iter().map(|it| it.block).collect(),
            scope: SplitScope::All,
            max_nearby_bytes: u64::MAX,
            max_rootless_bytes: u64::MAX,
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
            loose: Arc::new(loose),
            partitions,
            store,
        })
    }

    /// Reads and evaluates the split traces of a block.
    pub(crate) async fn evaluate(
        &self,
        block: &BlockMeta,
        selectors: &Arc<Vec<TraceSelector>>,
    ) -> Result<WholeTraceMatches, Error> {
        let ids = BTreeSet::from([block.block]);
        let mut listed = self
            .store
            .read_split_lists(&block.tenant, &self.partitions, &ids, SplitScope::All)
            .await;
        if let Some((_, error)) = listed.failed_partitions.pop() {
            return Err(error);
        }
        let mut stripes = self.unlisted.clone();
        stripes.retain(|_, stripes| stripes.iter().any(|it| it.block == block.block));
        for trace in listed.traces {
            let stored = trace
                .stripes
                .into_iter()
                .filter(|it| self.blocks.contains_key(&it.block));
            stripes.entry(trace.fingerprint).or_default().extend(stored);
        }
        let split = BTreeSet::from_iter(stripes.keys().copied());
        let traces = stripes
            .into_iter()
            .map(|(fingerprint, stripes)| SplitTrace {
                fingerprint,
                has_duplicates: false,
                stripes: stripes.into_iter().collect(),
            });
        let (mut traces, mut matching) = (Vec::from_iter(traces), BTreeSet::new());
        // A batch then opens few stripes.
        traces.sort_by(|one, other| one.stripes.cmp(&other.stripes));
        for batch in traces.chunks(TRACES_AT_ONCE) {
            let mut parts = read_parts(&self.store, &self.blocks, batch, &Projection::All).await?;
            let (selectors, loose) = (Arc::clone(selectors), Arc::clone(&self.loose));
            let evaluate = move || {
                let ids = parts.iter().flat_map(|part| &part.traces.id);
                let shared = Vec::from_iter(ids.filter_map(|id| loose.traces.find(*id)));
                parts.push(reorder::select_traces(&loose, &shared));
                matching_traces(&selectors, &reorder::dedup_spans(reorder::join(&parts)))
            };
            matching.extend(takt_kit::blocking(evaluate).await);
        }
        Ok(WholeTraceMatches {
            selectors: Arc::clone(selectors),
            split,
            matching,
        })
    }

    /// Returns the matching traces that have only loose spans. Takes CPU time.
    pub(crate) fn evaluate_loose(&self, selectors: &[TraceSelector]) -> BTreeSet<TraceId> {
        let mut matching = matching_traces(selectors, &self.loose);
        matching.retain(|id| !self.unlisted.contains_key(&TraceFilter::fingerprint(*id)));
        matching
    }
}

fn matching_traces(selectors: &[TraceSelector], spans: &SpanColumns) -> BTreeSet<TraceId> {
    selectors
        .iter()
        .flat_map(|it| it.matching_traces(spans))
        .collect()
}

/// Reads each trace from its stripes, which must belong to `blocks`.
pub(crate) async fn read_parts(
    store: &Store,
    blocks: &HashMap<BlockId, Arc<BlockMeta>>,
    traces: &[SplitTrace],
    projection: &Projection,
) -> Result<Vec<SpanColumns>, Error> {
    let mut by_stripe = BTreeMap::<StripeId, Vec<u64>>::new();
    for trace in traces {
        for stripe in &trace.stripes {
            by_stripe
                .entry(*stripe)
                .or_default()
                .push(trace.fingerprint);
        }
    }
    let mut parts = Vec::new();
    for (id, mut fingerprints) in by_stripe {
        fingerprints.sort_unstable();
        let stripes = store.read_stripes(&blocks[&id.block]).await?;
        let stripe = stripes.get(id.number as usize).ok_or(Error::Block {
            block: id.block,
            source: takt_block::Error::NoGroup(id.number as usize),
        })?;
        parts
            .extend(Box::pin(store.read_traces_uncached(stripe, &fingerprints, projection)).await?);
    }
    Ok(parts)
}
