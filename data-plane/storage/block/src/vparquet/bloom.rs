//! The `bloom-N` objects: bloom filters of a block's trace IDs, compatible with the Go library `bits-and-blooms/bloom` v3.
//!
//! An object consists of big-endian 64-bit words: the bit count, the hash count, the bit count again, then the bits, lowest first.

use bytes::Bytes;
use murmur3::murmur3_x64_128_of_slice as murmur;
use takt_model::TraceId;

use crate::{BlockMeta, Error};

/// Tempo's `bloom_filter_shard_size_bytes`, in bits.
const SHARD_BITS: usize = 8 * 102_400;
const MAX_SHARDS: usize = 1000;
/// Filter bits per trace, in millionths, for a false positive rate of 1%: `-ln(0.01) / ln(2)^2`.
const MICROBITS_PER_TRACE: usize = 9_585_059;
const HASHES: u64 = 7;
/// Maximum number of hash functions. A filter that declares more is treated as corrupt, because it would be slow to query.
const MAX_HASHES: u64 = 64;
const HEADER_BYTES: usize = 3 * size_of::<u64>();

/// Returns the number of bloom filter shards (`bloom-N` objects) of a block.
#[must_use]
pub fn shard_count(meta: &BlockMeta) -> u32 {
    // Early Tempo blocks do not record the shard count, and have 10 shards.
    meta.bloom_shards.filter(|shards| *shards > 0).unwrap_or(10)
}

/// Returns the number of the bloom filter shard that covers a trace ID.
#[must_use]
pub fn shard_for_trace(trace: TraceId, shards: u32) -> u32 {
    fnv_1(&trace.0) % shards
}

fn fnv_1(bytes: &[u8]) -> u32 {
    let step = |hash: u32, byte: &u8| hash.wrapping_mul(0x0100_0193) ^ u32::from(*byte);
    bytes.iter().fold(0x811c_9dc5, step)
}

/// Whether the bloom filter `object`, chosen with [`shard_for_trace`], may contain the trace. There are no false negatives.
///
/// # Errors
/// When `object` is not a valid bloom filter.
pub fn may_contain(object: &[u8], trace: TraceId) -> Result<bool, Error> {
    let (words, rest) = object.as_chunks();
    let [bits, hashes, _, words @ ..] = words else {
        return Err(Error::Bloom);
    };
    let (bits, hashes) = (u64::from_be_bytes(*bits), u64::from_be_bytes(*hashes));
    let is_whole = bits > 0 && bits.div_ceil(64) == words.len() as u64 && rest.is_empty();
    if !is_whole || !(1..=MAX_HASHES).contains(&hashes) {
        return Err(Error::Bloom);
    }
    Ok(bit_positions(trace, bits, hashes).all(|(byte, bit)| object[byte] & bit != 0))
}

/// Builds the bloom filter shards for a block that contains `traces`.
pub(super) fn build_shards(traces: &[TraceId]) -> Vec<Bytes> {
    let bits = traces
        .len()
        .saturating_mul(MICROBITS_PER_TRACE)
        .div_ceil(1_000_000);
    let shards = bits.div_ceil(SHARD_BITS).clamp(1, MAX_SHARDS);
    let bits = SHARD_BITS as u64;
    let mut empty = [bits, HASHES, bits].map(u64::to_be_bytes).concat();
    empty.resize(HEADER_BYTES + SHARD_BITS / 8, 0);
    let mut objects = vec![empty; shards];
    let shards = u32::try_from(shards).expect("a thousand at most");
    for trace in traces {
        let object = &mut objects[shard_for_trace(*trace, shards) as usize];
        bit_positions(*trace, bits, HASHES).for_each(|(byte, bit)| object[byte] |= bit);
    }
    objects.into_iter().map(Bytes::from).collect()
}

/// Returns the filter bits for a trace ID, each as a byte offset in the object and a bit mask.
#[expect(
    clippy::cast_possible_truncation,
    reason = "halves of a hash, and places in bytes that are in memory"
)]
fn bit_positions(trace: TraceId, bits: u64, hashes: u64) -> impl Iterator<Item = (usize, u8)> {
    let mut longer = [1; 17];
    longer[..16].copy_from_slice(&trace.0);
    let (one, other) = (murmur(&trace.0, 0), murmur(&longer, 0));
    let halves = [one, one >> 64, other, other >> 64].map(|half| half as u64);
    (0..hashes).map(move |i| {
        let (base, step) = (i % 2, 2 + (i + i % 2) % 4 / 2);
        let bit = halves[base as usize].wrapping_add(i.wrapping_mul(halves[step as usize])) % bits;
        (HEADER_BYTES + ((bit / 8) as usize ^ 7), 1 << (bit % 8))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_trace_is_in_its_shard_and_few_others_seem_to_be() {
        let id = |n: u128| {
            TraceId(
                n.wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835)
                    .to_be_bytes(),
            )
        };
        let traces: Vec<TraceId> = (0..170_000).map(id).collect();
        let objects = build_shards(&traces);
        assert_eq!(objects.len(), 2);
        let may = |trace: &TraceId| {
            may_contain(&objects[shard_for_trace(*trace, 2) as usize], *trace).unwrap()
        };
        assert!(traces.iter().all(may));
        let wrong = (200_000..210_000).map(id).filter(may).count();
        assert!((50..150).contains(&wrong), "{wrong} of 10,000");
    }

    /// From the test vectors of FNV's authors; FNV-1a has others.
    #[test]
    fn shards_go_by_fnv_1() {
        assert_eq!(fnv_1(b"foobar"), 0x31f0_b262);
    }

    #[test]
    fn what_is_cut_off_is_no_filter() {
        let object = &build_shards(&[TraceId([7; 16])])[0];
        for length in [0, HEADER_BYTES, object.len() - 8, object.len() - 1] {
            assert!(may_contain(&object[..length], TraceId([7; 16])).is_err());
        }
    }
}
