//! Decodes Parquet's hybrid of run-length encoding and bit packing, which stores dictionary codes,
//! booleans and levels. See <https://parquet.apache.org/docs/file-format/data-pages/encodings/>.

use fearless_simd::{Level, dispatch};

use crate::codec::ByteReader;

/// Number of codes that are written at a time.
const CHUNK: usize = 32;

/// One run of integers in Parquet's RLE/bit-packing hybrid encoding.
enum RleRun<'a> {
    Repeated(u32),
    /// Integers packed from the least significant bit. The slice may extend past the end of the run.
    BitPacked(&'a [u8]),
}

/// Calls `visit` with each run and its length, for `count` integers of `width` bits. Returns `None` if the input is too short.
#[expect(clippy::inline_always, reason = "compiled for each instruction set")]
#[inline(always)]
fn for_each_run(
    mut bytes: &[u8],
    width: usize,
    mut count: usize,
    mut visit: impl FnMut(RleRun<'_>, usize),
) -> Option<()> {
    while count > 0 {
        let mut input = ByteReader::new("page", bytes);
        let head = input.read_varint32().ok()? as usize;
        let rest = input.read_raw(input.remaining()).ok()?;
        let (run, length, size) = if head & 1 == 1 {
            let length = (head / 2).saturating_mul(8).min(count);
            (
                RleRun::BitPacked(rest),
                length,
                (length * width).div_ceil(8),
            )
        } else {
            let size = width.div_ceil(8);
            let value = rest.get(..size)?.iter().rev();
            let value = value.fold(0, |value, byte| value << 8 | u32::from(*byte));
            (RleRun::Repeated(value), (head / 2).min(count), size)
        };
        bytes = rest.get(size..)?;
        visit(run, length);
        count -= length;
    }
    Some(())
}

/// Decodes the one-bit definition levels of `rows` rows, and stores the numbers of the non-null rows in `out`.
#[expect(clippy::cast_possible_truncation, reason = "not more than the rows")]
pub(super) fn decode_non_null_rows(levels: &[u8], rows: u32, out: &mut Vec<u32>) -> Option<()> {
    let mut next = 0;
    out.clear();
    dispatch!(Level::new(), _simd => for_each_run(levels, 1, rows as usize, #[inline(always)] |run, length| {
        let rows = next..next + length as u32;
        next = rows.end;
        match run {
            RleRun::Repeated(0) => {}
            RleRun::Repeated(_) => out.extend(rows),
            RleRun::BitPacked(bytes) => {
                for (first, bytes) in rows.step_by(64).zip(bytes.chunks(8)) {
                    let mut bits = u64::from_le_bytes(zero_pad(bytes));
                    bits &= u64::MAX >> 64_u32.saturating_sub(next - first);
                    out.extend((0..bits.count_ones()).map(|_| {
                        let row = first + bits.trailing_zeros();
                        bits &= bits - 1;
                        row
                    }));
                }
            }
        }
    }))
}

/// Calls `visit` with the position and value of each nonzero level among `count` levels of `width`
/// bits, which is 1 or 2.
#[expect(clippy::cast_possible_truncation, reason = "a page has few levels")]
pub(super) fn for_each_nonzero_level(
    levels: &[u8],
    width: usize,
    count: usize,
    mut visit: impl FnMut(u32, u32),
) -> Option<()> {
    let mask = (1_u64 << width) - 1;
    let mut next = 0;

    for_each_run(levels, width, count, |run, length| {
        let positions = next..next + length;
        next = positions.end;

        match run {
            RleRun::Repeated(0) => {}
            RleRun::Repeated(level) => positions.for_each(|at| visit(at as u32, level)),
            RleRun::BitPacked(bytes) => {
                for (first, bytes) in positions.step_by(64 / width).zip(bytes.chunks(8)) {
                    let unused_bits = 64_usize.saturating_sub((next - first) * width);
                    let mut bits = u64::from_le_bytes(zero_pad(bytes)) & u64::MAX >> unused_bits;
                    while bits != 0 {
                        let at = bits.trailing_zeros() as usize / width;
                        visit((first + at) as u32, (bits >> (at * width) & mask) as u32);
                        bits &= !(mask << (at * width));
                    }
                }
            }
        }
    })
}

/// Appends `count` integers of `width` bits to `out`.
pub(super) fn decode(content: &[u8], width: u8, count: usize, out: &mut Vec<u32>) -> Option<()> {
    let width = Some(usize::from(width)).filter(|width| *width <= 32)?;
    dispatch!(Level::new(), _simd => unpack_runs(content, width, count, out))
}

/// Is inlined into `dispatch!`, which compiles it for each instruction set.
#[inline(always)]
fn unpack_runs(content: &[u8], width: usize, count: usize, out: &mut Vec<u32>) -> Option<()> {
    // A constant width turns the shifts into constants, and lets the compiler use vector instructions.
    macro_rules! unpack_for_width {
        ($bytes:expr, $out:expr, $($known:literal)+) => {
            match width {
                $($known => unpack($bytes, $known, $out),)+
                _ => unpack($bytes, width, $out),
            }
        };
    }
    // Each run is written in whole chunks, whose number is easier to predict than its length. The next run overwrites the excess.
    let (mut start, end) = (out.len(), out.len() + count);
    out.resize(end + CHUNK, 0);
    let result = for_each_run(
        content,
        width,
        count,
        #[inline(always)]
        |run, length| {
            match run {
                RleRun::Repeated(number) => {
                    let chunks = out[start..start + length.next_multiple_of(CHUNK)]
                        .as_chunks_mut()
                        .0;
                    chunks.iter_mut().for_each(|chunk| *chunk = [number; CHUNK]);
                }
                RleRun::BitPacked(bytes) => {
                    let groups = out[start..start + length.next_multiple_of(8)]
                        .as_chunks_mut()
                        .0;
                    unpack_for_width!(bytes, groups, 1 2 3 4 5 6 7 8 9 10 11 12);
                }
            }
            start += length;
        },
    );
    out.truncate(end);
    result
}

/// Fills `out` with integers of `width` bits, which `bytes` has in groups of eight.
#[expect(clippy::cast_possible_truncation, reason = "the mask has 32 bits")]
#[expect(clippy::inline_always, reason = "each caller passes a constant width")]
#[inline(always)]
fn unpack(bytes: &[u8], width: usize, out: &mut [[u32; 8]]) {
    let mask = (1_u64 << width) - 1;
    for (group, numbers) in out.iter_mut().enumerate() {
        if width <= 8 {
            let word = u64::from_le_bytes(zero_pad(&bytes[group * width..]));
            *numbers = std::array::from_fn(|at| (word >> (at * width) & mask) as u32);
            continue;
        }
        let bytes: [u8; 40] = zero_pad(&bytes[group * width..]);
        for (at, number) in numbers.iter_mut().enumerate() {
            let word = u64::from_le_bytes(zero_pad(&bytes[at * width / 8 % 32..]));
            *number = (word >> (at * width % 8) & mask) as u32;
        }
    }
}

/// Returns the first `N` bytes, padded with zeros if the slice is shorter.
#[inline]
pub(super) fn zero_pad<const N: usize>(bytes: &[u8]) -> [u8; N] {
    bytes.first_chunk().copied().unwrap_or_else(|| {
        let mut all = [0; N];
        all[..bytes.len()].copy_from_slice(bytes);
        all
    })
}
