//! One tenant's spans in memory: an *open* segment that receives new spans, and *sealed* ones that wait to be written.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use takt_journal::{BlockRecordRange, Offset, StoredBlockRanges};
use takt_model::{BlockId, TimeRange, TraceId, UnixNano};
use takt_trace::decode::{DecodeLimits, DecodeStats, Decoder, ProtobufError};
use takt_trace::{Segment, SpanColumns, reorder};

use crate::open::{
    FutureDatedTrace, OpenSegment, SpanChunk, TraceArrivalTimes, merge_small_chunks,
};
use crate::oversized::OversizedTrace;

/// Decides which traces of the open segment are sealed and which stay open.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SealPolicy {
    pub(crate) now: UnixNano,
    /// Traces that received a span within this time stay open, unless `max_age`, `min_spans` or `MAX_SPANS_TO_SPLIT`
    /// applies.
    pub(crate) trace_idle: Duration,
    /// Traces whose first span arrived at least this long ago are sealed even if they are active.
    pub(crate) max_age: Duration,
    /// Minimum number of spans to seal. If the other rules select fewer, the whole segment is sealed.
    pub(crate) min_spans: usize,
}

/// A segment with more spans than this is sealed whole. Moving its unfinished traces to the next segment would block
/// the consumer for too long.
const MAX_SPANS_TO_SPLIT: usize = 100_000;

/// A sealed segment that waits to be written as a block.
#[derive(Debug, Clone)]
pub struct SealedSegment {
    pub segment: Segment,
    /// The part of the journal that the segment covers, which the block builder records in the journal.
    pub range: BlockRecordRange,
    /// The arrival times of the segment's first and last span.
    pub arrived: TimeRange,
}

/// The size of a segment.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SegmentSize {
    pub spans: usize,
    pub traces: usize,
    pub memory_bytes: usize,
    /// The time from which the segment's age is counted: the arrival of its first span, or the time when its traces
    /// were carried over from the previous segment.
    pub waits_since: UnixNano,
}

#[derive(Debug)]
pub(crate) struct TenantSegments {
    /// The state that appends change. It is locked while a record is decoded and while a segment is sealed.
    state: Mutex<OpenSegmentState>,
    /// The sizes and sealed segments that readers need. It is locked only briefly, and sometimes while `state` is
    /// locked.
    published: RwLock<SegmentsSummary>,
    /// Ensures that only one reader at a time merges chunks of the open segment.
    joining: Mutex<()>,
    stored_ranges: StoredBlockRanges,
    oversized: RwLock<BTreeMap<TraceId, OversizedTrace>>,
    new_key_bytes: AtomicU64,
}

#[derive(Debug)]
struct OpenSegmentState {
    open: OpenSegment,
    size: SegmentSize,
    decoder: Decoder,
    /// The journal offset at which the last sealed segment ends.
    sealed_to: Offset,
    /// The journal offset after the last record that was appended.
    appended_to: Offset,
}

/// The state that callers can read without waiting for a record to be appended.
#[derive(Debug, Default)]
struct SegmentsSummary {
    open: SegmentSize,
    /// Offset of the record with the first span of the open segment.
    first_offset: Option<Offset>,
    /// The sealed segments, in the order in which they must be written.
    sealed: VecDeque<QueuedSealedSegment>,
    /// Whether the consumer is about to append records, in which case the tenant must not be removed.
    is_appending: bool,
    /// The total size at the last call of [`TenantSegments::take_size_change`].
    reported: SegmentSize,
}

#[derive(Debug)]
struct QueuedSealedSegment {
    sealed: SealedSegment,
    first_offset: Offset,
    memory_bytes: usize,
}

