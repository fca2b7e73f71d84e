//! The list of resources that recent batches changed.

use std::collections::{BTreeSet, VecDeque};

use takt_domain::Subject;
use takt_log::Recorded;
use takt_model::Revision;

use crate::Moment;

/// The resources that one batch changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Delta {
    /// Position after the batch.
    pub moment: Moment,
    pub subjects: BTreeSet<Subject>,
}

impl Delta {
    #[must_use]
    pub fn of(recorded: &Recorded) -> Self {
        let events = recorded.batch.events.iter();
        Self {
            moment: Moment::after(recorded),
            subjects: events.flat_map(takt_domain::Event::changes).collect(),
        }
    }
}

/// Consecutive deltas, newest last. The oldest are evicted when the total number of subjects exceeds a limit.
#[derive(Debug)]
pub(crate) struct Recent {
    /// Position before the first delta.
    base: Moment,
    deltas: VecDeque<Delta>,
    /// Total number of subjects in `deltas`.
    named: usize,
    named_max: usize,
}

impl Recent {
    pub(crate) fn after(base: Moment, named_max: usize) -> Self {
        Self {
            base,
            deltas: VecDeque::new(),
            named: 0,
            named_max,
        }
    }

    pub(crate) fn newest(&self) -> Moment {
        self.deltas.back().map_or(self.base, |delta| delta.moment)
    }

    pub(crate) fn push(&mut self, delta: Delta) {
        self.named += delta.subjects.len();
        self.deltas.push_back(delta);
        while self.named > self.named_max
            && let Some(oldest) = self.deltas.pop_front()
        {
            self.named -= oldest.subjects.len();
            self.base = oldest.moment;
        }
    }

    /// Returns the position at `revision`, if it is in the list.
    pub(crate) fn moment(&self, revision: Revision) -> Option<Moment> {
        if revision == self.base.revision {
            return Some(self.base);
        }
        let at = self.at(revision)?;
        Some(self.deltas.get(at)?.moment)
    }

    fn at(&self, revision: Revision) -> Option<usize> {
        self.deltas
            .binary_search_by_key(&revision, |delta| delta.moment.revision)
            .ok()
    }

    /// Returns the deltas after `moment`, or `None` if that position is not in the list.
    pub(crate) fn since(&self, moment: Moment) -> Option<impl Iterator<Item = &Delta>> {
        let from = if moment == self.base {
            0
        } else {
            let at = self.at(moment.revision)?;
            if self.deltas.get(at)?.moment != moment {
                return None;
            }
            at + 1
        };
        Some(self.deltas.range(from..))
    }
}

#[cfg(test)]
mod tests;
