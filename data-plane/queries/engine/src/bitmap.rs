//! A set of row numbers below a fixed length, one bit each.

use std::ops::Range;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Bitmap {
    words: Vec<u64>,
    len: usize,
}

impl Bitmap {
    #[must_use]
    pub fn zeros(len: usize) -> Self {
        Self {
            words: vec![0; len.div_ceil(64)],
            len,
        }
    }

    #[must_use]
    pub fn ones(len: usize) -> Self {
        let mut words = vec![u64::MAX; len.div_ceil(64)];
        if let (Some(last), tail @ 1..) = (words.last_mut(), len % 64) {
            *last = (1 << tail) - 1;
        }
        Self { words, len }
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.len
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.words.iter().all(|word| *word == 0)
    }

    #[must_use]
    pub fn is_full(&self) -> bool {
        self.count() == self.len
    }

    #[must_use]
    pub fn count(&self) -> usize {
        self.words.iter().map(|w| w.count_ones() as usize).sum()
    }

    /// Returns the number of rows within `range`.
    #[must_use]
    pub fn count_in(&self, range: Range<usize>) -> usize {
        let words = range.start / WORD..range.end.div_ceil(WORD);
        let below = |at: usize, end: usize| {
            u64::MAX.unbounded_shr(
                u32::try_from((WORD * (at + 1)).saturating_sub(end)).unwrap_or(u32::MAX),
            )
        };
        words
            .map(|at| {
                (self.words[at] & below(at, range.end) & !below(at, range.start)).count_ones()
                    as usize
            })
            .sum()
    }

    #[must_use]
    pub fn contains(&self, row: u32) -> bool {
        self.words[row as usize / 64] & (1 << (row % 64)) != 0
    }

    pub fn insert(&mut self, row: u32) {
        debug_assert!((row as usize) < self.len, "row is in range");
        self.words[row as usize / 64] |= 1 << (row % 64);
    }

    pub(crate) fn insert_range(&mut self, rows: Range<usize>) {
        debug_assert!(rows.end <= self.len, "rows are in range");
        let mut at = rows.start;
        while at < rows.end {
            let count = (WORD - at % WORD).min(rows.end - at);
            self.words[at / WORD] |= u64::MAX >> (WORD - count) << (at % WORD);
            at += count;
        }
    }

    pub fn and(&mut self, other: &Self) {
        debug_assert_eq!(self.len, other.len);
        for (mine, theirs) in self.words.iter_mut().zip(&other.words) {
            *mine &= theirs;
        }
    }

    pub fn or(&mut self, other: &Self) {
        debug_assert_eq!(self.len, other.len);
        for (mine, theirs) in self.words.iter_mut().zip(&other.words) {
            *mine |= theirs;
        }
    }

    pub fn subtract(&mut self, other: &Self) {
        debug_assert_eq!(self.len, other.len);
        for (mine, theirs) in self.words.iter_mut().zip(&other.words) {
            *mine &= !theirs;
        }
    }

    /// Returns the underlying words. Row `i` is bit `i % 64` of word `i / 64`.
    pub(crate) fn words(&self) -> &[u64] {
        &self.words
    }

    /// Returns the only row, or `None` unless there is exactly one.
    pub(crate) fn single_row(&self) -> Option<u32> {
        let mut rows = self.iter();
        rows.next().filter(|_| rows.next().is_none())
    }

    /// Returns the first row at or after `from`.
    pub(crate) fn next_set_bit(&self, from: u32) -> Option<u32> {
        let at = from as usize / WORD;
        let first = *self.words.get(at)? & (u64::MAX << (from as usize % WORD));
        let rest = self.words[at + 1..].iter().copied();
        std::iter::once(first)
            .chain(rest)
            .zip(at..)
            .find(|(word, _)| *word != 0)
            .map(|(word, at)| row_number(at, word.trailing_zeros()))
    }

    /// Replaces the bits within `range` with those of `rows` for which `keep` returns true. `range`
    /// must start at a multiple of 64.
    pub(crate) fn insert_matching_rows(
        &mut self,
        rows: &Self,
        range: Range<usize>,
        keep: impl Fn(u32) -> bool,
    ) {
        for at in range.start / WORD..range.end.div_ceil(WORD) {
            self.words[at] = match rows.words[at] {
                0 => 0,
                u64::MAX => {
                    let mut rows = row_number(at, 0)..;
                    pack_bits([(); WORD].map(|()| rows.next().is_some_and(&keep)))
                }
                some => one_bit_positions(some)
                    .filter(|bit| keep(row_number(at, *bit)))
                    .fold(0, |word, bit| word | 1 << bit),
            };
        }
    }

    /// Inserts those of `rows` within `range` whose entry in `values` satisfies `predicate`.
    /// `range` must be empty in `self` and start at a multiple of 64. Whole words are tested
    /// without branches.
    pub(crate) fn insert_rows_by_value<T: Copy>(
        &mut self,
        rows: &Self,
        range: Range<usize>,
        values: &[T],
        predicate: impl Fn(T) -> bool,
    ) {
        let chunks = values[range.clone()].chunks(WORD);
        for (at, chunk) in (range.start / WORD..).zip(chunks) {
            let asked = rows.words[at];
            if asked == 0 {
                continue;
            }
            self.words[at] = match <&[T; WORD]>::try_from(chunk) {
                Ok(all) => asked & pack_bits(std::array::from_fn(|bit| predicate(all[bit]))),
                Err(_) => one_bit_positions(asked)
                    .filter(|bit| predicate(chunk[*bit as usize]))
                    .fold(0, |word, bit| word | 1 << bit),
            };
        }
    }

