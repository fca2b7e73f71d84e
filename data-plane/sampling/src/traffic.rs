//! Rules that go by a tenant's other traces too, and what they remember of them (ADR 52).
//!
//! **The threshold that keeps a trace never depends on that trace's randomness.** So its inverse is an honest weight.

pub(crate) mod anomaly;
pub(crate) mod budget;
pub(crate) mod days;
pub(crate) mod diversity;
pub(crate) mod rates;
mod waits;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use takt_policy::sampling::{PolicyId, Threshold};

use crate::features::Features;
use anomaly::{Anomaly, Baselines, Operations};

/// So many keys and kinds of traces are remembered for a tenant; its rules share them evenly.
const MOST_KEYS: usize = 20_000;

/// Which rule something is remembered for: its policy, and its number in there. It outlasts changes of the rule's numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Slot(u64);

/// A trace that a rule has not given up on, and the threshold by which it would keep it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Candidate<'a> {
    /// Its place among the traces that are decided together.
    pub(crate) at: usize,
    pub(crate) trace: &'a Features,
    pub(crate) threshold: Threshold,
}

/// What is counted of a trace.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Unit {
    Traces,
    Spans,
    Bytes,
}

#[derive(Debug)]
pub(crate) enum Adaptive {
    Budget(budget::Budget),
    Rates(rates::Rates),
    Diversity(diversity::Diversity),
    Anomaly(anomaly::Detector),
}

/// What the rules of one tenant have learned.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Traffic {
    /// Since the Unix epoch, by the time of the log.
    second: u64,
    budgets: BTreeMap<Slot, budget::Allowance>,
    rates: BTreeMap<Slot, rates::Volumes>,
    kinds: BTreeMap<Slot, diversity::Kinds>,
    baselines: BTreeMap<Slot, Baselines>,
    pub(crate) operations: Operations,
    #[serde(default)]
    pub(crate) days: days::Days,
    #[serde(default)]
    pub(crate) waits: waits::Waits,
    /// How many other samplers get as many of the tenant's traces as this one.
    #[serde(skip)]
    others: u32,
}

impl Slot {
    pub(crate) fn new(policy: PolicyId, number: u32) -> Self {
        Self(u64::from(policy.0) << 32 | u64::from(number))
    }

    fn policy(self) -> PolicyId {
        PolicyId((self.0 >> 32) as u32)
    }
}

impl Candidate<'_> {
    /// What it is expected to cost, before anybody looks at its randomness.
    fn expected(&self, unit: Unit) -> f64 {
        let came = self.trace.sampled_by.share();
        unit.of(self.trace) * (self.threshold.share() / came).min(1.0)
    }

    /// Keeps a part of what it would keep. Of traces that were sampled before, that is a part of those that came.
    fn thin(&mut self, part: f64) {
        if part < 1.0 {
            self.threshold = self.threshold.max(self.trace.sampled_by).thinned(part);
        }
    }
}

impl Unit {
    fn of(self, trace: &Features) -> f64 {
        match self {
            Self::Traces => 1.0,
            Self::Spans => f64::from(trace.spans),
            Self::Bytes => trace.bytes as f64,
        }
    }
}

impl Traffic {
    /// From now on the tenant's traces are spread evenly over so many samplers, and each has its part of budgets, rates and examples.
    pub fn share(&mut self, samplers: usize) {
        self.others = u32::try_from(samplers.saturating_sub(1)).unwrap_or_default();
    }

    /// Changes whenever something is learned.
    #[must_use]
    pub fn progress(&self) -> (u64, u64) {
        (self.second, self.waits.lessons)
    }

    /// The last second that was decided.
    pub(crate) fn second(&self) -> u64 {
        self.second
    }

    /// Whether it knows what is usual for operations, which takes far more room than all the rest.
    #[must_use]
    pub fn has_baselines(&self) -> bool {
        !self.baselines.is_empty()
    }

    #[must_use]
    pub fn without_baselines(&self) -> Self {
        Self {
            second: self.second,
            budgets: self.budgets.clone(),
            rates: self.rates.clone(),
            kinds: self.kinds.clone(),
            days: self.days.clone(),
            waits: self.waits.clone(),
            ..Self::default()
        }
    }

    /// Goes on from a checkpoint, unless that is older. One without baselines leaves them as they are.
    pub fn advance_to(&mut self, checkpoint: Self) {
        if checkpoint.second >= self.second {
            let before = std::mem::replace(self, checkpoint);
            if !self.has_baselines() {
                (self.baselines, self.operations) = (before.baselines, before.operations);
            }
        }
    }

    /// The traces of this second are next, and these rules are all that there are.
    pub(crate) fn turn_to(&mut self, second: u64, slots: &BTreeSet<Slot>) {
        self.budgets.retain(|slot, _| slots.contains(slot));
        self.rates.retain(|slot, _| slots.contains(slot));
        self.kinds.retain(|slot, _| slots.contains(slot));
        self.baselines.retain(|slot, _| slots.contains(slot));
        if second / anomaly::HOUR != self.second / anomaly::HOUR && !self.baselines.is_empty() {
            for baselines in self.baselines.values_mut() {
                baselines.close_hour(self.second, second);
            }
            self.operations.retain_known_to(self.baselines.values());
        }
        self.second = second;
    }

    /// Raises the thresholds of candidates, and takes out those that the rule does not want at all.
    pub(crate) fn narrow(
        &mut self,
        slot: Slot,
        rule: &Adaptive,
        candidates: &mut Vec<Candidate<'_>>,
    ) {
        let (now, sharing) = (self.second, self.rates.len() + self.kinds.len());
        let (most_keys, samplers) = (MOST_KEYS / sharing.max(1), self.others + 1);
        match rule {
            Adaptive::Budget(budget) => {
                let allowance = self.budgets.entry(slot).or_default();
                budget
                    .shared_by(samplers)
                    .narrow(allowance, now, candidates);
            }
            Adaptive::Rates(rates) => {
                let volumes = self.rates.entry(slot).or_default();
                rates.narrow(volumes, now, (most_keys, samplers), candidates);
            }
            Adaptive::Diversity(diversity) => {
                let kinds = self.kinds.entry(slot).or_default();
                diversity.narrow(kinds, now, (most_keys, samplers), candidates);
            }
            Adaptive::Anomaly(detector) => {
                let sharing = self.baselines.len().max(1);
                let baselines = self.baselines.entry(slot).or_default();
                let names = (&self.operations, sharing);
                detector.narrow(baselines, now, names, samplers, candidates);
            }
        }
    }

    /// What became of the traces of the day that a second is in and of the one before, the newer first.
    #[must_use]
    pub fn days(&self, second: u64) -> Vec<days::Day> {
        self.days.until(second)
    }

    /// What was found to be unusual, the newest first.
    #[must_use]
    pub fn anomalies(&self) -> Vec<(PolicyId, Anomaly)> {
        let found = self.baselines.iter().flat_map(|(slot, baselines)| {
            let found = baselines.found.iter();
            found.map(|anomaly| (slot.policy(), anomaly.clone()))
        });
        let mut found: Vec<_> = found.collect();
        found.sort_by_key(|(_, anomaly)| std::cmp::Reverse(anomaly.since));
        found
    }
}

/// What is left of a count that fades to 1/e in `horizon` seconds. A clock that is turned back counts as time that passed.
fn faded(then: u64, now: u64, horizon: f64) -> f64 {
    (-(now.abs_diff(then) as f64) / horizon).exp()
}

#[cfg(test)]
mod tests;
