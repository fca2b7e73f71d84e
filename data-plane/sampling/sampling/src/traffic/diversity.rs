//! The diversity rule, which keeps the first few traces of each kind in each time window. A *fingerprint*, a hash of
//! the trace's attributes or calls, identifies the kind. The choice is not random, so a kept trace represents only
//! itself.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use takt_stored::Fingerprint;

use super::CandidateTrace;
use super::rates::GroupingKey;
use crate::features::{TraceFeatures, call_pattern_fingerprint};
use crate::hash::combine_hashes;

#[derive(Debug)]
pub(crate) struct DiversitySampler {
    pub(crate) key: GroupingKey,
    pub(crate) fingerprint: Fingerprint,
    /// Length of the time window in seconds. At least 1.
    pub(crate) window_seconds: u64,
    pub(crate) per_window: u32,
}

/// The number of traces with each fingerprint in the current time window.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct FingerprintCounts {
    window: u64,
    taken: BTreeMap<u64, u32>,
}

impl FingerprintCounts {
    pub(super) fn fingerprint_count(&self) -> usize {
        self.taken.len()
    }
}

impl DiversitySampler {
    /// Keeps only the first few candidates of each kind (fingerprint) in a time window. The allowed number is divided
    /// among `samplers`.
    ///
    /// Once `max_keys` fingerprints are tracked, candidates with a new one are removed. Without this limit, IDs in span
    /// names would make the rule keep every trace.
    pub(super) fn retain_first_per_fingerprint(
        &self,
        kinds: &mut FingerprintCounts,
        now: u64,
        (max_keys, samplers): (usize, u32),
        candidates: &mut Vec<CandidateTrace<'_>>,
    ) {
        let window = now / self.window_seconds;
        if std::mem::replace(&mut kinds.window, window) != window {
            kinds.taken.clear();
        }
        candidates.retain(|candidate| {
            let kind = self.trace_fingerprint(candidate.trace);
            if kinds.taken.len() >= max_keys && !kinds.taken.contains_key(&kind) {
                return false;
            }
            let taken = kinds.taken.entry(kind).or_default();
            *taken = taken.saturating_add(1);
            *taken <= self.per_window.div_ceil(samplers)
        });
    }

    fn trace_fingerprint(&self, trace: &TraceFeatures) -> u64 {
        let shape = match self.fingerprint {
            Fingerprint::Attributes | Fingerprint::Root => 0,
            Fingerprint::Unspecified | Fingerprint::Edges => {
                call_pattern_fingerprint(&trace.call_edges(), false)
            }
            Fingerprint::CountedEdges => call_pattern_fingerprint(&trace.call_edges(), true),
        };
        combine_hashes(self.key.hash_trace(trace), shape)
    }
}
