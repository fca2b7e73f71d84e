//! The live spans of one tenant: one open segment, any number of sealed ones.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use takt_journal::{Covered, Cut, Offset};
use takt_model::{BlockId, TimeRange, TraceId, UnixNano};
use takt_trace::decode::{Appended, DecodeLimits, Decoder, Malformed};
use takt_trace::{Segment, SpanColumns, reorder};

use crate::open::{Ahead, Arrivals, Open, Piece, joined};

/// What one cut takes along and what it leaves live.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CutPolicy {
    pub(crate) now: UnixNano,
    /// Traces that got a span within this time stay behind, if there are not too many.
    pub(crate) trace_idle: Duration,
    /// Traces whose first span came longer ago than this go in any case.
    pub(crate) max_age: Duration,
    /// If fewer spans than this would go, all go.
    pub(crate) least: usize,
}

/// A segment of more spans than this is cut whole: sorting out its active traces would keep the consumer from
/// the log for too long.
const MAX_SPANS_TO_SPLIT: usize = 100_000;

/// A segment on its way into a block.
#[derive(Debug, Clone)]
pub struct Sealed {
    pub segment: Segment,
    /// What of the log is in it, as it is to be noted.
    pub cut: Cut,
    /// When the first and the last of its spans came in.
    pub arrived: TimeRange,
}

/// The size of a segment.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SegmentSize {
    pub spans: usize,
    pub traces: usize,
    pub memory_bytes: usize,
    /// When the first of its spans came, or the last cut was that left some of them.
    pub waits_since: UnixNano,
}

#[derive(Debug)]
pub(crate) struct TenantLive {
    /// Held while a record is decoded and while a segment is cut.
    state: Mutex<State>,
    /// Held for a moment only, also by who has `state`.
    known: RwLock<Known>,
    /// One reader at a time joins pieces.
    joining: Mutex<()>,
    covered: Covered,
    oversized: RwLock<BTreeSet<TraceId>>,
    owed: AtomicU64,
}

#[derive(Debug)]
struct State {
    open: Open,
    size: SegmentSize,
    decoder: Decoder,
    /// Where the last cut ended.
    cut_to: Offset,
    /// One past the last record that was appended.
    appended_to: Offset,
}

/// What can be asked without waiting for a record that is being appended.
#[derive(Debug, Default)]
struct Known {
    open: SegmentSize,
    /// The record that brought the first span of the open segment.
    first_offset: Option<Offset>,
    /// In the order in which they are to be written.
    sealed: VecDeque<Waiting>,
    /// Whether a record is on its way here, so that this must not be forgotten.
    awaits: bool,
    /// What was last [reported](TenantLive::report).
    reported: SegmentSize,
}

#[derive(Debug)]
struct Waiting {
    sealed: Sealed,
    first_offset: Offset,
    memory_bytes: usize,
}

impl State {
    /// Of all that was open, only some traces are from now on.
    fn leave(&mut self, open: &Piece, stay: &[u32], now: UnixNano) {
        if stay.is_empty() {
            (self.open, self.size) = Default::default();
            self.decoder = Decoder::each_once(&SpanColumns::default());
            return;
        }
        let left = Piece {
            columns: reorder::select(&open.columns, stay),
            arrivals: open.arrivals.keep(stay),
        };
        self.size = SegmentSize::of(&left, now);
        self.decoder = Decoder::each_once(&left.columns);
        self.open = Open::of(left);
    }

    /// Accounts for the memory of the open segment and tells `known` of it.
    fn weigh(&mut self, known: &mut Known) {
        let pieces = self.open.pieces();
        let memory = |piece: &Arc<Piece>| size_of::<Piece>() + piece.columns.memory();
        let pieces_bytes: usize = pieces.iter().map(memory).sum();
        self.size.memory_bytes = pieces_bytes + self.decoder.memory();
        known.open = self.size;
        // The oldest piece may be one that a reader took before it had spans.
        let first = |piece: &Arc<Piece>| piece.arrivals.first_offset.first().copied();
        known.first_offset = pieces.iter().find_map(first);
    }
}

/// One journal record as it is appended.
pub(crate) struct Arrival<'a> {
    pub(crate) offset: Offset,
    pub(crate) at: UnixNano,
    /// Whether `at` is known to be too early. Spans that seem to come from the future then keep their time.
    pub(crate) is_clock_behind: bool,
    pub(crate) body: &'a [u8],
    pub(crate) limits: DecodeLimits,
    /// See [`Decoder::append_within`].
    pub(crate) room: usize,
    pub(crate) max_bytes_per_trace: u64,
}