impl OpenSegmentState {
    /// Replaces the open segment with the traces of the chunk `open` whose indexes are in `stay`. The new segment's age
    /// is counted from `now`.
    fn retain_traces(&mut self, open: &SpanChunk, stay: &[u32], now: UnixNano) {
        if stay.is_empty() {
            (self.open, self.size) = Default::default();
            self.decoder = Decoder::with_deduplication(&SpanColumns::default());
            return;
        }
        let left = SpanChunk {
            columns: reorder::select_traces(&open.columns, stay),
            arrivals: open.arrivals.select_traces(stay),
        };
        self.size = SegmentSize::from_chunk(&left, now);
        self.decoder = Decoder::with_deduplication(&left.columns);
        self.open = OpenSegment::from_chunk(left);
    }

    /// Recomputes the memory usage of the open segment, and publishes its size and first offset in `published`.
    fn publish_size(&mut self, published: &mut SegmentsSummary) {
        let chunks = self.open.chunks();
        let memory = |chunk: &Arc<SpanChunk>| size_of::<SpanChunk>() + chunk.columns.memory();
        let pieces_bytes: usize = chunks.iter().map(memory).sum();
        self.size.memory_bytes = pieces_bytes + self.decoder.memory();
        published.open = self.size;
        // The oldest chunk can be empty, if a reader took it before it had spans.
        let first = |chunk: &Arc<SpanChunk>| chunk.arrivals.first_offset.first().copied();
        published.first_offset = chunks.iter().find_map(first);
    }
}

/// A journal record to append, with the limits that apply to it.
pub(crate) struct IncomingRecord<'a> {
    pub(crate) offset: Offset,
    pub(crate) at: UnixNano,
    /// Whether the arrival time `at` is implausibly old. If so, traces whose timestamps are far later than `at` are not
    /// corrected as being in the future.
    pub(crate) is_clock_behind: bool,
    pub(crate) body: &'a [u8],
    pub(crate) limits: DecodeLimits,
    /// The memory budget for decoding the record. See [`Decoder::append_with_budget`].
    pub(crate) memory_budget: usize,
    pub(crate) max_bytes_per_trace: u64,
}

impl TenantSegments {
    /// Creates an empty state for a tenant whose next record is at `offset`. `stored_ranges` identifies the tenant's
    /// spans that are already in blocks.
    pub(crate) fn new(stored_ranges: StoredBlockRanges, offset: Offset) -> Self {
        let sealed_to = stored_ranges.end_offset().max(offset);
        let state = OpenSegmentState {
            open: OpenSegment::default(),
            size: SegmentSize::default(),
            decoder: Decoder::with_deduplication(&SpanColumns::default()),
            sealed_to,
            appended_to: sealed_to,
        };
        Self {
            state: Mutex::new(state),
            published: RwLock::default(),
            joining: Mutex::default(),
            stored_ranges,
            oversized: RwLock::default(),
            new_key_bytes: AtomicU64::new(0),
        }
    }

    pub(crate) fn stored_ranges(&self) -> &StoredBlockRanges {
        &self.stored_ranges
    }

    /// Decodes a record into the open segment.
    pub(crate) fn append(
        &self,
        arrival: &IncomingRecord<'_>,
    ) -> Result<DecodeStats, ProtobufError> {
        let mut state = self.state.lock();
        let OpenSegmentState {
            open,
            size,
            decoder,
            ..
        } = &mut *state;
        let (chunk, earlier) = open.writable_chunk();
        let before = chunk.columns.len();
        // If the record is malformed, the spans before the error are still appended.
        let appended = decoder.append_with_budget(
            &mut chunk.columns,
            arrival.body,
            &arrival.limits,
            arrival.memory_budget,
        );
        let columns = &mut chunk.columns;
        let mut newly_oversized = BTreeSet::new();
        for row in before..columns.len() {
            if !arrival.is_clock_behind {
                clamp_future_trace_times(
                    columns,
                    row,
                    &mut chunk.arrivals.future_traces,
                    arrival.at,
                );
            }
            let trace = columns.trace[row] as usize;
            let id = columns.traces.id[trace];
            if chunk.arrivals.record(trace, arrival.offset, arrival.at) && !earlier.contains(id) {
                size.traces += 1;
            }
            if arrival.max_bytes_per_trace > 0
                && columns.traces.bytes[trace] + earlier.trace_bytes(id)
                    > arrival.max_bytes_per_trace
            {
                match self.oversized.write().get_mut(&id) {
                    Some(oversized) => oversized.count_span(columns, row),
                    None => _ = newly_oversized.insert(id),
                }
            }
        }
        for id in newly_oversized {
            self.oversized.write().insert(id, OversizedTrace::default());
        }
        let spans = columns.len() - before;
        if spans > 0 {
            size.record_arrival(arrival.at);
            size.spans += spans;
        }
        // A replay starts before the end of the last flush, at the first span that the flush left in memory.
        state.appended_to = state.appended_to.max(Offset(arrival.offset.0 + 1));
        if let Ok(appended) = &appended {
            let owed = appended.new_keys_bytes as u64;
            self.new_key_bytes.fetch_add(owed, Ordering::Relaxed);
        }
        appended
    }

