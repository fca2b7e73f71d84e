//! Hash functions that must be the same in every process and release, because saved statistics use their results as
//! keys, and samplers must agree on a trace's randomness.

/// Returns the 64-bit FNV-1a hash.
pub(crate) fn fnv<'a>(bytes: impl IntoIterator<Item = &'a u8>) -> u64 {
    bytes.into_iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
    })
}

/// Combines two hashes with the finaliser of SplitMix64 (Steele, Lea and Flood, 2014). The order of the arguments
/// matters.
pub(crate) fn combine_hashes(first: u64, second: u64) -> u64 {
    let hash = first.wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ second;
    let hash = (hash ^ (hash >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let hash = (hash ^ (hash >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    hash ^ (hash >> 31)
}
