//! Decides from block metadata which blocks to merge, index, verify and expire. Performs no I/O.
//!
//! Each merge rewrites its spans, so merges are kept rare: a span is rewritten one to three times. Blocks are merged when they fill
//! a full-size block, when their time window ([`MergePolicy::window`]) ends, and again when a longer window (by default a day) ends.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use takt_block::BlockMeta;
use takt_model::{BlockId, Limits, UnixNano};
use takt_store::{Store, TenantBlocks, UnreadableBlock};
use uuid::Uuid;

use crate::SizeLimits;

/// The settings and the current time that decide which of a tenant's blocks are merged.
#[derive(Debug, Clone, Copy)]
pub struct MergePolicy {
    pub now: UnixNano,
    /// Length of the time windows by which blocks are grouped for merging, using their end time. `None` disables merging.
    pub window: Option<Duration>,
    /// How long a block waits for further blocks after its last span arrived, before it is merged or indexed without them.
    pub quiet_period: Duration,
    pub sizes: SizeLimits,
    /// Whether merges write the native format. Such merges are streamed; merges into other formats must fit into memory.
    pub is_native: bool,
    /// Whether blocks are merged only if they fill a block, and not because their window has ended.
    pub merges_only_full_blocks: bool,
}

impl MergePolicy {
    fn target_spans(&self) -> u64 {
        match self.is_native {
            true => self.sizes.block_spans,
            false => IN_MEMORY_SPANS.min(self.sizes.block_spans),
        }
    }

    /// Returns a block's cost in a merge, and the maximum total cost: in traces for native merges, otherwise in bytes of memory.
    fn merge_cost_and_limit(&self, meta: &BlockMeta) -> (u64, u64) {
        match self.is_native {
            true => (meta.traces, self.sizes.max_traces_per_merge()),
            false => (rewrite_memory(meta) as u64, self.sizes.memory_bytes as u64),
        }
    }

    fn is_small(&self, meta: &BlockMeta) -> bool {
        let (load, limit) = self.merge_cost_and_limit(meta);
        // Tempo has already merged its own blocks. A streamed part comes from a merge that ran out of memory, and would do so again.
        let is_final = meta.is_written_by_tempo() || meta.takt.is_part && meta.is_streamed();
        !is_final
            && meta.takt.spans < self.target_spans() / 2
            && 2 * load <= limit
            && 2 * meta.size <= MAX_MERGE_BYTES
    }
}

/// Target number of spans for a merge that keeps all of its spans in memory.
const IN_MEMORY_SPANS: u64 = 1_000_000;
/// Maximum stored size of the sources of a merge. With large attributes, this limit applies before the number of spans does.
const MAX_MERGE_BYTES: u64 = 1 << 30;
/// Maximum number of blocks in one merge job. The control plane rejects longer lists.
const MAX_BLOCKS: usize = 256;
/// Minimum number of tiny blocks that triggers a merge before their time window has ended.
const MIN_TINY_BLOCKS: usize = 30;
/// During a bulk load, a small block waits this many times [`MergePolicy::quiet_period`] for a merge before it is indexed.
const LOAD_CYCLES: u32 = 3;
/// Length of the window for the second round of merges, as a multiple of [`MergePolicy::window`].
const WINDOW_GROWTH: u32 = 24;
/// Peak memory of an in-memory merge, as a multiple of the size of its spans, of which it keeps several copies.
pub(crate) const MEMORY_FACTOR: u64 = 4;
/// Estimated merge memory in bytes per span, for a block whose metadata does not record its size in memory.
/// The merge uses the larger of this estimate and the one from `MEMORY_PER_BYTE`.
const MEMORY_PER_SPAN: u64 = 900;
const MEMORY_PER_BYTE: u64 = 24;

/// Estimates the memory in bytes that is needed to rewrite a block in memory.
pub(crate) fn rewrite_memory(meta: &BlockMeta) -> usize {
    let estimate = || (meta.takt.spans * MEMORY_PER_SPAN).max(meta.size * MEMORY_PER_BYTE);
    let bytes = meta
        .takt
        .memory
        .map_or_else(estimate, |memory| memory.saturating_mul(MEMORY_FACTOR));
    usize::try_from(bytes).unwrap_or(usize::MAX)
}

