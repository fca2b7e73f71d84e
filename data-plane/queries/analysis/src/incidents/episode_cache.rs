//! Keeps the expensive results about an episode from one round of background detection to the next.

use std::collections::BTreeSet;
use std::ops::Range;

use super::episodes::Episode;
use super::report::SymptomKind;

/// A result is computed again once its episode has become this many times as long.
const MAX_GROWTH: f64 = 1.5;
/// Noisy traffic always has minor changes, and nobody waits for their causes.
const MAX_MINOR_GROWTH: f64 = 4.0;
/// Later rounds can move the start of an episode by this many seconds.
const MAX_START_SHIFT: u64 = 3 * 60;

/// The properties of an episode that its causes depend on.
#[derive(Debug, Clone)]
pub(super) struct EpisodeKey {
    environment: String,
    /// Unix seconds.
    period: Range<u64>,
    is_serious: bool,
    /// The namespaces and services of the symptoms that define the episode, with their kinds.
    symptoms: BTreeSet<(String, String, SymptomKind)>,
    silences: Vec<String>,
}

impl EpisodeKey {
    pub(super) fn new(episode: &Episode) -> Self {
        let steps = episode.timeline_steps;
        let symptoms = episode.leading_symptoms().map(|it| &it.description);
        Self {
            environment: episode.environment.clone(),
            period: steps.start_of(episode.steps.start)..steps.start_of(episode.steps.end),
            is_serious: episode.is_serious(),
            symptoms: symptoms
                .map(|it| (it.namespace.clone(), it.service.clone(), it.kind))
                .collect(),
            silences: episode
                .silences
                .iter()
                .map(|it| it.summary.clone())
                .collect(),
        }
    }

    /// Whether a result for the `earlier` episode is still valid.
    fn continues(&self, earlier: &Self) -> bool {
        let length = |it: &Self| (it.period.end - it.period.start) as f64;
        let max_growth = if self.is_serious {
            MAX_GROWTH
        } else {
            MAX_MINOR_GROWTH
        };
        self.period.start.abs_diff(earlier.period.start) <= MAX_START_SHIFT
            && length(self) < max_growth * length(earlier)
            && self.environment == earlier.environment
            && self.is_serious == earlier.is_serious
            && self.symptoms.is_subset(&earlier.symptoms)
            && self.silences == earlier.silences
    }
}

#[derive(Debug)]
pub(super) struct EpisodeCache<T> {
    previous_round: Vec<(EpisodeKey, T)>,
    this_round: Vec<(EpisodeKey, T)>,
}

impl<T> Default for EpisodeCache<T> {
    fn default() -> Self {
        Self {
            previous_round: Vec::new(),
            this_round: Vec::new(),
        }
    }
}

impl<T: Clone> EpisodeCache<T> {
    /// Forgets the results that the last round has not used.
    pub(super) fn begin_round(&mut self) {
        self.previous_round = std::mem::take(&mut self.this_round);
    }

    /// Returns the previous round's result for an episode, and keeps it for the next round.
    pub(super) fn get(&mut self, key: &EpisodeKey) -> Option<T> {
        let mut entries = self.previous_round.iter();
        let at = entries.position(|(earlier, _)| key.continues(earlier))?;
        let entry = self.previous_round.swap_remove(at);
        let result = entry.1.clone();
        self.this_round.push(entry);
        Some(result)
    }

    pub(super) fn insert(&mut self, key: EpisodeKey, result: T) {
        self.this_round.push((key, result));
    }
}