    pub(crate) fn take_new_key_memory(&self) -> u64 {
        self.new_key_bytes.swap(0, Ordering::Relaxed)
    }

    /// Marks the tenant as busy until the next call of [`finish_append`](Self::finish_append), so that the live store
    /// does not remove the tenant while it has no spans yet.
    pub(crate) fn begin_append(&self) {
        self.published.write().is_appending = true;
    }

    /// Publishes the current size of the open segment, and clears the mark that `begin_append` set.
    pub(crate) fn finish_append(&self) {
        let mut state = self.state.lock();
        let mut published = self.published.write();
        state.publish_size(&mut published);
        published.is_appending = false;
    }

    /// Returns whether the tenant has no spans and expects none, so that it can be removed.
    pub(crate) fn is_idle(&self) -> bool {
        let published = self.published.read();
        !published.is_appending && published.open.spans == 0 && published.sealed.is_empty()
    }

    /// Returns the chunks of the open segment, newest first, then the sealed segments. Waits for a running append and
    /// may copy spans, so do not call it on an async runtime thread.
    pub(crate) fn segments(&self) -> Vec<Segment> {
        self.merge_chunks();
        let state = self.state.lock();
        let open = state.open.chunks().iter().rev();
        let open = open.filter(|chunk| !chunk.columns.is_empty());
        let open = open.cloned().map(Segment::from_shared);
        let published = self.published.read();
        let sealed = published
            .sealed
            .iter()
            .map(|waiting| waiting.sealed.segment.clone());
        open.chain(sealed).collect()
    }

    /// Merges small chunks of the open segment. Otherwise their number would grow while readers keep holding them.
    fn merge_chunks(&self) {
        let Some(_alone) = self.joining.try_lock() else {
            return;
        };
        let chunks = match self.state.lock().open.chunks() {
            [] | [_] => return,
            chunks => chunks.to_vec(),
        };
        let joined = merge_small_chunks(&chunks);
        if joined.len() < chunks.len() {
            self.state
                .lock()
                .open
                .replace_leading_chunks(&chunks, joined);
        }
    }

    pub(crate) fn oversized_trace(&self, trace: TraceId) -> Option<OversizedTrace> {
        self.oversized.read().get(&trace).copied()
    }

    pub(crate) fn oversized_traces(&self, max: usize) -> Vec<(TraceId, OversizedTrace)> {
        let oversized = self.oversized.read();
        let traces = oversized.iter().map(|(id, trace)| (*id, *trace));
        traces.take(max).collect()
    }

    pub(crate) fn has_oversized_traces(&self) -> bool {
        !self.oversized.read().is_empty()
    }

    pub(crate) fn open_trace_count(&self) -> usize {
        self.published.read().open.traces
    }

    pub(crate) fn open_segment_size(&self) -> Option<SegmentSize> {
        let open = self.published.read().open;
        (open.spans > 0).then_some(open)
    }

