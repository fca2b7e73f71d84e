//! Learns how long traces must wait for their root span, separately for each kind of trace (ADR 53).
//!
//! A root span ends last, so a trace without one is identified by the operation of its earliest span. One such trace
//! per operation is watched after its decision. If its root arrives late, later traces of that operation wait as long.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use takt_model::TraceId;

use super::anomaly::HOUR;
use crate::features::OperationHash;
use crate::randomness::low_56_bits;

/// Maximum number of operations per tenant that have a learned wait time. The same limit applies separately to the
/// traces that are watched for a late root span.
const MAX_OPERATIONS: usize = 256;

/// How long a tenant's traces wait for their root span, by the operation of their earliest span. Times are in seconds,
/// measured by the timestamps of the arrivals log.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct RootSpanWaitTimes {
    learned: BTreeMap<OperationHash, ObservedRootSpanDelay>,
    watched: BTreeMap<OperationHash, RootlessTrace>,
    /// The number of late roots from which a wait time was learned.
    #[serde(skip)]
    pub(crate) lessons: u64,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct ObservedRootSpanDelay {
    seconds: u64,
    /// The last Unix second in which a root span renewed this delay. The delay expires an hour later.
    confirmed: u64,
}

/// A trace that was decided without its root.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct RootlessTrace {
    /// The last 56 bits of the trace ID.
    trace: u64,
    began: u64,
}

impl ObservedRootSpanDelay {
    fn is_unexpired(&self, now: u64) -> bool {
        now.abs_diff(self.confirmed) < HOUR
    }
}

impl RootSpanWaitTimes {
    /// Returns how many seconds a trace whose earliest span has the operation `entry` should wait for its root span.
    /// This is 25 % more than the longest observed delay, or 0 if no delay is known.
    pub(crate) fn wait_seconds(&self, entry: OperationHash, now: u64) -> u64 {
        let wait = self
            .learned
            .get(&entry)
            .filter(|wait| wait.is_unexpired(now));
        wait.map_or(0, |wait| wait.seconds + wait.seconds / 4)
    }

    /// Removes expired wait times, and watched traces that are older than `longest` seconds.
    pub(crate) fn remove_expired(&mut self, now: u64, longest: u64) {
        self.learned.retain(|_, wait| wait.is_unexpired(now));
        self.watched
            .retain(|_, it| now.abs_diff(it.began) <= longest);
    }

    /// Removes all wait times, so no trace waits for its root until a root arrives late again.
    pub(crate) fn clear(&mut self) {
        self.learned.clear();
    }

    /// Remembers a trace that was decided without its root span, to measure the delay if the root arrives later. Does
    /// nothing if a trace of the operation `entry` is already watched, or if too many traces are.
    pub(crate) fn watch_for_late_root(&mut self, entry: OperationHash, trace: TraceId, began: u64) {
        if self.watched.len() < MAX_OPERATIONS {
            let trace = low_56_bits(trace);
            self.watched
                .entry(entry)
                .or_insert(RootlessTrace { trace, began });
        }
    }

    /// Records that a waiting trace received its root span within `age` seconds. If `age` is at least half of the
    /// learned wait time, that wait time is still needed, and its expiry is postponed.
    pub(crate) fn renew_wait_time(&mut self, entry: OperationHash, age: u64, now: u64) {
        let wait = self.learned.get_mut(&entry);
        if let Some(wait) = wait.filter(|wait| 2 * age >= wait.seconds) {
            wait.confirmed = wait.confirmed.max(now);
        }
    }

    /// Learns a wait time from a watched trace whose root arrived after the decision. Ignores delays above `longest`.
    pub(crate) fn learn_from_late_root(&mut self, trace: TraceId, now: u64, longest: u64) {
        let trace = low_56_bits(trace);
        let found = self.watched.extract_if(.., |_, it| it.trace == trace);
        for (entry, RootlessTrace { began, .. }) in found {
            let before = self
                .learned
                .get(&entry)
                .filter(|wait| wait.is_unexpired(now));
            let seconds = now.saturating_sub(began);
            if seconds <= longest && (before.is_some() || self.learned.len() < MAX_OPERATIONS) {
                let wait = ObservedRootSpanDelay {
                    seconds: before.map_or(seconds, |wait| wait.seconds.max(seconds)),
                    confirmed: now,
                };
                self.learned.insert(entry, wait);
                self.lessons += 1;
            }
        }
    }
}
