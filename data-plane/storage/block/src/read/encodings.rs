//! Decodes Parquet's delta and byte stream split encodings. See
//! <https://parquet.apache.org/docs/file-format/data-pages/encodings/>.

use super::rle::zero_pad;
use crate::codec::ByteReader;

const WIDTH: usize = size_of::<u64>();

/// Appends `count` integers in the `DELTA_BINARY_PACKED` encoding to `out`, and returns the bytes
/// that follow them.
#[expect(clippy::cast_possible_truncation, reason = "the mask has 64 bits")]
pub(super) fn decode_deltas<'a>(
    content: &'a [u8],
    count: usize,
    out: &mut Vec<u64>,
) -> Option<&'a [u8]> {
    let mut input = ByteReader::new("page", content);
    let block_length = input.read_varint32().ok()? as usize;
    let miniblocks = input.read_varint32().ok()? as usize;
    let miniblock_length = block_length.checked_div(miniblocks).filter(|it| *it > 0)?;
    (input.read_varint().ok()? == count as u64).then_some(())?;

    let mut value = input.read_zigzag().ok()?.cast_unsigned();
    let end = out.len() + count;
    out.extend((count > 0).then_some(value));

    while out.len() < end {
        let min_delta = input.read_zigzag().ok()?.cast_unsigned();
        for &width in input.read_raw(miniblocks).ok()? {
            // The last block lists the widths of miniblocks that it does not have.
            let length = miniblock_length.min(end - out.len());
            if length == 0 {
                break;
            }

            let mask = u64::MAX.unbounded_shr(64_u32.checked_sub(width.into())?);
            let width = usize::from(width);
            let packed = input
                .read_raw((miniblock_length * width).div_ceil(8))
                .ok()?;
            out.extend((0..length).map(|at| {
                let bit = at * width;
                let window = u128::from_le_bytes(zero_pad(&packed[bit / 8..]));
                let delta = (window >> (bit % 8)) as u64 & mask;
                value = value.wrapping_add(min_delta).wrapping_add(delta);
                value
            }));
        }
    }

    input.read_raw(input.remaining()).ok()
}

/// Appends 64-bit values in the `BYTE_STREAM_SPLIT` encoding to `out`: all `count` of them, or
/// those at `picks`. The page stores byte 0 of every value, then byte 1, and so on.
pub(super) fn decode_byte_streams(
    content: &[u8],
    count: usize,
    picks: Option<&[u32]>,
    out: &mut Vec<u64>,
) -> Option<()> {
    /// Decoding all values is faster than picking more than one in this many.
    const PICK_COST: usize = 3;

    (content.len() == WIDTH * count).then_some(())?;
    let streams = std::array::from_fn(|byte| &content[byte * count..][..count]);

    match picks {
        None => interleave_streams(streams, out),
        Some(picks) if picks.len() * PICK_COST < count => {
            out.extend(picks.iter().map(|at| value_at(streams, *at as usize)));
        }
        Some(picks) => {
            let mut all = Vec::with_capacity(count);
            interleave_streams(streams, &mut all);
            out.extend(picks.iter().map(|at| all[*at as usize]));
        }
    }
    Some(())
}

fn value_at(streams: [&[u8]; WIDTH], at: usize) -> u64 {
    u64::from_le_bytes(streams.map(|stream| stream[at]))
}

fn interleave_streams(streams: [&[u8]; WIDTH], out: &mut Vec<u64>) {
    let count = streams[0].len();
    let eights = streams.map(|stream| &stream.as_chunks::<WIDTH>().0[..count / WIDTH]);
    for at in 0..count / WIDTH {
        let words = eights.map(|stream| u64::from_le_bytes(stream[at]));
        out.extend_from_slice(&transpose_bytes(words));
    }

    let rest = count / WIDTH * WIDTH..count;
    out.extend(rest.map(|at| value_at(streams, at)));
}

/// Transposes an 8x8 matrix of bytes by swapping 4x4 blocks, then 2x2 blocks, then single bytes
/// (Hacker's Delight, 7-3).
#[inline]
fn transpose_bytes(mut words: [u64; WIDTH]) -> [u64; WIDTH] {
    let mut swap = |upper: [usize; 4], apart: usize, mask: u64| {
        for at in upper {
            let differing = (words[at] >> (8 * apart) ^ words[at + apart]) & mask;
            words[at + apart] ^= differing;
            words[at] ^= differing << (8 * apart);
        }
    };

    swap([0, 1, 2, 3], 4, 0x0000_0000_ffff_ffff);
    swap([0, 1, 4, 5], 2, 0x0000_ffff_0000_ffff);
    swap([0, 2, 4, 6], 1, 0x00ff_00ff_00ff_00ff);
    words
}