    /// Returns the total size of the open and sealed segments at the previous call, and their total size now.
    pub(crate) fn take_size_change(&self) -> (SegmentSize, SegmentSize) {
        let mut published = self.published.write();
        let mut now = published.open;
        for waiting in &published.sealed {
            let columns = waiting.sealed.segment.columns();
            now.spans += columns.len();
            now.traces += columns.traces.len();
            now.memory_bytes += waiting.memory_bytes;
        }
        (std::mem::replace(&mut published.reported, now), now)
    }

    pub(crate) fn open_segment_start_offset(&self) -> Option<Offset> {
        self.published.read().first_offset
    }

    pub(crate) fn first_offset(&self) -> Option<Offset> {
        let published = self.published.read();
        let sealed = published.sealed.iter().map(|waiting| waiting.first_offset);
        sealed.chain(published.first_offset).min()
    }

    /// Returns the memory of the open and sealed segments.
    pub(crate) fn memory_bytes(&self) -> usize {
        let published = self.published.read();
        let sealed = published.sealed.iter().map(|waiting| waiting.memory_bytes);
        published.open.memory_bytes + sealed.sum::<usize>()
    }

    pub(crate) fn has_sealed_segments(&self) -> bool {
        !self.published.read().sealed.is_empty()
    }

    pub(crate) fn oldest_sealed_segment(&self) -> Option<SealedSegment> {
        let published = self.published.read();
        published
            .sealed
            .front()
            .map(|waiting| waiting.sealed.clone())
    }

    /// Seals the open segment, except for the traces that `policy` leaves open. Returns false if no trace was sealed.
    pub(crate) fn seal(&self, block: BlockId, policy: SealPolicy) -> bool {
        let mut state = self.state.lock();
        let Some(open) = state.open.merge_all() else {
            return false;
        };
        let Some(first_offset) = open.arrivals.first_offset.first().copied() else {
            return false;
        };
        let (gone, stay) = select_traces_to_seal(&open, policy);
        if gone.is_empty() {
            return false;
        }
        let arrived = arrival_range(&open.arrivals, &gone);
        state.retain_traces(&open, &stay, policy.now);
        let ids = &open.columns.traces.id;
        let carried = stay.iter().map(|trace| ids[*trace as usize]).collect();
        let mut sealed = if stay.is_empty() {
            Arc::unwrap_or_clone(open).columns
        } else {
            reorder::select_traces(&open.columns, &gone)
        };
        sealed.shrink();
        self.oversized
            .write()
            .retain(|trace, _| sealed.traces.find(*trace).is_none());
        let memory_bytes = sealed.memory();
        let (from, to) = (state.sealed_to, state.appended_to);
        state.sealed_to = to;
        let sealed = SealedSegment {
            segment: Segment::new(sealed).with_target_block(Some(block)),
            range: BlockRecordRange {
                block,
                from,
                to,
                carried,
                is_stored: false,
            },
            arrived,
        };
        let mut published = self.published.write();
        published.sealed.push_back(QueuedSealedSegment {
            sealed,
            first_offset,
            memory_bytes,
        });
        state.publish_size(&mut published);
        true
    }

