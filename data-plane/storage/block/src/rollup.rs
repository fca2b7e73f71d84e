//! Encodes and decodes [rollups](Rollup). `docs/developers/rollup-format.md` specifies the bytes.
//!
//! A rollup summarizes spans in *cells*, one per group of similar spans and minute. It is stored in two parts. The *counts* serve TraceQL
//! queries. The *detail* adds high-resolution histograms and the activity of services, and can be decoded only with its counts.

mod detail;
mod frame;
mod histogram;
mod keys;
#[cfg(test)]
mod tests;

use takt_trace::rollup::{
    MAX_POWER, PEER_GROUPINGS, Rollup, RollupDetailLevel, ServiceActivity, SpanGroupRollup,
    span_group_sort_key,
};
use takt_trace::span_groups::{MINUTE, SpanGroupKey};

use self::keys::{put_exemplars, put_key, read_exemplars, read_key};
use crate::Error;
use crate::codec::{ByteReader, ByteWriter};
use crate::index::tables::{put_dict, read_dict};
use frame::{COUNTS, DETAIL};
use histogram::{non_negative_float, put_histogram, read_histogram};

/// Minimum encoded size of a cell (a key, one bucket and one exemplar). Used to validate a stored cell count before allocating.
const MIN_CELL_BYTES: usize = 6 + 3 + 27;
/// Number of low bits of an `f64` variance that are not stored. The remaining 20 bits of the mantissa are rounded up.
const DROPPED_BITS: u32 = 32;

/// Encodes the counts part of a rollup: its power-of-two duration histograms, sample weights, variances and exemplars.
#[must_use]
pub fn encode(rollup: &Rollup) -> Vec<u8> {
    COUNTS.encode_frame(&encode_counts_payload(rollup))
}

/// Encodes a rollup's high-resolution histograms and service activity. The rollup must have its [full detail](RollupDetailLevel::Full).
#[must_use]
pub fn encode_detail(rollup: &Rollup) -> Vec<u8> {
    DETAIL.encode_frame(&encode_detail_payload(rollup))
}

/// Decodes the counts part of a rollup, which [`encode`] wrote. The result has no high-resolution histograms or service activity.
///
/// # Errors
/// If the bytes are damaged or have an unsupported version.
pub fn decode(bytes: &[u8]) -> Result<Rollup, Error> {
    decode_counts_payload(&COUNTS.decode_frame(bytes)?.payload)
}

/// Decodes a rollup from both of its stored parts: `bytes` from [`encode`], and `detail` from [`encode_detail`].
///
/// # Errors
/// If either part is damaged or has an unsupported version, or if the parts belong to different rollups.
pub fn decode_with_detail(bytes: &[u8], detail: &[u8]) -> Result<Rollup, Error> {
    let (counts, detail) = (COUNTS.decode_frame(bytes)?, DETAIL.decode_frame(detail)?);
    decode_payloads(&counts.payload, &detail.payload, detail.version)
}

/// Writes keys and histograms, then variances, then exemplars. Each kind of data compresses better on its own.
fn encode_counts_payload(rollup: &Rollup) -> Vec<u8> {
    let mut out = ByteWriter::default();
    put_dict(&mut out, &rollup.services);
    put_dict(&mut out, &rollup.names);
    out.put_usize(rollup.cells.len());
    let mut previous = 0;
    for (key, cell) in &rollup.cells {
        let minute = key.minute - previous;
        previous = key.minute;
        put_key(&mut out, &SpanGroupKey { minute, ..*key });
        put_histogram(&mut out, &cell.powers);
    }
    put_variances(&mut out, &rollup.cells);
    for (key, cell) in &rollup.cells {
        put_exemplars(&mut out, &cell.exemplars, key);
    }
    out.0
}

