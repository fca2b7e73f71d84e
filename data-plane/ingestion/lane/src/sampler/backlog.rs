//! Tracks the records that the sampler has read but not copied, and how overdue their copies are.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use takt_journal::{LogBatch, Offset};
use takt_model::UnixNano;
use takt_recent::UncopiedRecords;
use takt_sampling::{Settings, SpanCopyOffsets};
use tokio::time::Instant;

#[derive(Debug)]
pub(super) struct Backlog {
    settings: Settings,
    records: VecDeque<UncopiedRecord>,
    /// The offset after the last record that was read.
    read: Offset,
    copied: SpanCopyOffsets,
    /// The records that the `Due` pass of the journal's earlier owners had not copied.
    inherited: Range<Offset>,
    /// The last time at which the journal had no unread records. Later records are no older than
    /// this, even if the clock of their writer is behind.
    empty_at: Option<Instant>,
    /// The time up to which all arrivals are read, and their decisions and copies are written.
    completed_until: Instant,
}

#[derive(Debug)]
struct UncopiedRecord {
    offset: Offset,
    size: usize,
    read_at: Instant,
    age_when_read: Duration,
}

impl Backlog {
    /// Creates the backlog of a sampler that starts to read at `from`.
    pub(super) fn new(settings: Settings, from: Offset, inherited: Range<Offset>) -> Self {
        Self {
            settings,
            records: VecDeque::new(),
            read: from,
            copied: SpanCopyOffsets {
                due: from.0,
                held: from.0,
            },
            inherited,
            empty_at: None,
            completed_until: Instant::now(),
        }
    }

    /// Records that the journal had no unread records the time `ago` before now.
    pub(super) fn record_empty_journal(&mut self, ago: Duration) {
        self.empty_at = self.empty_at.max(Instant::now().checked_sub(ago));
    }

    pub(super) fn record_read(&mut self, batch: &LogBatch, now: UnixNano) {
        let read_at = Instant::now();
        let max_age = self.empty_at.map_or(Duration::MAX, |at| read_at - at);
        let records = batch.records.iter().map(|record| UncopiedRecord {
            offset: record.offset,
            size: record.size(),
            read_at,
            age_when_read: now.since(record.received).min(max_age),
        });
        self.records.extend(records);
        self.read = batch.next;
    }

    pub(super) fn record_copied(&mut self, copied: SpanCopyOffsets) {
        self.copied = copied;
        self.records.drain(..self.position(Offset(copied.held)));
    }

    pub(super) fn record_completed_round(&mut self, read_until: Instant) {
        self.completed_until = read_until;
    }

    /// Returns the size of the first records in `range`, which ends once it reaches `max_bytes`.
    pub(super) fn batch_size(&self, range: &Range<Offset>, max_bytes: usize) -> usize {
        let mut bytes = 0;
        for record in self.records.range(self.position(range.start)..) {
            if record.offset >= range.end || bytes >= max_bytes {
                break;
            }
            bytes += record.size;
        }
        bytes
    }

    /// Returns how far the sampler is behind: the age of its last completed round, or the time by
    /// which its oldest uncopied record is overdue, whichever is longer.
    ///
    /// Returns `None` until the sampler has read the oldest record that it has inherited.
    pub(super) fn lag(&self) -> Option<Duration> {
        let Settings { wait, max_wait, .. } = self.settings;
        let due = self.inherited.start.max(Offset(self.copied.due));
        let due_age = self.age_of_first_record(due);
        if due_age.is_none() && self.read < self.inherited.end {
            return None;
        }

        let held_age = self.age_of_first_record(Offset(self.copied.held));
        let due_lag = due_age.unwrap_or_default().saturating_sub(wait);
        let held_lag = held_age
            .unwrap_or_default()
            .saturating_sub(max_wait.max(wait));
        Some(self.completed_until.elapsed().max(due_lag).max(held_lag))
    }

    pub(super) fn uncopied_records(&self) -> UncopiedRecords {
        UncopiedRecords {
            due_age: self.age_of_first_record(Offset(self.copied.due)),
            held_age: self.age_of_first_record(Offset(self.copied.held)),
            held_offset: self.copied.held,
            measured_at: Instant::now(),
        }
    }

    fn age_of_first_record(&self, from: Offset) -> Option<Duration> {
        let record = self.records.get(self.position(from))?;
        Some(record.age_when_read + record.read_at.elapsed())
    }

    fn position(&self, offset: Offset) -> usize {
        self.records.partition_point(|it| it.offset < offset)
    }
}