impl TenantLive {
    /// For records from `offset` on, and those before it that cuts of earlier runs left live.
    pub(crate) fn new(covered: Covered, offset: Offset) -> Self {
        let cut_to = covered.end().max(offset);
        let state = State {
            open: Open::default(),
            size: SegmentSize::default(),
            decoder: Decoder::each_once(&SpanColumns::default()),
            cut_to,
            appended_to: cut_to,
        };
        Self {
            state: Mutex::new(state),
            known: RwLock::default(),
            joining: Mutex::default(),
            covered,
            oversized: RwLock::default(),
            owed: AtomicU64::new(0),
        }
    }

    pub(crate) fn covered(&self) -> &Covered {
        &self.covered
    }

    /// Decodes a record into the open segment.
    pub(crate) fn append(&self, arrival: &Arrival<'_>) -> Result<Appended, Malformed> {
        let mut state = self.state.lock();
        let State {
            open,
            size,
            decoder,
            ..
        } = &mut *state;
        let (piece, earlier) = open.growing();
        let before = piece.columns.len();
        // Of a malformed record the spans before the bad place were appended all the same.
        let appended = decoder.append_within(
            &mut piece.columns,
            arrival.body,
            &arrival.limits,
            arrival.room,
        );
        let columns = &mut piece.columns;
        for row in before..columns.len() {
            if !arrival.is_clock_behind {
                stand_in_the_past(columns, row, &mut piece.arrivals.ahead, arrival.at);
            }
            let trace = columns.trace[row] as usize;
            let id = columns.traces.id[trace];
            if piece.arrivals.note(trace, arrival.offset, arrival.at) && !earlier.has(id) {
                size.traces += 1;
            }
            if arrival.max_bytes_per_trace > 0
                && columns.traces.bytes[trace] + earlier.bytes_of(id) > arrival.max_bytes_per_trace
            {
                self.oversized.write().insert(id);
            }
        }
        let spans = columns.len() - before;
        if spans > 0 {
            size.arrived(arrival.at);
            size.spans += spans;
        }
        // A replay begins before the last cut, at the first span that cut left live.
        state.appended_to = state.appended_to.max(Offset(arrival.offset.0 + 1));
        if let Ok(appended) = &appended {
            let owed = appended.new_keys_bytes as u64;
            self.owed.fetch_add(owed, Ordering::Relaxed);
        }
        appended
    }

    pub(crate) fn take_owed(&self) -> u64 {
        self.owed.swap(0, Ordering::Relaxed)
    }

    /// Announces records; [`weigh`](Self::weigh) ends that.
    pub(crate) fn begin(&self) {
        self.known.write().awaits = true;
    }

    /// Accounts for the memory of the open segment, and lets others know of it.
    pub(crate) fn weigh(&self) {
        let mut state = self.state.lock();
        let mut known = self.known.write();
        state.weigh(&mut known);
        known.awaits = false;
    }

    /// Whether there is nothing here to remember.
    pub(crate) fn is_idle(&self) -> bool {
        let known = self.known.read();
        !known.awaits && known.open.spans == 0 && known.sealed.is_empty()
    }

    /// Waits for a record that is being appended, and may copy: not for threads of the runtime.
    pub(crate) fn segments(&self) -> Vec<Segment> {
        self.join_pieces();
        let state = self.state.lock();
        let open = state.open.pieces().iter().rev();
        let open = open.filter(|piece| !piece.columns.is_empty());
        let open = open.cloned().map(Segment::shared);
        let known = self.known.read();
        let sealed = known
            .sealed
            .iter()
            .map(|waiting| waiting.sealed.segment.clone());
        open.chain(sealed).collect()
    }

    /// Keeps the pieces few while there always is a reader who holds them.
    fn join_pieces(&self) {
        let Some(_alone) = self.joining.try_lock() else {
            return;
        };
        let pieces = match self.state.lock().open.pieces() {
            [] | [_] => return,
            pieces => pieces.to_vec(),
        };
        let joined = joined(&pieces);
        if joined.len() < pieces.len() {
            self.state.lock().open.replace(&pieces, joined);
        }
    }

    pub(crate) fn is_oversized(&self, trace: TraceId) -> bool {
        self.oversized.read().contains(&trace)
    }

