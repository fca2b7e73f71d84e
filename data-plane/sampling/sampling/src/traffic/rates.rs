//! Adaptive sample rates for groups of traces, each identified by a *key*. Traces with a rare key are all kept, and the
//! frequent keys share the rest of the target volume.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{CandidateTrace, VolumeUnit, decay_factor};
use crate::features::TraceFeatures;
use crate::hash::combine_hashes;

/// The grouping key for overflow. Once the maximum number of keys is tracked, all traces with a new key use this one.
const OVERFLOW: u64 = u64::MAX;
/// A group of traces is no longer tracked once its recent volume has decayed below this value.
const MIN_VOLUME: f64 = 0.05;

#[derive(Debug)]
pub(crate) struct PerKeyRateSampler {
    pub(crate) key: GroupingKey,
    pub(crate) max_keys: usize,
    pub(crate) unit: VolumeUnit,
    pub(crate) target: RateTarget,
    pub(crate) split: RateAllocation,
    /// Seconds over which volumes are averaged.
    pub(crate) horizon: f64,
}

/// The properties by which traces are grouped.
#[derive(Debug, Default)]
pub(crate) struct GroupingKey {
    /// Indexes into `FeatureExtractor::attributes`.
    pub(crate) attributes: Vec<usize>,
    pub(crate) with_root: bool,
    pub(crate) with_length: bool,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum RateTarget {
    /// A fraction of the volume, from 0 to 1.
    Fraction(f64),
    PerSecond(f64),
}

/// How the target volume is divided among the groups of traces.
#[derive(Debug, Clone, Copy)]
pub(crate) enum RateAllocation {
    Evenly,
    /// In proportion to the logarithm of each group's volume, as in the dynamic samplers of Honeycomb's Refinery.
    Logarithmically,
}

/// The recent volume of each grouping key, and the number of seconds that these volumes cover. Both decay
/// exponentially.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct VolumeByGroupingKey {
    by_key: BTreeMap<u64, f64>,
    seconds: f64,
    second: Option<u64>,
}

impl GroupingKey {
    pub(crate) fn hash_trace(&self, trace: &TraceFeatures) -> u64 {
        let root = trace.root_operation().filter(|_| self.with_root);
        let length = self.with_length.then_some(trace.spans.into());
        root.into_iter()
            .chain(length)
            .fold(trace.attribute_hash(&self.attributes), combine_hashes)
    }
}

impl PerKeyRateSampler {
    /// Applies the sample rate of each grouping key to the candidates. The rates are computed after the candidates have
    /// been added to `volumes`, so they react to a burst or a new key within the same second.
    pub(super) fn apply(
        &self,
        volumes: &mut VolumeByGroupingKey,
        now: u64,
        (key_limit, samplers): (usize, u32),
        candidates: &mut [CandidateTrace<'_>],
    ) {
        volumes.decay(now, self.horizon);
        let mut keys = Vec::with_capacity(candidates.len());
        for candidate in &*candidates {
            let key = self.key.hash_trace(candidate.trace);
            let has_room = volumes.by_key.len() < self.max_keys.min(key_limit)
                || volumes.by_key.contains_key(&key);
            let key = if has_room { key } else { OVERFLOW };
            *volumes.by_key.entry(key).or_default() += candidate.expected_volume(self.unit);
            keys.push(key);
        }
        let level = self.fair_volume_per_key(volumes, samplers);
        for (candidate, key) in candidates.iter_mut().zip(keys) {
            let volume = volumes.by_key[&key];
            candidate.scale_probability(level * self.split.weight(volume) / volume);
        }
    }

    /// Returns the volume that each grouping key may keep, per unit of its weight in the [`RateAllocation`]. If a key has
    /// less traffic than it may keep, the unused volume is divided among the other keys (water-filling).
    fn fair_volume_per_key(&self, volumes: &VolumeByGroupingKey, samplers: u32) -> f64 {
        let mut ascending: Vec<f64> = volumes.by_key.values().copied().collect();
        ascending.sort_by(f64::total_cmp);
        let mut left = match self.target {
            RateTarget::Fraction(fraction) if fraction >= 1.0 => return f64::INFINITY,
            RateTarget::Fraction(fraction) => fraction * ascending.iter().sum::<f64>(),
            RateTarget::PerSecond(rate) => rate * volumes.seconds / f64::from(samplers),
        };
        let mut weights: f64 = ascending
            .iter()
            .map(|volume| self.split.weight(*volume))
            .sum();
        for volume in ascending {
            let weight = self.split.weight(volume);
            if volume * weights > left * weight {
                return left / weights;
            }
            left -= volume;
            weights -= weight;
        }
        f64::INFINITY
    }
}

impl RateAllocation {
    fn weight(self, volume: f64) -> f64 {
        match self {
            Self::Evenly => 1.0,
            Self::Logarithmically => volume.ln_1p(),
        }
    }
}

impl VolumeByGroupingKey {
    pub(super) fn key_count(&self) -> usize {
        self.by_key.len()
    }

    fn decay(&mut self, now: u64, horizon: f64) {
        let one_second = decay_factor(0, 1, horizon);
        let before = self.second.replace(now);
        let left = before.map_or(one_second, |then| decay_factor(then, now, horizon));
        self.seconds = self.seconds * left + (1.0 - left) / (1.0 - one_second);
        self.by_key.retain(|_, volume| {
            *volume *= left;
            *volume >= MIN_VOLUME
        });
    }
}
