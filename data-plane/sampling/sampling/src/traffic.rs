//! Adaptive rules, which depend on a tenant's other traces, and the statistics that they keep (ADR 52).
//!
//! **The threshold that keeps a trace never depends on that trace's randomness.** The inverse of its sampling
//! probability is therefore an unbiased weight.

pub(crate) mod anomaly;
pub(crate) mod budget;
pub(crate) mod diversity;
pub(crate) mod rates;
mod waits;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use takt_model::UnixNano;
use takt_policy::sampling::{PolicyId, Threshold};

use crate::DailySamplingCounts;
use crate::features::TraceFeatures;
use anomaly::{Anomaly, AnomalyBaselines, OperationNames};

/// Maximum number of trace groups (distinct keys or fingerprints) that a tenant's rate and diversity rules track. The
/// rules share this limit evenly.
const MAX_KEYS: usize = 20_000;

/// Identifies the state of an adaptive rule by the policy's ID and the rule's position within that policy. The ID does
/// not depend on the rule's parameters, so changing them keeps the state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct RuleStateId(u64);

/// A trace that a rule may still keep, with the sampling threshold that the rule has chosen for it so far.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CandidateTrace<'a> {
    /// The trace's index among the traces that are decided together.
    pub(crate) at: usize,
    pub(crate) trace: &'a TraceFeatures,
    pub(crate) threshold: Threshold,
}

/// The unit in which a rule measures the volume of traffic.
#[derive(Debug, Clone, Copy)]
pub(crate) enum VolumeUnit {
    Traces,
    Spans,
    Bytes,
}

#[derive(Debug)]
pub(crate) enum AdaptiveSampler {
    Budget(budget::RateBudget),
    Rates(rates::PerKeyRateSampler),
    Diversity(diversity::DiversitySampler),
    Anomaly(anomaly::AnomalySampler),
}

/// The traffic statistics of one tenant: the state of its adaptive rules, and how late its root spans tend to arrive.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct TrafficStats {
    /// The Unix second whose traces were decided most recently, according to the timestamps of the arrivals log.
    second: u64,
    budgets: BTreeMap<RuleStateId, budget::BudgetBalance>,
    rates: BTreeMap<RuleStateId, rates::VolumeByGroupingKey>,
    kinds: BTreeMap<RuleStateId, diversity::FingerprintCounts>,
    baselines: BTreeMap<RuleStateId, AnomalyBaselines>,
    pub(crate) operations: OperationNames,
    /// When the names in `operations` last expired.
    #[serde(skip)]
    names_since: Option<UnixNano>,
    /// The counts of decisions that earlier releases saved here. A sampler imports them when it starts.
    #[serde(default, skip_serializing)]
    pub(crate) days: Vec<DailySamplingCounts>,
    #[serde(default)]
    pub(crate) waits: waits::RootSpanWaitTimes,
    /// Whether a rule has reached its limit on groups, operations or call patterns since this flag was cleared.
    #[serde(skip)]
    pub(crate) has_full_rule: bool,
    /// Traces that began before this offset of the arrivals log do not wait for a late root span.
    #[serde(skip)]
    pub(crate) no_hold_before: u64,
    /// The number of other samplers that get an equal part of the tenant's traces.
    #[serde(skip)]
    others: u32,
}

impl RuleStateId {
    pub(crate) fn new(policy: PolicyId, number: u32) -> Self {
        Self(u64::from(policy.0) << 32 | u64::from(number))
    }

    fn policy(self) -> PolicyId {
        PolicyId((self.0 >> 32) as u32)
    }
}

impl CandidateTrace<'_> {
    /// Returns the trace's size in `unit`, multiplied by the probability that this sampler keeps the trace.
    fn expected_volume(&self, unit: VolumeUnit) -> f64 {
        let came = self.trace.randomness.sampled_by.probability();
        unit.measure(self.trace) * (self.threshold.probability() / came).min(1.0)
    }

    /// Multiplies the probability of keeping the trace by `part`. If an upstream sampler has already applied a lower
    /// probability, that lower probability is multiplied instead.
    fn scale_probability(&mut self, part: f64) {
        if part < 1.0 {
            self.threshold = self
                .threshold
                .max(self.trace.randomness.sampled_by)
                .scale_probability(part);
        }
    }
}

impl VolumeUnit {
    fn measure(self, trace: &TraceFeatures) -> f64 {
        match self {
            Self::Traces => 1.0,
            Self::Spans => f64::from(trace.spans),
            Self::Bytes => trace.bytes as f64,
        }
    }
}

impl TrafficStats {
    /// Sets the number of samplers over which the tenant's traces are spread evenly. Each sampler then enforces an
    /// equal part of the tenant's budgets, target rates and quotas of example traces.
    pub fn set_sampler_count(&mut self, samplers: usize) {
        self.others = u32::try_from(samplers.saturating_sub(1)).unwrap_or_default();
    }

    /// Returns a value for detecting changes. It changes when the sampler decides on the traces of another second, or
    /// learns a wait time for root spans.
    #[must_use]
    pub fn state_version(&self) -> (u64, u64) {
        (self.second, self.waits.lessons)
    }