fn decode_counts_payload(payload: &[u8]) -> Result<Rollup, Error> {
    let mut input = ByteReader::new(COUNTS.name, payload);
    let (services, names) = (read_dict(&mut input)?, read_dict(&mut input)?);
    let count = input.read_list_length(MIN_CELL_BYTES)?;
    let mut minute = 0;
    let mut cells = input.read_list(count, |input| {
        let key = read_key(input, &services, &names)?;
        minute = add_minutes(input, minute, key.minute)?;
        let cell = SpanGroupRollup {
            powers: read_histogram(input, MAX_POWER)?,
            ..SpanGroupRollup::default()
        };
        Ok((SpanGroupKey { minute, ..key }, cell))
    })?;
    if !cells.is_sorted_by(|a, b| span_group_sort_key(a.0) < span_group_sort_key(b.0)) {
        return Err(input.corruption_error("the cells are not sorted by key"));
    }
    read_variances(&mut input, &mut cells)?;
    for (key, cell) in &mut cells {
        cell.exemplars = read_exemplars(&mut input, key)?;
    }
    input.expect_end()?;
    Ok(Rollup {
        services,
        names,
        cells,
        activity: ServiceActivity::default(),
        detail: RollupDetailLevel::None,
    })
}

fn add_minutes(input: &ByteReader<'_>, previous: u32, difference: u32) -> Result<u32, Error> {
    previous
        .checked_add(difference)
        .filter(|minute| u64::from(*minute).checked_mul(MINUTE).is_some())
        .ok_or_else(|| input.corruption_error("a minute is outside the range of timestamps"))
}

/// Writes the variances of the cells as a sparse list, so that cells without sampled spans take no space.
fn put_variances(out: &mut ByteWriter, cells: &[(SpanGroupKey, SpanGroupRollup)]) {
    let all = cells.iter().map(|(_, cell)| cell.variances).enumerate();
    let sampled = all.filter(|(_, variances)| variances.iter().any(|it| *it > 0.0));
    out.put_usize(sampled.clone().count());
    let mut next = 0;
    for (at, variances) in sampled {
        out.put_usize(at - next);
        next = at + 1;
        let mut previous = 0;
        for variance in variances {
            // Rounding up keeps the value an upper bound.
            let high = variance.to_bits().div_ceil(1 << DROPPED_BITS);
            out.put_varint(high ^ previous);
            previous = high;
        }
    }
}

fn read_variances(
    input: &mut ByteReader<'_>,
    cells: &mut [(SpanGroupKey, SpanGroupRollup)],
) -> Result<(), Error> {
    let mut rest = cells.iter_mut();
    for _ in 0..input.read_list_length(1 + PEER_GROUPINGS)? {
        let Some((_, cell)) = rest.nth(input.read_varint32()? as usize) else {
            return Err(input.corruption_error("a variance refers to a cell that does not exist"));
        };
        let mut high = 0_u64;
        for variance in &mut cell.variances {
            high ^= u64::from(input.read_varint32()?);
            *variance = non_negative_float(input, high << DROPPED_BITS)?;
        }
    }
    Ok(())
}

fn encode_detail_payload(rollup: &Rollup) -> Vec<u8> {
    let mut out = ByteWriter::default();
    out.put_raw(&crc32fast::hash(&encode_counts_payload(rollup)).to_le_bytes());
    detail::put_detail(&mut out, rollup);
    out.0
}

fn decode_payloads(counts: &[u8], detail: &[u8], detail_version: u32) -> Result<Rollup, Error> {
    let mut rollup = decode_counts_payload(counts)?;
    let mut input = ByteReader::new(DETAIL.name, detail);
    if u32::from_le_bytes(input.read_array()?) != crc32fast::hash(counts) {
        return Err(input.corruption_error("it belongs to another rollup"));
    }
    if detail_version == 1 {
        detail::read_detail_v1(&mut input, &mut rollup)?;
    } else {
        detail::read_detail(&mut input, &mut rollup)?;
        input.expect_end()?;
    }
    Ok(rollup)
}
