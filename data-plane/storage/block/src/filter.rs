//! A compact set of a block's traces, at five bytes per trace, which lets a lookup by trace ID skip the block.

use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD_NO_PAD;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use takt_model::TraceId;

/// A probabilistic set of trace IDs, stored as a sorted list of distinct 40-bit hashes (*fingerprints*).
/// With a million traces, about one lookup in a million is a false positive.
#[derive(Clone, PartialEq, Eq, Default, derive_more::Debug)]
#[debug("TraceFilter({})", self.0.len())]
pub struct TraceFilter(Arc<[[u8; FINGERPRINT_BYTES]]>);

const FINGERPRINT_BYTES: usize = 5;

impl TraceFilter {
    /// Number of leading bits of a trace's [hash](Self::hash) that make up its fingerprint.
    pub const BITS: u32 = 40;

    #[must_use]
    pub fn from_ids<'a>(ids: impl IntoIterator<Item = &'a TraceId>) -> Self {
        Self::from_fingerprints(ids.into_iter().map(|id| Self::fingerprint(*id)).collect())
    }

    /// Creates a filter from [fingerprints](Self::fingerprint) in any order.
    #[must_use]
    pub fn from_fingerprints(mut numbers: Vec<u64>) -> Self {
        numbers.sort_unstable();
        numbers.dedup();
        Self(numbers.into_iter().map(encode_fingerprint).collect())
    }

    /// Whether the trace may be in the filter. There are false positives, but no false negatives.
    #[must_use]
    pub fn may_contain(&self, id: TraceId) -> bool {
        self.position(id).is_some()
    }

    /// Returns the index of a trace's fingerprint in [`fingerprints`](Self::fingerprints), if it is present.
    pub(crate) fn position(&self, id: TraceId) -> Option<usize> {
        let found = self
            .0
            .binary_search_by_key(&Self::fingerprint(id), decode_fingerprint);
        found.ok()
    }

    /// Returns the fingerprints of all traces in the filter, in ascending order.
    pub fn fingerprints(&self) -> impl ExactSizeIterator<Item = u64> + '_ {
        self.0.iter().map(decode_fingerprint)
    }

    /// Returns the 40-bit fingerprint of a trace ID. It is the same in every block, and collisions are rare.
    #[must_use]
    pub fn fingerprint(id: TraceId) -> u64 {
        Self::fingerprint_from_hash(Self::hash(id))
    }

    /// Returns the 64-bit hash of a trace ID. Its first 40 bits are the [fingerprint](Self::fingerprint).
    ///
    /// Trace IDs need not be random. The hash multiplies their halves by odd constants (from the golden ratio and the square root
    /// of 3), then mixes the bits as `SplitMix64` does. Hashes are stored, so this function must never change.
    #[must_use]
    pub fn hash(id: TraceId) -> u64 {
        let (high, low) = id.0.split_at(8);
        let half = |bytes: &[u8]| u64::from_be_bytes(bytes.try_into().expect("half of sixteen"));
        let mut x = half(high)
            .wrapping_mul(0x9e37_79b9_7f4a_7c15)
            .wrapping_add(half(low).wrapping_mul(0xbb67_ae85_84ca_a73b));
        x = (x ^ (x >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        x = (x ^ (x >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        x ^ (x >> 31)
    }

    /// Converts the [hash](Self::hash) of a trace ID to its [fingerprint](Self::fingerprint).
    #[must_use]
    pub fn fingerprint_from_hash(hash: u64) -> u64 {
        hash >> (u64::BITS - Self::BITS)
    }

    /// Returns the size of the fingerprints in bytes.
    #[must_use]
    pub fn memory(&self) -> usize {
        self.0.len() * FINGERPRINT_BYTES
    }
}

fn decode_fingerprint([a, b, c, d, e]: &[u8; FINGERPRINT_BYTES]) -> u64 {
    u64::from_be_bytes([0, 0, 0, *a, *b, *c, *d, *e])
}

fn encode_fingerprint(number: u64) -> [u8; FINGERPRINT_BYTES] {
    let [.., a, b, c, d, e] = number.to_be_bytes();
    [a, b, c, d, e]
}

/// Serializes the filter as one Base64 string of the concatenated fingerprints.
impl Serialize for TraceFilter {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&BASE64_STANDARD_NO_PAD.encode(self.0.as_flattened()))
    }
}

impl<'de> Deserialize<'de> for TraceFilter {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let text = String::deserialize(from)?;
        let bytes = BASE64_STANDARD_NO_PAD.decode(text);
        let bytes = bytes.map_err(serde::de::Error::custom)?;
        let (prefixes, rest) = bytes.as_chunks();
        if !rest.is_empty() || !prefixes.is_sorted() {
            return Err(serde::de::Error::custom(
                "expected a sorted list of 5-byte prefixes of trace ID hashes",
            ));
        }
        Ok(Self(prefixes.into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_trace_is_missed_and_few_seem_to_be_there() {
        let id = |n: u32| {
            let mut id = [0; 16];
            id[12..].copy_from_slice(&n.to_be_bytes());
            TraceId(id)
        };
        let ids: Vec<TraceId> = (0..20_000).map(id).collect();
        let filter = TraceFilter::from_ids(&ids);
        let text = serde_json::to_string(&filter).unwrap();
        let filter: TraceFilter = serde_json::from_str(&text).unwrap();
        assert!(ids.iter().all(|id| filter.may_contain(*id)));
        assert_eq!(filter.fingerprints().len(), ids.len());
        assert!(
            filter
                .fingerprints()
                .any(|number| number == TraceFilter::fingerprint(ids[7]))
        );
        let seem = (20_000..520_000).filter(|n| filter.may_contain(id(*n)));
        assert!(seem.count() <= 1);
        assert!(serde_json::from_str::<TraceFilter>("\"AAAA\"").is_err());
        assert!(!TraceFilter::default().may_contain(ids[0]));
    }
}
