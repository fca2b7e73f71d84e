//! Finds split traces: traces whose spans are spread over several stripes or live segments (ADR 112).
//!
//! One [search](StoreReader::find_split_traces) compares *new* (not yet indexed) traces with each other and with the indexed blocks.
//! The index job stores the result as lists in the partition that it writes. Queries, retention and redaction
//! [read these lists](StoreReader::read_split_lists), and run the same search for the data that is not indexed yet.

mod lookups;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use futures::{FutureExt as _, StreamExt as _, stream};
use takt_block::partition::{
    IndexPartition, PartitionId, RootlessCoverage, SplitTrace, SplitTraceLists, StripeId,
    decode_split_traces,
};
use takt_block::{BlockMeta, Extent, SplitHints, TraceFilter, TraceMatcher, coalesce_ranges};
use takt_model::{BlockId, TenantId, TimeRange, UnixNano};

use crate::{Error, IndexPartitions, StoreReader};

/// Size in bytes of one trace in a stored trace filter.
pub const FILTER_BYTES_PER_TRACE: u64 = 5;
/// How far before and after a trace Takt searches for its other parts in blocks without a trace filter or index, such as Tempo's.
pub const TEMPO_MARGIN: Duration = Duration::from_hours(1);
const CONCURRENT_READS: usize = 32;

/// Selects which split traces a search or a list must include.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SplitScope {
    All,
    /// At least the traces that have the same span stored more than once, for example after a client's retry.
    Duplicated,
}

impl SplitScope {
    /// Returns the byte range of the stored list of split traces for this scope, or `None` if there is no such list.
    #[must_use]
    pub fn list_extent(self, lists: &SplitTraceLists) -> Option<Extent> {
        match self {
            Self::All => Some(lists.all),
            Self::Duplicated => lists.copied,
        }
    }
}

/// The traces of a stripe or live segment that the index does not cover yet, and that must be checked for split traces.
#[derive(Debug, Clone)]
pub struct NewTraces {
    pub filter: TraceFilter,
    pub hints: SplitHints,
    pub arrived: Option<TimeRange>,
}

/// The input of [`StoreReader::find_split_traces`].
#[derive(Debug)]
pub struct SplitSearch<'a> {
    pub new: Vec<NewTraces>,
    /// The tenant's indexed blocks, whose split traces are already listed in `partitions`.
    pub indexed: &'a [Arc<BlockMeta>],
    pub partitions: &'a IndexPartitions,
    /// Indexed blocks that are searched for parts of all new traces. Other blocks are searched only if they are close in time.
    pub always_compared: BTreeSet<BlockId>,
    pub scope: SplitScope,
    /// Maximum number of bytes to read when searching indexed blocks that are close in time to the new traces.
    pub max_nearby_bytes: u64,
    /// Maximum number of bytes to read in one round of lookups of new
    /// [rootless traces](SplitHints::rootless), and for the lists of the indexed ones.
    pub max_rootless_bytes: u64,
    /// Whether a rootless trace is looked up even if its root or an indexed part is already known.
    /// This finds second roots, and does not rely on the lists of split traces.
    pub looks_up_joined_traces: bool,
}

/// The locations of the parts of one split trace.
#[derive(Debug, Clone, Default)]
pub struct TraceParts {
    /// Indexes of the entries of [`SplitSearch::new`] that contain a part of the trace.
    pub new: Vec<usize>,
    pub indexed: BTreeSet<StripeId>,
}

/// The result of a search for split traces, and the reasons why it may be incomplete.
#[derive(Debug, Default)]
pub struct FoundSplits {
    /// The split traces, by fingerprint of the trace ID. A collision is harmless: the two traces are just read together.
    pub traces: BTreeMap<u64, TraceParts>,
    /// Whether some comparisons were skipped because they would exceed [`SplitSearch::max_nearby_bytes`].
    pub has_skipped_nearby: bool,
    /// Differs from `All` only if the rootless traces exceed [`SplitSearch::max_rootless_bytes`].
    pub rootless_coverage: RootlessCoverage,
    pub failed_blocks: Vec<(BlockId, Error)>,
    pub failed_partitions: Vec<(PartitionId, Error)>,
}

impl FoundSplits {
    /// # Errors
    /// When a block or partition could not be read.
    pub fn fail_if_unreadable(mut self) -> Result<Self, Error> {
        let failed = self.failed_blocks.pop().map(|it| it.1);
        match failed.or_else(|| self.failed_partitions.pop().map(|it| it.1)) {
            Some(error) => Err(error),
            None => Ok(self),
        }
    }

