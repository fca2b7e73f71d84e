//! A dictionary that assigns integer codes to distinct byte strings.

use std::hash::{BuildHasher as _, RandomState};
use std::sync::{LazyLock, OnceLock};

use foldhash::SharedSeed;
use foldhash::fast::SeedableRandomState;
use hashbrown::HashTable;

use crate::columns::NO_ROW;
use crate::columns::memory::HeapSize;

/// Distinct byte strings, numbered from 0 in the order they were first seen.
///
/// Each entry needs its own bytes, 4 bytes for its offset, and about 5 bytes in the hash table.
#[derive(Debug, Clone, Default)]
pub struct Dict {
    bytes: Vec<u8>,
    /// The end offset of each entry in `bytes`. An entry starts where the previous one ends.
    ends: Vec<u32>,
    /// Index from value to code. It is built on the first lookup, because most stored or reordered dictionaries are
    /// never searched.
    table: OnceLock<HashTable<u32>>,
}

/// Returns the memory of a lazily built hash table, or an estimate for `entries` entries if it is not built yet.
pub(crate) fn hash_table_bytes(table: &OnceLock<HashTable<u32>>, entries: usize) -> usize {
    /// Estimated bytes for each entry of a hash table.
    const BYTES: usize = 6;
    let table = table.get();
    table.map_or(BYTES * entries, HashTable::allocation_size)
}

/// The hasher, seeded with a secret of this process, so that clients cannot slow down lookups with colliding strings or
/// IDs. No result depends on the seed.
static STATE: LazyLock<SeedableRandomState> = LazyLock::new(|| {
    let secret = RandomState::new().hash_one(());
    SeedableRandomState::with_seed(secret, SharedSeed::global_random())
});

/// Hashes an untrusted string or ID for use in a hash table. The hash differs between processes.
#[must_use]
#[inline]
pub fn hash(bytes: &[u8]) -> u64 {
    STATE.hash_one(bytes)
}

impl Dict {
    /// Creates a dictionary with capacity to [`intern`](Self::intern) `values` entries, excluding their bytes.
    #[must_use]
    pub fn with_capacity(values: usize) -> Self {
        Self {
            bytes: Vec::new(),
            ends: Vec::with_capacity(values),
            table: HashTable::with_capacity(values).into(),
        }
    }

    /// Reserves capacity to [`push`](Self::push) `values` more entries of `bytes` bytes in all.
    pub fn reserve(&mut self, values: usize, bytes: usize) {
        self.ends.reserve_exact(values);
        self.bytes.reserve_exact(bytes);
    }

    /// Returns the code of `value`, and assigns the next code if the value is new.
    ///
    /// # Panics
    /// Panics if the dictionary would exceed 4 GiB. The live store's limits seal segments long before that.
    pub fn intern(&mut self, value: &[u8]) -> u32 {
        let hash = hash(value);
        match self.find_with_hash(hash, value) {
            Some(code) => code,
            None => self.append_entry(value, |_| hash),
        }
    }

    /// Builds a dictionary of `values`, and returns the code of each value together with the dictionary. If most values
    /// are distinct, this is faster than calling [`intern`](Self::intern) for each, because a bit set of hashes shows
    /// that most values are new without a lookup.
    ///
    /// # Panics
    /// Panics if the dictionary would exceed 4 GiB.
    #[must_use]
    pub fn from_mostly_distinct(values: &[&[u8]]) -> (Vec<u32>, Self) {
        /// Size of the bit set that detects repeated values. At this size, at most 6 % of distinct values look repeated
        /// and need a lookup.
        const BITS_PER_VALUE: usize = 16;
        let words = (values.len() * BITS_PER_VALUE / 64).next_power_of_two();
        let bit = |hash: u64| ((hash >> 6) as usize & (words - 1), 1_u64 << (hash & 63));
        let hashes = Vec::from_iter(values.iter().map(|value| hash(value)));
        let (mut seen, mut collided) = (vec![0; words], vec![0; words]);
        for (word, mask) in hashes.iter().copied().map(bit) {
            collided[word] |= seen[word] & mask;
            seen[word] |= mask;
        }
        let mut dict = Self {
            bytes: Vec::with_capacity(values.iter().map(|value| value.len()).sum()),
            ends: Vec::with_capacity(values.len()),
            ..Self::default()
        };
        let mut candidates = HashTable::<(u64, u32)>::new();
        let code = |(value, hash): (&&[u8], u64)| {
            let (word, mask) = bit(hash);
            if collided[word] & mask == 0 {
                return dict.push(value);
            }
            // The bit set has already used the low bits of the hash, so give the hash table the high bits.
            let hash = hash.rotate_left(32);
            let entry = candidates.entry(hash, |it| dict.get(it.1) == *value, |it| it.0);
            entry.or_insert_with(|| (hash, dict.push(value))).get().1
        };
        let codes = values.iter().zip(hashes).map(code).collect();
        (codes, dict)
    }

    /// Adds `value` and returns its code. The value must be new; this method does not check.
    ///
    /// # Panics
    /// Panics if the dictionary would exceed 4 GiB.
    #[inline]
    pub fn push(&mut self, value: &[u8]) -> u32 {
        self.append_entry(value, hash)
    }