/// Returns the merges that are due, each as the list of blocks to merge into one. Newer time windows come first.
pub(crate) fn plan_merges(blocks: &[Arc<BlockMeta>], policy: &MergePolicy) -> Vec<Vec<BlockId>> {
    let Some(window) = policy.window else {
        return Vec::new();
    };
    let mut small: Vec<&Arc<BlockMeta>> = blocks.iter().filter(|it| policy.is_small(it)).collect();
    // Sort oldest first, so that a new block does not change the merges that are already planned.
    small.sort_by_key(|meta| (meta.end, meta.block));
    let mut merges = Vec::new();
    for (is_first, window) in [
        (true, window),
        (false, window.saturating_mul(WINDOW_GROWTH)),
    ] {
        let window = u64::try_from(window.as_nanos()).unwrap_or(u64::MAX).max(1);
        // Only blocks with the same time window, expiry time and replication factor are merged with each other.
        let mut groups = BTreeMap::<_, Vec<&Arc<BlockMeta>>>::new();
        for meta in small {
            let group = (
                meta.end.0 / window,
                meta.takt.expires,
                meta.replication_factor,
            );
            groups.entry(group).or_default().push(meta);
        }
        small = Vec::new();
        for ((number, ..), group) in groups.into_iter().rev() {
            if policy.merges_only_full_blocks {
                merges.extend(split_into_merges(&group, policy, false));
                continue;
            }
            // Wait a further quarter of the window for traces that end late and spans that arrive late.
            let is_past = (number + 1).saturating_mul(window) + window / 4 <= policy.now.0;
            let is_over = is_past && !is_bulk_loading(&group, policy);
            let batches = match is_over {
                true => split_into_merges(&group, policy, true),
                false if is_first => plan_open_window_merges(&group, policy),
                false => Vec::new(),
            };
            if is_over && batches.is_empty() {
                small.extend(group);
            }
            merges.extend(batches);
        }
    }
    merges
}

/// Whether a past time window still receives many spans, as during a bulk load. Merging its blocks now would rewrite them twice.
fn is_bulk_loading(group: &[&Arc<BlockMeta>], policy: &MergePolicy) -> bool {
    let (sizes, metas) = (&policy.sizes, || group.iter());
    let has_many_spans = metas().map(|it| it.takt.spans).sum::<u64>() > sizes.target_stripe_spans()
        || metas().map(|it| it.traces).sum::<u64>() > sizes.max_stripe_traces()
        || metas().map(|it| rewrite_memory(it)).sum::<usize>() > sizes.memory_bytes;
    has_many_spans && metas().any(|it| time_since_last_span(it, policy.now) < policy.quiet_period)
}

/// Returns the time since a block's last span arrived. For an unmerged block, counts from its creation if that was later.
fn time_since_last_span(meta: &BlockMeta, now: UnixNano) -> Duration {
    let cut = takt_store::catalogue::block_creation_time(meta.block);
    // The creation time is rounded up by at most a second. A later time comes from a wrong clock, or an ID without a timestamp.
    match meta.compaction_level == 0 && cut <= now.plus(Duration::from_secs(1)) {
        true => now.since(last_arrival_time(meta).max(cut)),
        false => now.since(last_arrival_time(meta)),
    }
}

/// Plans merges in a time window that has not ended: full-size merges if possible, otherwise merges of many tiny blocks.
fn plan_open_window_merges(group: &[&Arc<BlockMeta>], policy: &MergePolicy) -> Vec<Vec<BlockId>> {
    let full = split_into_merges(group, policy, false);
    let is_tiny = |meta: &&Arc<BlockMeta>| {
        meta.takt.spans <= policy.target_spans() / MIN_TINY_BLOCKS as u64 / 4
    };
    let tiny: Vec<&Arc<BlockMeta>> = group.iter().copied().filter(is_tiny).collect();
    match full.is_empty() && tiny.len() >= MIN_TINY_BLOCKS {
        true => split_into_merges(&tiny, policy, true),
        false => full,
    }
}

