//! The work that the stages of a sampler hand to each other.

use std::collections::BTreeSet;

use takt_journal::{NewRecord, Offset};
use takt_sampling::{PendingCounts, SpanCopyOffsets};
use tokio::sync::watch;
use tokio::time::Instant;

/// The result of one read from the journal of arrivals, or of several consecutive reads.
#[derive(Debug)]
pub(super) struct Round {
    /// Counts the sampler's reads.
    pub(super) number: u64,
    /// The records for the journal of decisions. They must be durable before any copy is written.
    pub(super) decisions: Vec<NewRecord>,
    pub(super) counts: PendingCounts,
    /// The copies of the spans that are already certain to be kept, in one batch for each read.
    pub(super) ahead: Vec<Vec<NewRecord>>,
    /// The offsets up to which the decisions of this round and earlier ones cover all spans.
    pub(super) decided: SpanCopyOffsets,
    /// The offset from which no decided trace has spans that the `Due` pass skips.
    pub(super) held_until: u64,
    pub(super) progress: RoundProgress,
}

/// The part of a round that takes effect once all of its copies are written.
#[derive(Debug, Clone, Copy)]
pub(super) struct RoundProgress {
    /// The offset after the last record that was read.
    pub(super) read: Offset,
    /// The time up to which all arrivals were read.
    pub(super) read_until: Instant,
    /// The offset before which the journal of decisions is no longer needed.
    pub(super) expired_decisions: Offset,
    /// The round's part of the sampler's memory budget for rounds.
    pub(super) reserved_bytes: usize,
}

/// Copies of spans that wait to be written.
#[derive(Debug)]
pub(super) struct Copies {
    /// The kept spans from the `Ahead` pass. `kept` has those from the other passes.
    pub(super) ahead: Vec<NewRecord>,
    pub(super) kept: Vec<NewRecord>,
    pub(super) dropped: Vec<NewRecord>,
    /// How far the arrivals are copied once these records are written.
    pub(super) copied: SpanCopyOffsets,
    /// Whether some records are from the `Held` pass. A restart skips all arrivals before those.
    pub(super) has_held_spans: bool,
    /// The last round that ends with these records, if any.
    pub(super) completes: Option<RoundProgress>,
}

/// Work that can be combined with the work that follows it.
pub(super) trait Merge {
    fn merge(&mut self, later: Self);
}

impl Merge for Round {
    fn merge(&mut self, later: Self) {
        self.number = later.number;
        self.decisions.extend(later.decisions);
        self.counts.merge(later.counts);
        self.ahead.extend(later.ahead);
        self.decided = later.decided;
        self.held_until = later.held_until;
        self.progress.merge(later.progress);
    }
}

impl Merge for RoundProgress {
    fn merge(&mut self, later: Self) {
        *self = Self {
            expired_decisions: self.expired_decisions.max(later.expired_decisions),
            reserved_bytes: self.reserved_bytes + later.reserved_bytes,
            ..later
        };
    }
}

impl Merge for Copies {
    fn merge(&mut self, later: Self) {
        self.ahead.extend(later.ahead);
        self.kept.extend(later.kept);
        self.dropped.extend(later.dropped);
        self.copied = later.copied;
        self.has_held_spans |= later.has_held_spans;
        if let Some(round) = later.completes {
            merge_into(&mut self.completes, round);
        }
    }
}

fn merge_into<T: Merge>(slot: &mut Option<T>, later: T) {
    match slot {
        Some(earlier) => earlier.merge(later),
        None => *slot = Some(later),
    }
}

impl Copies {
    pub(super) fn empty(copied: SpanCopyOffsets) -> Self {
        Self {
            ahead: Vec::new(),
            kept: Vec::new(),
            dropped: Vec::new(),
            copied,
            has_held_spans: false,
            completes: None,
        }
    }

    pub(super) fn bytes(&self) -> usize {
        body_bytes(&self.ahead) + body_bytes(&self.kept) + body_bytes(&self.dropped)
    }

    /// Returns whether `ahead` and `dropped` have copies of the same arrival record. That happens
    /// only if writing is behind by more than the decision wait.
    pub(super) fn may_keep_and_drop_a_span(&self) -> bool {
        let source = |record: &NewRecord| record.origin.map(|origin| origin.offset);
        let dropped: BTreeSet<_> = self.dropped.iter().map(source).collect();
        self.ahead.iter().any(|it| dropped.contains(&source(it)))
    }
}

pub(super) fn body_bytes(records: &[NewRecord]) -> usize {
    records.iter().map(|record| record.body.len()).sum()
}

/// Passes work from one stage to the next. Work that arrives while the next stage is busy is
/// merged, so a slow journal gets larger writes instead of a queue of small ones.
#[derive(Debug)]
pub(super) struct Handoff<T>(watch::Sender<HandoffState<T>>);

#[derive(Debug)]
struct HandoffState<T> {
    waiting: Option<T>,
    is_closed: bool,
}

impl<T: Merge> Handoff<T> {
    pub(super) fn new() -> Self {
        Self(watch::Sender::new(HandoffState {
            waiting: None,
            is_closed: false,
        }))
    }

    pub(super) fn put(&self, work: T) {
        self.0
            .send_modify(|state| merge_into(&mut state.waiting, work));
    }

    /// Signals that no more work will arrive.
    pub(super) fn close(&self) {
        self.0.send_modify(|state| state.is_closed = true);
    }

    /// Waits for work, and returns all of it. Returns `None` once the handoff is closed and empty.
    pub(super) async fn take(&self) -> Option<T> {
        self.wait_until(|state| state.waiting.is_some() || state.is_closed)
            .await;
        let mut work = None;
        self.0.send_modify(|state| work = state.waiting.take());
        work
    }

    /// Waits while `is_full` returns true for the work that the next stage has not taken yet.
    pub(super) async fn wait_for_capacity(&self, is_full: impl Fn(&T) -> bool) {
        self.wait_until(|state| !state.waiting.as_ref().is_some_and(&is_full))
            .await;
    }

    async fn wait_until(&self, condition: impl FnMut(&HandoffState<T>) -> bool) {
        let mut changes = self.0.subscribe();
        let _never_closed = changes.wait_for(condition).await.is_ok();
    }
}
