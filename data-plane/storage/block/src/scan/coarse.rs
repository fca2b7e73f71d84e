//! The coarse columns: start times to the second, durations to the power of two or to the fine
//! bucket, and a bit for spans without a parent ID. Most metrics queries need no more.

use takt_model::SpanId;
use takt_trace::rollup::{
    FINE_PER_POWER, fine_bucket_index, longest_fine_duration, power_of_fine_bucket,
};

use crate::Error;
use crate::codec::{ByteReader, ByteWriter};

const SECOND: u64 = 1_000_000_000;
const STARTS: &str = "coarse starts";
const DURATIONS: &str = "coarse durations";

/// Returns twice the whole seconds of a time, plus one if it has a fraction. Codes compare with whole seconds as their times do.
fn start_code(nanos: u64) -> u64 {
    2 * (nanos / SECOND) + u64::from(!nanos.is_multiple_of(SECOND))
}

/// Encodes start times as runs of equal [codes](start_code). The spans of a trace usually start in
/// the same second. Returns a bit for each span that begins a run, and the codes of the runs.
pub(super) fn encode_starts(starts: &[u64]) -> [Vec<u8>; 2] {
    let first = starts.first().map_or(0, |start| start_code(*start));
    let mut bits = vec![0; starts.len().div_ceil(8)];
    let mut deltas = Vec::new();
    let mut previous = first;

    for (row, code) in starts.iter().copied().map(start_code).enumerate() {
        if code != previous {
            let delta = code.wrapping_sub(previous).cast_signed();
            bits[row / 8] |= 1 << (row % 8);
            deltas.push((delta << 1 ^ delta >> 63).cast_unsigned());
            previous = code;
        }
    }

    // Bytes of equal significance compress well together, and decode without branches.
    let all_bits = deltas.iter().fold(0, |all, delta| all | delta);
    let width = (u64::BITS - all_bits.leading_zeros()).div_ceil(8) as usize;
    let mut codes = ByteWriter::default();
    codes.put_varint(first);
    for byte in 0..width {
        codes
            .0
            .extend(deltas.iter().map(|it| it.to_le_bytes()[byte]));
    }
    [bits, codes.0]
}

/// Returns the start times of the ascending `rows` among `total` rows, with any fraction of a
/// second reduced to one nanosecond.
pub(crate) fn decode_starts(bytes: &[u8], total: u32, rows: &[u32]) -> Result<Vec<u64>, Error> {
    let mut input = ByteReader::new(STARTS, bytes);
    let words = to_words(input.read_raw(total.div_ceil(8) as usize)?);
    let mut ranks = Vec::with_capacity(words.len());
    let mut changes = 0;
    for word in &words {
        ranks.push(changes);
        changes += word.count_ones() as usize;
    }
    let times = decode_runs(input, changes)?;

    // Counting one bit for each row is faster than looking up most rows.
    if rows.len() == total as usize {
        let mut starts = vec![0; rows.len()];
        for ((starts, word), mut run) in starts.chunks_mut(64).zip(words).zip(ranks) {
            for (bit, start) in starts.iter_mut().enumerate() {
                run += usize::from(word >> bit & 1 == 1);
                *start = times[run];
            }
        }
        return Ok(starts);
    }

    let start = |row: &u32| {
        let at = *row as usize / 64;
        let up_to_row = words[at] << (63 - row % 64);
        times[ranks[at] + up_to_row.count_ones() as usize]
    };
    Ok(rows.iter().map(start).collect())
}