/// Divides `group` into merges that each reach the target size or a limit. With `has_rest`, the leftover blocks are merged too.
fn split_into_merges(
    group: &[&Arc<BlockMeta>],
    policy: &MergePolicy,
    has_rest: bool,
) -> Vec<Vec<BlockId>> {
    let (mut batches, mut batch) = (Vec::new(), Vec::<&Arc<BlockMeta>>::new());
    let (mut spans, mut bytes, mut total) = (0, 0, 0);
    for meta in group {
        let (load, limit) = policy.merge_cost_and_limit(meta);
        let is_full = spans >= policy.target_spans() || batch.len() == MAX_BLOCKS;
        if is_full || total + load > limit || bytes + meta.size > MAX_MERGE_BYTES {
            batches.push(std::mem::take(&mut batch));
            (spans, bytes, total) = (0, 0, 0);
        }
        spans += meta.takt.spans;
        bytes += meta.size;
        total += load;
        batch.push(meta);
    }
    if has_rest || spans >= policy.target_spans() {
        batches.push(batch);
    }
    batches.iter_mut().for_each(exclude_outsized_blocks);
    batches.retain(|batch| batch.len() >= 2);
    let ids = |batch: Vec<&Arc<BlockMeta>>| batch.iter().map(|meta| meta.block).collect();
    batches.into_iter().map(ids).collect()
}

/// Returns the blocks that need to be indexed, newest first. Omits blocks that are about to be merged, as the merge indexes them.
#[must_use]
pub fn unindexed_blocks(
    blocks: &TenantBlocks,
    store: &Store,
    policy: &MergePolicy,
) -> Vec<Arc<BlockMeta>> {
    let merged = plan_merges(&exclude_newest_per_journal(&blocks.metas), policy)
        .into_iter()
        .flatten();
    let merged: BTreeSet<BlockId> = merged.collect();
    // During a bulk load of old spans, a small block will soon be merged with the next ones, so its indexing waits.
    let is_loading = |meta: &BlockMeta| {
        let is_old = |window: Duration| last_arrival_time(meta).since(meta.end) > window;
        policy.window.is_some_and(is_old)
            && !policy.merges_only_full_blocks
            && policy.is_small(meta)
            && time_since_last_span(meta, policy.now)
                < policy.quiet_period.saturating_mul(LOAD_CYCLES)
    };
    // Tempo may still rewrite or delete the blocks that Takt has not adopted.
    let is_unindexed = |meta: &&Arc<BlockMeta>| {
        store.may_modify(meta)
            && blocks.partitions.find_for_block(meta.block).is_none()
            && !merged.contains(&meta.block)
            && !is_loading(meta)
    };
    blocks.metas.iter().filter(is_unindexed).cloned().collect()
}

/// Removes from `batch` each block that has more spans than the rest together, because rewriting it would gain too little.
fn exclude_outsized_blocks(batch: &mut Vec<&Arc<BlockMeta>>) {
    let mut all: u64 = batch.iter().map(|meta| meta.takt.spans).sum();
    while let Some((at, largest)) = batch
        .iter()
        .map(|meta| meta.takt.spans)
        .enumerate()
        .max_by_key(|(_, spans)| *spans)
        .filter(|(_, largest)| largest * 2 > all)
    {
        batch.remove(at);
        all -= largest;
    }
}

/// Whether the block or partition `id` became due for verification after `since` and up to `now`. Each is due once per `within`,
/// at an offset derived from its ID, so the schedule survives restarts and spreads the reads evenly.
pub(crate) fn is_verification_due(
    id: Uuid,
    since: UnixNano,
    now: UnixNano,
    within: Duration,
) -> bool {
    let within = u64::try_from(within.as_nanos()).unwrap_or(u64::MAX);
    let (_, random) = id.as_u64_pair();
    let turns = |until: UnixNano| until.0.saturating_add(random % within) / within;
    within > 0 && turns(now) > turns(since)
}