    /// Frees the spans that another process has written to blocks.
    ///
    /// `mark` is the offset before which all spans are in blocks, and `covered` describes the blocks after that offset.
    /// A trace is freed only if its newest spans are in a block. Otherwise the whole trace stays in memory, and queries
    /// remove the duplicate spans.
    pub(crate) fn release_spans_in_blocks(
        &self,
        mark: Offset,
        covered: &StoredBlockRanges,
        now: UnixNano,
    ) {
        let mut state = self.state.lock();
        let staying = |chunk: &SpanChunk| -> Vec<u32> {
            let traces = chunk.columns.traces.id.iter();
            let traces = (0..).zip(traces.zip(&chunk.arrivals.last_offset));
            let stay =
                traces.filter(|(_, (id, last))| **last >= mark && !covered.contains(**last, **id));
            stay.map(|(trace, _)| trace).collect()
        };
        let loses = |chunk: &Arc<SpanChunk>| staying(chunk).len() < chunk.columns.traces.len();
        if state.open.chunks().iter().any(loses)
            && let Some(open) = state.open.merge_all()
        {
            let stay = staying(&open);
            let goes = |trace: u32| stay.binary_search(&trace).is_err();
            let mut oversized = self.oversized.write();
            oversized.retain(|trace, _| !open.columns.traces.find(*trace).is_some_and(goes));
            drop(oversized);
            state.retain_traces(&open, &stay, now);
        }
        let mut published = self.published.write();
        // All tenants share the low watermark, and the least active one holds it back, so check `covered` too.
        published
            .sealed
            .retain(|QueuedSealedSegment { sealed, .. }| {
                let last = Offset(sealed.range.to.0.saturating_sub(1));
                let mut traces = sealed.segment.columns().traces.id.iter();
                last >= mark && !traces.all(|id| covered.contains(last, *id))
            });
        state.publish_size(&mut published);
    }

    /// Returns whether some spans may be in the blocks that `mark` and `covered` describe.
    pub(crate) fn has_stored_spans(&self, mark: Offset, covered: &StoredBlockRanges) -> bool {
        let state = self.state.lock();
        let is_partly_stored = |chunk: &Arc<SpanChunk>| {
            let ids = chunk.columns.traces.id.iter();
            ids.zip(&chunk.arrivals.first_offset)
                .any(|(id, first)| *first < mark || covered.contains(*first, *id))
        };

        let stored_to = covered.end_offset().max(mark);
        let published = self.published.read();
        let mut sealed = published.sealed.iter();
        state.open.chunks().iter().any(is_partly_stored)
            || sealed.any(|waiting| waiting.first_offset < stored_to)
    }

    /// Returns the traces that have no spans in the blocks that `mark` and `covered` describe.
    pub(crate) fn unstored_segments(
        &self,
        mark: Offset,
        covered: &StoredBlockRanges,
    ) -> Vec<Segment> {
        let state = self.state.lock();
        let mut segments = Vec::new();
        for chunk in state.open.chunks() {
            let traces = chunk.columns.traces.id.iter();
            let traces = (0..).zip(traces.zip(&chunk.arrivals.first_offset));
            let unstored = traces
                .filter(|(_, (id, first))| **first >= mark && !covered.contains(**first, **id));
            let unstored: Vec<u32> = unstored.map(|(trace, _)| trace).collect();
            if !unstored.is_empty() {
                segments.push(Segment::new(reorder::select_traces(
                    &chunk.columns,
                    &unstored,
                )));
            }
        }

        let stored_to = covered.end_offset().max(mark);
        let published = self.published.read();
        let sealed = published
            .sealed
            .iter()
            .filter(|waiting| waiting.first_offset >= stored_to);
        segments.extend(sealed.map(|waiting| waiting.sealed.segment.clone()));
        segments
    }

    pub(crate) fn release_sealed_segment(&self, block: BlockId) {
        self.published
            .write()
            .sealed
            .retain(|waiting| waiting.sealed.range.block != block);
    }
}

impl SegmentSize {
    fn from_chunk(chunk: &SpanChunk, waits_since: UnixNano) -> Self {
        Self {
            spans: chunk.columns.len(),
            traces: chunk.arrivals.last.len(),
            memory_bytes: 0,
            waits_since,
        }
    }

    fn record_arrival(&mut self, at: UnixNano) {
        if self.spans == 0 || at < self.waits_since {
            self.waits_since = at;
        }
    }
}

/// A span that ends more than this far in the future comes from a wrong clock.
const MAX_CLOCK_SKEW: Duration = Duration::from_secs(3600);

