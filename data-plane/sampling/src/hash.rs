//! Hashes that are the same in every process and version: what was learned is saved under them.

/// FNV-1a of 64 bits.
pub(crate) fn fnv<'a>(bytes: impl IntoIterator<Item = &'a u8>) -> u64 {
    bytes.into_iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
    })
}

/// One hash of two, in this order, by the finaliser of SplitMix64 (Steele, Lea and Flood, 2014).
pub(crate) fn mix(first: u64, second: u64) -> u64 {
    let hash = first.wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ second;
    let hash = (hash ^ (hash >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let hash = (hash ^ (hash >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    hash ^ (hash >> 31)
}