/// Returns the start time of the first run, and of the `changes` runs that follow it.
fn decode_runs(mut input: ByteReader<'_>, changes: usize) -> Result<Vec<u64>, Error> {
    let mut code = input.read_varint()?;
    let planes = input.read_raw(input.remaining())?;
    let width = planes.len().checked_div(changes).unwrap_or(0);
    if width > 8 || planes.len() != width * changes {
        return Err(input.corruption_error("it does not have one code for each run"));
    }

    let mut times = vec![0_u64; changes + 1];
    for (byte, plane) in planes.chunks(changes.max(1)).enumerate() {
        for (delta, part) in times[1..].iter_mut().zip(plane) {
            *delta |= u64::from(*part) << (8 * byte);
        }
    }

    for time in &mut times {
        code = code.wrapping_add(*time >> 1 ^ (*time & 1).wrapping_neg());
        *time = (code / 2).saturating_mul(SECOND).saturating_add(code % 2);
    }
    Ok(times)
}

/// Converts a bit set to words, in which row `i` is bit `i % 64` of word `i / 64`.
fn to_words(bytes: &[u8]) -> Vec<u64> {
    let (whole, rest) = bytes.as_chunks::<8>();
    let mut words = Vec::from_iter(whole.iter().copied().map(u64::from_le_bytes));

    let mut last = [0; 8];
    last[..rest.len()].copy_from_slice(rest);
    words.extend((!rest.is_empty()).then_some(u64::from_le_bytes(last)));
    words
}

/// Returns two columns. The first has a byte for each duration: the smallest n for which it is at
/// most 2^n nanoseconds. The second has four bits, which select its fine bucket within that power.
#[expect(clippy::cast_possible_truncation, reason = "at most 63")]
pub(super) fn encode_durations(durations: &[u64]) -> [Vec<u8>; 2] {
    let mut powers = Vec::with_capacity(durations.len());
    let mut fractions = vec![0; durations.len().div_ceil(2)];
    for (row, nanos) in durations.iter().enumerate() {
        let bucket = fine_bucket_index(*nanos);
        let power = power_of_fine_bucket(bucket);
        powers.push(power as u8);
        fractions[row / 2] |= ((bucket - first_fine_bucket(power)) as u8) << (row % 2 * 4);
    }
    [powers, fractions]
}

fn first_fine_bucket(power: u16) -> u16 {
    let below = power.checked_sub(1);
    below.map_or(0, |below| below * FINE_PER_POWER + 1)
}

/// Returns a duration for each of the ascending `rows`, which are below `total`. It has the same power of two as
/// the exact one, and with `fractions` also the same fine bucket.
pub(crate) fn decode_durations(
    powers: &[u8],
    fractions: Option<&[u8]>,
    total: u32,
    rows: &[u32],
) -> Result<Vec<u64>, Error> {
    if powers.len() != total as usize
        || powers.iter().fold(0, |all, power| all | power) > 63
        || fractions.is_some_and(|it| it.len() != powers.len().div_ceil(2))
    {
        return Err(Error::corrupt_index(
            DURATIONS,
            "it does not have one duration for each row",
        ));
    }

    let mut longest = [[0; FINE_PER_POWER as usize]; 64];
    for (power, durations) in (0..).zip(&mut longest) {
        for (bucket, duration) in (first_fine_bucket(power)..).zip(durations) {
            *duration = longest_fine_duration(bucket);
        }
    }

    let duration =
        |power: u8, fraction: u8| longest[usize::from(power % 64)][usize::from(fraction % 16)];
    let rows = rows.iter().map(|row| *row as usize);
    let Some(fractions) = fractions else {
        return Ok(rows.map(|row| duration(powers[row], 15)).collect());
    };
    let of_row = |row: usize| duration(powers[row], fractions[row / 2] >> (row % 2 * 4));
    if rows.len() < powers.len() {
        return Ok(rows.map(of_row).collect());
    }

    // Reading both columns in order is much faster than looking up each row.
    let pairs = powers.as_chunks::<2>().0.iter().zip(fractions);
    let mut durations = Vec::with_capacity(powers.len());
    durations.extend(
        pairs.flat_map(|(&[even, odd], &both)| [duration(even, both), duration(odd, both >> 4)]),
    );
    durations.extend((durations.len()..powers.len()).map(of_row));
    Ok(durations)
}