/// Returns `blocks` without the newest blocks of each disk journal, which must not be merged yet. After a crash before the
/// journal's checkpoint, the process looks for these blocks, and writes their spans again if the blocks are missing.
pub(crate) fn exclude_newest_per_journal(blocks: &[Arc<BlockMeta>]) -> Vec<Arc<BlockMeta>> {
    let mut newest = BTreeMap::<Uuid, u64>::new();
    for (log, to) in blocks.iter().filter_map(|meta| journal_end(meta)) {
        let newest = newest.entry(log).or_default();
        *newest = to.max(*newest);
    }
    let mut settled = blocks.to_vec();
    settled.retain(|meta| journal_end(meta).is_none_or(|(log, to)| to < newest[&log]));
    settled
}

/// Returns the ID of the journal from which a block was built, and the offset after the block's last record.
pub(crate) fn journal_end(meta: &BlockMeta) -> Option<(Uuid, u64)> {
    let range = meta.takt.journal?;
    Some((range.log?, range.to))
}

/// Returns when the last span of a block arrived, or the block's end time if that is not recorded.
pub(crate) fn last_arrival_time(meta: &BlockMeta) -> UnixNano {
    meta.takt.arrived.map_or(meta.end, |arrived| arrived.end)
}

/// Returns the start of a block's retention period: its end time or the arrival of its last span, whichever is later.
pub(crate) fn retention_start(meta: &BlockMeta) -> UnixNano {
    meta.end.max(last_arrival_time(meta))
}

/// Returns when retention must next process a block. This is the end of the retention period or, for a block that contains only
/// traces retained by `compaction.keep`, the time at which the next rule expires.
pub(crate) fn expiry_time(meta: &BlockMeta, limits: &Limits) -> UnixNano {
    if limits.block_retention.is_zero() {
        return UnixNano::MAX;
    }
    let from = retention_start(meta);
    let usual = from.plus(limits.block_retention);
    let Some(recorded) = meta.takt.expires else {
        return usual;
    };
    // The rules may have changed since the block was written. Ignore those that had already expired at that time.
    let written = takt_store::catalogue::block_creation_time(meta.block);
    let rules = limits.keeps.iter().map(|rule| from.plus(rule.keep));
    let next = rules.filter(|end| *end > written).min();
    usual.max(recorded.min(next.unwrap_or(written)))
}

/// Returns the blocks that have reached their expiry time, and that Takt may remove.
#[must_use]
pub fn due_for_retention(
    blocks: &TenantBlocks,
    store: &Store,
    limits: &Limits,
    now: UnixNano,
) -> Vec<Arc<BlockMeta>> {
    let is_due =
        |meta: &&Arc<BlockMeta>| store.may_modify(meta) && expiry_time(meta, limits) <= now;
    blocks.metas.iter().filter(is_due).cloned().collect()
}

/// Returns the unreadable blocks that are older than the tenant's longest retention period, including `compaction.keep` rules.
pub(crate) fn expired_unreadable_blocks(
    unreadable: &[UnreadableBlock],
    limits: &Limits,
    now: UnixNano,
) -> Vec<BlockId> {
    if limits.block_retention.is_zero() {
        return Vec::new();
    }
    let longest = limits.keeps.iter().map(|rule| rule.keep).max();
    let longest = longest.unwrap_or_default().max(limits.block_retention);
    let due = unreadable.iter();
    let due = due.filter(|known| known.created_at.plus(longest) <= now);
    due.map(|known| known.block).collect()
}

#[cfg(test)]
mod tests {
    use takt_block::{JournalRange, NativeMeta};
    use takt_model::TenantId;

    use super::*;

    const HOUR: u64 = 3600;

