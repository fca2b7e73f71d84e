//! Builds the dictionary of a column chunk from the codes that the span columns already have.

use std::borrow::Cow;

use hashbrown::HashMap;
use takt_trace::{Dict, NO_ROW};

use super::encoding::put_with_length;
use crate::codec::ByteWriter;

/// Exclusive limit for `u32` values that serve as their own codes, which avoids hashing them.
const MAX_DIRECT_CODE: u32 = 1 << 20;

/// The values of a dictionary-encoded column chunk.
pub(super) struct DictionaryValues<'a> {
    /// One code for each value.
    pub(super) codes: Cow<'a, [u32]>,
    /// The position in the dictionary page for each code.
    pub(super) indexes: Vec<u32>,
    /// The body of the dictionary page, and the number of its entries.
    pub(super) page: Vec<u8>,
    pub(super) entries: u32,
}

impl<'a> DictionaryValues<'a> {
    /// Builds a dictionary page of the `distinct` codes. `put` writes the value of a code in Parquet's `PLAIN` encoding.
    pub(super) fn new(
        codes: Cow<'a, [u32]>,
        distinct: &[u32],
        put: impl Fn(u32, &mut ByteWriter),
    ) -> Self {
        let limit = distinct.iter().max().map_or(0, |max| *max as usize + 1);
        let (mut indexes, mut entries) = (vec![NO_ROW; limit], 0);
        let mut page = ByteWriter::default();
        for code in distinct {
            indexes[*code as usize] = entries;
            entries += 1;
            put(*code, &mut page);
        }
        Self {
            codes,
            indexes,
            page: page.0,
            entries,
        }
    }

    pub(super) fn from_texts(codes: &'a [u32], distinct: &[u32], dict: &Dict) -> Self {
        Self::new(codes.into(), distinct, |code, out| {
            put_with_length(out, |out| out.put_raw(dict.text(code).as_bytes()));
        })
    }

    pub(super) fn from_u32(numbers: Cow<'a, [u32]>) -> Self {
        // All bits together are at least the maximum, and much faster to compute.
        let bits = numbers.iter().fold(0, |bits, number| bits | number);
        if bits >= MAX_DIRECT_CODE {
            let numbers = numbers.iter().map(|number| u64::from(*number));
            return Self::from_numbers(numbers, size_of::<u32>(), usize::MAX)
                .expect("the number of entries has no limit");
        }
        let distinct = distinct_codes(&numbers, bits as usize + 1);
        Self::new(numbers, &distinct, |number, out| {
            out.put_raw(&number.to_le_bytes());
        })
    }

    /// Encodes the bit patterns of numbers of `size` bytes. Returns `None` if more than `max_entries` of them are distinct.
    pub(super) fn from_numbers(
        numbers: impl ExactSizeIterator<Item = u64>,
        size: usize,
        max_entries: usize,
    ) -> Option<Self> {
        let (mut known, mut page, mut entries) = (HashMap::new(), Vec::new(), 0_u32);
        let mut codes = Vec::with_capacity(numbers.len());
        for number in numbers {
            codes.push(*known.entry(number).or_insert_with(|| {
                page.extend_from_slice(&number.to_le_bytes()[..size]);
                entries += 1;
                entries - 1
            }));
            if known.len() > max_entries {
                return None;
            }
        }
        Some(Self {
            codes: codes.into(),
            indexes: (0..entries).collect(),
            page,
            entries,
        })
    }
}

/// Returns the distinct `codes`, which are less than `limit`, in order of first use.
pub(super) fn distinct_codes(codes: &[u32], limit: usize) -> Vec<u32> {
    let (mut is_used, mut distinct) = (vec![false; limit], Vec::new());
    for code in codes {
        if !is_used[*code as usize] {
            is_used[*code as usize] = true;
            distinct.push(*code);
            if distinct.len() == limit {
                break;
            }
        }
    }
    distinct
}
