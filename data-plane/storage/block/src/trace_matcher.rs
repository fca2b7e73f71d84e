//! Finds the traces that several trace filters have in common.

use crate::TraceFilter;

const SOURCE_BITS: u32 = u64::BITS - TraceFilter::BITS;
/// Maximum size of the bit set of prefixes, for each trace.
const BITS_PER_TRACE: usize = 16;

/// Finds the traces that occur in several sources, such as blocks, by merging their trace filters.
#[derive(Debug)]
pub struct TraceMatcher {
    /// Sorted entries, each with a trace's fingerprint in the high bits and the index of its source in the low bits.
    entries: Vec<u64>,
    /// A bit for the leading bits of each fingerprint. It rules out most other traces without a search in `entries`.
    prefixes: Vec<u64>,
}

impl TraceMatcher {
    /// Maximum memory for each trace.
    pub const BYTES_PER_TRACE: usize = size_of::<u64>() + BITS_PER_TRACE / 8;

    /// Creates a matcher from the trace filter of each source. There must be fewer than 16 million sources.
    #[must_use]
    pub fn new(sources: &[TraceFilter]) -> Self {
        let count: usize = sources.iter().map(|it| it.fingerprints().len()).sum();
        let mut entries = Vec::with_capacity(count);
        for (source, filter) in (0..).zip(sources) {
            entries.extend(filter.fingerprints().map(|it| it << SOURCE_BITS | source));
        }
        entries.sort_unstable();
        let prefixes = vec![0; 1 << (count * BITS_PER_TRACE / 64).max(1).ilog2()];
        let mut this = Self { entries, prefixes };
        for at in 0..count {
            let (word, bit) = this.prefix_bit(this.entries[at] >> SOURCE_BITS);
            this.prefixes[word] |= bit;
        }
        this
    }

    /// Returns the word of `prefixes` for a fingerprint, and its bit in that word.
    fn prefix_bit(&self, fingerprint: u64) -> (usize, u64) {
        let prefix = fingerprint >> (TraceFilter::BITS - 6 - self.prefixes.len().ilog2());
        (
            usize::try_from(prefix / 64).expect("less than the length"),
            1 << (prefix % 64),
        )
    }

    /// Returns the fingerprints that are in more than one source, in ascending order.
    #[must_use]
    pub fn repeated(&self) -> Vec<u64> {
        let traces = self
            .entries
            .chunk_by(|one, next| one >> SOURCE_BITS == next >> SOURCE_BITS);
        let repeated = traces.filter(|entries| entries.len() > 1);
        repeated.map(|entries| entries[0] >> SOURCE_BITS).collect()
    }

    /// Returns the fingerprints of `other` that are in any source, in ascending order.
    #[must_use]
    pub fn shared_with(&self, other: &TraceFilter) -> Vec<u64> {
        let mut rest = &self.entries[..];
        let is_shared = |fingerprint: &u64| {
            let (word, bit) = self.prefix_bit(*fingerprint);
            if self.prefixes[word] & bit == 0 {
                return false;
            }
            // Both lists are sorted, so the next match is usually near the previous one.
            let (key, mut step) = (fingerprint << SOURCE_BITS, 1);
            while rest.get(step).is_some_and(|entry| *entry < key) {
                step *= 2;
            }
            rest = &rest[rest[..step.min(rest.len())].partition_point(|entry| *entry < key)..];
            rest.first()
                .is_some_and(|entry| entry >> SOURCE_BITS == *fingerprint)
        };
        other.fingerprints().filter(is_shared).collect()
    }

    /// Returns the indexes of the sources that contain `fingerprint`, in ascending order.
    pub fn sources(&self, fingerprint: u64) -> impl Iterator<Item = usize> {
        let first = self
            .entries
            .partition_point(|it| it >> SOURCE_BITS < fingerprint);
        let entries = self.entries[first..]
            .iter()
            .take_while(move |it| *it >> SOURCE_BITS == fingerprint);
        entries.map(|entry| usize::try_from(entry & ((1 << SOURCE_BITS) - 1)).expect("24 bits fit"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_exactly_the_traces_that_filters_share() {
        let multiples =
            |of: u64| TraceFilter::from_fingerprints((0..3000 / of).map(|n| n * of).collect());
        let matcher = TraceMatcher::new(&[multiples(2), TraceFilter::default(), multiples(3)]);
        assert!(
            matcher
                .repeated()
                .into_iter()
                .eq(multiples(6).fingerprints())
        );
        for other in [1, 5, 499].map(multiples) {
            let expected = other.fingerprints().filter(|n| n % 2 == 0 || n % 3 == 0);
            assert!(matcher.shared_with(&other).into_iter().eq(expected));
        }
        let sources = [6, 9, 7].map(|trace| Vec::from_iter(matcher.sources(trace)));
        assert_eq!(sources, [vec![0, 2], vec![2], vec![]]);
    }
}