    fn block(id: u128, end_secs: u64, spans: u64, journal_to: u64) -> Arc<BlockMeta> {
        Arc::new(BlockMeta {
            format: takt_block::FORMAT.to_owned(),
            block: BlockId(Uuid::from_u128(id)),
            tenant: TenantId::for_single_tenant_mode(),
            start: UnixNano::from_secs(end_secs - 30),
            end: UnixNano::from_secs(end_secs),
            traces: spans / 20,
            size: spans * 40,
            compaction_level: 0,
            index_page_size: None,
            groups: 1,
            bloom_shards: None,
            footer_size: 0,
            dedicated_columns: Vec::new(),
            replication_factor: 1,
            takt: NativeMeta {
                version: 1,
                spans,
                journal: (journal_to > 0).then(|| JournalRange {
                    log: Some(Uuid::nil()),
                    from: journal_to - 1,
                    to: journal_to,
                }),
                ..NativeMeta::default()
            },
        })
    }

    /// Two weeks of a tenant that has a block every 30 seconds: how many blocks there are in the end, and how often a span was
    /// written.
    fn weeks(spans_a_block: u64) -> (usize, f64) {
        let (mut blocks, mut next) = (Vec::new(), 0_u64);
        let (mut came, mut written) = (0, 0);
        for minute in 0..14 * 24 * 60 {
            let now = 1_000 * HOUR + 60 * minute;
            for end in [now - 30, now] {
                next += 1;
                came += spans_a_block;
                blocks.push(block(next.into(), end, spans_a_block, next));
            }
            if minute % 5 > 0 {
                continue;
            }
            let policy = MergePolicy {
                now: UnixNano::from_secs(now),
                window: Some(Duration::from_secs(HOUR)),
                quiet_period: Duration::from_mins(5),
                sizes: crate::Settings::default().size_limits(),
                is_native: true,
                merges_only_full_blocks: false,
            };
            let newest = blocks.last().map(|meta| meta.block);
            let mut seen = BTreeSet::new();
            for merge in plan_merges(&exclude_newest_per_journal(&blocks), &policy) {
                assert!(merge.iter().all(|id| seen.insert(*id)), "in one merge only");
                assert!(
                    merge.iter().all(|id| Some(*id) != newest),
                    "a replay may look for it"
                );
                let (inputs, rest) = blocks
                    .into_iter()
                    .partition(|meta: &Arc<BlockMeta>| merge.contains(&meta.block));
                blocks = rest;
                let spans = inputs.iter().map(|meta| meta.takt.spans).sum();
                let end = inputs.iter().map(|meta| meta.end.as_secs()).max().unwrap();
                written += spans;
                next += 1;
                blocks.push(block(next.into(), end, spans, 0));
            }
        }
        #[expect(clippy::cast_precision_loss, reason = "small numbers")]
        let often = written as f64 / came as f64;
        (blocks.len(), often)
    }

    #[test]
    fn two_weeks_are_few_blocks_and_each_span_was_merged_a_few_times() {
        for (spans, most_blocks) in [(10, 80), (1_000, 100), (50_000, 400)] {
            let (blocks, often) = weeks(spans);
            assert!(
                blocks < most_blocks,
                "{blocks} blocks of {spans} spans each 30 s"
            );
            assert!(often < 3.5, "{often} times, {spans} spans each 30 s");
        }
    }

    #[test]
    fn a_merge_of_large_spans_is_limited_by_its_bytes() {
        let of_size = |(id, megabytes): (u128, u64)| {
            let mut meta = BlockMeta::clone(&block(id, HOUR + 60, 2_000, 0));
            meta.size = megabytes << 20;
            Arc::new(meta)
        };
        let blocks = Vec::from_iter((1..).zip([300, 300, 300, 300, 300, 600]).map(of_size));
        let policy = MergePolicy {
            now: UnixNano::from_secs(10 * HOUR),
            window: Some(Duration::from_secs(HOUR)),
            quiet_period: Duration::ZERO,
            sizes: crate::Settings::default().size_limits(),
            is_native: true,
            merges_only_full_blocks: false,
        };
        let sizes = Vec::from_iter(plan_merges(&blocks, &policy).iter().map(Vec::len));
        assert_eq!(sizes, [3, 2]);
    }

