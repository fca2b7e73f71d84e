//! Detects that a tenant's trace IDs are not random enough for sampling (ADR 69).
//!
//! The result only causes a warning. It never changes a decision, because other samplers see other traces.

use takt_policy::sampling::Threshold;

use crate::decision::low_56_bits;
use crate::features::TraceFeatures;

/// Number of traces that are examined together.
const GROUP_TRACES: usize = 1000;
/// Number of repeated prefixes at which a group counts as not random. A group of random IDs has about five, and
/// reaches this number with a probability below 10⁻²⁰.
const MAX_REPEATS: usize = 50;
/// The number of different randomness values.
const RANGE: u64 = 1 << 56;
/// The randomness values that the canary gives its traces on purpose, to have them dropped or kept.
const CANARY_VALUES: [u64; 2] = [1 << 32, RANGE - 1];

/// Examines the last 56 bits of one tenant's trace IDs for two faults:
///
/// - Many values begin with the same bits, as timestamps, counters and host addresses do.
/// - No value is in the highest sixteenth of the range, so a low sample rate keeps nothing.
#[derive(Debug, Clone, Default)]
pub(crate) struct TraceIdCheck {
    /// The distinct prefixes of the current group, in ascending order.
    prefixes: Vec<u32>,
    repeats: usize,
    has_high_value: bool,
}

impl TraceIdCheck {
    /// Adds a trace that was sampled with `threshold`. Returns true if it completes a group whose IDs are not random.
    /// Ignores the trace unless the last bits of its ID have decided whether it is kept.
    pub(crate) fn add(&mut self, trace: &TraceFeatures, threshold: Threshold) -> bool {
        if [Threshold::ALWAYS, Threshold::NEVER].contains(&threshold)
            || trace.randomness != low_56_bits(trace.id)
            || CANARY_VALUES.contains(&trace.randomness)
        {
            return false;
        }
        // The prefix is the exponent and the first 16 significant bits of the distance from the top of the range. An
        // upstream sampler passes only short distances, and such prefixes repeat equally rarely at every sample rate.
        let distance = RANGE - trace.randomness;
        let prefix = (distance as f32).to_bits() >> 8;
        match self.prefixes.binary_search(&prefix) {
            Ok(_) => self.repeats += 1,
            Err(at) => self.prefixes.insert(at, prefix),
        }
        self.has_high_value |= distance <= RANGE / 16;
        if self.repeats < MAX_REPEATS && self.prefixes.len() + self.repeats < GROUP_TRACES {
            return false;
        }
        let group = std::mem::take(self);
        group.repeats >= MAX_REPEATS || !group.has_high_value
    }
}
