//! A set of fingerprints that forgets the oldest ones.
//!
//! The set is a queue of hash tables, its *generations*. New fingerprints go into the newest, and the oldest is freed as
//! a whole, so no fingerprint needs a time of its own.

use std::collections::VecDeque;
use std::time::Duration;

use hashbrown::HashTable;
use hashbrown::hash_table::Entry;
use takt_model::UnixNano;

use super::RETRY_WINDOW;

/// The time for which one generation receives fingerprints, unless it is full earlier.
const GENERATION_TIME: Duration = Duration::from_mins(1);
/// The minimum time for which a fingerprint is kept. The extra minute allows for clocks that differ, and for a sampler
/// that delays one copy longer than the other.
const KEPT_FOR: Duration = RETRY_WINDOW.saturating_add(Duration::from_mins(1));
/// Enough generations for `KEPT_FOR`, if none of them fills up.
const MAX_GENERATIONS: usize = 8;
/// If the time goes back by more than this, the clock was wrong before. Smaller steps come from records that lag.
const MAX_LAG: Duration = Duration::from_hours(24);
/// A slot of a hash table has a fingerprint and a control byte.
const SLOT_BYTES: usize = size_of::<u64>() + 1;

#[derive(Debug, Default)]
pub(super) struct FingerprintSet {
    /// The generations, the oldest first.
    generations: VecDeque<Generation>,
    /// The number of fingerprints at which a generation is full.
    generation_len: usize,
    /// The latest time that the set has seen.
    now: UnixNano,
}

#[derive(Debug)]
struct Generation {
    started: UnixNano,
    fingerprints: HashTable<u64>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct SavedGeneration {
    #[prost(uint64, tag = "1")]
    started: u64,
    #[prost(fixed64, repeated, tag = "2")]
    fingerprints: Vec<u64>,
}

impl FingerprintSet {
    /// Limits the set to `max_bytes`, but lets each generation have at least `min_len` fingerprints.
    pub(super) fn set_limit(&mut self, max_bytes: usize, min_len: usize) {
        // A table has a power of two of slots, and grows when seven eighths of them are used.
        let slots = 1_usize << (max_bytes / MAX_GENERATIONS / SLOT_BYTES).max(1).ilog2();
        self.generation_len = (slots / 8 * 7).max(min_len);
    }

    pub(super) fn advance_to(&mut self, now: UnixNano) {
        if self.now.since(now) > MAX_LAG {
            self.generations.clear();
            self.now = now;
        }
        self.now = self.now.max(now);

        while let Some(oldest) = self.generations.front()
            && self.now.since(oldest.started) > GENERATION_TIME + KEPT_FOR
        {
            self.generations.pop_front();
        }
    }

    /// Adds a fingerprint, or renews it. Returns whether it is new.
    pub(super) fn insert(&mut self, fingerprint: u64) -> bool {
        let is_open = |newest: &Generation| {
            newest.fingerprints.len() < self.generation_len
                && self.now.since(newest.started) < GENERATION_TIME
        };
        let has_open = self.generations.back().is_some_and(is_open);

        let is_it = |known: &u64| *known == fingerprint;
        let closed_count = self.generations.len() - usize::from(has_open);
        let mut closed = self.generations.iter().take(closed_count);
        let is_in_closed = closed.any(|it| it.fingerprints.find(fingerprint, is_it).is_some());

        if !has_open {
            self.start_generation();
        }
        let newest = self.generations.back_mut().expect("one is open");
        match newest
            .fingerprints
            .entry(fingerprint, is_it, |known| *known)
        {
            Entry::Occupied(_) => false,
            Entry::Vacant(entry) => {
                entry.insert(fingerprint);
                !is_in_closed
            }
        }
    }

    /// Starts a generation with room for as many fingerprints as the last one has, so that steady traffic never makes a
    /// table grow and move its entries.
    fn start_generation(&mut self) {
        let last_len = self
            .generations
            .back()
            .map_or(0, |it| it.fingerprints.len());
        if self.generations.len() >= MAX_GENERATIONS {
            self.generations.pop_front();
        }
        self.generations.push_back(Generation {
            started: self.now,
            fingerprints: HashTable::with_capacity(last_len.min(self.generation_len)),
        });
    }

    pub(super) fn memory_bytes(&self) -> usize {
        let tables = self.generations.iter().map(|it| &it.fingerprints);
        tables.map(HashTable::allocation_size).sum()
    }

    pub(super) fn save(&self) -> Vec<SavedGeneration> {
        let save = |generation: &Generation| SavedGeneration {
            started: generation.started.0,
            fingerprints: generation.fingerprints.iter().copied().collect(),
        };
        self.generations.iter().map(save).collect()
    }

    pub(super) fn restore(&mut self, saved: Vec<SavedGeneration>) {
        self.generations.clear();
        for generation in saved.into_iter().take(MAX_GENERATIONS) {
            let mut fingerprints = HashTable::with_capacity(generation.fingerprints.len());
            for fingerprint in generation.fingerprints {
                fingerprints.insert_unique(fingerprint, fingerprint, |known| *known);
            }

            self.now = UnixNano(generation.started);
            self.generations.push_back(Generation {
                started: self.now,
                fingerprints,
            });
        }
    }
}