/// Corrects the time range of a trace if its span at index `row` ends more than `MAX_CLOCK_SKEW` after `now`.
/// Otherwise the trace would keep sorting as the newest one. `ahead` remembers the traces corrected so far.
///
/// The corrected range starts no later than the trace's arrival, and ends the trace's duration after the arrival. If
/// that end is still too far in the future, the range ends at the arrival. The timestamps of the spans do not change.
fn clamp_future_trace_times(
    columns: &mut SpanColumns,
    row: usize,
    ahead: &mut BTreeMap<u32, FutureDatedTrace>,
    now: UnixNano,
) {
    let (start, latest) = (columns.start[row], now.plus(MAX_CLOCK_SKEW).0);
    let end = start.saturating_add(columns.duration[row]);
    if end <= latest {
        return;
    }
    let arrived_at = now.0;
    let trace = columns.trace[row];
    let claims = ahead.entry(trace).or_insert(FutureDatedTrace {
        arrived_at,
        start,
        end,
    });
    claims.start = claims.start.min(start);
    claims.end = claims.end.max(end);
    let end = claims.arrived_at.saturating_add(claims.end - claims.start);
    let (at, traces) = (trace as usize, &mut columns.traces);
    traces.start[at] = traces.start[at].min(claims.arrived_at);
    traces.end[at] = if end > latest { claims.arrived_at } else { end };
}

/// Returns the arrival times of the first and the last span of `traces`.
fn arrival_range(arrivals: &TraceArrivalTimes, traces: &[u32]) -> TimeRange {
    let first = traces.iter().map(|trace| arrivals.first[*trace as usize]);
    let last = traces.iter().map(|trace| arrivals.last[*trace as usize]);
    TimeRange {
        start: first.min().unwrap_or_default(),
        end: last.max().unwrap_or_default(),
    }
}

/// Returns the indexes in `open` of the traces to seal, and the indexes of the traces that stay open.
fn select_traces_to_seal(open: &SpanChunk, policy: SealPolicy) -> (Vec<u32>, Vec<u32>) {
    let (arrivals, spans) = (&open.arrivals, open.columns.len());
    #[expect(
        clippy::cast_possible_truncation,
        reason = "trace ordinals are u32 by construction"
    )]
    let all = 0..arrivals.last.len() as u32;
    if spans > MAX_SPANS_TO_SPLIT {
        return (all.collect(), Vec::new());
    }
    let goes = |trace: &u32| {
        let at = *trace as usize;
        // An arrival time in the future means that the clock was set back. Such a trace must not stay open forever.
        let idle = policy.now.abs_diff(arrivals.last[at]) >= policy.trace_idle;
        idle || policy.now.abs_diff(arrivals.first[at]) >= policy.max_age
    };
    let (gone, stay): (Vec<u32>, Vec<u32>) = all.clone().partition(goes);
    let of = |trace: &u32| open.columns.traces.spans[*trace as usize] as usize;
    if gone.iter().map(of).sum::<usize>() < policy.min_spans {
        return (all.collect(), Vec::new());
    }
    (gone, stay)
}

#[cfg(test)]
mod tests {
    use takt_test_spans::prelude::*;

    use super::*;

    #[test]
    fn a_trace_is_too_large_also_when_readers_hold_parts_of_it() {
        let body = |id: u8| encode([resource([span([1; 16], id).named("x".repeat(100))])]);
        let live = TenantSegments::new(StoredBlockRanges::default(), Offset(0));
        let mut held = Vec::new();
        for record in 1..5 {
            assert!(
                !live.has_oversized_traces(),
                "{record} spans are within 400 bytes"
            );
            let arrival = IncomingRecord {
                is_clock_behind: false,
                offset: Offset(record.into()),
                at: UnixNano::from_secs(record.into()),
                body: &body(record),
                limits: DecodeLimits::UNLIMITED,
                memory_budget: usize::MAX,
                max_bytes_per_trace: 400,
            };
            live.append(&arrival).unwrap();
            held.push(live.segments());
        }
        assert!(live.oversized_trace(TraceId([1; 16])).is_some());
    }
}