/// Encodes a bit for each span, which is set if its parent ID is zero.
pub(super) fn encode_roots(parent_ids: &[SpanId]) -> Vec<u8> {
    let pack = |ids: &[SpanId]| {
        let bits = ids.iter().rev().map(|id| u8::from(id.is_zero()));
        bits.fold(0, |byte, bit| byte << 1 | bit)
    };
    parent_ids.chunks(8).map(pack).collect()
}

/// The spans of a stripe that have no parent ID.
#[derive(Debug)]
pub(crate) struct Roots(Vec<u64>);

impl Roots {
    pub(crate) fn new(bits: &[u8], total: u32) -> Result<Self, Error> {
        if bits.len() != total.div_ceil(8) as usize {
            return Err(Error::corrupt_index(
                "roots",
                "it does not have one bit for each row",
            ));
        }
        Ok(Self(to_words(bits)))
    }

    pub(crate) fn contains(&self, row: u32) -> bool {
        self.0[row as usize / 64] >> (row % 64) & 1 == 1
    }

    pub(crate) fn rows(&self) -> Vec<u32> {
        let mut rows = Vec::new();
        for (first, mut bits) in (0_u32..).step_by(64).zip(self.0.iter().copied()) {
            while bits != 0 {
                rows.push(first + bits.trailing_zeros());
                bits &= bits - 1;
            }
        }
        rows
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_coarse_start_compares_with_whole_seconds_like_the_exact_one(
            starts in prop::collection::vec((0_u64..4, prop_oneof![Just(0), Just(1), Just(SECOND - 1), 0..SECOND]), 0..200),
            first in prop_oneof![Just(0), Just(u64::MAX / SECOND - 4), 0..u64::MAX / SECOND - 4],
        ) {
            let exact = Vec::from_iter(starts.iter().map(|(second, nanos)| (first + second) * SECOND + nanos));
            let bytes = encode_starts(&exact).concat();
            let total = u32::try_from(exact.len()).unwrap();
            let coarse = decode_starts(&bytes, total, &Vec::from_iter(0..total)).unwrap();
            for bound in (first..=first + 4).map(|second| second * SECOND) {
                prop_assert!(exact.iter().map(|it| it.cmp(&bound)).eq(coarse.iter().map(|it| it.cmp(&bound))));
            }
            let odd = decode_starts(&bytes, total, &Vec::from_iter((1..total).step_by(2))).unwrap();
            prop_assert!(odd.iter().eq(coarse.iter().skip(1).step_by(2)));
            prop_assert!(decode_starts(&bytes, total + 8000, &[]).is_err());
        }
    }

    #[test]
    fn a_coarse_duration_has_the_same_bucket_as_the_exact_one() {
        let random = (0..2000).map(|n| takt_trace::span_groups::mix_bits(n) >> 1 >> (n % 63));
        let exact = Vec::from_iter((0..100).chain(random).chain([i64::MAX.cast_unsigned()]));
        let total = u32::try_from(exact.len()).unwrap();
        let rows = Vec::from_iter(0..total);
        let [powers, fractions] = encode_durations(&exact);
        let buckets = |all: &[u64]| Vec::from_iter(all.iter().copied().map(fine_bucket_index));

        let fine = decode_durations(&powers, Some(&fractions), total, &rows).unwrap();
        assert_eq!(buckets(&fine), buckets(&exact));
        let some = decode_durations(&powers, Some(&fractions), total, &rows[1..]).unwrap();
        assert_eq!(some, fine[1..]);

        let coarse = decode_durations(&powers, None, total, &rows).unwrap();
        let power = |nanos: &u64| nanos.next_power_of_two();
        assert!(coarse.iter().map(power).eq(exact.iter().map(power)));

        assert!(decode_durations(&[64], None, 1, &[]).is_err());
        assert!(decode_durations(&[1], None, 2, &[]).is_err());
        assert!(decode_durations(&[1], Some(&[]), 1, &[]).is_err());
    }
}