    pub(crate) fn has_oversized(&self) -> bool {
        !self.oversized.read().is_empty()
    }

    pub(crate) fn traces(&self) -> usize {
        self.known.read().open.traces
    }

    pub(crate) fn size(&self) -> Option<SegmentSize> {
        let open = self.known.read().open;
        (open.spans > 0).then_some(open)
    }

    /// The size of open and sealed together: what was last reported, and what it is now.
    pub(crate) fn report(&self) -> (SegmentSize, SegmentSize) {
        let mut known = self.known.write();
        let mut now = known.open;
        for waiting in &known.sealed {
            let columns = waiting.sealed.segment.columns();
            now.spans += columns.len();
            now.traces += columns.traces.len();
            now.memory_bytes += waiting.memory_bytes;
        }
        (std::mem::replace(&mut known.reported, now), now)
    }

    pub(crate) fn first_open(&self) -> Option<Offset> {
        self.known.read().first_offset
    }

    pub(crate) fn first_offset(&self) -> Option<Offset> {
        let known = self.known.read();
        let sealed = known.sealed.iter().map(|waiting| waiting.first_offset);
        sealed.chain(known.first_offset).min()
    }

    pub(crate) fn has_sealed(&self) -> bool {
        !self.known.read().sealed.is_empty()
    }

    pub(crate) fn sealed(&self) -> Option<Sealed> {
        let known = self.known.read();
        known.sealed.front().map(|waiting| waiting.sealed.clone())
    }

    /// Seals the open segment, but for the traces that `policy` leaves in a new one. False when none would go.
    pub(crate) fn cut(&self, block: BlockId, policy: CutPolicy) -> bool {
        let mut state = self.state.lock();
        let Some(open) = state.open.whole() else {
            return false;
        };
        let Some(first_offset) = open.arrivals.first_offset.first().copied() else {
            return false;
        };
        let (gone, stay) = split(&open, policy);
        if gone.is_empty() {
            return false;
        }
        let arrived = arrived(&open.arrivals, &gone);
        state.leave(&open, &stay, policy.now);
        let ids = &open.columns.traces.id;
        let carried = stay.iter().map(|trace| ids[*trace as usize]).collect();
        let mut sealed = if stay.is_empty() {
            Arc::unwrap_or_clone(open).columns
        } else {
            reorder::select(&open.columns, &gone)
        };
        sealed.shrink();
        self.oversized
            .write()
            .retain(|trace| sealed.traces.find(*trace).is_none());
        let memory_bytes = sealed.memory();
        let (from, to) = (state.cut_to, state.appended_to);
        state.cut_to = to;
        let sealed = Sealed {
            segment: Segment::of(sealed).bound_for(Some(block)),
            cut: Cut {
                block,
                from,
                to,
                carried,
                is_stored: false,
            },
            arrived,
        };
        let mut known = self.known.write();
        known.sealed.push_back(Waiting {
            sealed,
            first_offset,
            memory_bytes,
        });
        state.weigh(&mut known);
        true
    }

    /// Lets go of what another has brought into blocks: all before `mark`, and the traces whose last record is `covered`. One
    /// that has got a span since stays whole, and is found once all the same.
    pub(crate) fn release_covered(&self, mark: Offset, covered: &Covered, now: UnixNano) {
        let mut state = self.state.lock();
        let staying = |piece: &Piece| -> Vec<u32> {
            let traces = piece.columns.traces.id.iter();
            let traces = (0..).zip(traces.zip(&piece.arrivals.last_offset));
            let stay =
                traces.filter(|(_, (id, last))| **last >= mark && !covered.contains(**last, **id));
            stay.map(|(trace, _)| trace).collect()
        };
        let loses = |piece: &Arc<Piece>| staying(piece).len() < piece.columns.traces.len();
        if state.open.pieces().iter().any(loses)
            && let Some(open) = state.open.whole()
        {
            let stay = staying(&open);
            let goes = |trace: u32| stay.binary_search(&trace).is_err();
            let mut oversized = self.oversized.write();
            oversized.retain(|trace| !open.columns.traces.find(*trace).is_some_and(goes));
            drop(oversized);
            state.leave(&open, &stay, now);
        }
        let mut known = self.known.write();
        // The mark is that of all tenants, and the quietest holds it back.
        known.sealed.retain(|Waiting { sealed, .. }| {
            let last = Offset(sealed.cut.to.0.saturating_sub(1));
            let mut traces = sealed.segment.columns().traces.id.iter();
            last >= mark && !traces.all(|id| covered.contains(last, *id))
        });
        state.weigh(&mut known);
    }