    fn add(&mut self, fingerprint: u64, stripe: StripeId) {
        let parts = self.traces.entry(fingerprint).or_default();
        parts.indexed.insert(stripe);
    }
}

/// The result of [`StoreReader::read_split_lists`]. A trace can occur several times, with different stripes.
#[derive(Debug, Default)]
pub struct ListedSplits {
    pub traces: Vec<SplitTrace>,
    pub failed_partitions: Vec<(PartitionId, Error)>,
}

impl ListedSplits {
    /// Returns the traces.
    ///
    /// # Errors
    /// When a partition could not be read.
    pub fn fail_if_unreadable(mut self) -> Result<Vec<SplitTrace>, Error> {
        self.failed_partitions
            .pop()
            .map_or(Ok(self.traces), |it| Err(it.1))
    }
}

impl StoreReader {
    /// Reads the trace filter and hints of an unindexed stripe, as input for the search for split traces.
    ///
    /// # Errors
    /// When the stripe is unreadable or damaged.
    pub async fn read_new_traces(&self, stripe: &Arc<BlockMeta>) -> Result<NewTraces, Error> {
        let stripe = self.load_meta_with_filter(stripe).await?;
        let filter = self.read_trace_filter(&stripe).await?;
        let stored = stripe.takt.split_hints.clone();
        let hints = stored.filter(|it| !it.is_outdated()).unwrap_or_else(|| {
            let times = stripe.time_ranges().chain(stripe.future_starts());
            // Treat all traces as rootless, except in Tempo's blocks, which are compared only with stripes that are close in time.
            let rootless = (!stripe.is_written_by_tempo()).then(|| filter.clone());
            SplitHints::new(times, rootless.unwrap_or_default())
        });
        let arrived = stripe.takt.arrived;
        Ok(NewTraces {
            filter,
            hints,
            arrived,
        })
    }

    /// Finds the traces of `search.new` that occur in more than one of its entries, or also in an indexed block.
    ///
    /// All new traces are compared with the stripes that are close in time, and with the rootless
    /// traces of later blocks. Only very long or late traces (outliers), and those that are then
    /// still rootless, are looked up by ID. The cost depends little on the size of the tenant.
    pub async fn find_split_traces(&self, search: SplitSearch<'_>) -> FoundSplits {
        let filters = Vec::from_iter(search.new.iter().map(|it| it.filter.clone()));
        let matcher = Arc::new(takt_kit::blocking(move || TraceMatcher::new(&filters)).await);
        let mut finder = SplitFinder {
            store: self,
            search,
            found: FoundSplits::default(),
        };
        if let Some(tenant) = finder.search.indexed.first().map(|meta| &meta.tenant) {
            let remaining = Box::pin(finder.compare_nearby_stripes(&matcher)).await;
            if !remaining.is_empty() {
                Box::pin(finder.find_distant_parts(tenant, &remaining, &matcher)).await;
            }
        }
        let mut found = finder.found;
        let complete = move || {
            for fingerprint in matcher.repeated() {
                found.traces.entry(fingerprint).or_default();
            }
            for (fingerprint, parts) in &mut found.traces {
                parts.new.extend(matcher.sources(*fingerprint));
            }
            found
        };
        takt_kit::blocking(complete).await
    }

    /// Reads the stored lists of split traces for `blocks`. The result can refer to blocks that were since removed.
    pub async fn read_split_lists(
        &self,
        tenant: &TenantId,
        partitions: &IndexPartitions,
        blocks: &BTreeSet<BlockId>,
        scope: SplitScope,
    ) -> ListedSplits {
        let lists = blocks
            .iter()
            .flat_map(|it| partitions.split_trace_lists(*it));
        let lists =
            lists.filter_map(|(partition, it)| Some((&**partition, scope.list_extent(it)?)));
        self.read_trace_lists(tenant, lists.collect(), &|_| true)
            .await
    }

    /// Reads lists of traces, and keeps the traces whose fingerprint `is_wanted`.
    async fn read_trace_lists(
        &self,
        tenant: &TenantId,
        lists: Vec<(&IndexPartition, Extent)>,
        is_wanted: &(dyn Fn(u64) -> bool + Sync),
    ) -> ListedSplits {
        let mut extents = BTreeMap::<PartitionId, (&IndexPartition, Vec<Extent>)>::new();
        for (partition, extent) in lists {
            let (_, wanted) = extents
                .entry(partition.id)
                .or_insert((partition, Vec::new()));
            wanted.push(extent);
        }
        let mut reads = Vec::new();
        for (partition, extents) in extents.into_values() {
            let reader = self.partition_reader(tenant, partition);
            let read = async move {
                let lists = reader.read_extents_cached(&extents).await?;
                let mut wanted = Vec::new();
                for list in lists {
                    let traces =
                        decode_split_traces(&list).map_err(|it| reader.report_damage(it))?;
                    wanted.extend(traces.into_iter().filter(|it| is_wanted(it.fingerprint)));
                }
                Ok(wanted)
            };
            reads.push(read.map(|lists| (partition.id, lists)).boxed());
        }
        let mut listed = ListedSplits::default();
        for (partition, lists) in join_all(reads).await {
            match lists {
                Ok(lists) => listed.traces.extend(lists),
                Err(error) => listed.failed_partitions.push((partition, error)),
            }
        }
        listed
    }
}

