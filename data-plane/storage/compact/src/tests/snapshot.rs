//! Reads all spans of a tenant, and derives from them what its partitions must contain.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use takt_block::TraceFilter;
use takt_block::partition::{
    ComparisonCoverage, IndexPartition, SortedPostingRun, StripeId, decode_split_traces,
};
use takt_engine::terms;
use takt_model::{BlockId, TenantId};
use takt_store::{Store, TenantBlocks};
use takt_trace::SpanColumns;

use super::{SpanKey, Tenant, trace_id};

pub(super) struct Snapshot {
    tenant: TenantId,
    store: Store,
    pub(super) blocks: Arc<TenantBlocks>,
    pub(super) groups: Vec<(StripeId, SpanColumns)>,
}

/// Says that the list of `block` names `stripe` for a trace.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct SplitEntry {
    block: BlockId,
    number: u64,
    stripe: StripeId,
}

impl Snapshot {
    pub(super) async fn checked(tenant: &Tenant) -> Self {
        let (blocks, store) = (tenant.blocks().await, tenant.catalogue().store().clone());
        assert!(blocks.unreadable.is_empty(), "{:?}", blocks.unreadable);
        let mut groups = Vec::new();
        for meta in &blocks.metas {
            Box::pin(store.verify_block(meta)).await.unwrap();
            let mut unread = store.stream_row_groups(meta).await.unwrap();
            while let Some(group) = Box::pin(unread.next()).await.unwrap() {
                let (block, number) = (meta.block, group.stripe);
                groups.push((StripeId { block, number }, group.spans));
            }
        }
        let this = Self {
            tenant: tenant.id.clone(),
            store,
            blocks,
            groups,
        };
        let mut traces = BTreeSet::new();
        for (stripe, spans) in &this.groups {
            let is_new = spans
                .traces
                .id
                .iter()
                .all(|id| traces.insert((stripe.block, *id)));
            assert!(
                is_new,
                "a trace is in two stripes of block {}",
                stripe.block
            );
        }
        for partition in this.partitions() {
            Box::pin(this.check_runs(partition)).await;
        }
        if this.is_fully_compared() {
            Box::pin(this.check_split_lists()).await;
        }
        this
    }

    pub(super) fn partitions(&self) -> &[Arc<IndexPartition>] {
        self.blocks.partitions.all()
    }

    pub(super) fn is_indexed(&self, block: BlockId) -> bool {
        self.blocks.partitions.find_for_block(block).is_some()
    }

    /// Whether every block has a partition, and the partitions list all split traces.
    pub(super) fn is_complete(&self) -> bool {
        let mut metas = self.blocks.metas.iter();
        self.is_fully_compared() && metas.all(|meta| self.is_indexed(meta.block))
    }

    fn is_fully_compared(&self) -> bool {
        self.partitions()
            .iter()
            .all(|it| it.compared == ComparisonCoverage::All)
    }

    /// Returns all stored spans, sorted and with their copies.
    pub(super) fn spans(&self) -> Vec<SpanKey> {
        let mut all = Vec::from_iter(self.groups.iter().flat_map(|(_, spans)| keys(spans)));
        all.sort_unstable();
        all
    }

    /// Returns the traces that are in several indexed stripes, and whether each has a copied span.
    pub(super) fn split_traces(&self) -> BTreeMap<u64, bool> {
        let splits = self.splits().into_iter();
        splits
            .map(|(trace, (_, is_copied))| (trace, is_copied))
            .collect()
    }

    fn splits(&self) -> BTreeMap<u64, (BTreeSet<StripeId>, bool)> {
        let mut traces = BTreeMap::<u64, (BTreeSet<StripeId>, bool)>::new();
        let mut seen = BTreeSet::new();
        for (stripe, spans) in self.groups.iter().filter(|it| self.is_indexed(it.0.block)) {
            for key in keys(spans) {
                let (stripes, is_copied) = traces.entry(key.trace).or_default();
                stripes.insert(*stripe);
                *is_copied |= !seen.insert(key);
            }
        }
        traces.retain(|_, (stripes, _)| stripes.len() > 1);
        traces
    }

    /// Returns the hashes of a run with their stripes. Postings of removed blocks have no stripe.
    pub(super) async fn postings(
        &self,
        partition: &IndexPartition,
        run: SortedPostingRun,
    ) -> Vec<(u64, Option<StripeId>)> {
        let reader = self.store.partition_reader(&self.tenant, partition);
        let buckets = reader
            .read_buckets(run, run.bucket_range(&(0..=u64::MAX)))
            .await;
        let (buckets, mut postings) = (buckets.unwrap(), Vec::new());
        let decoded = buckets
            .for_each(|it| postings.push((it.hash, partition.stripe_for_posting(it.stripe))));
        decoded.unwrap();
        postings
    }