    #[inline]
    fn append_entry(&mut self, value: &[u8], hash_of: impl Fn(&[u8]) -> u64) -> u32 {
        let code = u32::try_from(self.ends.len()).expect("fewer than 2^32 entries in 4 GiB");
        self.bytes.extend_from_slice(value);
        self.ends
            .push(u32::try_from(self.bytes.len()).expect("a dictionary stays below 4 GiB"));
        let (bytes, ends) = (&self.bytes, &self.ends);
        if let Some(table) = self.table.get_mut() {
            let again = |code: &u32| hash(entry_bytes(bytes, ends, *code));
            table.insert_unique(hash_of(value), code, again);
        }
        code
    }

    /// Returns a new dictionary with only the values that `codes` refers to, in the order of their first use. Rewrites
    /// `codes` to refer to the new dictionary.
    ///
    /// # Panics
    /// Panics if a code is not in this dictionary.
    #[must_use]
    pub fn recode(&self, codes: &mut [u32]) -> Self {
        let mut used = Self::default();
        let mut renamed = vec![NO_ROW; self.len()];
        for code in codes {
            let new = &mut renamed[*code as usize];
            if *new == NO_ROW {
                *new = used.push(self.get(*code));
            }
            *code = *new;
        }
        used
    }

    /// The code of `value`, if it has one.
    #[must_use]
    pub fn find(&self, value: &[u8]) -> Option<u32> {
        self.find_with_hash(hash(value), value)
    }

    fn find_with_hash(&self, hash: u64, value: &[u8]) -> Option<u32> {
        let table = self.table.get_or_init(|| self.build_table());
        let is_it = |code: &u32| self.get(*code) == value;
        table.find(hash, is_it).copied()
    }

    fn build_table(&self) -> HashTable<u32> {
        let mut table = HashTable::with_capacity(self.len());
        for (code, value) in (0..).zip(self.iter()) {
            table.insert_unique(hash(value), code, |code| hash(self.get(*code)));
        }
        table
    }

    /// The bytes of `code`.
    ///
    /// # Panics
    /// Panics if the code is not in this dictionary.
    #[must_use]
    #[inline]
    pub fn get(&self, code: u32) -> &[u8] {
        entry_bytes(&self.bytes, &self.ends, code)
    }

    /// Returns the entry for `code` as a string, or an empty string if the entry is not valid UTF-8. Dictionaries of
    /// strings contain only valid UTF-8.
    #[must_use]
    pub fn text(&self, code: u32) -> &str {
        std::str::from_utf8(self.get(code)).unwrap_or_default()
    }

    #[must_use]
    #[inline]
    pub fn len(&self) -> usize {
        self.ends.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.ends.is_empty()
    }

    /// All entries in the order of their codes.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &[u8]> {
        (0..self.ends.len()).map(|i| {
            #[expect(
                clippy::cast_possible_truncation,
                reason = "codes are u32 by construction"
            )]
            self.get(i as u32)
        })
    }

    /// Returns the bytes of all entries, without separators.
    #[must_use]
    pub fn concatenated(&self) -> &[u8] {
        &self.bytes
    }

    /// Bytes held on the heap.
    #[must_use]
    pub fn memory(&self) -> usize {
        self.heap_bytes()
    }
}

impl HeapSize for Dict {
    fn heap_bytes(&self) -> usize {
        let Self { bytes, ends, table } = self;
        bytes.heap_bytes() + ends.heap_bytes() + hash_table_bytes(table, ends.len())
    }

    fn trim(&mut self) {
        let Self { bytes, ends, table } = self;
        bytes.trim();
        ends.trim();
        if let Some(table) = table.get_mut() {
            table.shrink_to_fit(|code| hash(entry_bytes(bytes, ends, *code)));
        }
    }
}

#[inline]
fn entry_bytes<'a>(bytes: &'a [u8], ends: &[u32], code: u32) -> &'a [u8] {
    let code = code as usize;
    let start = if code == 0 {
        0
    } else {
        ends[code - 1] as usize
    };
    &bytes[start..ends[code] as usize]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mostly_distinct_values_get_the_codes_that_interning_gives() {
        for (count, distinct) in [(0, 1), (1, 1), (5000, 5000), (5000, 4000), (5000, 3)] {
            let texts = Vec::from_iter((0..count).map(|n: u32| (n * 7 % distinct).to_string()));
            let values = Vec::from_iter(texts.iter().map(String::as_bytes));
            let mut interned = Dict::default();
            let expected = Vec::from_iter(values.iter().map(|value| interned.intern(value)));
            let (codes, dict) = Dict::from_mostly_distinct(&values);
            assert_eq!(codes, expected);
            assert!(dict.iter().eq(interned.iter()));
            assert_eq!(dict.find(b"0"), interned.find(b"0"));
        }
    }

    #[test]
    fn equal_strings_share_a_code_and_come_back() {
        let mut dict = Dict::default();
        let codes: Vec<u32> = ["a", "", "b", "a", ""]
            .iter()
            .map(|s| dict.intern(s.as_bytes()))
            .collect();
        assert_eq!(codes, [0, 1, 2, 0, 1]);
        assert_eq!(
            (dict.text(2), dict.find(b"b"), dict.find(b"c")),
            ("b", Some(2), None)
        );
        assert_eq!(dict.iter().collect::<Vec<_>>(), [&b"a"[..], b"", b"b"]);
    }
}