/// The indexed blocks that have at least one stripe too distant in time to be compared with all new traces.
type RemainingBlocks<'a> = HashMap<BlockId, RemainingBlock<'a>>;

#[derive(Clone, Copy)]
struct RemainingBlock<'a> {
    meta: &'a BlockMeta,
    /// The latest time at which a span of the distant stripes ended or arrived.
    latest: UnixNano,
}

/// Records that `distant`, which is the block `meta` or one of its stripes, was not compared.
fn add_remaining<'a>(
    remaining: &mut RemainingBlocks<'a>,
    meta: &'a BlockMeta,
    distant: &BlockMeta,
) {
    let arrived = distant.takt.arrived;
    let latest = arrived.map_or(distant.end, |it| it.end.max(distant.end));
    let block = remaining
        .entry(meta.block)
        .or_insert(RemainingBlock { meta, latest });
    block.latest = block.latest.max(latest);
}

struct SplitFinder<'a> {
    store: &'a StoreReader,
    search: SplitSearch<'a>,
    found: FoundSplits,
}

impl<'a> SplitFinder<'a> {
    async fn compare_nearby_stripes(&mut self, matcher: &Arc<TraceMatcher>) -> RemainingBlocks<'a> {
        let (store, search) = (self.store, &self.search);
        let nearby = NearbyTimes::new(&search.new);
        let is_near = |meta: &BlockMeta| {
            search.always_compared.contains(&meta.block) || nearby.includes(meta)
        };
        let (mut remaining, mut heads) = (RemainingBlocks::new(), Vec::new());
        for meta in search.indexed {
            match is_near(meta) {
                true => heads.push(store.read_stripes(meta).map(move |it| (meta, it)).boxed()),
                false => add_remaining(&mut remaining, meta, meta),
            }
        }
        let mut heads = stream::iter(heads).buffered(CONCURRENT_READS);
        let (mut comparisons, mut bytes) = (Vec::new(), 0);
        while let Some((meta, stripes)) = heads.next().await {
            let stripes = stripes.unwrap_or_else(|error| {
                self.found.failed_blocks.push((meta.block, error));
                Arc::default()
            });
            for stripe in stripes.iter().cloned() {
                if !is_near(&stripe) {
                    add_remaining(&mut remaining, meta, &stripe);
                    continue;
                }
                bytes += FILTER_BYTES_PER_TRACE * stripe.traces;
                if bytes > search.max_nearby_bytes {
                    self.found.has_skipped_nearby = true;
                    continue;
                }
                let (id, matcher) = (stripe.stripe_id(), Arc::clone(matcher));
                let compare = async move {
                    let filter = store.read_trace_filter(&stripe).await?;
                    Ok::<_, Error>(
                        takt_kit::spawn_blocking(move || matcher.shared_with(&filter)).await?,
                    )
                };
                comparisons.push(compare.map(move |shared| (id, shared)).boxed());
            }
        }
        drop(heads);
        let mut comparisons = stream::iter(comparisons).buffered(CONCURRENT_READS);
        while let Some((stripe, shared)) = comparisons.next().await {
            match shared {
                Ok(shared) => shared.into_iter().for_each(|it| self.found.add(it, stripe)),
                Err(error) => self.found.failed_blocks.push((stripe.block, error)),
            }
        }
        remaining
    }

    /// Finds the parts in the blocks that were not compared with all new traces.
    async fn find_distant_parts(
        &mut self,
        tenant: &TenantId,
        remaining: &RemainingBlocks<'_>,
        matcher: &Arc<TraceMatcher>,
    ) {
        // An outlier's spans, and their duplicates, can be in any block with spans since its start.
        let since = self.time_since_first_outlier();
        let mut overlapping = remaining.clone();
        overlapping.retain(|_, block| since.is_some_and(|it| block.meta.may_have_spans_in(it)));
        if !Box::pin(self.look_up_outliers(tenant, &overlapping)).await {
            self.found.has_skipped_nearby = true;
        }

        if self.search.scope == SplitScope::All {
            Box::pin(self.compare_later_rootless_traces(tenant, remaining, matcher)).await;
            let coverage = Box::pin(self.look_up_rootless_traces(tenant, remaining, matcher)).await;
            self.found.rootless_coverage = self.found.rootless_coverage.max(coverage);
        }
        Box::pin(self.add_listed_parts(tenant, remaining)).await;
    }

    fn time_since_first_outlier(&self) -> Option<TimeRange> {
        let new = self.search.new.iter();
        let first = new.filter_map(|it| it.hints.first_outlier).min()?;
        Some(TimeRange {
            start: first.minus(SplitHints::MARGIN),
            end: UnixNano::MAX,
        })
    }

    /// Finds the parts that were indexed before the root of their trace. They arrived after that root had started.
    async fn compare_later_rootless_traces(
        &mut self,
        tenant: &TenantId,
        remaining: &RemainingBlocks<'_>,
        matcher: &TraceMatcher,
    ) {
        let mut first_start = UnixNano::MAX;
        let mut has_roots = false;
        for new in &self.search.new {
            if new.hints.rootless != new.filter {
                has_roots = true;
                let starts = new.hints.periods().map(|it| it.start);
                first_start = starts.fold(first_start, Ord::min);
            }
        }
        if !has_roots {
            return;
        }

        let since = first_start.minus(SplitHints::MARGIN);
        let outliers = self.time_since_first_outlier();
        let mut lists = Vec::new();
        for RemainingBlock { meta, latest } in remaining.values().copied() {
            // The lookup of the outliers has covered the blocks with spans since their start.
            let follows_outlier =
                outliers.is_some_and(|it| latest >= it.start && !meta.may_have_spans_in(it));
            if (latest >= since || follows_outlier)
                && let Some((partition, indexed)) =
                    self.search.partitions.find_for_block(meta.block)
            {
                lists.extend(indexed.rootless.map(|extent| (&**partition, extent)));
            }
        }
        if lists.iter().map(|it| it.1.length).sum::<u64>() > self.search.max_rootless_bytes {
            self.found.rootless_coverage = RootlessCoverage::Incomplete;
            return;
        }
        let is_new = |trace| matcher.sources(trace).next().is_some();
        let listed = self.store.read_trace_lists(tenant, lists, &is_new).await;
        self.found
            .failed_partitions
            .extend(listed.failed_partitions);
        for trace in listed.traces {
            let parts = self.found.traces.entry(trace.fingerprint).or_default();
            parts.indexed.extend(trace.stripes);
        }
    }

    /// Completes the traces found so far with their parts in `remaining` blocks, using the partitions' stored split trace lists.
    async fn add_listed_parts(&mut self, tenant: &TenantId, remaining: &RemainingBlocks<'_>) {
        let stripes = self.found.traces.values().flat_map(|it| &it.indexed);
        let blocks = BTreeSet::from_iter(stripes.map(|it| it.block));
        let listed = self
            .store
            .read_split_lists(tenant, self.search.partitions, &blocks, SplitScope::All)
            .await;
        self.found
            .failed_partitions
            .extend(listed.failed_partitions);
        for mut trace in listed.traces {
            if let Some(parts) = self.found.traces.get_mut(&trace.fingerprint) {
                trace.stripes.retain(|it| remaining.contains_key(&it.block));
                parts.indexed.extend(trace.stripes);
            }
        }
    }
}

/// The time ranges in which the new traces ran or arrived, widened by a margin. Selects the stripes to compare.
struct NearbyTimes(Vec<TimeRange>);

impl NearbyTimes {
    fn new(new: &[NewTraces]) -> Self {
        let times = new
            .iter()
            .flat_map(|it| it.hints.periods().chain(it.arrived));
        Self(merge_ranges(times.map(|it| it.widen(SplitHints::MARGIN))))
    }

    fn includes(&self, meta: &BlockMeta) -> bool {
        let arrived = meta.takt.arrived;
        self.0.iter().any(|time| {
            meta.may_have_spans_in(*time)
                || arrived.is_some_and(|it| time.overlaps(it.start, it.end))
        })
    }
}

/// Joins the time ranges that overlap.
fn merge_ranges(ranges: impl Iterator<Item = TimeRange>) -> Vec<TimeRange> {
    let merged = coalesce_ranges(ranges.map(|it| it.start.0..it.end.0).collect(), 0);
    let merged = merged.into_iter().map(|it| TimeRange {
        start: UnixNano(it.start),
        end: UnixNano(it.end),
    });
    merged.collect()
}
