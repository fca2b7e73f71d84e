//! Encodes the histograms and sample weights of a rollup.

use takt_trace::rollup::{DurationBucket, DurationHistogram, MAX_FINE};

use crate::Error;
use crate::codec::{ByteReader, ByteWriter};

/// Writes a duration histogram. Omits the sample weights if each bucket's weight equals its count.
pub(super) fn put_histogram(out: &mut ByteWriter, histogram: &DurationHistogram) {
    let buckets = &histogram.buckets;
    let weighted = buckets.iter().find(|it| it.weight != f64::from(it.count));
    // The spans in a histogram often have the same weight, so one bucket's weight per span predicts the other buckets' weights.
    let unit = weighted.map(|it| it.weight / f64::from(it.count));
    out.put_usize(buckets.len() * 2 + usize::from(unit.is_some()));
    if let Some(unit) = unit {
        put_weight(out, unit, 0.0);
    }
    let mut next = 0;
    for bucket in buckets {
        out.put_varint(u64::from(bucket.index - next));
        next = bucket.index + 1;
        out.put_varint(bucket.count.into());
        if let Some(unit) = unit {
            put_weight(out, bucket.weight, unit * f64::from(bucket.count));
        }
    }
}

/// Reads a histogram that has at least one bucket.
pub(super) fn read_histogram(input: &mut ByteReader<'_>) -> Result<DurationHistogram, Error> {
    // The header is twice the number of buckets, plus 1 if weights follow. The histogram takes at least that many bytes.
    let header = input.read_list_length(1)?;
    let (length, is_weighted) = (header / 2, header % 2 == 1);
    if length == 0 || length > usize::from(MAX_FINE) + 1 {
        return Err(input.corruption_error("a histogram has no buckets or too many"));
    }
    let unit = is_weighted.then(|| read_weight(input, 0.0)).transpose()?;
    let mut next = 0_u64;
    let buckets = input.read_list(length, |input| {
        let index = u16::try_from(input.read_varint()?.saturating_add(next)).unwrap_or(u16::MAX);
        let count = input.read_varint32()?;
        if index > MAX_FINE || count == 0 {
            return Err(input.corruption_error("a histogram bucket is empty or out of range"));
        }
        next = u64::from(index) + 1;
        let weight = match unit {
            Some(unit) => read_weight(input, unit * f64::from(count))?,
            None => f64::from(count),
        };
        Ok(DurationBucket {
            index,
            count,
            weight,
        })
    })?;
    Ok(DurationHistogram { buckets })
}

/// Writes a sample weight without loss, as its XOR with `predicted`. Takes one byte if the two are equal.
///
/// The low bits of a weight are zero. Reversing the bytes turns them into leading zeros, which a varint leaves out.
pub(super) fn put_weight(out: &mut ByteWriter, weight: f64, predicted: f64) {
    out.put_varint((weight.to_bits() ^ predicted.to_bits()).swap_bytes());
}

pub(super) fn read_weight(input: &mut ByteReader<'_>, predicted: f64) -> Result<f64, Error> {
    let bits = input.read_varint()?.swap_bytes() ^ predicted.to_bits();
    non_negative_float(input, bits)
}

/// Converts `bits` to a weight or variance. Fails if the float is negative or not finite.
pub(super) fn non_negative_float(input: &ByteReader<'_>, bits: u64) -> Result<f64, Error> {
    Some(f64::from_bits(bits))
        .filter(|sum| sum.is_finite() && sum.is_sign_positive())
        .ok_or_else(|| input.corruption_error("a weight or a variance is negative or not finite"))
}
