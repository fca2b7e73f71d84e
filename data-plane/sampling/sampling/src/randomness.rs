//! Chooses a trace's *randomness*: the 56-bit value that a sampler compares with its threshold (ADR 49).
//!
//! The randomness is a hash of the trace ID, unless the trace states of the spans name another value. All processes and
//! releases must agree on it, so the hash may never change.

use takt_model::TraceId;
use takt_policy::sampling::Threshold;
use takt_policy::trace_state::{self, RecordedDecision};

use crate::hash::{combine_hashes, fnv};

/// Returns the randomness of a trace. `states` are the W3C trace states of the spans that arrive before the decision.
#[must_use]
pub fn trace_randomness<'a>(trace: TraceId, states: impl IntoIterator<Item = &'a str>) -> u64 {
    let mut randomness = TraceRandomness::new(trace);
    for state in states {
        randomness.add_span(trace, state);
    }
    randomness.value
}

/// The randomness of a trace, according to the spans that have arrived so far.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TraceRandomness {
    pub(crate) value: u64,
    /// The lowest threshold with which upstream samplers have already compared `value`.
    pub(crate) sampled_by: Threshold,
    source: RandomnessSource,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RandomnessSource {
    NoSpans,
    /// Upstream samplers have kept every span by the same value.
    Upstream,
    Hash,
    /// A span that no sampler could have dropped has the value in its `rv` field.
    Explicit,
}

/// The decision of an SDK or a Collector that could have dropped a span, but kept it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct UpstreamSampling {
    pub(crate) threshold: Threshold,
    pub(crate) randomness: u64,
}

impl TraceRandomness {
    pub(crate) fn new(trace: TraceId) -> Self {
        Self::without_upstream(hash(trace), RandomnessSource::NoSpans)
    }

    fn without_upstream(value: u64, source: RandomnessSource) -> Self {
        Self {
            value,
            sampled_by: Threshold::ALWAYS,
            source,
        }
    }

    /// Updates the randomness for another span, whose trace state is `state`.
    ///
    /// An upstream sampler's value applies only if it has kept every span. If it samples only one service, that
    /// service's spans arrive just for high values. To use the value for just those traces would keep too many.
    pub(crate) fn add_span(&mut self, trace: TraceId, state: &str) {
        if self.source == RandomnessSource::Explicit {
            return;
        }
        let upstream = UpstreamSampling::from_trace_state(trace, state);
        if upstream.is_none()
            && let Some(value) = trace_state::randomness(state)
        {
            *self = Self::without_upstream(value, RandomnessSource::Explicit);
            return;
        }

        let upstream = upstream.filter(|it| !it.is_from_earlier_release(state));
        match (self.source, upstream) {
            (RandomnessSource::Hash, _) => {}
            (RandomnessSource::NoSpans, Some(upstream)) => {
                *self = Self {
                    value: upstream.randomness,
                    sampled_by: upstream.threshold,
                    source: RandomnessSource::Upstream,
                };
            }
            (_, Some(upstream)) if upstream.randomness == self.value => {
                self.sampled_by = self.sampled_by.min(upstream.threshold);
            }
            _ => *self = Self::without_upstream(hash(trace), RandomnessSource::Hash),
        }
    }
}

impl UpstreamSampling {
    /// Reads the decision from a span's trace state. Returns `None` if the span has no threshold, if the threshold
    /// keeps every span, or if it should have dropped this one.
    pub(crate) fn from_trace_state(trace: TraceId, state: &str) -> Option<Self> {
        let threshold = trace_state::threshold(state).filter(|it| *it != Threshold::ALWAYS)?;
        let randomness = trace_state::randomness(state).unwrap_or_else(|| low_56_bits(trace));
        threshold.keeps_trace(randomness).then_some(Self {
            threshold,
            randomness,
        })
    }

    /// Returns whether release 0.3.0 wrote the threshold. It sampled by the ID's last bits, and wrote no `rv`. A
    /// backtest must hash the IDs of the traces that it kept, because it also hashes those of the dropped ones.
    fn is_from_earlier_release(self, state: &str) -> bool {
        RecordedDecision::from_trace_state(state).is_some_and(|it| it.threshold == self.threshold)
            && trace_state::randomness(state).is_none()
    }
}

/// Hashes a trace ID to 56 bits. FNV alone would spread IDs that differ only in their last bytes unevenly.
fn hash(trace: TraceId) -> u64 {
    let [.., a, b, c, d] = trace.0;
    combine_hashes(fnv(&trace.0), u32::from_be_bytes([a, b, c, d]).into()) >> 8
}

pub(crate) fn low_56_bits(trace: TraceId) -> u64 {
    let [.., a, b, c, d, e, f, g] = trace.0;
    u64::from_be_bytes([0, a, b, c, d, e, f, g])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tenth_is_kept_however_the_ids_are_generated() {
        const MICROS: u128 = 1_760_000_000_000_000;
        fn random(number: u64) -> u128 {
            combine_hashes(number, 0).into()
        }
        let generators: [fn(u64) -> u128; 7] = [
            u128::from,
            |number| u128::from(number) << 64,
            |number| u128::from(number) << 100,
            |number| MICROS + 1000 * u128::from(number),
            |number| random(number) << 64 | MICROS,
            |number| u128::from(number) << 22 | 1 << 60,
            // An SDK's `traceidratio` sampler has kept the lowest 0.1 % of the IDs.
            |number| random(number) / 1000,
        ];
        for (at, generator) in generators.into_iter().enumerate() {
            let ids = (1..=10_000).map(|number| TraceId(generator(number).to_be_bytes()));
            let kept =
                ids.filter(|id| Threshold::one_in(10).keeps_trace(trace_randomness(*id, [""])));
            let kept = kept.count();
            assert!((900..1100).contains(&kept), "generator {at}: {kept}");
        }
    }

    #[test]
    fn the_spans_name_the_randomness_in_any_order() {
        const EXPLICIT: u64 = 0x90 << 48;
        const HASH: u64 = 0x0055_124f_a7f6_4671;
        let trace = TraceId([0xdd; 16]);
        let last_bits = low_56_bits(trace);
        for (states, expected) in [
            (["", "vendor=1"], HASH),
            (["ot=th:0", "ot=th:0"], HASH),
            (["ot=rv:9", "ot=rv:9"], HASH),
            (["ot=th:8", "ot=th:c"], last_bits),
            (["ot=th:8;rv:90000000000000"; 2], EXPLICIT),
            (["ot=rv:90000000000000", ""], EXPLICIT),
            (["ot=th:0;rv:90000000000000", "ot=th:8"], EXPLICIT),
            // No sampler has kept both spans.
            (["ot=th:8", ""], HASH),
            (["ot=th:8", "ot=th:0"], HASH),
            (["ot=th:8", "ot=th:8;rv:90000000000000"], HASH),
            // This threshold would have dropped the trace.
            (["ot=th:e"; 2], HASH),
            // Release 0.3.0 has stored these spans.
            (["takt=at:1;th:8,ot=th:8"; 2], HASH),
        ] {
            for states in [states, [states[1], states[0]]] {
                assert_eq!(trace_randomness(trace, states), expected, "{states:?}");
            }
        }
    }
}
