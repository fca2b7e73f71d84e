//! Detects that a tenant's trace IDs are not random enough for sampling (ADR 49).
//!
//! The result causes warnings for the operator and in the estimates of the affected minutes. It
//! never changes a decision, because other samplers see other traces.

use std::collections::BTreeMap;

use takt_policy::sampling::Threshold;

use crate::MinuteSet;
use crate::decision::low_56_bits;
use crate::features::TraceFeatures;

/// Number of traces that are examined together.
const GROUP_TRACES: usize = 1000;
/// Number of repeated prefixes at which a group counts as not random. A group of random IDs has about five, and
/// reaches this number with a probability below 10⁻²⁰.
const MAX_REPEATS: usize = 50;
/// Number of traces after which the count of high values starts again. That many reveal a shortfall of about 5%.
const PERIOD_TRACES: u64 = 500_000;
/// The number of different randomness values.
const RANGE: u64 = 1 << 56;
/// The randomness values that the canary gives its traces on purpose, to have them dropped or kept.
const CANARY_VALUES: [u64; 2] = [1 << 32, RANGE - 1];
const NANOS_PER_MINUTE: u64 = 60_000_000_000;

/// Examines the last 56 bits of one tenant's trace IDs for two faults:
///
/// - Many values begin with the same bits, as timestamps, counters and host addresses do.
/// - Too few values are in the highest sixteenth of the range, so a low sample rate keeps too few traces. Too many are
///   no fault, because an upstream sampler passes only high values.
#[derive(Debug, Clone, Default)]
pub(crate) struct TraceIdCheck {
    group: Group,
    period: Period,
}

/// The traces that are examined together for repeated prefixes.
#[derive(Debug, Clone, Default)]
struct Group {
    /// The distinct prefixes, in ascending order.
    prefixes: Vec<u32>,
    repeats: usize,
    /// The counts by the minute in which the traces started.
    minutes: BTreeMap<u64, MinuteCounts>,
}

#[derive(Debug, Clone, Copy, Default)]
struct MinuteCounts {
    traces: usize,
    repeats: usize,
}

/// The traces that are examined together for a shortfall of high values.
#[derive(Debug, Clone, Default)]
struct Period {
    traces: u64,
    /// The number of traces in the highest sixteenth of the range.
    high_values: u64,
    /// The minutes in which the traces started.
    minutes: MinuteSet,
}

impl TraceIdCheck {
    /// Adds a trace that was sampled with `threshold`. If it shows that the IDs are not random,
    /// returns the minutes in which the affected traces started. Ignores the trace unless the last
    /// bits of its ID have decided whether it is kept.
    pub(crate) fn add(&mut self, trace: &TraceFeatures, threshold: Threshold) -> Option<MinuteSet> {
        if [Threshold::ALWAYS, Threshold::NEVER].contains(&threshold)
            || trace.randomness != low_56_bits(trace.id)
            || CANARY_VALUES.contains(&trace.randomness)
        {
            return None;
        }
        let distance = RANGE - trace.randomness;
        let minute = trace.start / NANOS_PER_MINUTE;
        if let Some(minutes) = self.group.add(distance, minute) {
            // These traces would also cause a shortfall, which would mark the period's earlier
            // minutes.
            self.period = Period::default();
            return Some(minutes);
        }
        self.period.add(distance, minute)
    }
}

impl Group {
    /// Adds a value, given as its distance from the top of the range. If too many prefixes have
    /// repeated, returns the minutes in which they did.
    fn add(&mut self, distance: u64, minute: u64) -> Option<MinuteSet> {
        // The prefix is the exponent and the first 16 significant bits of the distance from the top of the range. An
        // upstream sampler passes only short distances, and such prefixes repeat equally rarely at every sample rate.
        let prefix = (distance as f32).to_bits() >> 8;
        let counts = self.minutes.entry(minute).or_default();
        counts.traces += 1;
        match self.prefixes.binary_search(&prefix) {
            Ok(_) => {
                counts.repeats += 1;
                self.repeats += 1;
            }
            Err(at) => self.prefixes.insert(at, prefix),
        }

        let found = (self.repeats >= MAX_REPEATS).then(|| self.minutes_with_many_repeats());
        if found.is_some() || self.prefixes.len() + self.repeats >= GROUP_TRACES {
            *self = Self::default();
        }
        found
    }

    /// Returns the minutes whose own fraction of repeats would make a whole group count as not
    /// random.
    fn minutes_with_many_repeats(&self) -> MinuteSet {
        let mut found = MinuteSet::default();
        for (minute, counts) in &self.minutes {
            if counts.repeats * GROUP_TRACES >= counts.traces * MAX_REPEATS {
                found.insert(*minute);
            }
        }
        found
    }
}

impl Period {
    /// Adds a value, given as its distance from the top of the range. Returns the period's minutes
    /// if the number of high values is too low by more than 5%, and by more than seven standard
    /// deviations.
    fn add(&mut self, distance: u64, minute: u64) -> Option<MinuteSet> {
        self.traces += 1;
        self.high_values += u64::from(distance <= RANGE / 16);
        self.minutes.insert(minute);

        // For n random values, this difference has a mean of 0 and a variance of 15 n.
        let shortfall = self.traces.saturating_sub(16 * self.high_values);
        let is_low = 20 * shortfall > self.traces && shortfall.pow(2) > 7 * 7 * 15 * self.traces;
        if !is_low && self.traces < PERIOD_TRACES {
            return None;
        }
        let ended = std::mem::take(self);
        is_low.then_some(ended.minutes)
    }
}