    /// Returns the last Unix second whose traces were decided.
    pub(crate) fn last_decided_second(&self) -> u64 {
        self.second
    }

    /// Returns whether an anomaly rule has state, which uses far more memory than the other statistics.
    #[must_use]
    pub fn has_anomaly_baselines(&self) -> bool {
        !self.baselines.is_empty()
    }

    #[must_use]
    pub fn without_anomaly_baselines(&self) -> Self {
        Self {
            second: self.second,
            budgets: self.budgets.clone(),
            rates: self.rates.clone(),
            kinds: self.kinds.clone(),
            waits: self.waits.clone(),
            ..Self::default()
        }
    }

    /// Replaces these statistics with `checkpoint`, unless the checkpoint is older. If the checkpoint has no anomaly
    /// baselines, the current baselines are kept.
    pub fn apply_checkpoint(&mut self, checkpoint: Self) {
        if checkpoint.second >= self.second {
            let before = std::mem::replace(self, checkpoint);
            if !self.has_anomaly_baselines() {
                (self.baselines, self.operations) = (before.baselines, before.operations);
            }
        }
    }

    /// Prepares to decide on the traces that began in the Unix second `second`. `slots` identifies the adaptive rules
    /// that still exist. The state of other rules is discarded.
    pub(crate) fn advance_to_second(&mut self, second: u64, slots: &BTreeSet<RuleStateId>) {
        self.budgets.retain(|slot, _| slots.contains(slot));
        self.rates.retain(|slot, _| slots.contains(slot));
        self.kinds.retain(|slot, _| slots.contains(slot));
        self.baselines.retain(|slot, _| slots.contains(slot));
        if second / anomaly::HOUR != self.second / anomaly::HOUR && !self.baselines.is_empty() {
            for baselines in self.baselines.values_mut() {
                baselines.roll_over_hour(self.second, second);
            }
            self.operations.retain_tracked(self.baselines.values());
        }
        self.second = second;
    }

    /// Applies the adaptive `rule`, whose state has the ID `slot`. The rule raises the thresholds of `candidates`, or
    /// removes the candidates that it rejects.
    pub(crate) fn apply_adaptive_sampler(
        &mut self,
        slot: RuleStateId,
        rule: &AdaptiveSampler,
        candidates: &mut Vec<CandidateTrace<'_>>,
    ) {
        let (now, sharing) = (self.second, self.rates.len() + self.kinds.len());
        let (most_keys, samplers) = (MAX_KEYS / sharing.max(1), self.others + 1);
        match rule {
            AdaptiveSampler::Budget(budget) => {
                let allowance = self.budgets.entry(slot).or_default();
                budget
                    .divide_among_samplers(samplers)
                    .apply(allowance, now, candidates);
            }
            AdaptiveSampler::Rates(rates) => {
                let volumes = self.rates.entry(slot).or_default();
                rates.apply(volumes, now, (most_keys, samplers), candidates);
                self.has_full_rule |= volumes.key_count() >= most_keys;
            }
            AdaptiveSampler::Diversity(diversity) => {
                let kinds = self.kinds.entry(slot).or_default();
                diversity.retain_first_per_fingerprint(
                    kinds,
                    now,
                    (most_keys, samplers),
                    candidates,
                );
                self.has_full_rule |= kinds.fingerprint_count() >= most_keys;
            }
            AdaptiveSampler::Anomaly(detector) => {
                let sharing = self.baselines.len().max(1);
                let baselines = self.baselines.entry(slot).or_default();
                let names = (&self.operations, sharing);
                detector.retain_anomalous_traces(baselines, now, names, samplers, candidates);
                self.has_full_rule |= baselines.is_full(&self.operations, sharing);
            }
        }
    }

    /// Forgets the service names and span names of all operations, until each has another span.
    pub fn forget_names(&mut self) {
        self.operations.forget();
    }

    /// Forgets all names once in each `retention`, so that none outlives its spans. Zero keeps them forever.
    pub fn expire_names(&mut self, now: UnixNano, retention: Duration) {
        let since = *self.names_since.get_or_insert(now);
        if !retention.is_zero() && now.abs_diff(since) >= retention {
            self.forget_names();
            self.names_since = Some(now);
        }
    }

    /// Returns the detected anomalies, the newest first.
    #[must_use]
    pub fn anomalies(&self) -> Vec<(PolicyId, Anomaly)> {
        let found = self.baselines.iter().flat_map(|(slot, baselines)| {
            let found = baselines.anomalies(&self.operations);
            found.map(move |anomaly| (slot.policy(), anomaly))
        });
        let mut found: Vec<_> = found.collect();
        found.sort_by_key(|(_, anomaly)| std::cmp::Reverse(anomaly.since));
        found
    }
}

/// Returns the exponential decay factor between two times, which is 1/e after `horizon` seconds. A backward clock step
/// counts as elapsed time.
fn decay_factor(then: u64, now: u64, horizon: f64) -> f64 {
    (-(now.abs_diff(then) as f64) / horizon).exp()
}

#[cfg(test)]
mod tests;