    #[test]
    fn a_past_window_is_not_merged_while_a_backlog_in_the_journal_adds_blocks_to_it() {
        let cut = 1_000 * HOUR;
        let cut_late = |number: u64| {
            let time = uuid::Timestamp::from_unix(uuid::NoContext, cut - number, 0);
            block(
                Uuid::new_v7(time).as_u128(),
                cut - 10 * HOUR - 60,
                100_000,
                0,
            )
        };
        let blocks = Vec::from_iter((0..4).map(cut_late));
        let merges_after = |seconds: u64| {
            let policy = MergePolicy {
                now: UnixNano::from_secs(cut + seconds),
                window: Some(Duration::from_secs(HOUR)),
                quiet_period: Duration::from_mins(5),
                sizes: crate::Settings::default().size_limits(),
                is_native: true,
                merges_only_full_blocks: false,
            };
            plan_merges(&blocks, &policy).len()
        };
        assert_eq!([10, 600].map(merges_after), [0, 1]);
    }

    #[test]
    fn what_is_kept_longer_goes_when_no_rule_keeps_it_any_more() {
        let day = Duration::from_secs(24 * HOUR);
        let (end, written) = (
            UnixNano::from_secs(1_000_000),
            UnixNano::from_secs(2_000_000),
        );
        let limits = |retention: u32, keeps: &[u32]| {
            let rule = |days: &u32| format!("{days}d {{ status = error }}\n");
            Limits {
                block_retention: retention * day,
                keeps: keeps.iter().map(rule).collect::<String>().parse().unwrap(),
                ..Limits::default()
            }
        };
        let id = uuid::Timestamp::from_unix(uuid::NoContext, written.as_secs() - 1, 0);
        let mut meta = BlockMeta::clone(&block(1, end.as_secs(), 10, 0));
        assert_eq!(expiry_time(&meta, &limits(3, &[90])), end.plus(3 * day));
        (meta.block, meta.takt.expires) = (BlockId(Uuid::new_v7(id)), Some(end.plus(90 * day)));
        for (now, goes) in [
            (limits(3, &[90]), end.plus(90 * day)),
            (limits(3, &[30]), end.plus(30 * day)),
            (limits(3, &[4]), written),
            (limits(3, &[]), written),
            (limits(365, &[90]), end.plus(365 * day)),
            (limits(0, &[90]), UnixNano::MAX),
        ] {
            assert_eq!(expiry_time(&meta, &now), goes, "{now:?}");
        }
    }

    #[test]
    fn each_block_is_read_once_in_its_time_whoever_looks_when() {
        let (hour, day) = (Duration::from_secs(HOUR), Duration::from_secs(24 * HOUR));
        let clock = takt_kit::SystemClock;
        let blocks = Vec::from_iter((0..1000).map(|_| takt_kit::ids::new_block_id(&clock)));
        let mut at = UnixNano::from_secs(1_000_000);
        let mut read = BTreeMap::<BlockId, usize>::new();
        for step in 0..24 {
            let next = at.plus(hour);
            let mut due = blocks.clone();
            due.retain(|block| is_verification_due(block.0, at, next, day));
            assert!(due.len() < 100, "{} in hour {step}", due.len());
            for block in due {
                *read.entry(block).or_default() += 1;
            }
            at = next;
        }
        assert_eq!(read.len(), blocks.len());
        assert!(read.values().all(|times| *times == 1));
        assert!(!is_verification_due(
            blocks[0].0,
            UnixNano::MIN,
            at,
            Duration::ZERO
        ));
    }

    #[test]
    fn only_the_parts_of_a_streaming_merge_are_not_merged_again() {
        let policy = MergePolicy {
            now: UnixNano::from_secs(10 * HOUR),
            window: Some(Duration::from_secs(HOUR)),
            quiet_period: Duration::ZERO,
            sizes: crate::Settings::default().size_limits(),
            is_native: true,
            merges_only_full_blocks: false,
        };
        let mut part = BlockMeta::clone(&block(1, HOUR, 100, 0));
        (part.takt.version, part.takt.is_part) = (3, true);
        assert!(!policy.is_small(&part));
        part.takt.is_filter_omitted = true;
        assert!(policy.is_small(&part));
    }
}
