//! The coarse columns: start times to the second, durations to the power of two, and a bit for
//! spans without a parent ID. Most metrics queries need no more.

use takt_model::SpanId;

use crate::Error;
use crate::codec::{ByteReader, ByteWriter};
use crate::read::rows::take_rows_below;

const SECOND: u64 = 1_000_000_000;
const STARTS: &str = "coarse starts";
const DURATIONS: &str = "coarse durations";

/// Returns twice the whole seconds of a time, plus one if it has a fraction. Codes compare with whole seconds as their times do.
fn start_code(nanos: u64) -> u64 {
    2 * (nanos / SECOND) + u64::from(!nanos.is_multiple_of(SECOND))
}

/// Encodes start times as runs of equal [codes](start_code). The spans of a trace usually start in the same second.
pub(super) fn encode_starts(starts: &[u64]) -> Vec<u8> {
    let (mut runs, mut out) = (Vec::<(u64, u64)>::new(), ByteWriter::default());
    for code in starts.iter().copied().map(start_code) {
        match runs.last_mut() {
            Some((last, length)) if *last == code => *length += 1,
            _ => runs.push((code, 1)),
        }
    }
    out.put_usize(runs.len());
    runs.iter().for_each(|(_, length)| out.put_varint(*length));
    let mut previous = 0;
    for (code, _) in runs {
        out.put_zigzag(code.wrapping_sub(previous).cast_signed());
        previous = code;
    }
    out.0
}

/// Returns the start times of the ascending `rows` among `total` rows, with any fraction of a second reduced to one nanosecond.
pub(crate) fn decode_starts(bytes: &[u8], total: u32, mut rows: &[u32]) -> Result<Vec<u64>, Error> {
    let mut input = ByteReader::new(STARTS, bytes);
    let count = input.read_list_length(2)?;
    let lengths = input.read_list(count, ByteReader::read_varint32)?;
    if lengths.iter().map(|it| u64::from(*it)).sum::<u64>() != u64::from(total) {
        return Err(input.corruption_error("the runs do not cover all rows"));
    }
    let (mut starts, mut code, mut end) = (Vec::with_capacity(rows.len()), 0_u64, 0);
    for length in lengths {
        code = code.wrapping_add(input.read_zigzag()?.cast_unsigned());
        end += length;
        if rows.first().is_some_and(|row| *row < end) {
            let start = (code / 2).saturating_mul(SECOND).saturating_add(code % 2);
            starts.resize(starts.len() + take_rows_below(&mut rows, end).len(), start);
        }
    }
    input.expect_end()?;
    Ok(starts)
}

/// Encodes each duration as the smallest n for which it is at most 2^n nanoseconds.
#[expect(clippy::cast_possible_truncation, reason = "at most 64")]
pub(super) fn encode_durations(durations: &[u64]) -> Vec<u8> {
    let power = |nanos: &u64| (u64::BITS - nanos.saturating_sub(1).leading_zeros()) as u8;
    durations.iter().map(power).collect()
}

/// Returns the shortest duration in the power of two of each of `rows`, which are below `total`.
pub(crate) fn decode_durations(powers: &[u8], total: u32, rows: &[u32]) -> Result<Vec<u64>, Error> {
    if powers.len() != total as usize || powers.iter().fold(0, |all, power| all | power) > 63 {
        return Err(Error::corrupt_index(
            DURATIONS,
            "it does not have one power of two for each row",
        ));
    }
    let shortest: [u64; 64] =
        std::array::from_fn(|power| power.checked_sub(1).map_or(0, |half| (1 << half) + 1));
    Ok(rows
        .iter()
        .map(|row| shortest[usize::from(powers[*row as usize] % 64)])
        .collect())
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
pub(crate) struct Roots(Vec<u8>);

impl Roots {
    pub(crate) fn new(bits: Vec<u8>, total: u32) -> Result<Self, Error> {
        if bits.len() != total.div_ceil(8) as usize {
            return Err(Error::corrupt_index(
                "roots",
                "it does not have one bit for each row",
            ));
        }
        Ok(Self(bits))
    }

    pub(crate) fn contains(&self, row: u32) -> bool {
        self.0[row as usize / 8] >> (row % 8) & 1 == 1
    }

    pub(crate) fn rows(&self) -> Vec<u32> {
        let mut rows = Vec::new();
        for (first, mut bits) in (0_u32..).step_by(8).zip(self.0.iter().copied()) {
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
            starts in prop::collection::vec((0_u64..4, prop_oneof![Just(0), Just(1), Just(SECOND - 1), 0..SECOND]), 0..40),
            first in prop_oneof![Just(0), Just(u64::MAX / SECOND - 4), 0..u64::MAX / SECOND - 4],
        ) {
            let exact = Vec::from_iter(starts.iter().map(|(second, nanos)| (first + second) * SECOND + nanos));
            let bytes = encode_starts(&exact);
            let total = u32::try_from(exact.len()).unwrap();
            let coarse = decode_starts(&bytes, total, &Vec::from_iter(0..total)).unwrap();
            for bound in (first..=first + 4).map(|second| second * SECOND) {
                prop_assert!(exact.iter().map(|it| it.cmp(&bound)).eq(coarse.iter().map(|it| it.cmp(&bound))));
            }
            prop_assert!(decode_starts(&bytes, total + 1, &[]).is_err());
        }
    }

    #[test]
    fn a_coarse_duration_is_the_shortest_with_the_same_power_of_two() {
        let exact = [0, 1, 2, 3, 4, 5, 1024, 1025, i64::MAX.cast_unsigned()];
        let coarse = decode_durations(&encode_durations(&exact), 9, &Vec::from_iter(0..9)).unwrap();
        assert_eq!(coarse, [0, 0, 2, 3, 3, 5, 513, 1025, (1 << 62) + 1]);
        assert!(
            decode_durations(&[64], 1, &[]).is_err() && decode_durations(&[1], 2, &[]).is_err()
        );
    }
}