    async fn check_runs(&self, partition: &IndexPartition) {
        let reader = self.store.partition_reader(&self.tenant, partition);
        reader.verify().await.unwrap();
        let live = Vec::from_iter(
            self.blocks
                .partitions
                .live_blocks(partition)
                .map(|it| it.block),
        );
        let (mut traces, mut values) = (BTreeSet::new(), BTreeSet::new());
        for (stripe, spans) in self.groups.iter().filter(|it| live.contains(&it.0.block)) {
            let hashes = spans.traces.id.iter().map(|id| TraceFilter::hash(*id));
            traces.extend(hashes.map(|it| {
                (
                    SortedPostingRun::truncate_hash(it, SortedPostingRun::TRACE_BITS),
                    *stripe,
                )
            }));
            let hashes = terms::value_hashes(spans).into_iter();
            values.extend(hashes.map(|it| {
                (
                    SortedPostingRun::truncate_hash(it, SortedPostingRun::VALUE_BITS),
                    *stripe,
                )
            }));
        }
        for (run, expected) in [(partition.traces, traces), (partition.values, values)] {
            let postings = self.postings(partition, run).await.into_iter();
            let postings = postings.filter_map(|(hash, stripe)| Some((hash, stripe?)));
            assert_eq!(BTreeSet::from_iter(postings), expected);
            if let Some((hash, stripe)) = expected.last() {
                let found = reader
                    .find_stripes(run, &[*hash], SortedPostingRun::VALUE_BITS)
                    .await;
                assert!(found.unwrap().iter().any(|it| it.1 == *stripe));
            }
        }
    }

    async fn check_split_lists(&self) {
        let (mut all, mut copied) = (BTreeSet::new(), BTreeSet::new());
        for (trace, (stripes, is_copied)) in self.splits() {
            let number = TraceFilter::fingerprint(trace_id(trace));
            for block in stripes.iter().map(|it| it.block) {
                all.extend(entries(block, number, stripes.iter().copied()));
                copied.extend(is_copied.then_some((block, number)));
            }
        }
        assert_eq!(self.listed(false).await, all);
        let listed = self.listed(true).await.into_iter();
        assert_eq!(
            BTreeSet::from_iter(listed.map(|it| (it.block, it.number))),
            copied
        );
    }

    pub(super) async fn listed_fingerprints(&self) -> BTreeSet<u64> {
        self.listed(false)
            .await
            .into_iter()
            .map(|it| it.number)
            .collect()
    }

    /// Reads the lists of split or copied traces of all indexed blocks, and leaves out the stripes of other blocks.
    async fn listed(&self, is_copied: bool) -> BTreeSet<SplitEntry> {
        let mut listed = BTreeSet::new();
        let blocks = self.blocks.metas.iter().map(|meta| meta.block);
        for block in blocks.filter(|block| self.is_indexed(*block)) {
            for (partition, lists) in self.blocks.partitions.split_trace_lists(block) {
                let extent = if is_copied {
                    lists.copied
                } else {
                    Some(lists.all)
                };
                let reader = self.store.partition_reader(&self.tenant, partition);
                let stored = reader.read_extents(extent.as_slice()).await.unwrap();
                for mut trace in stored
                    .iter()
                    .flat_map(|it| decode_split_traces(it).unwrap())
                {
                    trace.stripes.retain(|it| self.is_indexed(it.block));
                    if trace.stripes.len() > 1 {
                        listed.extend(entries(block, trace.fingerprint, trace.stripes.into_iter()));
                    }
                }
            }
        }
        listed
    }
}

fn entries(
    block: BlockId,
    number: u64,
    stripes: impl Iterator<Item = StripeId>,
) -> impl Iterator<Item = SplitEntry> {
    stripes.map(move |stripe| SplitEntry {
        block,
        number,
        stripe,
    })
}

fn keys(spans: &SpanColumns) -> Vec<SpanKey> {
    let key = |row: usize| {
        let id = spans.traces.id[spans.trace[row] as usize];
        SpanKey {
            trace: u64::from_be_bytes(*id.0.last_chunk().unwrap()),
            span: u64::from_be_bytes(spans.span_id[row].0),
        }
    };
    (0..spans.len()).map(key).collect()
}

/// Returns each of the spans once, in the order of [`Snapshot::spans`].
pub(super) fn distinct(blocks: &[Vec<SpanKey>]) -> Vec<SpanKey> {
    Vec::from_iter(BTreeSet::from_iter(blocks.concat()))
}
