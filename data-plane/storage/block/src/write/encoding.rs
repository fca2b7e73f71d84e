//! Parquet's encodings of values, as specified at <https://parquet.apache.org/docs/file-format/data-pages/encodings/>.

#![expect(
    clippy::cast_possible_truncation,
    reason = "numbers are split into bytes, and a page is smaller than 4 GiB"
)]

use crate::codec::ByteWriter;

/// Number of integers in a block of the `DELTA_BINARY_PACKED` encoding, and number of miniblocks in a block.
const DELTA_BLOCK: usize = 128;
const MINIBLOCKS: usize = 4;

/// Writes what `put` writes, preceded by its length in four bytes.
pub(super) fn put_with_length(out: &mut ByteWriter, put: impl FnOnce(&mut ByteWriter)) {
    out.put_raw(&[0; 4]);
    let start = out.0.len();
    put(out);
    let length = (out.0.len() - start) as u32;
    out.0[start - 4..start].copy_from_slice(&length.to_le_bytes());
}

/// Writes integers of `width` bits in the hybrid encoding: runs of eight or more as RLE, and the rest bit-packed.
pub(super) fn put_rle_hybrid(numbers: &[u32], width: u32, out: &mut ByteWriter) {
    let (mut packed, mut at) = (0, 0);
    // Bit-packed values come in groups of eight, so a run can only begin where a group begins.
    while let Some(group) = numbers.get(at..).and_then(<[u32]>::first_chunk::<8>) {
        let number = group[0];
        if !are_all(group, number) {
            at += 8;
            continue;
        }
        put_bit_packed(&numbers[packed..at], width, out);
        let rest = &numbers[at..];
        let groups = rest.as_chunks::<8>().0.iter();
        let mut run = 8 * groups.take_while(|it| are_all(*it, number)).count();
        run += rest[run..].iter().take_while(|it| **it == number).count();
        put_run(number, run, width, out);
        at += run;
        packed = at;
    }
    match &numbers[packed..] {
        rest @ [number, ..] if are_all(rest, *number) => put_run(*number, rest.len(), width, out),
        rest => put_bit_packed(rest, width, out),
    }
}

/// Whether all `numbers` equal `number`. Has no branch for each of them, which would be unpredictable.
#[inline]
fn are_all(numbers: &[u32], number: u32) -> bool {
    numbers.iter().fold(0, |bits, it| bits | (it ^ number)) == 0
}

/// Writes one RLE run of the hybrid encoding.
pub(super) fn put_run(number: u32, length: usize, width: u32, out: &mut ByteWriter) {
    out.put_usize(length << 1);
    for byte in 0..width.div_ceil(8) {
        out.put_byte((number >> (8 * byte)) as u8);
    }
}

/// Writes one bit-packed run of the hybrid encoding, unless `numbers` is empty.
fn put_bit_packed(numbers: &[u32], width: u32, out: &mut ByteWriter) {
    if numbers.is_empty() {
        return;
    }
    let count = numbers.len().div_ceil(8);
    out.put_usize(count << 1 | 1);
    let end = out.0.len() + count * width as usize;
    let mut rest = numbers;
    // Fast path: eight narrow integers fit in one word.
    while width <= 8
        && let Some((group, later)) = rest.split_first_chunk::<8>()
    {
        let pack = |word: u64, number: &u32| word << width | u64::from(*number);
        let length = out.0.len() + width as usize;
        out.put_raw(&group.iter().rev().fold(0, pack).to_le_bytes());
        out.0.truncate(length);
        rest = later;
    }
    put_bits(rest.iter().map(|number| u64::from(*number)), width, out);
    out.0.resize(end, 0);
}

/// Packs integers of `width` bits, beginning at the least significant bit of each byte.
fn put_bits(numbers: impl Iterator<Item = u64>, width: u32, out: &mut ByteWriter) {
    let (mut bits, mut length) = (0_u64, 0);
    for number in numbers {
        bits |= number << length;
        length += width;
        if length >= 64 {
            out.put_raw(&bits.to_le_bytes());
            length -= 64;
            bits = number.unbounded_shr(width - length);
        }
    }
    out.put_raw(&bits.to_le_bytes()[..length.div_ceil(8) as usize]);
}

/// Writes integers in the `DELTA_BINARY_PACKED` encoding.
pub(super) fn put_deltas(numbers: &[i64], out: &mut ByteWriter) {
    out.put_usize(DELTA_BLOCK);
    out.put_usize(MINIBLOCKS);
    out.put_usize(numbers.len());
    out.put_zigzag(numbers.first().copied().unwrap_or(0));
    let deltas = Vec::from_iter(numbers.windows(2).map(|it| it[1].wrapping_sub(it[0])));
    for block in deltas.chunks(DELTA_BLOCK) {
        let min = block.iter().copied().min().unwrap_or(0);
        out.put_zigzag(min);
        let widths = out.0.len();
        out.put_raw(&[0; MINIBLOCKS]);
        for (at, miniblock) in (widths..).zip(block.chunks(DELTA_BLOCK / MINIBLOCKS)) {
            let excess = miniblock.iter().map(|delta| delta.abs_diff(min));
            let width = u64::BITS - excess.clone().max().unwrap_or(0).leading_zeros();
            out.0[at] = width as u8;
            let end = out.0.len() + DELTA_BLOCK / MINIBLOCKS / 8 * width as usize;
            put_bits(excess, width, out);
            out.0.resize(end, 0);
        }
    }
}

/// Writes 64-bit values in the `BYTE_STREAM_SPLIT` encoding: byte 0 of every value, then byte 1, and so on.
pub(super) fn put_byte_streams(numbers: &[u64], out: &mut ByteWriter) {
    for shift in (0..u64::BITS).step_by(8) {
        out.0.extend(numbers.iter().map(|it| (it >> shift) as u8));
    }
}
