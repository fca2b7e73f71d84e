//! How long the traces of each entry operation take until their root comes (ADR 68).
//!
//! A root ends last, so a trace without one is known by the operation of its earliest span. One such trace of each operation is
//! remembered after its decision; when its root comes late, those that follow wait as long.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use takt_model::TraceId;

use super::anomaly::HOUR;
use crate::decision::last_bits;
use crate::features::Operation;

/// So many operations of a tenant wait longer, and so many are watched for a late root.
const MOST: usize = 256;

/// Times are seconds, of the log.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Waits {
    learned: BTreeMap<Operation, Wait>,
    watched: BTreeMap<Operation, Watched>,
    /// How many late roots it has learned from.
    #[serde(skip)]
    pub(crate) lessons: u64,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Wait {
    seconds: u64,
    /// When a root last took at least half as long. An hour later the wait is forgotten.
    confirmed: u64,
}

/// A trace that was decided without its root.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Watched {
    /// The last bits of its id.
    trace: u64,
    began: u64,
}

impl Wait {
    fn holds(&self, now: u64) -> bool {
        now.abs_diff(self.confirmed) < HOUR
    }
}

impl Waits {
    /// Until which age a trace waits for its root: a quarter more than the longest has taken.
    pub(crate) fn of(&self, entry: Operation, now: u64) -> u64 {
        let wait = self.learned.get(&entry).filter(|wait| wait.holds(now));
        wait.map_or(0, |wait| wait.seconds + wait.seconds / 4)
    }

    /// Forgets the traces that began before a time, and what is no longer confirmed.
    pub(crate) fn forget(&mut self, now: u64, longest: u64) {
        self.learned.retain(|_, wait| wait.holds(now));
        self.watched
            .retain(|_, it| now.abs_diff(it.began) <= longest);
    }

    /// From now on no trace waits, until a root comes late again.
    pub(crate) fn clear(&mut self) {
        self.learned.clear();
    }

    /// A trace is decided without its root.
    pub(crate) fn watch(&mut self, entry: Operation, trace: TraceId, began: u64) {
        if self.watched.len() < MOST {
            let trace = last_bits(trace);
            self.watched
                .entry(entry)
                .or_insert(Watched { trace, began });
        }
    }

    /// A trace has waited until an age, and its root has come meanwhile.
    pub(crate) fn confirm(&mut self, entry: Operation, age: u64, now: u64) {
        let wait = self.learned.get_mut(&entry);
        if let Some(wait) = wait.filter(|wait| 2 * age >= wait.seconds) {
            wait.confirmed = wait.confirmed.max(now);
        }
    }

    /// The root of a trace has come after its decision. Nobody waits for one that takes more than `longest`.
    pub(crate) fn learn(&mut self, trace: TraceId, now: u64, longest: u64) {
        let trace = last_bits(trace);
        let found = self.watched.extract_if(.., |_, it| it.trace == trace);
        for (entry, Watched { began, .. }) in found {
            let before = self.learned.get(&entry).filter(|wait| wait.holds(now));
            let seconds = now.saturating_sub(began);
            if seconds <= longest && (before.is_some() || self.learned.len() < MOST) {
                let wait = Wait {
                    seconds: before.map_or(seconds, |wait| wait.seconds.max(seconds)),
                    confirmed: now,
                };
                self.learned.insert(entry, wait);
                self.lessons += 1;
            }
        }
    }
}
