//! Keeps the offsets of a partition increasing when Kafka reuses them (ADR 80).
//!
//! A recreated topic starts at offset 0 again, and a truncated partition assigns its last offsets a second time. Each
//! such reset starts a new *generation*. Readers see the generation in the upper bits of an [`Offset`] and Kafka's
//! offset in the lower bits. To a block builder, meter, sampler or metrics generator, a reset is therefore only a gap
//! in the log.

use std::ops::Range;

use takt_journal::{Checkpoint, CheckpointState, LogId, Offset, RecordOrigin};
use uuid::Uuid;

const KAFKA_OFFSET_BITS: u32 = 48;
/// The upper 64 bits of the pseudo log IDs under which this module saves its state. The state is saved in
/// `Checkpoint::Copied` checkpoints, which map a log ID to an offset. A pseudo log ID refers to no real log.
const ID_PREFIX: u64 = u64::from_be_bytes(*b"taktkgen");
/// The lower 64 bits of the pseudo log ID under which [`OffsetGenerations::expired_to`] is saved. The start of each
/// generation is saved under the generation's number instead, counting from 1.
const EXPIRED: usize = 0;

/// Converts a log offset to Kafka's offset, by removing the upper bits, which count the partition's resets.
#[must_use]
pub fn kafka_offset(offset: Offset) -> Offset {
    Offset(offset.0 & ((1 << KAFKA_OFFSET_BITS) - 1))
}

/// Converts the Kafka offset `in_kafka` to a log offset. Takes the upper bits, which count the partition's resets, from
/// the log offset `other`.
pub(crate) fn log_offset_relative_to(other: Offset, in_kafka: Offset) -> Offset {
    log_offset(generation_of(other), in_kafka)
}

fn generation_of(offset: Offset) -> usize {
    usize::try_from(offset.0 >> KAFKA_OFFSET_BITS).unwrap_or(usize::MAX)
}

fn log_offset(generation: usize, in_kafka: Offset) -> Offset {
    Offset((generation as u64) << KAFKA_OFFSET_BITS | in_kafka.0)
}

fn generation_checkpoint_id(number: usize) -> LogId {
    LogId(Uuid::from_u64_pair(ID_PREFIX, number as u64))
}

/// The history of one Kafka partition's resets and expired records, according to the checkpoints of its owner. Each
/// reset, such as a recreated topic, starts a new generation of offsets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OffsetGenerations {
    /// For each reset of the partition, the Kafka offset at which reading continued.
    starts: Vec<Offset>,
    /// The log offset at which the owner last resumed after Kafka's retention had deleted unread records.
    expired_to: Offset,
}

impl OffsetGenerations {
    #[must_use]
    pub fn from_checkpoints(checkpoints: &CheckpointState) -> Self {
        let stored = |number| {
            checkpoints
                .next_offset_to_copy(generation_checkpoint_id(number))
                .0
                .checked_sub(1)
                .map(Offset)
        };
        Self {
            starts: (1..usize::MAX).map_while(stored).collect(),
            expired_to: stored(EXPIRED).unwrap_or_default(),
        }
    }

    /// Returns whether Kafka still has all records in this range, according to the partition's checkpoints. Retention,
    /// or a recreated or truncated partition, may have removed some.
    #[must_use]
    pub fn is_range_retained(&self, records: &Range<Offset>) -> bool {
        let limit = self.generation_end(records.end);
        records.start >= self.expired_to && limit.is_none_or(|limit| records.end <= limit)
    }

    /// Returns the checkpoint that records a reset of the partition. `offset` is the Kafka offset at which reading
    /// continues.
    pub(crate) fn checkpoint_for_partition_reset(&self, offset: Offset) -> Checkpoint {
        let log = generation_checkpoint_id(self.starts.len() + 1);
        Checkpoint::Copied(RecordOrigin { log, offset })
    }

    /// Returns the checkpoint that records that Kafka's retention deleted unread records before the log offset
    /// `offset`.
    pub(crate) fn checkpoint_for_expired_records(offset: Offset) -> Checkpoint {
        let log = generation_checkpoint_id(EXPIRED);
        Checkpoint::Copied(RecordOrigin { log, offset })
    }

    /// Converts a current Kafka offset to a log offset, by putting the number of partition resets in the upper bits.
    pub(crate) fn to_log_offset(&self, in_kafka: Offset) -> Offset {
        log_offset(self.starts.len(), in_kafka)
    }