    /// Returns the runs of consecutive rows within `range`, in ascending order. `range` must start
    /// at a multiple of 64.
    pub(crate) fn runs_of_ones(
        &self,
        range: Range<usize>,
    ) -> impl Iterator<Item = Range<usize>> + '_ {
        let (words, mut at) = (&self.words[..range.end.div_ceil(WORD)], range.start);
        // Finds the first set bit at or after `from`, or the first clear bit if `flipped` is all
        // ones.
        let next = move |from: usize, flipped: u64| {
            let (mut at, mut mask) = (from / WORD, u64::MAX << (from % WORD));
            loop {
                match (words.get(at)? ^ flipped) & mask {
                    0 => (at, mask) = (at + 1, u64::MAX),
                    word => return Some(at * WORD + word.trailing_zeros() as usize),
                }
            }
        };
        std::iter::from_fn(move || {
            let start = next(at, 0)?;
            at = next(start, u64::MAX).unwrap_or(words.len() * WORD);
            Some(start..at)
        })
    }

    /// Returns the rows in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = u32> + '_ {
        self.words
            .iter()
            .enumerate()
            .flat_map(|(at, word)| one_bit_positions(*word).map(move |bit| row_number(at, bit)))
    }
}

const WORD: usize = 64;

#[expect(
    clippy::cast_possible_truncation,
    reason = "rows are u32 by construction"
)]
fn row_number(word: usize, bit: u32) -> u32 {
    (word * WORD) as u32 + bit
}

/// Returns the positions of the set bits, in ascending order.
fn one_bit_positions(mut word: u64) -> impl Iterator<Item = u32> {
    std::iter::from_fn(move || {
        let bit = (word != 0).then(|| word.trailing_zeros())?;
        word &= word - 1;
        Some(bit)
    })
}

/// Packs flag `i` into bit `i`. One multiplication turns eight bytes of 0 or 1 into eight bits: it
/// shifts each byte to its own bit of the top byte, and no two partial products overlap.
fn pack_bits(flags: [bool; WORD]) -> u64 {
    const GATHER: u64 = 0x0102_0408_1020_4080;
    let (eights, _) = flags.as_chunks::<8>();
    eights.iter().rev().fold(0, |word, eight| {
        let bytes = u64::from_le_bytes(eight.map(u8::from));
        word << 8 | bytes.wrapping_mul(GATHER) >> 56
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    fn bitmap(rows: &BTreeSet<u32>) -> Bitmap {
        let mut bitmap = Bitmap::zeros(200);
        rows.iter().for_each(|row| bitmap.insert(*row));
        bitmap
    }

    proptest! {
        #[test]
        fn a_bitmap_is_a_set(a in proptest::collection::btree_set(0u32..200, 0..80), b in proptest::collection::btree_set(0u32..200, 0..80)) {
            let (mine, theirs) = (bitmap(&a), bitmap(&b));
            let result = |change: fn(&mut Bitmap, &Bitmap)| {
                let mut copy = mine.clone();
                change(&mut copy, &theirs);
                copy.iter().collect::<BTreeSet<u32>>()
            };
            prop_assert_eq!(result(Bitmap::and), a.intersection(&b).copied().collect());
            prop_assert_eq!(result(Bitmap::or), a.union(&b).copied().collect());
            prop_assert_eq!(result(Bitmap::subtract), a.difference(&b).copied().collect());
            prop_assert_eq!((mine.count(), mine.is_empty()), (a.len(), a.is_empty()));
            prop_assert!((0..200).all(|row| mine.contains(row) == a.contains(&row)));
            prop_assert!((0..=130).all(|row| [0, 1, 70].iter().all(|rows| mine.count_in(row as usize..(row + rows) as usize) == a.range(row..row + rows).count())));
            prop_assert!((0..=200).all(|row| mine.next_set_bit(row) == a.range(row..).next().copied()));
            prop_assert_eq!(mine.single_row(), (a.len() == 1).then(|| *a.first().expect("one")));
        }

        #[test]
        fn rows_are_picked_by_number_and_by_value_alike(
            rows in proptest::collection::btree_set(0u32..200, 0..200),
            full in 0u32..3,
            least in 0u32..8,
        ) {
            // Full words and words with gaps use different code paths.
            let rows: BTreeSet<u32> = rows.into_iter().chain(0..full * 64).collect();
            let values: Vec<u32> = (0..200).map(|row| row % 8).collect();
            let expected: BTreeSet<u32> = rows.iter().copied().filter(|row| row % 8 >= least).collect();
            let (mut by_number, mut by_value) = (Bitmap::zeros(200), Bitmap::zeros(200));
            by_number.insert_matching_rows(&bitmap(&rows), 0..200, |row| row % 8 >= least);
            by_value.insert_rows_by_value(&bitmap(&rows), 0..200, &values, |value| value >= least);
            prop_assert_eq!(&by_number, &bitmap(&expected));
            prop_assert_eq!(&by_value, &by_number);
            let all = bitmap(&rows);
            let mut again = Bitmap::zeros(200);
            all.runs_of_ones(0..200).for_each(|run| again.insert_range(run));
            prop_assert_eq!(&again, &all);
            let runs = all.runs_of_ones(0..128).chain(all.runs_of_ones(128..200)).flatten();
            prop_assert!(runs.eq(rows.iter().map(|row| *row as usize)));
        }
    }

    #[test]
    fn a_full_bitmap_has_no_row_beyond_its_length() {
        for len in [0, 1, 63, 64, 65, 128] {
            assert_eq!(
                (Bitmap::ones(len).count(), Bitmap::ones(len).is_full()),
                (len, true)
            );
        }
    }
}