    pub(crate) fn release(&self, block: BlockId) {
        self.known
            .write()
            .sealed
            .retain(|waiting| waiting.sealed.cut.block != block);
    }
}

impl SegmentSize {
    fn of(piece: &Piece, waits_since: UnixNano) -> Self {
        Self {
            spans: piece.columns.len(),
            traces: piece.arrivals.last.len(),
            memory_bytes: 0,
            waits_since,
        }
    }

    fn arrived(&mut self, at: UnixNano) {
        if self.spans == 0 || at < self.waits_since {
            self.waits_since = at;
        }
    }
}

/// A span from further in the future than this has a wrong clock.
const AHEAD: Duration = Duration::from_secs(3600);

/// A trace that claims to be from the future stands where it arrived, or it would be the newest for ever.
/// It keeps its length, and its spans the times that they came with.
fn stand_in_the_past(
    columns: &mut SpanColumns,
    row: usize,
    ahead: &mut BTreeMap<u32, Ahead>,
    now: UnixNano,
) {
    let (start, latest) = (columns.start[row], now.plus(AHEAD).0);
    let end = start.saturating_add(columns.duration[row]);
    if end <= latest {
        return;
    }
    let came = now.0;
    let trace = columns.trace[row];
    let claims = ahead.entry(trace).or_insert(Ahead { came, start, end });
    claims.start = claims.start.min(start);
    claims.end = claims.end.max(end);
    let end = claims.came.saturating_add(claims.end - claims.start);
    let (at, traces) = (trace as usize, &mut columns.traces);
    traces.start[at] = traces.start[at].min(claims.came);
    traces.end[at] = if end > latest { claims.came } else { end };
}

/// When the first and the last span of some traces came.
fn arrived(arrivals: &Arrivals, traces: &[u32]) -> TimeRange {
    let first = traces.iter().map(|trace| arrivals.first[*trace as usize]);
    let last = traces.iter().map(|trace| arrivals.last[*trace as usize]);
    TimeRange {
        start: first.min().unwrap_or_default(),
        end: last.max().unwrap_or_default(),
    }
}

/// The traces that go and those that stay.
fn split(open: &Piece, policy: CutPolicy) -> (Vec<u32>, Vec<u32>) {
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
        // What seems to come from the future came before the clock was set back; it must not stay for ever.
        let idle = policy.now.apart(arrivals.last[at]) >= policy.trace_idle;
        idle || policy.now.apart(arrivals.first[at]) >= policy.max_age
    };
    let (gone, stay): (Vec<u32>, Vec<u32>) = all.clone().partition(goes);
    let of = |trace: &u32| open.columns.traces.spans[*trace as usize] as usize;
    if gone.iter().map(of).sum::<usize>() < policy.least {
        return (all.collect(), Vec::new());
    }
    (gone, stay)
}

#[cfg(test)]
mod tests {
    use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
    use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Span};
    use prost::Message as _;

    use super::*;

    #[test]
    fn a_trace_is_too_large_also_when_readers_hold_parts_of_it() {
        let body = |record| {
            let span = Span {
                trace_id: vec![1; 16],
                span_id: vec![record; 8],
                name: "x".repeat(100),
                ..Span::default()
            };
            let scope_spans = vec![ScopeSpans {
                spans: vec![span],
                ..ScopeSpans::default()
            }];
            let resource_spans = vec![ResourceSpans {
                scope_spans,
                ..ResourceSpans::default()
            }];
            ExportTraceServiceRequest { resource_spans }.encode_to_vec()
        };
        let live = TenantLive::new(Covered::default(), Offset(0));
        let mut held = Vec::new();
        for record in 1..5 {
            assert!(!live.has_oversized(), "{record} spans are within 400 bytes");
            let arrival = Arrival {
                is_clock_behind: false,
                offset: Offset(record.into()),
                at: UnixNano::from_secs(record.into()),
                body: &body(record),
                limits: DecodeLimits {
                    max_attribute_bytes: 0,
                },
                room: usize::MAX,
                max_bytes_per_trace: 400,
            };
            live.append(&arrival).unwrap();
            held.push(live.segments());
        }
        assert!(live.is_oversized(TraceId([1; 16])));
    }
}