    pub(crate) fn is_in_current_generation(&self, offset: Offset) -> bool {
        generation_of(offset) == self.starts.len()
    }

    /// Returns the log offset from which later resets of the partition removed the records of the generation (period
    /// between two resets) that contains `offset`. Returns `None` if the partition has not been reset since.
    pub(crate) fn generation_end(&self, offset: Offset) -> Option<Offset> {
        let later = self.starts.get(generation_of(offset)..)?;
        Some(log_offset_relative_to(offset, *later.iter().min()?))
    }

    /// Returns the first log offset at or after `from` that neither a reset nor retention has removed. `first` is the
    /// lowest offset that Kafka still has.
    pub(crate) fn skip_lost_offsets(&self, mut from: Offset, first: Offset) -> Offset {
        loop {
            from = from.max(log_offset_relative_to(from, first));
            if self.generation_end(from).is_none_or(|limit| from < limit) {
                return from;
            }
            let generation = generation_of(from);
            from = log_offset(generation + 1, self.starts[generation]);
        }
    }

    /// Returns the log offset directly after the last record. `end` is the end of the log. The two differ if the
    /// partition was recreated or truncated and has received no record since: the result is then lower than `end`.
    pub(crate) fn offset_after_last_record(&self, end: Offset) -> Offset {
        let end = kafka_offset(end);
        let last = self.starts.iter().rposition(|start| *start < end);
        log_offset(last.map_or(0, |index| index + 1), end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(generation: usize, offset: u64) -> Offset {
        log_offset(generation, Offset(offset))
    }

    fn after_resets(starts: &[u64]) -> OffsetGenerations {
        let mut checkpoints = CheckpointState::default();
        for start in starts {
            checkpoints.apply(
                &OffsetGenerations::from_checkpoints(&checkpoints)
                    .checkpoint_for_partition_reset(Offset(*start)),
            );
        }
        OffsetGenerations::from_checkpoints(&checkpoints)
    }

    #[test]
    fn offsets_are_those_of_kafka_until_the_first_reset() {
        let generations = after_resets(&[]);
        assert_eq!(generations.to_log_offset(Offset(7)), Offset(7));
        assert_eq!(
            generations.skip_lost_offsets(Offset(7), Offset(0)),
            Offset(7)
        );
        assert_eq!(
            generations.skip_lost_offsets(Offset(7), Offset(9)),
            Offset(9)
        );
        assert_eq!(generations.offset_after_last_record(Offset(7)), Offset(7));
        assert!(generations.is_range_retained(&(Offset(0)..Offset(7))));
    }

    #[test]
    fn each_surviving_record_is_read_once_and_positions_increase() {
        for starts in [&[0][..], &[5], &[3, 6], &[6, 3], &[4, 4], &[4, 0, 2], &[9]] {
            for first in [0, 4] {
                let generations = after_resets(starts);
                let (mut next, mut read) = (
                    generations.skip_lost_offsets(at(0, 0), Offset(first)),
                    vec![],
                );
                while next < generations.to_log_offset(Offset(9)) {
                    read.push(kafka_offset(next).0);
                    let after = Offset(next.0 + 1);
                    next = generations.skip_lost_offsets(after, Offset(first));
                    assert!(next >= after);
                }
                assert_eq!(read, Vec::from_iter(first..9), "{starts:?}");
            }
        }
    }

    #[test]
    fn a_reader_beyond_a_truncation_continues_at_the_truncation_point() {
        let generations = after_resets(&[5]);
        assert_eq!(generations.skip_lost_offsets(at(0, 8), Offset(0)), at(1, 5));
        assert!(generations.is_range_retained(&(at(0, 2)..at(0, 5))));
        assert!(!generations.is_range_retained(&(at(0, 2)..at(0, 6))));
        assert_eq!(generations.offset_after_last_record(at(1, 5)), at(0, 5));
        assert_eq!(generations.offset_after_last_record(at(1, 6)), at(1, 6));
    }

    #[test]
    fn expired_records_are_not_retained() {
        let mut checkpoints = CheckpointState::default();
        checkpoints.apply(&OffsetGenerations::checkpoint_for_expired_records(Offset(
            5,
        )));
        let generations = OffsetGenerations::from_checkpoints(&checkpoints);
        assert!(!generations.is_range_retained(&(Offset(4)..Offset(9))));
        assert!(generations.is_range_retained(&(Offset(5)..Offset(9))));
    }
}
